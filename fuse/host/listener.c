#include "fuse/host/listener.h"

#include <fcntl.h>
#include <libgen.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/host/files.h"
#include "fuse/host/local.h"

#define SOCKET_TYPE (SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK)

static enum rgkv_err remove_dead_socket(const struct sockaddr_un *address, struct buf *why)
{
    const char *path = address->sun_path;
    struct stat file;
    if (lstat(path, &file))
        return errno == ENOENT ? RGKV_OK : file_failure(path, "made", why);
    if (!S_ISSOCK(file.st_mode))
        return FAILURE(why, RGKV_EXISTS, "%s exists and is not a socket", path);
    int fd = socket(AF_UNIX, SOCKET_TYPE, 0);
    if (fd < 0)
        return file_failure(path, "examined", why);
    bool is_dead = connect(fd, (const struct sockaddr *)address, sizeof *address) && errno == ECONNREFUSED;
    close(fd);
    if (!is_dead)
        return FAILURE(why, RGKV_BUSY, "%s is in use: a driver or another program listens there", path);
    return unlink(path) ? file_failure(path, "replaced", why) : RGKV_OK;
}

enum rgkv_err listener_bind(const struct sockaddr_un *address, int *ret_fd, struct buf *why)
{
    int fd = socket(AF_UNIX, SOCKET_TYPE, 0);
    if (fd < 0)
        return file_failure(address->sun_path, "made", why);
    mode_t mask = umask(0177);
    bool listens = !bind(fd, (const struct sockaddr *)address, sizeof *address) && !listen(fd, SOMAXCONN);
    enum rgkv_err err = listens ? RGKV_OK : file_failure(address->sun_path, "made", why);
    umask(mask);
    if (err)
        close(fd);
    else
        *ret_fd = fd;
    return err;
}

/* The directory is locked meanwhile, so that one of two drivers that start together finds the other's socket. */
enum rgkv_err listener_open(const char *path, int *ret_fd, struct buf *why)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address.sun_path)
        return FAILURE(why, RGKV_INVALID, "a socket's path has at most %zu bytes: %s", sizeof address.sun_path - 1,
                       path);
    memcpy(address.sun_path, path, strlen(path));
    struct sockaddr_un copy = address;
    const char *parent = dirname(copy.sun_path);
    enum rgkv_err err = file_make_dirs(parent, 0750, why); /* The kubelet gives its directories this mode. */
    if (err)
        return err;
    int dir = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return file_failure(parent, "opened", why);
    err = flock(dir, LOCK_EX) ? file_failure(parent, "locked", why) : remove_dead_socket(&address, why);
    if (!err)
        err = listener_bind(&address, ret_fd, why);
    close(dir);
    return err;
}

struct ucred listener_peer(int connection)
{
    struct ucred peer = {.uid = (uid_t)-1, .gid = (gid_t)-1};
    (void)getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
    return peer;
}

int listener_accept(int listener)
{
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd < 0 || !listener_peer(fd).uid)
        return fd;
    local_log("a connection of user %u is refused: only root can use the driver", listener_peer(fd).uid);
    close(fd);
    return -1;
}
