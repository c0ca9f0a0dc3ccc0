#include "kv/snapshot/off.h"

#include "base/mutant.h"
#include "kv/usage/usage.h"

#define ROWS_WANTED 8u /* Few shards have more top-level names with snapshots=off. */

static bool may_have_off(const struct kv *k, uint32_t shard)
{
    return k->shards[shard].has_snapshots_off && !kv_serving(&k->shards[shard]);
}

static bool name_copy(struct bytes name, char to[static KEY_COMPONENT_BYTES_MAX + 1])
{
    if (!name.len || name.len > KEY_COMPONENT_BYTES_MAX || key_parent(name).len)
        return false;
    memcpy(to, name.data, name.len);
    to[name.len] = 0;
    return true;
}

/* Finds the first top-level name without snapshots=off. Returns the number of names before it. */
static unsigned find_neighbour(struct ledger l, char ret_name[static KEY_COMPONENT_BYTES_MAX + 1])
{
    struct rowkey root = row_children(l.shard, BYTES_EMPTY);
    struct listing names;
    unsigned n = 0;
    ret_name[0] = 0;
    listing_open(&names, &l.k->rows, &root, rowkey_bytes(&root), ROWS_WANTED);
    while (!ret_name[0] && listing_next(&names)) {
        struct kv_attr a;
        if (attr_decode(names.value, &a) && snapshots_off_read(l, a.ino))
            n++;
        else
            name_copy(names.name, ret_name);
    }
    listing_close(&names);
    return n;
}

bool shard_is_off(struct kv *k, uint32_t shard)
{
    char neighbour[KEY_COMPONENT_BYTES_MAX + 1];
    if (MUTANT(off_takes_along))
        return may_have_off(k, shard);
    return may_have_off(k, shard) && find_neighbour((struct ledger){k, shard}, neighbour) && !neighbour[0];
}

static bool find_asking(struct ledger l, char ret_name[static KEY_COMPONENT_BYTES_MAX + 1])
{
    struct op o = {.k = l.k, .rows = &l.k->rows, .q = &(struct kv_request){.shard = l.shard}};
    struct rowkey from = row_usage_kind(l.shard, USAGE_OFF), to = rowkey_end(from);
    uint8_t room[KEY_BYTES_MAX];
    struct scan rows;
    bool found = false;
    scan_open_for(&rows, o.rows, rowkey_bytes(&from), rowkey_bytes(&to), ROWS_WANTED);
    while (!found && scan_next(&rows)) {
        struct reader key = reader_of(bytes_from(rows.key, USAGE_KEY_HEAD_BYTES));
        found = name_copy(dentry_of_ino(&o, read_be64(&key), room), ret_name);
    }
    scan_close(&rows);
    return found;
}

void off_conflict_read(struct kv *k, uint32_t shard, struct off_conflict *ret_c)
{
    const struct ledger l = {k, shard};
    ret_c->neighbour[0] = 0;
    if (may_have_off(k, shard) && find_asking(l, ret_c->off))
        find_neighbour(l, ret_c->neighbour);
    if (!ret_c->neighbour[0])
        ret_c->off[0] = 0;
}
