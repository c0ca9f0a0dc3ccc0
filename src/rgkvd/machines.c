#include "rgkvd/machines.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <uv.h>

#include "base/array.h"
#include "rgkvd/known_groups.h"
#include "server/replica_files.h"

#define TABLE_MEMORY_BYTES (64u << 20)

static void add(struct machines *found, const struct manifest *m, uint64_t node, const char *addr)
{
    for (const struct boot_epoch *e = m->epochs; e < m->epochs + m->n_epochs; e++)
        if (e->node == node || strcmp(e->addr, addr) == 0)
            return;
    if (addr_listed(found->addrs, found->n, addr))
        return;
    found->addrs = mem_realloc(found->addrs, (found->n + 1) * sizeof(*found->addrs));
    snprintf(found->addrs[found->n++], ADDR_BYTES_MAX, "%s", addr);
}

void machines_add_known(struct bytes groups, const struct manifest *m, struct machines *found)
{
    for (struct known_group g; known_groups_next(&groups, &g);)
        for (unsigned i = 0; i < g.members.n; i++)
            add(found, m, 0, g.members.addrs[i]);
}

bool machines_remove(struct machines *found, const char *addr)
{
    unsigned at = addr_index(found->addrs, found->n, addr);
    if (at == found->n)
        return false;
    array_remove(found->addrs, &found->n, sizeof(*found->addrs), at);
    return true;
}

void machines_release(struct machines *found) { mem_free(found->addrs); }

/* ---- the controller's copy ---- */

static enum rgkv_err add_from_table(struct table *t, const struct manifest *m, struct machines *found, struct buf *why)
{
    struct ctrl *c;
    struct ctrl_group g;
    enum rgkv_err err = ctrl_open(t, &c);
    if (err)
        return FAILURE(why, err, "the controller's table cannot be read: see FAILURES in rgkvd(8)");
    for (unsigned i = 0; ctrl_view_group_at(ctrl_view(c), i, &g); i++)
        for (const struct ctrl_member *member = g.members; member < g.members + g.n; member++)
            if (member->node)
                add(found, m, member->node, member->addr);
    ctrl_free(c);
    return RGKV_OK;
}

static void add_from_log(const struct wal_recovered *w, const struct manifest *m, struct machines *found)
{
    ARRAY_FOR_EACH(const struct raft_entry, e, w->entries, w->n_entries) {
        struct arena arena = {0};
        struct ctrl_command k;
        if (e->kind == RAFT_COMMAND && !ctrl_command_decode(blob_bytes(e->payload), &arena, &k) && k.op == CTRL_BIND)
            add(found, m, k.node, k.addr);
        arena_release(&arena);
    }
}

static enum rgkv_err copy_tree(struct vfs *v, const char *from, const char *to, struct buf *why)
{
    struct stat st;
    if (lstat(from, &st) != 0 || !(S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)))
        return RGKV_OK; /* A damaged replica may have been moved away. */
    if (S_ISREG(st.st_mode)) {
        uv_fs_t request;
        int rc = uv_fs_copyfile(NULL, &request, from, to, UV_FS_COPYFILE_EXCL, NULL);
        uv_fs_req_cleanup(&request);
        return rc < 0 ? FAILURE(why, RGKV_IO, "%s cannot be copied to %s: %s", from, to, uv_strerror(rc)) : RGKV_OK;
    }
    struct buf names = {0};
    enum rgkv_err err = v->ops->mkdir(v, to);
    err = vfs_explain(v, err ? err : v->ops->list(v, from, &names), why);
    for (size_t at = 0; !err && at < names.len; at += strlen((const char *)names.data + at) + 1) {
        char source[VFS_PATH_BYTES], target[VFS_PATH_BYTES];
        vfs_path(source, from, (const char *)names.data + at);
        vfs_path(target, to, (const char *)names.data + at);
        err = copy_tree(v, source, target, why);
    }
    buf_release(&names);
    return err;
}

static enum rgkv_err read_replica(struct replica_files *files, const struct manifest *m, struct machines *found,
                                  struct buf *why)
{
    struct wal_recovered w = {0};
    files->shared = table_rocks_shared_new(TABLE_MEMORY_BYTES, 0);
    enum rgkv_err err = replica_files_open(files, &w, why);
    if (!err && files->table)
        err = add_from_table(files->table, m, found, why);
    add_from_log(&w, m, found);
    wal_recovered_release(&w);
    replica_files_close(files);
    table_rocks_shared_free(files->shared);
    return err;
}

/* Opening a replica writes to it. That would change the time by which people choose the survivor, and would leave files
 * of root in the service's directory. So a copy is opened; the controller's files are small. */
static enum rgkv_err add_members(struct vfs *v, const char *data, const struct manifest *m,
                                 const struct manifest_replica *r, struct machines *found, struct buf *why)
{
    char original[VFS_PATH_BYTES], scratch[] = P_tmpdir "/rgkvd-lost.XXXXXX";
    struct replica_files files = {.vfs = v, .identity = {m->cluster, r->gid, r->incarnation, r->member}};
    if (!mkdtemp(scratch))
        return FAILURE(why, RGKV_IO, "no directory can be made in " P_tmpdir ": %s", strerror(errno));
    snprintf(original, sizeof(original), "%s/replicas/%lu-%lu-%lu", data, r->gid, r->incarnation, r->member);
    vfs_path(files.dir, scratch, "controller");
    enum rgkv_err err = copy_tree(v, original, files.dir, why);
    if (!err)
        err = read_replica(&files, m, found, why);
    (void)v->ops->remove_tree(v, scratch);
    return err;
}

enum rgkv_err machines_find(struct vfs *v, const char *data, const struct manifest *m, struct machines *found,
                            struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    for (unsigned i = 0; i < m->n_controllers; i++)
        add(found, m, 0, m->controllers[i]);
    for (unsigned i = 0; !err && i < m->n_replicas; i++)
        if (!m->replicas[i].gid)
            err = add_members(v, data, m, &m->replicas[i], found, why);
    return err;
}
