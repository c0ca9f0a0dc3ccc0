/* `rgkvfs recover --export`: makes the files of old copies readable (P146), and with --all those of current copies.
 *
 * Each such copy is duplicated into its own private store (fuse/mount/embedded.h). The store's manifest says that all
 * other nodes are lost, and names a blank controller. At the first mount the copy therefore continues alone, and the
 * controller adopts it, as in any recovery (P34). The store has a new cluster secret and knows no address, so it cannot
 * disturb the real cluster. The node's own directory is only read, and the node may keep running. */
#include <fts.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/key_file.h"
#include "base/quote.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/admin/recover.h"
#include "fuse/host/files.h"
#include "fuse/cli/setup/host.h"
#include "fuse/host/program.h"
#include "store/smallfile.h"
#include "wire/msg.h"

#define ANY_ADDR "127.0.0.1:1" /* The node replaces it by the address that its first mount chooses. */
#define ATTEMPTS_MAX 5u
#define SETTLE_S_MAX 60u /* The longest wait between two attempts. */

struct old_store {
    const char *data; /* The node's data directory. */
    const struct manifest *node;
    const struct manifest_replica *copy;
    struct buf source, store; /* The directories of that copy, and of its store. */
    struct buf draft;         /* The store has this name until it is complete. */
};

/* Returns a path that has its NUL already. buf_string() would append another, which may move the path. */
static const char *path_of(const struct buf *path) { return (const char *)path->data; }

/* Returns "DIR/NAME", which is valid until `path` changes. */
static const char *join(struct buf *path, const char *dir, const char *name)
{
    buf_clear(path);
    buf_printf(path, "%s/%s", dir, name);
    return buf_string(path);
}

/* Fills the zeroed manifest of the store. The node keeps its id, because the copy's list of members names that id. */
static void make_manifest(const struct old_store *x, struct manifest *m)
{
    const struct raft_member self = {.id = 1, .node = x->node->node, .voter = true, .addr = ANY_ADDR};
    m->format = MAX(x->node->format, FORMAT_FLOOR); /* The node may not have run since its upgrade. */
    m->node = x->node->node;
    m->cluster = x->node->cluster;
    memcpy(m->addr, self.addr, sizeof(m->addr));
    m->replicas[0] = (struct manifest_replica){.member = self.id, .nshards = x->copy->nshards, .blank = true};
    m->replicas[0].founding = (struct raft_config){.n = 1, .members = {self}};
    m->replicas[1] = *x->copy;
    m->replicas[1].old = true; /* Even a sole voter then drops its learners, and so never contacts their nodes. */
    m->replicas[1].kept = false;
    m->replicas[1].salvages = true;
    m->replicas[0].alone = m->replicas[1].alone = true;
    m->n_replicas = 2;
    m->n_epochs = x->node->n_epochs;
    m->epochs[0] = x->node->epochs[0];
    for (unsigned i = 1; i < m->n_epochs; i++)
        m->epochs[i] = (struct boot_epoch){x->node->epochs[i].node, x->node->epochs[i].number};
}

static enum rgkv_err write_manifest(struct old_store *x, struct buf *why)
{
    struct manifest *m = mem_zalloc(sizeof(*m));
    struct vfs *v = vfs_posix_new();
    struct buf content = {0}, path = {0};
    make_manifest(x, m);
    manifest_encode(m, &content);
    enum rgkv_err err = small_file_write(v, join(&path, path_of(&x->draft), "node/manifest"), buf_bytes(&content), why);
    buf_release(&content);
    buf_release(&path);
    vfs_posix_free(v);
    mem_free(m);
    return err;
}

/* Writes a new cluster secret for the mount and the node. The node also needs its old key, from which its id derives.
 * A node of an unencrypted cluster has no key, and makes one at its start. */
static enum rgkv_err write_keys(struct old_store *x, struct buf *why)
{
    struct key_text old = {0}, keys = {.has_cluster = true};
    struct buf path = {0};
    key_new(&keys.cluster);
    enum rgkv_err err = key_file_make(join(&path, path_of(&x->draft), "key"), &keys, why);
    if (!err && file_exists(x->data, "key") && !(err = key_file_read(join(&path, x->data, "key"), &old, why))) {
        keys.has_node = true;
        keys.node = old.node;
        err = key_file_make(join(&path, path_of(&x->draft), "node/key"), &keys, why);
    }
    key_text_forget(&old);
    key_text_forget(&keys);
    buf_release(&path);
    return err;
}

/* Returns a stamp: a hash of the name, inode number, size and mtime of each file below `dir`. */
static uint64_t tree_stamp(const char *dir)
{
    FTS *tree = fts_open((char *[]){(char *)dir, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    uint64_t sum = 0;
    for (const FTSENT *e; tree && (e = fts_read(tree));) {
        const struct stat *st = e->fts_info == FTS_F || e->fts_info == FTS_D ? e->fts_statp : &(struct stat){0};
        const uint64_t facts[] = {st->st_ino, (uint64_t)st->st_size, (uint64_t)st->st_mtim.tv_sec,
                                  (uint64_t)st->st_mtim.tv_nsec};
        sum += hash64_seeded(bytes_str(e->fts_path), hash64(bytes_of(facts, sizeof(facts))));
    }
    if (tree)
        fts_close(tree);
    return sum;
}

/* Waits until no file below `dir` has changed for a second, but at most SETTLE_S_MAX. Returns the last stamp. */
static uint64_t wait_until_settled(const char *dir, uint64_t stamp)
{
    for (unsigned s = 0; s < SETTLE_S_MAX; s++) {
        const uint64_t before = stamp;
        sleep(1);
        if ((stamp = tree_stamp(dir)) == before)
            break;
    }
    return stamp;
}

/* Duplicates the copy into `replicas`, a new directory of the draft, and starts over if a file changes meanwhile. Even
 * an old copy can change: a starting node opens it, which replaces files of its table and may compact the table. The
 * duplicate could then mix two states although cp succeeds. */
static enum rgkv_err duplicate_files(struct old_store *x, const char *replicas, struct buf *why)
{
    const char *from = path_of(&x->source), *draft = path_of(&x->draft);
    uint64_t before = tree_stamp(from);
    for (unsigned attempt = 1;; attempt++) {
        const enum rgkv_err err = file_make_dirs(replicas, 0700, why);
        if (err)
            return err;
        const bool is_copied = PROGRAM_RUN(PROGRAM_LOUD, "cp", "-a", "--", from, replicas);
        const uint64_t after = tree_stamp(from);
        if (after == before && is_copied)
            return RGKV_OK;
        if (after == before || attempt == ATTEMPTS_MAX || !PROGRAM_RUN(PROGRAM_LOUD, "rm", "-r", "--", replicas))
            return FAILURE(why, RGKV_IO, "%s %s. Remove %s before you try again", from,
                           after == before ? "cannot be copied" : "keeps changing, so stop its node", draft);
        printf("The node changed that copy while it was being duplicated. Duplicating it again...\n");
        fflush(stdout);
        before = wait_until_settled(from, after);
    }
}

static enum rgkv_err fill_draft(struct old_store *x, struct buf *why)
{
    struct buf replicas = {0};
    const char *draft = path_of(&x->draft);
    enum rgkv_err err = file_make_dirs(draft, 0700, why);
    if (!err)
        err = duplicate_files(x, join(&replicas, draft, "node/replicas"), why);
    buf_release(&replicas);
    if (!err)
        err = write_keys(x, why);
    return err ? err : write_manifest(x, why);
}

/* Prints the condition of the duplicate, because its first mount cuts a damaged log off without asking. */
static enum rgkv_err inspect_draft(struct old_store *x, struct buf *why)
{
    char rgkvd[PATH_MAX];
    struct buf node = {0};
    program_find("rgkvd", rgkvd);
    const bool opens = PROGRAM_RUN(PROGRAM_LOUD, rgkvd, "--data", join(&node, path_of(&x->draft), "node"), "--inspect");
    buf_release(&node);
    return opens ? RGKV_OK : FAILURE(why, RGKV_DAMAGED, "this copy cannot be mounted. Remove %s", path_of(&x->draft));
}

static enum rgkv_err make_store(struct old_store *x, struct buf *why)
{
    const char *store = path_of(&x->store), *draft = path_of(&x->draft);
    if (file_exists(store, ".") || file_exists(draft, "."))
        return FAILURE(why, RGKV_EXISTS, "%s exists. Remove it, or name another directory",
                       file_exists(store, ".") ? store : draft);
    printf("Duplicating the %s copy of group %" PRIu64 "...\n", x->copy->old ? "old" : "current", x->copy->gid);
    fflush(stdout);
    enum rgkv_err err = fill_draft(x, why);
    if (err || (err = inspect_draft(x, why)))
        return err;
    file_sync_all(draft);
    return file_rename(draft, store, why);
}

static void print_mount_command(struct old_store *x)
{
    struct buf options = {0}, quoted = {0};
    buf_printf(&options, "ro,data=%s", path_of(&x->store));
    quote_shell(&quoted, buf_bytes(&options));
    printf("To read its files, run:\n    mkdir -p /mnt/old && rgkvfs none /mnt/old -o %s\n", buf_string(&quoted));
    buf_release(&options);
    buf_release(&quoted);
}

/* Selects the replica, and returns true if it stores files, unlike the controller's, and is not yet deleted. */
static bool select_copy(struct old_store *x, const struct manifest_replica *r, const char *dir)
{
    char name[64];
    snprintf(name, sizeof(name), "%" PRIu64 "-%" PRIu64 "-%" PRIu64, r->gid, r->incarnation, r->member);
    x->copy = r;
    join(&x->store, dir, name);
    buf_clear(&x->draft);
    buf_printf(&x->draft, "%s/%s.incomplete", dir, name);
    buf_string(&x->draft);
    buf_clear(&x->source);
    buf_printf(&x->source, "%s/replicas/%s", x->data, name);
    return r->gid && !r->alone && file_exists(buf_string(&x->source), ".");
}

/* If one export fails, the others still run. */
int recover_export(const char *data, const char *dir, bool all)
{
    struct manifest *m = mem_zalloc(sizeof(*m));
    struct old_store x = {data, m};
    struct buf why = {0};
    bool found = false;
    const enum rgkv_err unreadable = host_read_manifest(data, m, &why);
    int code = COMMAND_OK;
    for (unsigned i = 0; !unreadable && i < m->n_replicas; i++) {
        if (!(all || m->replicas[i].old) || !select_copy(&x, &m->replicas[i], dir))
            continue;
        const enum rgkv_err err = make_store(&x, &why);
        found = true;
        if (err)
            code = command_end(err, &why);
        else
            print_mount_command(&x);
    }
    if (!unreadable && !found)
        buf_printf(&why, "%s has no %scopy. Run this on the machine that status names", data, all ? "" : "old ");
    if (!found)
        code = command_end(RGKV_NOT_FOUND, &why);
    buf_release(&x.source);
    buf_release(&x.store);
    buf_release(&x.draft);
    buf_release(&why);
    mem_free(m);
    return code;
}
