/* Seeds of what is stored: a log's segment, the rows of small machines, a raft configuration. */
#include <stdio.h>

#include "ctrl/ctrl.h"
#include "ctrl/growth/growth.h"
#include "ctrl/inventory/records.h"
#include "ctrl/machines/machines.h"
#include "kv/kv.h"
#include "kv/lock/fence.h"
#include "kv/txn/steps.h"
#include "kv/volume/batch.h"
#include "rows/rows.h"
#include "store/table_mem.h"
#include "store/wal/format.h"
#include "tests/fuzz/seeds.h"
#include "tests/unit/kv_save.h"
#include "wire/snapshot_rows.h"

static void must(enum rgkv_err err) { ASSERT(err == RGKV_OK); }

/* ---- the log ---- */

static void batch_put(struct buf *out, uint64_t seed, uint64_t sequence, const struct raft_entry *entries, unsigned n)
{
    struct raft_hard_state h = {2, 1, 1};
    struct wal_place place = {.seed = seed, .offset = out->len, .sequence = sequence};
    size_t begin = out->len;
    memset(buf_grow(out, WAL_BATCH_HEADER_BYTES), 0, WAL_BATCH_HEADER_BYTES);
    for (unsigned i = 0; i < n; i++)
        wal_record_encode(&entries[i], out);
    wal_batch_seal(out->data + begin, out->len - begin, n, &place, &h);
}

static void wal_seeds(const char *dir, uint64_t salt)
{
    const char *name = salt ? "reused" : "wal";
    struct buf file = {0};
    struct wal_segment_header h = {.id = {1, 2, 3, 4}, .number = 1, .oldest_needed = 1, .first_sequence = 1, .hard_state = {1, 1, 0}};
    h.salt = salt;
    uint64_t seed = wal_segment_header_encode(&h, &file);
    for (unsigned i = 0; i < 4; i++) {
        struct raft_entry e[2] = {{.index = 1 + 2 * (i - i / 3), .term = 1 + i / 3, .kind = RAFT_NOOP},
                                  {.index = 2 + 2 * (i - i / 3), .term = 1 + i / 3, .kind = RAFT_COMMAND, .payload = blob_new(bytes_str("payload"))}};
        batch_put(&file, seed, 1 + i, e, i == 2 ? 0 : 2);
        blob_unref(e[1].payload);
        seed_write(dir, name, i, (uint8_t)(1 + i), buf_bytes(&file));
    }
    memset(buf_grow(&file, 64), 0, 64);
    if (salt)
        memset(buf_grow(&file, 64), 0xa5, 64);
    seed_write(dir, name, 9, 0x80, buf_bytes(&file));
    buf_release(&file);
}

/* ---- machines ---- */

static void rows_dump(struct table *t, struct buf *out)
{
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    while (t->ops->iter_next(i))
        snapshot_row_put(out, t->ops->iter_key(i), t->ops->iter_value(i));
    t->ops->iter_free(i);
}

static void kv_command(struct kv *k, struct kv_command c)
{
    struct kv_result r;
    c.time_us = 4000000;
    if (kv_waits(k, &c))
        must(kv_save(k));
    must(kv_apply(k, &c, &r));
    must(kv_finish(k, bytes_str("applied")));
}

static void kv_write(struct kv *k, enum kv_op op, const char *key, const char *data, uint64_t seq)
{
    struct kv_command c = {.kind = KV_REQUEST, .request = {.op = op, .key = bytes_str(key), .data = bytes_str(data), .client = 3, .seq = seq,
                           .floor = 1, .born_us = 1, .mode = 0644}};
    c.request.shard = kv_key_shard(c.request.key, 2);
    kv_command(k, c);
}

static void kv_fill(struct kv *k)
{
    for (uint32_t shard = 0; shard < 2; shard++) {
        kv_command(k, (struct kv_command){.kind = KV_IMPORT, .shard = shard, .epoch = 1});
        kv_command(k, (struct kv_command){.kind = KV_ACTIVATE, .shard = shard, .epoch = 1});
    }
    kv_write(k, KV_PUT, "a", "value", 1);
    kv_write(k, KV_APPEND, "a", "more", 2);
    kv_write(k, KV_MKDIR, "b", "", 3);
    kv_write(k, KV_PUT, "b/c", "below", 4);
    kv_write(k, KV_SYMLINK, "d", "a", 5);
    kv_write(k, KV_PUT, "a", "newer", 6);
}

/* One of each kind, of values that nobody has. */
static void queue_fill(struct table *t)
{
    static const char kinds[] = {QUEUE_HISTORY, QUEUE_CHUNK, QUEUE_GENERATION, QUEUE_SESSION, QUEUE_UPLOAD, QUEUE_VALUE, QUEUE_CUT, QUEUE_REST};
    for (unsigned i = 0; i < sizeof kinds; i++) {
        struct queue_item item = {.due_us = 4000000 + i, .kind = (uint8_t)kinds[i], .generation = 2, .chunk = 3, .revision = 4, .key = bytes_str("a")};
        struct rowkey k = row_queue(0, &item);
        must(table_write(t, &(struct table_change){TABLE_PUT, .key = rowkey_bytes(&k)}, 1));
    }
}

static void kv_seeds(const char *dir)
{
    struct table *t = table_mem_new();
    struct buf rows = {0};
    struct kv *k;
    must(kv_open(t, 1, 2, &k));
    kv_fill(k);
    must(kv_save(k));
    queue_fill(t);
    rows_dump(t, &rows);
    seed_write(dir, "kv", 0, 0, buf_bytes(&rows));
    for (uint32_t shard = 0; shard < 2; shard++) {
        struct kv_pulled p;
        buf_clear(&rows);
        kv_command(k, (struct kv_command){.kind = KV_FREEZE, .shard = shard, .epoch = 2});
        must(kv_pull(k, &(struct kv_pull){.shard = shard, .epoch = 2, .bytes_max = 1500}, &rows, &p));
        seed_write(dir, "pull", shard, 2, buf_bytes(&rows));
    }
    kv_free(k);
    t->ops->free(t);
    buf_release(&rows);
}

/* ---- the newest format ---- */

/* Shard 0 has these two top-level names, and shard 1 has FOREIGN. */
#define DIR "d"
#define TOP "e"
#define FOREIGN "a"

static struct kv_attr request(struct kv *k, struct kv_request q)
{
    static uint64_t seq;
    struct kv_result r;
    if (!kv_op_between_shards(q.op)) {
        q.client = q.client ? q.client : 3;
        q.seq = q.floor = ++seq;
        q.born_us = 1;
    }
    q.mode = 0644;
    must(kv_apply(k, &(struct kv_command){.kind = KV_REQUEST, .time_us = 4000000, .request = q}, &r));
    must(kv_finish(k, bytes_str("applied")));
    ASSERT(r.err == RGKV_OK || r.err == RGKV_PENDING);
    return r.reply.attr;
}

#define REQUEST(k, operation, name, ...) request(k, (struct kv_request){.op = operation, .key = bytes_str(name), __VA_ARGS__})

static struct kv_attr patch(struct kv *k, const char *key, uint64_t offset)
{
    return REQUEST(k, KV_PATCH, key, .flags = KV_BASE_BEFORE, .data = bytes_str("x"), .n_ranges = 1, .ranges = &(struct kv_range){offset, 1});
}

/* A sparse value has data rows and is short. */
static void write_clone(struct kv *k)
{
    REQUEST(k, KV_PUT, DIR "/a");
    patch(k, DIR "/a", 2 * VALUE_CHUNK_BYTES);
    struct kv_attr a = patch(k, DIR "/a", 2 * VALUE_CHUNK_BYTES);
    REQUEST(k, KV_PUT, DIR "/c", .flags = KV_CLONE, .key2 = bytes_str(DIR "/a"), .clone = {a.ino, a.version});
    REQUEST(k, KV_DELETE, DIR "/a");
}

static void write_links(struct kv *k)
{
    REQUEST(k, KV_PUT, DIR "/a", .data = bytes_str("value"));
    REQUEST(k, KV_XATTR_SET, DIR "/a", .xattr_name = bytes_str("user.a"), .data = bytes_str("b"));
    REQUEST(k, KV_HARD_LINK, DIR "/a", .key2 = bytes_str(DIR "/l"));
    REQUEST(k, KV_RENAME, DIR, .key2 = bytes_str(TOP));
}

static void write_numbers(struct kv *k)
{
    struct kv_attr dir = REQUEST(k, KV_MKDIR, TOP);
    REQUEST(k, KV_NUMBERS, TOP, .n_numbers = 16, .within = dir.ino);
    REQUEST(k, KV_SETATTR, "", .set = KV_SET_MODE);
    REQUEST(k, KV_UPLOAD_OPEN, DIR "/u");
    kv_command(k, (struct kv_command){.kind = KV_LEASE_HOLDER, .holder = {3, true}, .listed = true});
}

/* A file leaves, a directory begins to, half a file arrives, and so does a directory's name. */
static void write_renames(struct kv *k)
{
    const uint32_t flags = KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED;
    REQUEST(k, KV_PUT, DIR "/a");
    REQUEST(k, KV_RENAME, DIR "/a", .key2 = bytes_str(FOREIGN), .flags = KV_FOLLOWS_REDIRECTS);
    REQUEST(k, KV_SETTLE, DIR, .flags = KV_NAME_REDIRECTED, .intent.number = kv_intent_at(k, 0)->number);
    REQUEST(k, KV_RENAME_TARGET, DIR "/t", .flags = flags, .intent = {.source = 1, .number = 1, .floor = 1}, .data = bytes_str("x"),
            .target = {.type = KV_FILE, .ino = 9, .size = 2}, .n_ranges = 1, .ranges = &(struct kv_range){0, 1});
    REQUEST(k, KV_RENAME_TARGET, TOP, .flags = flags, .intent = {.source = 1, .number = 2, .floor = 1}, .target = {.type = KV_DIR, .ino = 10},
            .n_ranges = 1, .ranges = &(struct kv_range){0, 0});
    REQUEST(k, KV_RENAME, DIR, .key2 = bytes_str(FOREIGN), .flags = KV_FOLLOWS_REDIRECTS);
}

static void claim(struct kv *k, uint64_t client, const char *key, uint64_t ino)
{
    struct buf data = {0};
    struct lock_want want = {.id = 1, .range = {0, 9, LOCK_EXCLUSIVE}};
    lock_update_put(&data, &(struct lock_update){.ino = ino, .root_epoch = 1, .n_wants = 1, .wants = {want}});
    REQUEST(k, KV_LOCK, key, .client = client, .flags = KV_IF_INO, .ino = ino, .data = buf_bytes(&data));
    buf_release(&data);
}

/* A holder, a waiter, a bar, and a rename with a fence. */
static void write_locks(struct kv *k)
{
    struct buf bar = {0}, fence = {0};
    uint64_t ino = REQUEST(k, KV_PUT, TOP).ino;
    claim(k, 3, TOP, ino);
    claim(k, 7, TOP, ino);
    lock_target_put(&bar, &(struct lock_target){.client = 3, .root_epoch = 1});
    REQUEST(k, KV_LOCK_BAR, "", .data = buf_bytes(&bar));
    fence_put(&fence, &(struct fence){.client = 3, .root_epoch = 2});
    REQUEST(k, KV_RENAME, DIR, .key2 = bytes_str(FOREIGN), .flags = KV_FOLLOWS_REDIRECTS, .fence = buf_bytes(&fence));
    buf_release(&bar);
    buf_release(&fence);
}

static void write_history(struct kv *k)
{
    REQUEST(k, KV_WATCH, DIR);
    REQUEST(k, KV_PUT, DIR "/a");
    REQUEST(k, KV_RENAME, DIR "/a", .key2 = bytes_str(DIR "/b"));
}

/* Shard 0 coordinates one transaction, has prepared another, and has finished a third. */
static void write_txns(struct kv *k)
{
    struct buf txn = {0}, step = {0};
    txn_caller_put(&txn, &(struct txn_caller){0});
    txn_line_put(&txn, &(struct txn_line){.verb = TXN_IF_ABSENT, .number = 1, .key = bytes_str(DIR "/a")});
    request(k, txn_step_request(0, &(struct txn_step){TXN_FINISH, {1, 1}, .floor = 1}, &step));
    request(k, txn_step_request(0, &(struct txn_step){TXN_PREPARE, {1, 2}, .txn = buf_bytes(&txn)}, &step));
    txn_line_put(&txn, &(struct txn_line){.verb = TXN_PUT, .number = 2, .shard = 1, .key = bytes_str(FOREIGN)});
    REQUEST(k, KV_TXN, "", .data = buf_bytes(&txn));
    buf_release(&txn);
    buf_release(&step);
}

static struct kv_attr batch(struct kv *k, struct kv_attr grant, uint64_t number, const struct change *c)
{
    uint8_t room[KEY_BYTES_MAX];
    struct buf data = {0};
    batch_head_put(&data, &(struct batch_head){.token = grant.version, .number = number});
    if (c)
        change_put(&data, c);
    struct kv_attr a = request(k, (struct kv_request){.op = KV_VOLUME_BATCH, .key = key_for_ino(grant.ino, room), .data = buf_bytes(&data), .large = true});
    buf_release(&data);
    return a;
}

/* An owner, who holds a file without a name. */
static void write_volume(struct kv *k)
{
    REQUEST(k, KV_MKDIR, TOP);
    while (kv_clock_due(k, 4000000, 0)) /* A take waits until the older directories are counted. */
        kv_command(k, (struct kv_command){.kind = KV_CLOCK});
    struct kv_attr grant = REQUEST(k, KV_VOLUME_TAKE, TOP, .data = bytes_str("host"));
    uint64_t ino = batch_reply_of(&(struct kv_reply){.attr = batch(k, grant, 1, NULL)}).numbers_from;
    batch(k, grant, 2, &(struct change){CHANGE_TMPFILE, .dir = grant.ino, .ino = ino});
}

/* DIR is older than the format. The rows are written as a snapshot has them, and as a move sends them. */
static void newest_seeds(const char *dir, const char *name, void (*write)(struct kv *k))
{
    struct table *t = table_mem_new();
    struct buf rows = {0};
    struct kv_pulled pulled;
    struct kv *k;
    must(kv_open(t, 1, 2, &k));
    kv_command(k, (struct kv_command){.kind = KV_IMPORT, .epoch = 1});
    kv_command(k, (struct kv_command){.kind = KV_ACTIVATE, .epoch = 1});
    REQUEST(k, KV_MKDIR, DIR);
    kv_command(k, (struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST});
    write(k);
    must(kv_save(k));
    rows_dump(t, &rows);
    seed_write(dir, name, 0, 0, buf_bytes(&rows));
    buf_clear(&rows);
    kv_command(k, (struct kv_command){.kind = KV_FREEZE, .epoch = 2});
    must(kv_pull(k, &(struct kv_pull){.epoch = 2, .bytes_max = 4000}, &rows, &pulled));
    seed_write(dir, name, 1, 4, buf_bytes(&rows));
    kv_free(k);
    table_free(t);
    buf_release(&rows);
}

/* ---- the controller ---- */

static void ctrl_command(struct ctrl *c, struct ctrl_command command)
{
    struct ctrl_result r;
    command.time_us = 5;
    must(ctrl_apply(c, &command, &r));
    must(ctrl_finish(c, bytes_str("applied")));
}

static void write_machines(struct ctrl *c)
{
    struct machine_name name = {"host", "h:1"};
    struct buf changes = {0};
    inventory_put_machine(&changes, &(struct inventory_machine){.node = 7, .name = name});
    inventory_put_mount(&changes, &(struct inventory_mount){.client = 8, .name = name, .description.directory = "d"});
    inventory_put_event(&changes, &(struct inventory_event){.number = 1, .machine = name});
    ctrl_command(c, (struct ctrl_command){.op = CTRL_INVENTORY, .inventory = buf_bytes(&changes)});
    ctrl_command(c, (struct ctrl_command){.op = CTRL_MACHINES, .client = 1, .seq = 2, .born_us = 1,
                                          .machines = {.action = MACHINES_SET_COPIES, .copies = 3}});
    ctrl_command(c, (struct ctrl_command){.op = CTRL_MACHINES_STEP, .node = 7, .addr = "h:1",
                                          .machines.action = MACHINES_RECORD});
    ASSERT(ctrl_inventory(c)->n_events && ctrl_machines(c)->policy.copies && ctrl_machines(c)->n_records);
    buf_release(&changes);
}

static void write_growth(struct ctrl *c)
{
    struct growth_step step = {STEP_FOUND, REASON_BALANCE, .gid = 6, .n_nodes = 1, .n_shards = 1, .nodes = {7}};
    ctrl_command(c, (struct ctrl_command){.op = CTRL_GROWTH, .client = 1, .seq = 4, .born_us = 1, .growth.action = GROWTH_TURN_ON});
    ctrl_command(c, (struct ctrl_command){.op = CTRL_GROWTH_STEP, .growth = {GROWTH_BEGIN, ctrl_view(c)->version, step}});
    ASSERT(ctrl_growth(c)->running[SLOT_DATA].kind == STEP_FOUND);
}

static void ctrl_seeds(const char *dir)
{
    struct table *t = table_mem_new();
    struct buf rows = {0};
    struct ctrl *c;
    struct ctrl_join_group g = {.gid = 5, .n = 1, .addrs = {"h:1"}};
    must(ctrl_open(t, &c));
    ctrl_command(c, (struct ctrl_command){.op = CTRL_INIT, .cluster = 1, .nshards = 2});
    ctrl_command(c, (struct ctrl_command){.op = CTRL_JOIN, .client = 1, .seq = 1, .born_us = 1, .n_groups = 1, .groups = &g});
    rows_dump(t, &rows);
    seed_write(dir, "ctrl", 0, 1, buf_bytes(&rows));
    ctrl_command(c, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_NEWEST});
    ctrl_command(c, (struct ctrl_command){.op = CTRL_UNREACHABLE, .node = 7, .epoch = 1});
    buf_clear(&rows);
    rows_dump(t, &rows);
    seed_write(dir, "ctrl", 1, 1, buf_bytes(&rows));
    write_machines(c);
    buf_clear(&rows);
    rows_dump(t, &rows);
    seed_write(dir, "machines", 0, 1, buf_bytes(&rows));
    ctrl_command(c, (struct ctrl_command){.op = CTRL_BACKUP, .client = 1, .seq = 3, .born_us = 1,
                                          .backup = {.action = BACKUP_BEGIN, .run = 1, .period_s = 60, .host = "h"}});
    ASSERT(ctrl_backup(c)->run.id);
    buf_clear(&rows);
    rows_dump(t, &rows);
    seed_write(dir, "backup", 0, 1, buf_bytes(&rows));
    write_growth(c);
    buf_clear(&rows);
    rows_dump(t, &rows);
    seed_write(dir, "growth", 0, 1, buf_bytes(&rows));
    ctrl_free(c);
    t->ops->free(t);
    buf_release(&rows);
}

static void config_seeds(const char *dir)
{
    struct buf out = {0};
    struct raft_config c = {.n = 3};
    for (unsigned i = 0; i < c.n; i++)
        c.members[i] = (struct raft_member){.id = i + 1};
    raft_config_encode(&c, &out);
    seed_write(dir, "config", 0, 3, buf_bytes(&out));
    buf_release(&out);
}

void store_seeds(const char *wal_dir, const char *rows_dir)
{
    wal_seeds(wal_dir, 0);
    wal_seeds(wal_dir, 7);
    kv_seeds(rows_dir);
    newest_seeds(rows_dir, "clone", write_clone);
    newest_seeds(rows_dir, "links", write_links);
    newest_seeds(rows_dir, "numbers", write_numbers);
    newest_seeds(rows_dir, "renames", write_renames);
    newest_seeds(rows_dir, "locks", write_locks);
    newest_seeds(rows_dir, "watch", write_history);
    newest_seeds(rows_dir, "txns", write_txns);
    newest_seeds(rows_dir, "volume", write_volume);
    ctrl_seeds(rows_dir);
    config_seeds(rows_dir);
}
