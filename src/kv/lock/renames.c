/* A claim belongs to the session of one top-level directory, whose fence protects the file's neighbours. So a rename
 * that takes a file out of that directory recalls the file's claims first. */
#include "kv/lock/locks.h"

/* A silent mount has expired by then. A mount that still does not reply may be waiting for the rename itself. */
#define RENAME_RECALL_US 12000000u
static_assert(RENAME_RECALL_US > LEASE_EXPIRY_US, "a dead mount does not make a rename fail");

static struct rename_recall *recall_find(const struct claim *c, const struct kv_request *q)
{
    for (unsigned i = 0; i < c->n_renames; i++)
        if (c->renames[i].client == q->client && c->renames[i].seq == q->seq)
            return &c->renames[i];
    return NULL;
}

static void recall_add(struct op *o, struct claim *c)
{
    struct rename_recall *before = recall_find(c, o->q);
    uint64_t since_us = before ? before->since_us : kv_shard_time(o->k, o->shard);
    if (!before && c->n_renames == CLAIM_RENAMES_MAX)
        before = c->renames;
    if (before)
        memmove(before, before + 1, (size_t)(c->renames + --c->n_renames - before) * sizeof(*before));
    c->renames = mem_realloc(c->renames, (c->n_renames + 1) * sizeof(*c->renames));
    c->renames[c->n_renames++] = (struct rename_recall){o->q->client, o->q->seq, o->revision, since_us};
    c->dirty = true;
    op_advance(o);
}

/* Deletes the claim if it has neither holdings nor wants. It sends no recall, because a recall would end the session of
 * an unreachable mount. The mount learns of the deletion from the reply to its next update. */
static bool drop_if_empty(struct op *o, struct claim *c)
{
    if (!claim_is_empty(c))
        return false;
    claim_drop(o, c);
    op_advance(o);
    return true;
}

/* ---- a file ---- */

static bool refuses(const struct op *o, const struct claim *c)
{
    const struct rename_recall *r = recall_find(c, o->q);
    if (!r)
        return false;
    return (claim_has_seen(c, r->revision) && c->head.holdings.n) ||
           kv_shard_time(o->k, o->shard) - r->since_us > RENAME_RECALL_US;
}

/* A claim that has acknowledged, and neither holds nor waits, is recalled again. It then expires if its mount dies. */
static bool needs_recall(const struct op *o, const struct claim *c)
{
    const struct rename_recall *r = recall_find(c, o->q);
    return !r || (claim_has_seen(c, r->revision) && !c->head.n_waiting);
}

enum rgkv_err lock_recall_for_rename(struct op *o, uint64_t ino)
{
    struct locked_file *f = locked_file_find(o->k->locks, o->q->shard, ino);
    if (!f)
        return RGKV_OK;
    for (unsigned i = 0; i < f->n_claims; i++)
        if (refuses(o, f->claims[i]))
            return RGKV_CROSS_SHARD;
    for (unsigned i = f->n_claims; i-- > 0;) {
        bool is_last = f->n_claims == 1;
        if (drop_if_empty(o, f->claims[i]) && is_last)
            return RGKV_MOVING;
    }
    for (unsigned i = 0; i < f->n_claims; i++)
        if (needs_recall(o, f->claims[i]))
            recall_add(o, f->claims[i]);
    locked_file_publish(o, f, NULL);
    return RGKV_MOVING;
}

/* ---- a directory ---- */

static void holder_recall(struct op *o, struct holder *h)
{
    struct tree_key done = {0};
    for (struct tree_node *n; (n = tree_after(h->claims, done));) {
        struct claim *c = CONTAINER_OF(n, claim, in_claims);
        done = n->key;
        if (drop_if_empty(o, c) || claim_is_renaming(c))
            continue;
        recall_add(o, c);
        locked_file_publish(o, c->file, NULL);
    }
}

/* Finding the claims below the directory would read rows, so all claims of its old top-level directory are recalled. */
static void top_recall(struct op *o, uint64_t top)
{
    struct tree_node *all = o->k->locks->shards[o->q->shard].by_token;
    for (struct tree_node *n = tree_after(all, (struct tree_key){0}); n; n = tree_after(all, n->key)) {
        struct holder *h = CONTAINER_OF(n, holder, by_token);
        if (h->session.dir == top)
            holder_recall(o, h);
    }
}

/* ---- a rename within the shard ---- */

/* What leaves its top-level directory with one name. Both numbers are 0 if no claim is concerned. */
struct departure {
    uint64_t file; /* A claimed file. */
    uint64_t top;  /* For a directory: its old top-level directory, which may be itself. */
};

static struct departure departure_of(struct op *o, const struct dentry *from, const struct dentry *to)
{
    uint8_t old_room[KEY_BYTES_MAX], new_room[KEY_BYTES_MAX];
    const struct departure none = {0};
    struct meta m;
    if (!o->k->locks->shards[o->q->shard].n_claims || to->err || bytes_eq(from->parent, to->parent) ||
        !op_find(o, from->key, &m))
        return none;
    if (m.attr.type != KV_DIR && !locked_file_find(o->k->locks, o->q->shard, m.attr.ino))
        return none;
    struct bytes old_top = bytes_of(old_room, dentry_top(o, from->parent, old_room));
    if (bytes_eq(old_top, bytes_of(new_room, dentry_top(o, to->parent, new_room))))
        return none;
    if (m.attr.type != KV_DIR)
        return (struct departure){.file = m.attr.ino};
    return !old_top.len || op_find(o, old_top, &m) ? (struct departure){.top = m.attr.ino} : none;
}

static void departures_find(struct op *o, struct departure ret_both[2])
{
    ret_both[0] = departure_of(o, &o->at, &o->at2);
    ret_both[1] = o->q->op == KV_EXCHANGE ? departure_of(o, &o->at2, &o->at) : (struct departure){0};
}

void lock_probe_local_rename(struct op *o)
{
    struct departure both[2];
    departures_find(o, both);
}

enum rgkv_err lock_before_local_rename(struct op *o)
{
    struct departure both[2];
    enum rgkv_err err = RGKV_OK;
    departures_find(o, both);
    for (size_t i = 0; i < ARRAY_LEN(both) && err != RGKV_CROSS_SHARD; i++) {
        enum rgkv_err recalled = both[i].file ? lock_recall_for_rename(o, both[i].file) : RGKV_OK;
        err = recalled ? recalled : err;
    }
    for (size_t i = 0; i < ARRAY_LEN(both) && !err; i++)
        if (both[i].top)
            top_recall(o, both[i].top);
    return err;
}
