#include "rgkvd/survivor.h"

#include <dirent.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

#include "rgkvd/known_groups.h"
#include "server/replica_files.h"

#define TABLE_MEMORY_BYTES (32u << 20)

static void replica_dir(const char *data, const struct manifest_replica *r, char ret_dir[static VFS_PATH_BYTES])
{
    snprintf(ret_dir, VFS_PATH_BYTES, "%s/replicas/%lu-%lu-%lu", data, r->gid, r->incarnation, r->member);
}

/* ---- the report ---- */

/* Returns the time of a replica's newest log file, or 0. */
static time_t last_written(const char *dir)
{
    char log_dir[VFS_PATH_BYTES];
    struct stat st;
    time_t newest = 0;
    vfs_path(log_dir, dir, "wal");
    DIR *log = opendir(log_dir);
    for (const struct dirent *e; log && (e = readdir(log));)
        if (e->d_name[0] != '.' && fstatat(dirfd(log), e->d_name, &st, 0) == 0)
            newest = MAX(newest, st.st_mtime);
    if (log)
        closedir(log);
    return newest;
}

/* Prints one copy. A start also writes to the log, so only the position shows which of two copies has more changes. */
static void print_copy(const char *data, const struct inspection *j, struct buf *out)
{
    char dir[VFS_PATH_BYTES];
    replica_dir(data, &j->desc, dir);
    const struct copy_findings *f = &j->found;
    const time_t at = last_written(dir);
    char name[32], text[64] = "never";
    struct tm parts;
    if (at && localtime_r(&at, &parts))
        strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S", &parts);
    buf_printf(out, "  %-16s ", ctrl_group_name(j->desc.gid, name));
    if (f->defect) {
        const char *cause = j->desc.table_deleted ? "was being repaired"
                            : j->desc.rebuilding  ? "was catching up"
                                                  : copy_defect_phrase(f->defect);
        buf_printf(out, "%s: this node has NO WHOLE COPY, and cannot continue it\n", cause);
        return;
    }
    buf_printf(out, "last written %s%s\n  %-16s its log reaches term %lu, entry %lu\n", text,
               j->desc.old ? " (an older copy)" : "", "", f->reach.term, f->reach.index);
    if (f->change.index > f->reach.index)
        buf_printf(out, "  %-16s it has lost later entries, with up to %lu changes\n", "",
                   f->change.index - f->reach.index);
    else if (raft_entry_is_before(f->reach, f->change))
        buf_printf(out, "  %-16s it may have lost later entries\n", "");
    if (f->log_is_damaged)
        buf_printf(out, "  %-16s its log is DAMAGED, and must be cut off at that position\n", "");
    if (f->table_is_damaged)
        buf_printf(out, "  %-16s its table is DAMAGED: prefer any machine with an intact table\n", "");
}

/* ---- the check ---- */

struct voters {
    unsigned all, others_left; /* The latter are the other nodes' voters that are not given up. */
    bool includes_this;
};

static void count_voter(const struct manifest *m, uint64_t node, const char *addr, struct voters *v)
{
    bool is_this = node ? node == m->node : !strcmp(addr, m->addr), is_lost = false;
    ARRAY_FOR_EACH(const struct boot_epoch, e, m->epochs, m->n_epochs)
        is_lost |= !e->boot && (node ? e->node == node : !strcmp(e->addr, addr));
    v->all++;
    v->includes_this |= is_this;
    v->others_left += !is_this && !is_lost;
}

/* Counts the group's voters. A copy with a defect may not know them, so the node's last view counts then. */
static struct voters voters_of(const struct manifest *m, const struct inspection *j, struct bytes groups)
{
    struct voters v = {0};
    for (struct known_group g; j->found.defect && known_groups_next(&groups, &g);)
        for (unsigned i = 0; g.gid == j->desc.gid && i < g.members.n; i++)
            count_voter(m, 0, g.members.addrs[i], &v);
    if (v.all)
        return v;
    ARRAY_FOR_EACH(const struct raft_member, member, j->found.config.members, j->found.config.n)
        if (member->voter)
            count_voter(m, member->node, member->addr, &v);
    return v;
}

/* Refuses if the group has no other voter left, and cannot continue with this copy either. */
static enum rgkv_err check_copy(const struct options *o, const struct manifest *m, const struct inspection *j,
                                struct bytes groups, struct buf *why)
{
    const struct voters v = voters_of(m, j, groups);
    const struct copy_findings *f = &j->found;
    char name[32];
    ctrl_group_name(j->desc.gid, name);
    if (v.others_left || !v.all || j->desc.blank)
        return RGKV_OK;
    if (f->defect && v.all == 1 && v.includes_this && m->n_epochs == 1)
        return FAILURE(why, RGKV_CONFLICT,
                       "%s: no copy can continue, because %s. Nothing was changed. Restore a backup", name,
                       copy_defect_phrase(f->defect));
    if (f->defect)
        return FAILURE(
            why, RGKV_CONFLICT,
            "%s cannot continue here, because %s. Nothing was changed. Start all machines that are left, and "
            "run: rgkvfs recover",
            name, copy_defect_phrase(f->defect));
    if (f->log_is_damaged && !o->salvage)
        return FAILURE(why, RGKV_CONFLICT,
                       "the log of %s is damaged. Nothing was changed. If no other machine reaches further, --salvage "
                       "cuts the log off at the damage",
                       name);
    return RGKV_OK;
}

/* True if the node has a better copy of the same group, as it does while a copy is replaced on its own disk. */
static bool is_superseded(const struct inspection *j, const struct inspection *all, unsigned n)
{
    ARRAY_FOR_EACH(const struct inspection, other, all, n) {
        if (other == j || other->desc.gid != j->desc.gid || other->desc.kept || other->found.defect)
            continue;
        if (j->found.defect || (j->desc.old && !other->desc.old))
            return true;
    }
    return false;
}

/* Returns one inspection for each replica of the manifest. The caller frees the array. */
static struct inspection *inspect_all(struct vfs *v, const char *data, const struct manifest *m)
{
    struct table_rocks_shared *shared = table_rocks_shared_new(TABLE_MEMORY_BYTES, 0);
    struct inspection *all = mem_alloc((m->n_replicas + 1) * sizeof(*all));
    char dir[VFS_PATH_BYTES];
    for (unsigned i = 0; i < m->n_replicas; i++) {
        all[i] = (struct inspection){m->replicas[i], m->cluster, INSPECTION_CHECK_BYTES};
        replica_dir(data, &m->replicas[i], dir);
        replica_files_inspect(v, shared, dir, &all[i]);
    }
    table_rocks_shared_free(shared);
    return all;
}

enum rgkv_err survivor_check(struct vfs *v, const struct options *o, struct manifest *m, struct bytes groups,
                             struct buf *out, struct buf *why)
{
    struct inspection *all = inspect_all(v, o->data, m);
    enum rgkv_err err = RGKV_OK;
    for (unsigned i = 0; i < m->n_replicas; i++) {
        m->replicas[i].alone &= !is_superseded(&all[i], all, m->n_replicas);
        if (!m->replicas[i].alone)
            continue;
        print_copy(o->data, &all[i], out);
        err = err ? err : check_copy(o, m, &all[i], groups, why);
    }
    mem_free(all);
    return err;
}

enum rgkv_err survivor_describe(struct vfs *v, const char *data, const struct manifest *m, struct buf *out,
                                struct buf *why)
{
    struct inspection *all = inspect_all(v, data, m);
    bool has_defect = false;
    ARRAY_FOR_EACH(const struct inspection, j, all, m->n_replicas) {
        if (j->desc.blank) /* It has no files yet. */
            continue;
        print_copy(data, j, out);
        has_defect |= j->found.defect != DEFECT_NONE;
    }
    mem_free(all);
    return has_defect ? FAILURE(why, RGKV_DAMAGED, "a copy in %s cannot be opened", data) : RGKV_OK;
}
