#include "fuse/open/mode.h"

#define LINK_IS_PIPE S_ISGID /* real symbolic links have the mode 0777 */
#define LINK_IS_SOCKET S_ISUID
#define SPECIAL_PERMISSIONS 01777

bool mode_is_special(const struct kv_attr *a)
{
    return a->type == KV_LINK && a->mode & (LINK_IS_PIPE | LINK_IS_SOCKET);
}

mode_t mode_shown(const struct kv_attr *a)
{
    if (mode_is_special(a))
        return (a->mode & LINK_IS_PIPE ? S_IFIFO : S_IFSOCK) | (a->mode & SPECIAL_PERMISSIONS);
    return (a->type == KV_DIR ? S_IFDIR : a->type == KV_LINK ? S_IFLNK : S_IFREG) | (a->mode & ALLPERMS);
}

uint32_t mode_of_special(mode_t mode)
{
    return (mode & SPECIAL_PERMISSIONS) | (S_ISFIFO(mode) ? LINK_IS_PIPE : LINK_IS_SOCKET);
}

uint32_t mode_changed(const struct kv_attr *a, mode_t mode)
{
    return mode_is_special(a) ? mode_of_special((mode_shown(a) & S_IFMT) | (mode & ALLPERMS)) : mode & ALLPERMS;
}
