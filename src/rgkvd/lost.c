#include "rgkvd/lost.h"

#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/addr.h"
#include "node/node.h"
#include "rgkvd/datadir.h"
#include "rgkvd/known_groups.h"
#include "rgkvd/survivor.h"
#include "store/headroom.h"
#include "store/smallfile.h"

#define ANSWER_MS 1000
#define NO_NODE "--data names no directory of a node that belongs to a cluster"

/* ---- checking that the machines are down ---- */

static bool connects(const struct addrinfo *to)
{
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), err = 0;
    socklen_t len = sizeof(err);
    if (fd < 0)
        return false;
    bool connected = connect(fd, to->ai_addr, to->ai_addrlen) == 0;
    struct pollfd wait = {.fd = fd, .events = POLLOUT};
    if (!connected && errno == EINPROGRESS && poll(&wait, 1, ANSWER_MS) == 1)
        connected = getsockopt(fd, SOL_SOCKET, SO_ERROR, &err, &len) == 0 && !err;
    close(fd);
    return connected;
}

static bool answers(const char *addr)
{
    struct addr_parts parts;
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list = NULL;
    if (addr_split(addr, &parts) || getaddrinfo(parts.host, parts.port, &hints, &list))
        return false;
    bool connected = false;
    for (const struct addrinfo *a = list; a && !connected; a = a->ai_next)
        connected = connects(a);
    freeaddrinfo(list);
    return connected;
}

static enum rgkv_err check_gone(const struct options *o, struct buf *why)
{
    for (unsigned i = 0; i < o->n_lost; i++)
        if (answers(o->lost[i])) {
            buf_printf(why,
                       "%s answers: it is not lost. Stop the program that listens there, or leave this address out",
                       o->lost[i]);
            return RGKV_CONFLICT;
        }
    return RGKV_OK;
}

/* ---- what may be missing ---- */

static void print_heading(const struct options *o, const struct manifest *m, struct buf *out)
{
    buf_printf(out, "The node at %s goes on with what it has%s", m->addr, o->n_lost ? ", without" : "");
    for (unsigned i = 0; i < o->n_lost; i++)
        buf_printf(out, " %s", o->lost[i]);
    buf_printf(out, ":\n");
}

static void print_consequences(struct buf *out)
{
    buf_printf(out,
               "Changes that were acknowledged while this node was down or cut off are permanently lost. If another "
               "machine is left whose log\n"
               "reaches further, and whose table is intact, use that one. rgkvfs recover makes that choice for "
               "each group.\nIf a lost machine comes back after all, the data on its disk is refused.\n");
}

/* ---- the groups that this node lacks ---- */

static bool has_replica(const struct manifest *m, uint64_t gid)
{
    ARRAY_FOR_EACH(const struct manifest_replica, r, m->replicas, m->n_replicas)
        if (r->gid == gid)
            return true;
    return false;
}

static void print_lacking_group(const struct options *o, const struct known_group *g, struct buf *out)
{
    struct addr_list left = {0};
    char name[32];
    for (unsigned i = 0; i < g->members.n; i++)
        if (!addr_listed(o->lost, o->n_lost, g->members.addrs[i]))
            addr_list_add(&left, g->members.addrs[i]);
    buf_printf(out, "  %-16s ", ctrl_group_name(g->gid, name));
    if (!left.n)
        buf_printf(out, "has NO COPY LEFT, so %s. It was on ", g->gid ? "its files are lost" : "no file can be used");
    else if (2 * left.n > g->members.n)
        buf_printf(out, "keeps its majority on ");
    else
        buf_printf(out, "has lost its majority: run --lost also on %s", left.n > 1 ? "one of " : "");
    addr_list_print(left.n ? &left : &g->members, out);
    buf_put_u8(out, '\n');
}

static void print_lacking(const struct options *o, const struct manifest *m, struct bytes groups, struct buf *out)
{
    const char *head = "This node lacks these groups, as it saw them last. See rgkv-quorum(7):\n";
    for (struct known_group g; known_groups_next(&groups, &g);) {
        if (has_replica(m, g.gid))
            continue;
        buf_printf(out, "%s", head);
        print_lacking_group(o, &g, out);
        head = "";
    }
}

/* ---- changing the manifest ---- */

/* True if a known group has a member at `addr`, but the manifest has no boot epoch with that address. Such a machine
 * shares no group with this node, so the manifest has nothing to record about it. */
static bool is_distant(struct bytes groups, const struct manifest *m, const char *addr)
{
    ARRAY_FOR_EACH(const struct boot_epoch, e, m->epochs, m->n_epochs)
        if (strcmp(e->addr, addr) == 0)
            return false;
    for (struct known_group g; known_groups_next(&groups, &g);)
        if (addr_listed(g.members.addrs, g.members.n, addr))
            return true;
    return false;
}

static enum rgkv_err give_up(const struct options *o, struct manifest *m, struct bytes groups, struct buf *why)
{
    char lost[OPTIONS_LOST_MAX][ADDR_BYTES_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < o->n_lost; i++)
        if (!is_distant(groups, m, o->lost[i]))
            memcpy(lost[n++], o->lost[i], ADDR_BYTES_MAX);
    return node_give_up(m, lost, n, why);
}

/* A shortened log needs only the flag `alone`, which give_up() has set. */
static void note_salvage(struct manifest *m, struct buf *out)
{
    ARRAY_FOR_EACH(struct manifest_replica, r, m->replicas, m->n_replicas)
        r->salvages = r->alone;
    buf_printf(out,
               "At its next start this node cuts each damaged log off at the damage. Whole logs stay as they are.\n"
               "A group without another voter then continues, and the changes that were cut off are lost for "
               "ever.\nAny other group fetches those changes from its other members.\n"
               "If a change in the log of a sole voter needs a lost block, that block is given up.\n"
               "Reading it then fails until it is overwritten.\n");
}

/* Root runs this command, but the service's user must be able to read the file. */
static bool chown_like_dir(const char *dir, const char *path)
{
    struct stat st;
    return geteuid() != 0 || (stat(dir, &st) == 0 && chown(path, st.st_uid, st.st_gid) == 0);
}

struct file_write {
    struct vfs *vfs;
    const char *path;
    struct bytes content;
    struct buf *why;
};

static enum rgkv_err write_file(void *arg)
{
    const struct file_write *w = arg;
    buf_clear(w->why);
    return small_file_write(w->vfs, w->path, w->content, w->why);
}

/* A loan would create a missing headroom, and the service's user could not open a file of root's. */
static enum rgkv_err write_with_headroom(const char *data, struct file_write *w)
{
    char path[VFS_PATH_BYTES];
    struct stat st;
    vfs_path(path, data, HEADROOM_NAME);
    bool exists = lstat(path, &st) == 0 && S_ISREG(st.st_mode);
    struct headroom *h = headroom_new(w->vfs, data);
    enum rgkv_err err = headroom_run(h, exists ? HEADROOM_ALL : HEADROOM_NONE, write_file, w);
    headroom_free(h);
    return err;
}

static enum rgkv_err save(struct vfs *v, const char *data, const struct manifest *m, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    struct buf content = {0};
    snprintf(path, sizeof(path), "%s/manifest", data);
    manifest_encode(m, &content);
    enum rgkv_err err = write_with_headroom(data, &(struct file_write){v, path, buf_bytes(&content), why});
    if (!err && !chown_like_dir(data, path)) {
        buf_printf(why, "%s cannot be given to the owner of its directory: do that by chown", path);
        err = RGKV_IO;
    }
    buf_release(&content);
    return err;
}

/* Reports what --lost or --salvage would do, and with --yes notes it in the manifest. */
static enum rgkv_err recover(struct vfs *v, const struct options *o, struct manifest *m, struct buf *out,
                             struct buf *why)
{
    struct buf groups = {0};
    known_groups_load(v, o->data, &groups);
    enum rgkv_err err = RGKV_OK;
    if (!m->cluster)
        err = FAILURE(why, RGKV_CONFLICT, NO_NODE);
    else if (!m->n_epochs)
        err = FAILURE(why, RGKV_CONFLICT, "this node has recorded no other machines: start it, and run rgkvfs recover");
    if (!err)
        err = check_gone(o, why);
    if (!err)
        err = give_up(o, m, buf_bytes(&groups), why);
    if (!err) {
        print_heading(o, m, out);
        err = survivor_check(v, o, m, buf_bytes(&groups), out, why);
    }
    if (!err && o->salvage)
        note_salvage(m, out);
    if (!err && o->n_lost) {
        print_consequences(out);
        print_lacking(o, m, buf_bytes(&groups), out);
    }
    if (!err && o->yes)
        err = save(v, o->data, m, why);
    if (!err)
        buf_printf(out, o->yes ? "Noted. Start the node now.\n" : "Nothing was changed. To do it, add --yes.\n");
    buf_release(&groups);
    return err;
}

static bool has_entry(const char *dir, const char *name)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, dir, name);
    return access(path, F_OK) == 0 || errno != ENOENT;
}

enum rgkv_err lost_note(struct vfs *v, const struct options *o, struct buf *out, struct buf *why)
{
    struct stat st;
    if (stat(o->data, &st) != 0)
        return FAILURE(why, RGKV_NOT_FOUND, "there is no directory %s: give the node's data directory with --data",
                       o->data);
    if (!has_entry(o->data, "manifest") && !has_entry(o->data, "replicas")) /* Opening it would leave a lock file. */
        return FAILURE(why, RGKV_CONFLICT, NO_NODE);
    struct manifest *m = mem_zalloc(sizeof(*m));
    enum rgkv_err err = datadir_open(v, o->data, m, why);
    if (!err && !o->inspect)
        err = datadir_raise_format(o->data, m, why);
    if (!err)
        err = o->inspect ? survivor_describe(v, o->data, m, out, why) : recover(v, o, m, out, why);
    mem_free(m);
    return err;
}
