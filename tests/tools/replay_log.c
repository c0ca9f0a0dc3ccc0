/* replay-log NSHARDS WAL_DIRECTORY: applies a replica's whole log to an empty table, and prints the result.
 *
 *     log first=1 last=412 term=3          the log's range; a compacted log (first > 1) prints only this line
 *     format 39                            each logged format
 *     shard 2 importing epoch=3 rows=17    the unfinished moves and renames after the last entry
 *     hashes results=… table=…             of the results of all entries, and of all rows
 *
 * record-archive.sh links this file with the libraries of an old release, so it uses only what all releases have.
 * Opening a log may repair its end, so pass a copy. */
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "ctrl/ctrl.h"
#include "kv/kv.h"
#include "store/table_mem.h"
#include "wire/msg.h"
#if __has_include("store/wal/wal.h")
#include "store/wal/wal.h"
#else
#include "store/wal.h"
#endif
#if __has_include("base/format.h")
#define IS_FIRST_RELEASE 0
#else
#define IS_FIRST_RELEASE 1
#endif

#define IDENTITY_OFFSET 16 /* In the header of a segment. */
#define APPLIED bytes_str("replayed")

struct replay {
    struct table *table;
    struct kv *kv; /* NULL in the controller's log. */
    struct ctrl *ctrl;
    struct arena arena;
    uint64_t results_hash;
};

static void require(enum rgkv_err err, const char *step)
{
    if (!err)
        return;
    fprintf(stderr, "replay-log: %s: %s\n", step, rgkv_err_sentence(err));
    exit(1);
}

static struct wal_identity read_identity(const char *dir)
{
    char pattern[PATH_MAX];
    glob_t segments;
    uint8_t header[IDENTITY_OFFSET + sizeof(struct wal_identity)];
    snprintf(pattern, sizeof pattern, "%s/*.wal", dir);
    require(glob(pattern, 0, NULL, &segments) ? RGKV_NOT_FOUND : RGKV_OK, dir);
    FILE *file = fopen(segments.gl_pathv[0], "rb");
    require(file && fread(header, sizeof header, 1, file) == 1 ? RGKV_OK : RGKV_IO, segments.gl_pathv[0]);
    fclose(file);
    globfree(&segments);

    struct reader r = reader_of(bytes_of(header + IDENTITY_OFFSET, sizeof(struct wal_identity)));
    struct wal_identity id;
    id.cluster = read_le64(&r);
    id.group = read_le64(&r);
    id.incarnation = read_le64(&r);
    id.member = read_le64(&r);
    return id;
}

/* ---- applying ---- */

static void save(struct kv *kv)
{
#if IS_FIRST_RELEASE
    require(kv_save(kv), "saving");
#else
    struct kv_saving saving;
    enum rgkv_err err = kv_save_begin(kv, &saving);
    if (err != RGKV_NOT_FOUND)
        require(err ? err : kv_save_end(kv, kv_saving_write(&saving)), "saving");
#endif
}

/* Applies and saves one command of a group. With a save after each command, no command has to wait for one. */
static void apply_to_group(struct replay *r, struct bytes payload)
{
    struct kv_command command;
    struct kv_result result = {0};
    require(kv_command_decode(payload, &r->arena, &command), "decoding");
#if IS_FIRST_RELEASE
    require(kv_apply(r->kv, &command, APPLIED, &result), "applying");
#else
    require(kv_apply(r->kv, &command, &result), "applying");
    if (command.kind == KV_FORMAT)
        printf("format %" PRIu64 "\n", command.epoch);
#endif
    require(kv_finish(r->kv, APPLIED), "finishing");
    save(r->kv);

    const struct kv_attr *attr = &result.reply.attr;
    const uint64_t outcome[] = {result.err, result.duplicate, attr->version, attr->size, attr->ino, attr->mode};
    r->results_hash = hash64_seeded(bytes_of(outcome, sizeof outcome), r->results_hash);
}

static void apply_to_controller(struct replay *r, struct bytes payload)
{
    struct ctrl_command command;
    struct ctrl_result result = {0};
    require(ctrl_command_decode(payload, &r->arena, &command), "decoding");
    require(ctrl_apply(r->ctrl, &command, &result), "applying");
    require(ctrl_finish(r->ctrl, APPLIED), "finishing");
#if !IS_FIRST_RELEASE
    if (command.op == CTRL_FORMAT)
        printf("format %" PRIu64 "\n", command.epoch);
#endif
    const uint64_t outcome = result.err;
    r->results_hash = hash64_seeded(bytes_of(&outcome, sizeof outcome), r->results_hash);
}

/* ---- printing ---- */

static void print_group(const struct kv *kv, uint32_t nshards)
{
    for (uint32_t shard = 0; shard < nshards; shard++) {
        struct kv_shard_status s;
        kv_shard_status(kv, shard, &s);
        if (s.state == KV_IMPORTING)
            printf("shard %u importing epoch=%" PRIu64 " rows=%" PRIu64 "\n", shard, s.epoch, s.import_rows);
        else if (s.state == KV_FROZEN || s.copy_epoch)
            printf("shard %u exporting epoch=%" PRIu64 "\n", shard, s.state == KV_FROZEN ? s.epoch : s.copy_epoch);
    }
    const struct kv_intent *intent;
    for (unsigned i = 0; (intent = kv_intent_at(kv, i)); i++)
        printf("shard %u renaming target=%u name=%.*s\n", intent->shard, intent->target, (int)intent->key2.len,
               (const char *)intent->key2.data);
}

static void print_controller(const struct ctrl_view *view)
{
    for (uint32_t shard = 0; shard < view->nshards; shard++)
        if (view->shards[shard].target)
            printf("shard %u moving from=%" PRIu64 " to=%" PRIu64 "\n", shard, view->shards[shard].holder,
                   view->shards[shard].target);
}

static uint64_t table_hash(struct table *t)
{
    uint64_t hash = 0;
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    while (t->ops->iter_next(i))
        hash = hash64_seeded(t->ops->iter_value(i), hash64_seeded(t->ops->iter_key(i), hash));
    t->ops->iter_free(i);
    return hash;
}

static void replay(const struct wal_recovered *log, uint64_t gid, uint32_t nshards)
{
    struct replay r = {.table = table_mem_new()};
    require(gid ? kv_open(r.table, gid, nshards, &r.kv) : ctrl_open(r.table, &r.ctrl), "opening the state machine");
    for (unsigned i = 0; i < log->n_entries; i++) {
        arena_reset(&r.arena);
        if (log->entries[i].kind == RAFT_COMMAND)
            (gid ? apply_to_group : apply_to_controller)(&r, blob_bytes(log->entries[i].payload));
    }
    if (gid)
        print_group(r.kv, nshards);
    else
        print_controller(ctrl_view(r.ctrl));
    printf("hashes results=%016" PRIx64 " table=%016" PRIx64 "\n", r.results_hash, table_hash(r.table));

    if (gid)
        kv_free(r.kv);
    else
        ctrl_free(r.ctrl);
    arena_release(&r.arena);
    table_free(r.table);
}

int main(int argc, char **argv)
{
    uint32_t nshards = argc == 3 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;
    if (!nshards) {
        fprintf(stderr, "usage: replay-log NSHARDS WAL_DIRECTORY\n");
        return 2;
    }
    const struct wal_identity id = read_identity(argv[2]);
    struct vfs *vfs = vfs_posix_new();
    struct wal *wal;
    struct wal_recovered log;
    struct buf why = {0};
    enum rgkv_err err = wal_open(vfs, argv[2], &id, &(struct wal_options){.must_exist = true}, &wal, &log, &why);
    buf_put_u8(&why, 0);
    require(err, (const char *)why.data);

    printf("log first=%" PRIu64 " last=%" PRIu64 " term=%" PRIu64 "\n", log.compacted_index + 1,
           log.compacted_index + log.n_entries, log.hard_state.term);
    if (!log.compacted_index)
        replay(&log, id.group, nshards);

    wal_recovered_release(&log);
    wal_close(wal);
    vfs_posix_free(vfs);
    buf_release(&why);
    return 0;
}
