#include "kv/txn/reserve.h"

#include "base/mutant.h"

#define ANY_PARENT 0u

static uint64_t ino_at(struct op *o, struct bytes dentry)
{
    struct meta m;
    return op_find(o, dentry, &m) ? m.attr.ino : 0;
}

struct reservation reservation_of(struct op *o, const struct dentry *p, enum reservation_use use)
{
    struct bytes name = p->err ? p->failed : p->key;
    return (struct reservation){.use = use, .name = hash64(name), .parent = hash64(p->parent), .ino = ino_at(o, name)};
}

/* Two files may have names with equal hashes. Before FORMAT_RECOVERY only the number of the first one is reserved. */
static void add_once(const struct op *o, struct reservations *set, const struct reservation *r)
{
    for (unsigned i = 0; i < set->n; i++) {
        const struct reservation *held = &set->all[i];
        bool same_ino = held->ino == r->ino || o->k->format < FORMAT_RECOVERY;
        if (held->name == r->name && held->parent == r->parent && held->use == r->use && same_ino)
            return;
    }
    ARRAY_RESERVE_ONE(set->all, set->n, set->room);
    set->all[set->n++] = *r;
}

void reservations_add(const struct op *o, struct reservations *set, struct reservation r, bool linked)
{
    add_once(o, set, &r);
    r.parent = ANY_PARENT;
    if (linked && r.use == RESERVED_TO_CHANGE)
        add_once(o, set, &r);
}

static bool same_file(const struct reservation *a, const struct reservation *b)
{
    return a->name == b->name || (a->ino && a->ino == b->ino);
}

/* ---- changes ---- */

/* Conditions may share a file, and changes of different names may share their directory. */
static bool conflicts(const struct reservations *set, const struct reservation *r)
{
    for (unsigned i = 0; i < set->n; i++)
        if (same_file(&set->all[i], r) && (set->all[i].use != r->use || r->use == RESERVED_TO_CHANGE))
            return true;
    return false;
}

bool reservation_is_taken(const struct op *o, const struct reservation *r)
{
    unsigned cursor = 0;
    for (const struct txn_part *p; (p = txn_part_next(o->k, o->q->shard, &cursor));)
        if (conflicts(&p->reserved, r) && !MUTANT(txn_unreserved))
            return true;
    return false;
}

static bool has_child_of(const struct reservations *set, uint64_t dir)
{
    for (unsigned i = 0; i < set->n; i++)
        if (set->all[i].parent == dir)
            return true;
    return false;
}

/* The request is taken to change the name's directory as well, because only its execution would tell. */
static bool meet_name(const struct reservations *set, struct op *o, const struct dentry *p)
{
    if (!p->key.len && !p->failed.len)
        return false;
    struct reservation name = reservation_of(o, p, RESERVED_TO_CHANGE);
    if (o->q->op == KV_RMDIR && has_child_of(set, name.name))
        return true;
    return conflicts(set, &name) ||
           (p->parent.len && conflicts(set, &(struct reservation){RESERVED_AS_PARENT, hash64(p->parent)}));
}

static bool is_dir(struct op *o, struct bytes dentry)
{
    struct meta m;
    return op_find(o, dentry, &m) && m.attr.type == KV_DIR;
}

/* That may change where any path of the shard leads. */
static bool renames_dir(struct op *o)
{
    enum kv_op op = o->q->op;
    if (op == KV_RENAME_TARGET)
        return o->q->target.type == KV_DIR;
    return (kv_op_renames(op) && is_dir(o, o->at.key)) || (kv_op_does(op, KV_DOES_SWAP) && is_dir(o, o->at2.key));
}

bool reservations_meet_change(const struct reservations *set, struct op *o)
{
    const struct reservation by_number = {.use = RESERVED_TO_CHANGE, .ino = o->q->ino};
    return set->n && (meet_name(set, o, &o->at) || meet_name(set, o, &o->at2) || renames_dir(o) ||
                      (o->q->flags & KV_IF_INO && conflicts(set, &by_number)));
}

/* The order of the parts differs between replicas, so no decision may depend on it. */
bool txn_blocks_change(struct op *o)
{
    unsigned cursor = 0;
    if (MUTANT(txn_unreserved))
        return false;
    for (const struct txn_part *p; (p = txn_part_next(o->k, o->q->shard, &cursor));)
        if (reservations_meet_change(&p->reserved, o))
            return true;
    return false;
}

/* ---- reads ---- */

typedef bool shows_fn(const struct reservation *held, const struct reservation *read);

static bool lists(const struct reservation *held, const struct reservation *dir)
{
    return held->parent == dir->name || held->parent == ANY_PARENT;
}

static bool anything(const struct reservation *held, const struct reservation *read) { return true; }

/* The coordinator's state is current until it decides, so only a participant hides anything. */
static bool is_hidden(const struct kv *k, uint32_t shard, shows_fn *shows, const struct reservation *read)
{
    unsigned cursor = 0;
    for (const struct txn_part *p; !MUTANT(txn_readold) && (p = txn_part_next(k, shard, &cursor));)
        for (unsigned i = 0; p->head.state == TXN_PREPARED && i < p->reserved.n; i++)
            if (p->reserved.all[i].use != RESERVED_TO_CHECK && shows(&p->reserved.all[i], read))
                return true;
    return false;
}

bool txn_blocks_leases(const struct kv *k, uint32_t shard) { return is_hidden(k, shard, anything, NULL); }

bool txn_blocks_root_listing(const struct kv *k, uint32_t shard)
{
    return is_hidden(k, shard, lists, &(struct reservation){.name = hash64(BYTES_EMPTY)});
}

/* The replies of KV_PARENT and KV_PATH_LOOKUP have the attributes of directories above the key. */
static bool hides_ancestor(struct op *o)
{
    struct dentry_room room;
    struct dentry at = o->at;
    uint64_t n = o->q->flags & KV_PATH_LOOKUP ? o->q->list.path_dirs : (o->q->flags & KV_PARENT) != 0;
    for (; n && at.parent.len; n--) {
        if (is_hidden(o->k, o->q->shard, same_file, &(struct reservation){.name = hash64(at.parent)}))
            return true;
        at.key = at.parent;
        dentry_find_parent(o, &at, &room);
    }
    return false;
}

bool txn_blocks_read(struct op *o)
{
    const struct kv_request *q = o->q;
    if (q->op == KV_TIME || !txn_blocks_leases(o->k, q->shard))
        return false;
    if (!q->key.len)
        return q->op == KV_LIST && txn_blocks_root_listing(o->k, q->shard);
    const struct reservation name = reservation_of(o, &o->at, RESERVED_TO_CHECK), by_number = {.ino = q->ino};
    return is_hidden(o->k, q->shard, same_file, &name) ||
           (q->flags & KV_IF_INO && is_hidden(o->k, q->shard, same_file, &by_number)) ||
           (q->op == KV_LIST && is_hidden(o->k, q->shard, lists, &name)) || hides_ancestor(o);
}
