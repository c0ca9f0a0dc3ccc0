/* The socket on which a mount takes the order to upgrade: /run/rgkvfs/DEVICE, or /tmp/rgkvfs-UID/DEVICE for the mount
 * of an ordinary user. It is not in the mount, so a container that has the mount cannot reach it.
 *
 * The order is one packet: a byte of enum upgrade_scope, then the path of the new program. The reply is one packet: a
 * byte of enum upgrade_outcome, then a sentence. All releases must understand each other here. */
#ifndef RGKV_FUSE_HANDOVER_SOCKET_H
#define RGKV_FUSE_HANDOVER_SOCKET_H

#include <limits.h>
#include <sys/types.h>

#include "base/bytes.h"

#define UPGRADE_USER_DIR "/tmp/rgkvfs-" /* The user's id follows. */
#define UPGRADE_ORDER_BYTES (1 + PATH_MAX)

enum upgrade_scope { UPGRADE_ANY = 'a', UPGRADE_SAME_PATH = 's' };
enum upgrade_outcome { UPGRADE_DONE = '0', UPGRADE_REFUSED = '1', UPGRADE_SKIPPED = '2' };

/* Opens the directory of that user's sockets, which only the user may enter. -1 with errno. */
int upgrade_socket_dir(uid_t owner, bool create);
/* These return a descriptor, or -1 with errno. Listening replaces the socket of a mount that has ended. */
int upgrade_socket_listen(int dir, dev_t device);
int upgrade_socket_connect(int dir, dev_t device);
/* Removes the socket, unless a newer mount listens there. The caller has closed its own. */
void upgrade_socket_remove(int dir, dev_t device);
/* The same for the socket volume-DEVICE in that directory, which only the mount of a volume has (unmount.h). */
int unmount_socket_listen(int dir, dev_t device);
int unmount_socket_connect(int dir, dev_t device);
void unmount_socket_remove(int dir, dev_t device);
/* The same for a mount that still waits for its volume, and so has no device (standby_upgrade.h). Its socket is
 * standby-ID, and the link standby-ID.at leads to its mount point. A failed connection removes a dead socket. */
int standby_socket_listen(int dir, uint64_t id, const char *mountpoint);
int standby_socket_connect(int dir, uint64_t id);
void standby_socket_remove(int dir, uint64_t id);
/* True if that entry of the directory is such a link. */
bool standby_socket_describe(int dir, const char *name, uint64_t *ret_id, char ret_mountpoint[static PATH_MAX]);

/* Judges an order for the program that was started from `own_path`. DONE: it is to be carried out. Otherwise `why` gets
 * what upgrade_put_sentence() needs. */
enum upgrade_outcome upgrade_order_judge(int connection, const char *order, const char *own_path, struct buf *why);
void upgrade_put_sentence(enum upgrade_outcome outcome, const char *why, struct buf *out); /* Not for DONE. */
/* Discards an unread request, and sends the reply, on either socket. The caller closes the connection. */
void upgrade_socket_reply(int connection, char outcome, const char *sentence);
bool upgrade_socket_is_of(int connection, uid_t user); /* The peer is that user. */
pid_t upgrade_socket_peer(int connection);             /* 0: the peer is in another pid namespace. */
/* True if the peer is root or this user, and has this process's mount namespace and root directory. */
bool upgrade_socket_trusts(int connection);

#endif
