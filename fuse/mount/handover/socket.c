#include "fuse/mount/handover/socket.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <unistd.h>

#include "fuse/core/caller/proc.h"
#include "fuse/core/state/errlog.h"
#include "fuse/host/listener.h"

#define BACKLOG 8
#define STANDBY "standby-"
#define STANDBY_LINK ".at"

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
        (void)snprintf(path, sizeof path, UPGRADE_USER_DIR "%u", owner);
    if (create && mkdir(path, 0700) && errno != EEXIST)
        return -1;
    int dir = open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (dir < 0 || fstat(dir, &st))
        return close_with(dir, errno);
    return st.st_uid == owner && !(st.st_mode & 0022) ? dir : close_with(dir, EPERM);
}

/* The path leads through the descriptor, because a mount must not walk a path that may lead into itself. */
static struct sockaddr_un address_of(int dir, const char *prefix, dev_t device)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    (void)snprintf(a.sun_path, sizeof a.sun_path, "/proc/self/fd/%d/%s%u:%u", dir, prefix, major(device),
                   minor(device));
    return a;
}

static struct sockaddr_un upgrade_address(int dir, dev_t device) { return address_of(dir, "", device); }
static struct sockaddr_un unmount_address(int dir, dev_t device) { return address_of(dir, "volume-", device); }

static int socket_new(void) { return socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); }

/* systemd-tmpfiles removes old sockets from /tmp, unless /proc/net/unix lists their paths, which address_of() prevents.
 * It spares files with the sticky bit, as the XDG Base Directory Specification demands. */
static void keep(struct sockaddr_un a) { (void)chmod(a.sun_path, S_ISVTX | S_IRWXU); }

static int listen_at(struct sockaddr_un a)
{
    int fd = socket_new();
    (void)unlink(a.sun_path);
    if (fd < 0 || bind(fd, (struct sockaddr *)&a, sizeof a) || listen(fd, BACKLOG))
        return close_with(fd, errno);
    keep(a);
    return fd;
}

static int connect_to(struct sockaddr_un a)
{
    int fd = socket_new();
    return fd < 0 || connect(fd, (struct sockaddr *)&a, sizeof a) ? close_with(fd, errno) : fd;
}

static void remove_if_dead(struct sockaddr_un a)
{
    int fd = connect_to(a);
    if (fd >= 0)
        close(fd);
    else if (errno == ECONNREFUSED)
        (void)unlink(a.sun_path);
}

int upgrade_socket_connect(int dir, dev_t device) { return connect_to(upgrade_address(dir, device)); }
void upgrade_socket_remove(int dir, dev_t device) { remove_if_dead(upgrade_address(dir, device)); }

/* A killed volume may have had the same device number. Its socket would make this mount look like a volume. */
int upgrade_socket_listen(int dir, dev_t device)
{
    unmount_socket_remove(dir, device);
    return listen_at(upgrade_address(dir, device));
}

int unmount_socket_listen(int dir, dev_t device) { return listen_at(unmount_address(dir, device)); }
int unmount_socket_connect(int dir, dev_t device) { return connect_to(unmount_address(dir, device)); }
void unmount_socket_remove(int dir, dev_t device) { remove_if_dead(unmount_address(dir, device)); }

static struct sockaddr_un standby_address(int dir, uint64_t id, const char *suffix)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    (void)snprintf(a.sun_path, sizeof a.sun_path, "/proc/self/fd/%d/" STANDBY "%" PRIx64 "%s", dir, id, suffix);
    return a;
}

void standby_socket_remove(int dir, uint64_t id)
{
    struct sockaddr_un link = standby_address(dir, id, STANDBY_LINK), a = standby_address(dir, id, "");
    (void)unlink(link.sun_path);
    (void)unlink(a.sun_path);
}

/* The link comes last, so the socket of a listed standby listens already. */
int standby_socket_listen(int dir, uint64_t id, const char *mountpoint)
{
    struct sockaddr_un link = standby_address(dir, id, STANDBY_LINK);
    int fd = listen_at(standby_address(dir, id, ""));
    return fd >= 0 && symlink(mountpoint, link.sun_path) ? close_with(fd, errno) : fd;
}

int standby_socket_connect(int dir, uint64_t id)
{
    int fd = connect_to(standby_address(dir, id, "")), number = errno;
    if (fd < 0 && number == ECONNREFUSED)
        standby_socket_remove(dir, id);
    errno = number;
    return fd;
}

bool standby_socket_describe(int dir, const char *name, uint64_t *ret_id, char ret_mountpoint[static PATH_MAX])
{
    char *end;
    if (!text_starts(name, STANDBY))
        return false;
    *ret_id = strtoull(name + strlen(STANDBY), &end, 16);
    ssize_t len = strcmp(end, STANDBY_LINK) ? -1 : readlinkat(dir, name, ret_mountpoint, PATH_MAX - 1);
    ret_mountpoint[MAX(len, 0)] = '\0';
    return len > 0;
}

enum upgrade_outcome upgrade_order_judge(int connection, const char *order, const char *own_path, struct buf *why)
{
    if (!upgrade_socket_trusts(connection))
        return FAILURE(why, UPGRADE_REFUSED,
                       "only root and the mount's owner may upgrade it, in the mount namespace in which it was "
                       "started");
    if ((order[0] != UPGRADE_ANY && order[0] != UPGRADE_SAME_PATH) || order[1] != '/')
        return FAILURE(why, UPGRADE_REFUSED, "the order is malformed");
    if (order[0] == UPGRADE_ANY || !strcmp(order + 1, own_path))
        return UPGRADE_DONE;
    buf_printf(why, "it runs ");
    errlog_put_text(why, own_path);
    return UPGRADE_SKIPPED;
}

void upgrade_put_sentence(enum upgrade_outcome outcome, const char *why, struct buf *out)
{
    if (outcome == UPGRADE_SKIPPED)
        buf_printf(out, "left alone: %s", why);
    else
        buf_printf(out, "not upgraded: %s; version %s goes on", why, PACKAGE_VERSION);
}

/* Closing a connection with an unread packet would give the command ECONNRESET instead of the reply. */
void upgrade_socket_reply(int connection, char outcome, const char *sentence)
{
    struct buf packet = {0};
    char unread;
    (void)shutdown(connection, SHUT_RD);
    (void)recv(connection, &unread, 1, MSG_DONTWAIT);
    buf_printf(&packet, "%c%s", outcome, sentence);
    (void)send(connection, packet.data, packet.len, MSG_DONTWAIT | MSG_NOSIGNAL);
    buf_release(&packet);
}

bool upgrade_socket_is_of(int connection, uid_t user) { return listener_peer(connection).uid == user; }

pid_t upgrade_socket_peer(int connection) { return listener_peer(connection).pid; }

/* The namespace keeps out a container that was given /run or /tmp. */
bool upgrade_socket_trusts(int connection)
{
    struct ucred peer = listener_peer(connection);
    return (!peer.uid || peer.uid == getuid()) && believe(CALLER_SHARES_MOUNTS, process_shares_mounts(peer.pid));
}
