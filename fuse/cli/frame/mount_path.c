#include "fuse/cli/frame/mount_path.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

int mount_path_split(const char *real, struct mount_path *ret_path)
{
    struct stat file, above;
    char *mount = ret_path->mount;
    if (lstat(real, &file))
        return errno;
    (void)snprintf(mount, PATH_MAX, "%s", real);
    for (char *slash; (slash = strrchr(mount, '/')) && slash > mount;) {
        *slash = '\0';
        if (stat(mount, &above))
            return errno;
        if (above.st_dev != file.st_dev) {
            *slash = '/';
            break;
        }
    }
    const char *rest = real + strlen(mount);
    (void)snprintf(ret_path->inner, PATH_MAX, "%s", rest + (*rest == '/'));
    return 0;
}

int mount_path_append(struct mount_path *path, const char *name)
{
    size_t len = strlen(path->inner), room = PATH_MAX - len;
    return (size_t)snprintf(path->inner + len, room, "%s%s", len ? "/" : "", name) < room ? 0 : ENAMETOOLONG;
}
