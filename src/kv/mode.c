#include "kv/mode.h"

#include "kv/volume/batch.h"

#define LINK_IS_PIPE S_ISGID /* real symbolic links have the mode 0777 */
#define LINK_IS_SOCKET S_ISUID
#define SPECIAL_PERMISSIONS 01777

bool mode_is_special(const struct kv_attr *a)
{
    return a->type == KV_LINK && a->mode & (LINK_IS_PIPE | LINK_IS_SOCKET);
}

static mode_t special_setid(uint32_t mode)
{
    return (mode & CHANGE_MODE_SPECIAL_SETUID ? S_ISUID : 0) | (mode & CHANGE_MODE_SPECIAL_SETGID ? S_ISGID : 0);
}

mode_t mode_shown(const struct kv_attr *a)
{
    if (mode_is_special(a))
        return (a->mode & LINK_IS_PIPE ? S_IFIFO : S_IFSOCK) | (a->mode & SPECIAL_PERMISSIONS) | special_setid(a->mode);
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

uint32_t mode_in_batch(mode_t mode)
{
    if (!S_ISFIFO(mode) && !S_ISSOCK(mode))
        return mode & ALLPERMS;
    return mode_of_special(mode) | (mode & S_ISUID ? CHANGE_MODE_SPECIAL_SETUID : 0) |
           (mode & S_ISGID ? CHANGE_MODE_SPECIAL_SETGID : 0);
}

uint32_t mode_without_setgid(const struct kv_attr *a)
{
    return a->mode & ~(a->type == KV_LINK ? CHANGE_MODE_SPECIAL_SETGID : S_ISGID);
}
