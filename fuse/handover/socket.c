#include "fuse/handover/socket.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <unistd.h>

#include "fuse/caller/proc.h"

#define BACKLOG 8

static int close_with(int fd, int number)
{
    if (fd >= 0)
        close(fd);
    errno = number;
    return -1;
}

int upgrade_socket_dir(uid_t owner, bool create)
{
    char path[64] = "/run/rgkvfs";
    struct stat st;
    if (owner)
        (void)snprintf(path, sizeof path, "/tmp/rgkvfs-%u", owner);
    if (create && mkdir(path, 0700) && errno != EEXIST)
        return -1;
    int dir = open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (dir < 0 || fstat(dir, &st))
        return close_with(dir, errno);
    return st.st_uid == owner && !(st.st_mode & 0022) ? dir : close_with(dir, EPERM);
}

/* The path leads through the descriptor, because a mount must not walk a path that may lead into itself. */
static struct sockaddr_un address_of(int dir, dev_t device)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    (void)snprintf(a.sun_path, sizeof a.sun_path, "/proc/self/fd/%d/%u:%u", dir, major(device), minor(device));
    return a;
}

static int socket_new(void) { return socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); }

/* systemd-tmpfiles removes old sockets from /tmp, unless /proc/net/unix lists their paths, which address_of() prevents.
 * It spares files with the sticky bit, as the XDG Base Directory Specification demands. */
void upgrade_socket_keep(int dir, dev_t device) { (void)chmod(address_of(dir, device).sun_path, S_ISVTX | S_IRWXU); }

int upgrade_socket_listen(int dir, dev_t device)
{
    struct sockaddr_un a = address_of(dir, device);
    int fd = socket_new();
    (void)unlink(a.sun_path);
    if (fd < 0 || bind(fd, (struct sockaddr *)&a, sizeof a) || listen(fd, BACKLOG))
        return close_with(fd, errno);
    upgrade_socket_keep(dir, device);
    return fd;
}

int upgrade_socket_connect(int dir, dev_t device)
{
    struct sockaddr_un a = address_of(dir, device);
    int fd = socket_new();
    return fd < 0 || connect(fd, (struct sockaddr *)&a, sizeof a) ? close_with(fd, errno) : fd;
}

void upgrade_socket_remove(int dir, dev_t device)
{
    int fd = upgrade_socket_connect(dir, device);
    if (fd >= 0)
        close(fd);
    else if (errno == ECONNREFUSED)
        (void)unlink(address_of(dir, device).sun_path);
}

static struct ucred peer_of(int connection)
{
    struct ucred peer = {.uid = (uid_t)-1};
    socklen_t len = sizeof peer;
    (void)getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &len);
    return peer;
}

bool upgrade_socket_is_of(int connection, uid_t user) { return peer_of(connection).uid == user; }

/* The namespace keeps out a container that was given /run or /tmp. */
bool upgrade_socket_trusts(int connection)
{
    struct ucred peer = peer_of(connection);
    return (!peer.uid || peer.uid == getuid()) && believe(CALLER_SHARES_MOUNTS, process_shares_mounts(peer.pid));
}
