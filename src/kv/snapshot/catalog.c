/* The snapshots of each shard: their rows, their copy in memory, and the commands that add and drop them. */
#include "base/array.h"
#include "base/mutant.h"
#include "kv/scan/protocol.h"
#include "kv/snapshot/keep.h"
#include "kv/snapshot/off.h"

#define LOSS_ID 0 /* The row with this id holds `lost_below`. */

struct catalog *catalog_new(uint32_t nshards)
{
    return mem_zalloc(sizeof(struct catalog) + nshards * sizeof(struct shard_catalog));
}

void catalog_free(struct catalog *c, uint32_t nshards)
{
    for (uint32_t i = 0; i < nshards; i++)
        catalog_forget_shard(c, i);
    mem_free(c->sums);
    buf_release(&c->meta_row);
    buf_release(&c->xattr_row);
    mem_free(c);
}

void catalog_forget_shard(struct catalog *c, uint32_t shard)
{
    mem_free(c->shards[shard].snapshots);
    mem_free(c->shards[shard].left_out);
    c->shards[shard] = (struct shard_catalog){0};
    c->sums_valid = false;
}

/* ---- finding ---- */

struct shard_snapshot *catalog_find(const struct kv *k, uint32_t shard, uint64_t id)
{
    const struct shard_catalog *c = &k->catalog->shards[shard];
    for (unsigned i = c->n; i-- > 0;)
        if (c->snapshots[i].id == id)
            return &c->snapshots[i];
    return NULL;
}

static uint64_t *left_out_find(const struct shard_catalog *c, uint64_t id)
{
    for (unsigned i = c->n_left_out; i-- > 0 && c->left_out[i] >= id;)
        if (c->left_out[i] == id)
            return &c->left_out[i];
    return NULL;
}

bool catalog_left_out(const struct kv *k, uint32_t shard, uint64_t id)
{
    return left_out_find(&k->catalog->shards[shard], id);
}

bool catalog_knows(const struct kv *k, uint32_t shard, uint64_t id)
{
    return kv_fs_snapshot_in_shard(k, shard, id) || kv_fs_snapshot_lost(k, shard, id);
}

struct shard_snapshot *catalog_holder(const struct kv *k, uint32_t shard, uint64_t born, uint64_t died)
{
    const struct shard_catalog *c = &k->catalog->shards[shard];
    unsigned before = ARRAY_SEARCH(c->snapshots, c->n, revision, died);
    return before && c->snapshots[before - 1].revision >= born ? &c->snapshots[before - 1] : NULL;
}

/* ---- rows ---- */

static void snapshot_write(struct kv *k, uint32_t shard, const struct shard_snapshot *s)
{
    size_t len = s->holder     ? FS_SNAPSHOT_WITH_HOLDER_BYTES
                 : s->until_us ? FS_SNAPSHOT_LEASED_BYTES
                 : s->indexed  ? FS_SNAPSHOT_INDEXED_BYTES
                               : FS_SNAPSHOT_BYTES;
    struct buf row = {.data = row_put(k, row_fs_snapshot(shard, s->id), len), .cap = len};
    buf_put_le64(&row, s->revision);
    buf_put_le64(&row, s->held_bytes);
    if (s->indexed)
        buf_put_u8(&row, 1);
    if (s->until_us)
        buf_put_le64(&row, s->until_us);
    if (s->holder)
        buf_put_le64(&row, s->holder);
}

static bool follows(const struct shard_snapshot *a, const struct shard_snapshot *b)
{
    return a->revision != b->revision ? a->revision > b->revision : a->id > b->id;
}

/* Inserts a snapshot in the order of revision and id. The order determines each dead row's guard (keep.h), so it must
 * not depend on whether the snapshots were taken or loaded. */
static void snapshot_insert(struct shard_catalog *c, const struct shard_snapshot *s)
{
    ARRAY_RESERVE_ONE(c->snapshots, c->n, c->room);
    unsigned at = c->n++;
    for (; at && follows(&c->snapshots[at - 1], s); at--)
        c->snapshots[at] = c->snapshots[at - 1];
    c->snapshots[at] = *s;
    c->newest_revision = c->snapshots[c->n - 1].revision;
    c->held_bytes += s->held_bytes;
}

static void left_out_append(struct shard_catalog *c, uint64_t id)
{
    ARRAY_RESERVE_ONE(c->left_out, c->n_left_out, c->left_out_room);
    c->left_out[c->n_left_out++] = id;
}

static void loss_write(struct kv *k, uint32_t shard, uint64_t lost_below)
{
    struct buf row = {.data = row_put(k, row_fs_snapshot(shard, LOSS_ID), FS_SNAPSHOT_BYTES), .cap = FS_SNAPSHOT_BYTES};
    buf_put_le64(&row, lost_below);
    buf_put_le64(&row, 0);
    k->catalog->shards[shard].lost_below = lost_below;
}

/* The shard's next barrier tells which ids came before. */
void catalog_note_abandoned(struct kv *k, uint32_t shard)
{
    if (k->format >= FORMAT_SNAPSHOTS)
        loss_write(k, shard, UINT64_MAX);
}

void catalog_load(struct kv *k, uint32_t shard, struct scan *s)
{
    struct shard_catalog *c = &k->catalog->shards[shard];
    struct rowkey from = row_kind(shard, ROW_FS_SNAPSHOT), to = rowkey_end(from);
    catalog_forget_shard(k->catalog, shard);
    if (k->format < FORMAT_SNAPSHOTS)
        return;
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(s)) {
        struct reader key = reader_of(bytes_from(s->key, from.len)), value = reader_of(s->value);
        uint64_t id = read_be64(&key), first = read_le64(&value), second = read_le64(&value);
        bool indexed = s->value.len >= FS_SNAPSHOT_INDEXED_BYTES && read_u8(&value);
        uint64_t until_us = s->value.len >= FS_SNAPSHOT_LEASED_BYTES ? read_le64(&value) : 0;
        uint64_t holder = s->value.len >= FS_SNAPSHOT_WITH_HOLDER_BYTES ? read_le64(&value) : 0;
        if (!key.ok || (s->value.len && !value.ok))
            k->rows.err = RGKV_DAMAGED;
        else if (!s->value.len)
            left_out_append(c, id);
        else if (id == LOSS_ID)
            c->lost_below = first;
        else
            snapshot_insert(c, &(struct shard_snapshot){id, .revision = first, .held_bytes = second, until_us, holder,
                                                        indexed});
    }
}

/* ---- sums over the served shards ---- */

static bool is_served(const struct kv *k, uint32_t shard) { return k->shards[shard].state == KV_SERVING; }

/* Most shards have the same ids, so this seldom inserts. */
static void sums_add(struct catalog *c, unsigned *position, uint64_t id, uint64_t held_bytes)
{
    unsigned at = *position;
    while (at < c->n_sums && c->sums[at].id < id)
        at++;
    if (at == c->n_sums || c->sums[at].id != id) {
        ARRAY_RESERVE_ONE(c->sums, c->n_sums, c->sums_room);
        memmove(c->sums + at + 1, c->sums + at, (c->n_sums++ - at) * sizeof(*c->sums));
        c->sums[at] = (struct kv_fs_snapshot){.id = id};
    }
    c->sums[at].held_bytes += held_bytes;
    c->sums[at].shards++;
    *position = at;
}

static void sums_add_shard(struct catalog *c, const struct shard_catalog *shard)
{
    for (unsigned i = 0, at = 0; i < shard->n; i++)
        if (!snapshot_is_leased(shard->snapshots[i].id))
            sums_add(c, &at, shard->snapshots[i].id, shard->snapshots[i].held_bytes);
    for (unsigned i = 0, at = 0; i < shard->n_left_out; i++)
        sums_add(c, &at, shard->left_out[i], 0);
}

const struct kv_fs_snapshot *kv_fs_snapshot_at(struct kv *k, unsigned i)
{
    struct catalog *c = k->catalog;
    if (!c->sums_valid) {
        c->n_sums = 0;
        for (uint32_t shard = 0; shard < k->nshards; shard++)
            if (is_served(k, shard))
                sums_add_shard(c, &c->shards[shard]);
        c->sums_valid = true;
    }
    return i < c->n_sums ? &c->sums[i] : NULL;
}

void catalog_charge(struct kv *k, uint32_t shard, struct shard_snapshot *s, uint64_t bytes)
{
    struct catalog *c = k->catalog;
    s->held_bytes += bytes;
    c->shards[shard].held_bytes += bytes;
    snapshot_write(k, shard, s);
    if (!c->sums_valid || !is_served(k, shard) || snapshot_is_leased(s->id))
        return;
    unsigned at = ARRAY_SEARCH(c->sums, c->n_sums, id, s->id);
    ASSERT(at < c->n_sums && c->sums[at].id == s->id);
    c->sums[at].held_bytes += bytes;
}

bool kv_fs_snapshot_in_shard(const struct kv *k, uint32_t shard, uint64_t id)
{
    return is_served(k, shard) && (catalog_find(k, shard, id) || catalog_left_out(k, shard, id));
}

uint64_t kv_fs_snapshots_held_bytes(const struct kv *k, uint32_t shard)
{
    return is_served(k, shard) ? k->catalog->shards[shard].held_bytes : 0;
}

bool kv_fs_snapshot_lost(const struct kv *k, uint32_t shard, uint64_t id)
{
    return is_served(k, shard) && id < k->catalog->shards[shard].lost_below;
}

/* ---- commands ---- */

static void root_attrs_write(struct kv *k, uint64_t id)
{
    buf_clear(&k->row);
    kv_root_attrs_encode(&k->shards[KV_ROOT_SHARD].totals.root, &k->row);
    memcpy(row_put(k, row_old_root(KV_ROOT_SHARD, id), k->row.len), k->row.data, k->row.len);
}

static void shard_take(struct kv *k, uint32_t shard, const struct kv_command *barrier)
{
    struct shard_catalog *c = &k->catalog->shards[shard];
    uint64_t id = barrier->fs_snapshot;
    bool indexed = k->format >= FORMAT_LARGE;
    const struct shard_snapshot s = {.id = id, .revision = k->shards[shard].revision, .indexed = indexed};
    if (barrier->cover == KV_COVER_SHARD && shard != barrier->shard && !MUTANT(scope_takes_all))
        return;
    if (barrier->cover == KV_COVER_SCHEDULED && shard_is_off(k, shard)) {
        left_out_append(c, id);
        row_put(k, row_fs_snapshot(shard, id), 0);
    } else {
        snapshot_insert(c, &s);
        snapshot_write(k, shard, &s);
    }
    if (c->lost_below == UINT64_MAX)
        loss_write(k, shard, id);
    if (shard == KV_ROOT_SHARD)
        root_attrs_write(k, id);
}

void catalog_lease(struct kv *k, uint32_t shard, uint64_t id, uint64_t holder, uint64_t until_us)
{
    if (!catalog_find(k, shard, id))
        snapshot_insert(&k->catalog->shards[shard], &(struct shard_snapshot){id, .revision = k->shards[shard].revision,
                                                                             .holder = holder, .indexed = true});
    struct shard_snapshot *s = catalog_find(k, shard, id);
    s->until_us = until_us;
    snapshot_write(k, shard, s);
}

void catalog_drop(struct kv *k, uint32_t shard, uint64_t id)
{
    struct shard_catalog *c = &k->catalog->shards[shard];
    uint64_t *left_out = left_out_find(c, id);
    struct shard_snapshot *s = catalog_find(k, shard, id);
    if (!s && (!left_out || MUTANT(left_out_stays)))
        return;
    row_delete(k, row_fs_snapshot(shard, id));
    if (shard == KV_ROOT_SHARD)
        row_delete(k, row_old_root(shard, id));
    if (left_out) {
        memmove(left_out, left_out + 1, (size_t)(c->left_out + --c->n_left_out - left_out) * sizeof(id));
        return;
    }
    /* A client may use an id twice, and the list may then still have the items of the first time. */
    if ((s->held_bytes || snapshot_is_leased(id)) && !MUTANT(leak))
        gc_queue_release(k, shard, id, BYTES_EMPTY);
    c->held_bytes -= s->held_bytes;
    memmove(s, s + 1, (size_t)(c->snapshots + --c->n - s) * sizeof(*s));
    c->newest_revision = c->n ? c->snapshots[c->n - 1].revision : 0;
}

static uint64_t newest_id(const struct shard_catalog *c)
{
    unsigned n = c->n;
    while (n && snapshot_is_leased(c->snapshots[n - 1].id))
        n--;
    return MAX(n ? c->snapshots[n - 1].id : 0, c->n_left_out ? c->left_out[c->n_left_out - 1] : 0);
}

static bool barrier_is_late(const struct kv *k, uint64_t id)
{
    for (uint32_t shard = 0; shard < k->nshards; shard++)
        if (is_served(k, shard) && newest_id(&k->catalog->shards[shard]) >= id)
            return true;
    return false;
}

enum rgkv_err catalog_command(struct kv *k, const struct kv_command *c)
{
    if (k->format < FORMAT_SNAPSHOTS || c->fs_snapshot == LOSS_ID || snapshot_is_leased(c->fs_snapshot))
        return RGKV_INVALID;
    if (c->cover && k->format < FORMAT_ROLLBACK)
        return RGKV_INVALID;
    if (c->kind == KV_BARRIER && barrier_is_late(k, c->fs_snapshot))
        return RGKV_STALE;
    for (uint32_t shard = 0; shard < k->nshards; shard++)
        if (is_served(k, shard) && c->kind == KV_BARRIER)
            shard_take(k, shard, c);
        else if (is_served(k, shard))
            catalog_drop(k, shard, c->fs_snapshot);
    k->catalog->sums_valid = false;
    return RGKV_OK;
}
