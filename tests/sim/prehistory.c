#include "tests/sim/prehistory.h"

#include <stdio.h>

#include "kv/machine.h"
#include "store/wal/wal.h"
#include "tests/sim/calls.h"
#include "tests/sim/files.h"
#include "tests/sim/reuse.h"

#define SEEDS_ONE_IN 3u
#define TIME_US 1u /* The logged time of all its entries. No later entry has it. */
#define CLIENT 7u
#define TOPS 3u
#define FILES 18u
#define TAIL_FILES 5u /* Each member lacks a random number of the last entries, which create these files. */
#define POWER_CUTS_MAX 3u
#define OLD_PATH_BYTES 32u

void prehistory_draw(struct sim *s)
{
    /* The last format of each release below the floor. The first one is the least like today's, so it counts twice. */
    static const enum format formats[] = {FORMAT_FIRST,        FORMAT_FIRST,    FORMAT_UNREAD,  FORMAT_WATCHES,
                                          FORMAT_APPLICATIONS, FORMAT_ROLLBACK, FORMAT_EXTENTS, FORMAT_SURVEY};
    if (!sim_one_in(s->seed, "has prehistory", SEEDS_ONE_IN))
        return;
    s->prehistory = (struct sim_prehistory){.format = formats[sim_below(s, "old format", 0, ARRAY_LEN(formats))],
                                            .prng = sim_stream(s, "prehistory", 0)};
    if (s->files)
        files_begin_with_old(s->files, bytes_str(PREHISTORY_CONTENT));
}

/* ---- the files ---- */

/* File `i` is in a directory whose name was `made` until it was renamed to `kept`. */
static struct bytes path_of(unsigned i, const char *dir, char to[static OLD_PATH_BYTES])
{
    snprintf(to, OLD_PATH_BYTES, "old%u/%s/%u", i % TOPS, dir, i);
    return bytes_str(to);
}

/* Some values have data rows, unless shards move in pieces that are too small for those. */
static struct bytes content_of(const struct sim *s, unsigned i, struct buf *room)
{
    buf_clear(room);
    buf_printf(room, "%u,", i);
    if (i % 7 == 0 && (!s->chunk_bytes || s->chunk_bytes >= SIM_BUSY_CHUNK_BYTES_MIN))
        memset(buf_grow(room, VALUE_INLINE_BYTES), 'a' + (int)i, VALUE_INLINE_BYTES);
    return buf_bytes(room);
}

/* ---- the log ---- */

struct old_log {
    const struct sim *sim;
    struct wal_batch batch;
};

static void log_command(struct old_log *l, struct kv_command c)
{
    c.time_us = TIME_US;
    struct raft_entry e = {l->batch.last_index + 1, 1, RAFT_COMMAND, kv_command_encode(&c)};
    wal_batch_add(&l->batch, &e, 1, NULL, true);
    blob_unref(e.payload);
}

static void log_request(struct old_log *l, enum kv_op op, struct bytes key, struct bytes key2, struct bytes data)
{
    struct kv_request q = {.op = op, .client = CLIENT, .key = key, .key2 = key2, .data = data};
    q.seq = q.floor = l->batch.last_index + 1;
    q.shard = kv_key_shard(key, l->sim->nshards);
    q.mode = op == KV_MKDIR ? 0755 : op == KV_PUT ? 0644 : 0;
    log_command(l, (struct kv_command){.kind = KV_REQUEST, .request = q});
}

/* Creates a file, and tries to create each directory on its path. */
static void log_file(struct old_log *l, struct bytes path, struct bytes content)
{
    for (size_t len = 0; len < path.len; len++)
        if (path.data[len] == '/')
            log_request(l, KV_MKDIR, bytes_first(path, len), BYTES_EMPTY, BYTES_EMPTY);
    log_request(l, KV_PUT, path, BYTES_EMPTY, content);
}

/* Logs all entries but the last `missing` ones of the tail. Returns the number of entries before the tail. */
static uint64_t log_all(struct old_log *l, unsigned missing)
{
    const struct sim *s = l->sim;
    char path[FILES_PATH_BYTES], other[OLD_PATH_BYTES];
    struct buf room = {0};
    if (s->prehistory.format > FORMAT_FIRST)
        log_command(l, (struct kv_command){.kind = KV_FORMAT, .epoch = s->prehistory.format});
    for (uint32_t shard = 0; shard < s->nshards; shard++) {
        log_command(l, (struct kv_command){.kind = KV_IMPORT, .shard = shard, .epoch = 1});
        log_command(l, (struct kv_command){.kind = KV_ACTIVATE, .shard = shard, .epoch = 1});
    }
    for (const char *const *of_work = (const char *const[]){"m/t0/in", "d0/.linked", NULL}; *of_work; of_work++)
        log_file(l, bytes_str(*of_work), BYTES_EMPTY);
    for (unsigned name = 0; s->files && files_old_path(name, path); name++)
        log_file(l, bytes_str(path), bytes_str(PREHISTORY_CONTENT));
    for (unsigned i = 0; i < FILES; i++) {
        log_file(l, path_of(i, "made", path), content_of(s, i, &room));
        if (i < TOPS && s->prehistory.format >= FORMAT_DIR_PREFIXES)
            log_request(l, KV_HARD_LINK, bytes_str(path), path_of(i + TOPS * FILES, "made", other), BYTES_EMPTY);
    }
    for (unsigned i = 0; i < TOPS; i++)
        log_request(l, KV_RENAME, key_parent(path_of(i, "made", path)), key_parent(path_of(i, "kept", other)),
                    BYTES_EMPTY);
    const uint64_t committed = l->batch.last_index;
    for (unsigned i = FILES; i < FILES + TAIL_FILES - missing; i++)
        log_request(l, KV_PUT, path_of(i, "kept", path), BYTES_EMPTY, content_of(s, i, &room));
    buf_release(&room);
    return committed;
}

void prehistory_write(struct sim *s, struct sim_machine *m, const struct sim_stored *st, const struct wal_identity *id)
{
    struct sim_prehistory *p = &s->prehistory;
    if (!p->format || st->gid != s->groups[0].gid || work_prepared(s) || p->written & 1u << m->index)
        return;
    p->written |= 1u << m->index;
    struct old_log l = {.sim = s};
    const uint64_t committed = log_all(&l, (unsigned)prng_below(&p->prng, TAIL_FILES + 1));
    const struct raft_hard_state state = {.term = 1, .vote = 1, .commit = prng_below(&p->prng, committed + 1)};
    wal_batch_add(&l.batch, NULL, 0, &state, true);

    char dir[96];
    struct wal *wal;
    struct wal_recovered recovered;
    struct buf why = {0};
    disk_dir(st, dir, sizeof(dir));
    const struct wal_options options = {.segment_bytes = SIM_SEGMENT_BYTES};
    enum rgkv_err err = wal_open(m->disk, dir, id, &options, &wal, &recovered, &why);
    ASSERT(!err && recovered.created);
    err = wal_commit(wal, &l.batch);
    ASSERT(!err);
    wal_close(wal);
    wal_recovered_release(&recovered);
    wal_batch_release(&l.batch);
    sim_trace(s, "%s has a log of format %u", m->addr, p->format);
}

/* ---- the run ---- */

bool prehistory_has(const struct sim *s, const struct kv_command *c)
{
    return s->prehistory.format && c->time_us == TIME_US;
}

void prehistory_applied(struct sim *s, unsigned machine, const struct kv_command *c)
{
    struct sim_prehistory *p = &s->prehistory;
    const bool is_old = prehistory_has(s, c);
    if (!p->format || work_prepared(s) || p->power_cuts == POWER_CUTS_MAX || (!is_old && c->kind != KV_FORMAT))
        return;
    if (prng_chance(&p->prng, 1, is_old ? 400 : 4)) {
        p->power_cuts++;
        machine_end_soon(s, &s->machines[machine], true);
    }
}

enum rgkv_err prehistory_place_shards(const struct sim *s, struct ctrl *c, uint64_t time_us)
{
    static const enum ctrl_op ops[] = {CTRL_PREPARE, CTRL_COMMIT, CTRL_ACTIVE};
    const uint64_t gid = s->groups[0].gid;
    const struct ctrl_group *g = s->prehistory.format ? ctrl_view_group(ctrl_view(c), gid) : NULL;
    if (!g || !g->founded || ctrl_view(c)->shards[0].epoch)
        return RGKV_OK;
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        for (unsigned i = 0; i < ARRAY_LEN(ops); i++) {
            const struct ctrl_command k = {
                .op = ops[i], .time_us = time_us, .shard = shard, .epoch = i > 0, .gid = gid};
            struct ctrl_result result;
            const enum rgkv_err err = ctrl_apply(c, &k, &result);
            if (err)
                return err;
            ASSERT(!result.err);
        }
    return RGKV_OK;
}

/* The files of the tail may be missing, but only from some file on. */
void prehistory_end(struct sim *s)
{
    struct call call = {0};
    struct buf room = {0};
    char path[OLD_PATH_BYTES];
    struct sim_caller *c = call_caller_new(s, NULL);
    bool has_ended = false;
    for (unsigned i = 0; i < FILES + TAIL_FILES && !s->failed; i++) {
        const struct kv_request q = {.op = KV_GET, .key = path_of(i, "kept", path), .length = DATA_BYTES_MAX};
        const enum rgkv_err err = call_and_wait(s, c, &call, &q);
        const unsigned names = i < TOPS && s->prehistory.format >= FORMAT_DIR_PREFIXES ? 2 : 1;
        if (i >= FILES && err == RGKV_NOT_FOUND)
            has_ended = true;
        else if (err || has_ended || !bytes_eq(buf_bytes(&call.data), content_of(s, i, &room)) ||
                 MAX(call.attr.links, 1) != names)
            sim_fail(s, "prehistory: %s is not as format %u has left it: %s, %zu bytes, %u links", path,
                     s->prehistory.format, rgkv_err_name(err), call.data.len, call.attr.links);
        s->counts.old_files += !err;
    }
    buf_release(&room);
    call_release(&call);
}
