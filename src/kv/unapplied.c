#include "kv/unapplied.h"

#include "base/array.h"
#include "kv/txn/steps.h"

#define SLOT_BITS 14u
#define SHARD_SLOTS 64u

enum { DIVERTS_NAMES = 1, DIVERTS_CONTENTS = 2 };

struct write {
    uint64_t index;
    struct chunk_load load, *slot;
};

struct unapplied {
    uint64_t unknown_index;
    uint64_t names_index[SHARD_SLOTS], contents_index[SHARD_SLOTS]; /* The last diversion of each kind. */
    struct chunk_load slots[1u << SLOT_BITS];                       /* The sums over the writes from `first` on. */
    struct write *writes;
    unsigned first, n_logged, n, cap; /* The writes from `n_logged` on belong to the current request. */
};

struct unapplied *unapplied_new(uint64_t last_index)
{
    struct unapplied *u = mem_zalloc(sizeof(*u));
    u->unknown_index = last_index;
    return u;
}

void unapplied_free(struct unapplied *u)
{
    if (u)
        mem_free(u->writes);
    mem_free(u);
}

/* ---- diversions ---- */

static bool has_line(struct bytes txn, enum txn_verb verb, size_t data_bytes_min)
{
    struct txn t;
    struct txn_line l;
    for (bool valid = txn_parse(txn, &t); valid && txn_next(&t.lines, &l);)
        if (l.verb == verb && l.data.len >= data_bytes_min)
            return true;
    return false;
}

static unsigned diversions_made(const struct kv_request *q)
{
    struct txn_step step;
    if (q->op == KV_RENAME_TARGET || (q->op == KV_PUT && q->flags & (KV_CLONE | KV_UPLOADED)))
        return DIVERTS_CONTENTS;
    if (q->op == KV_TXN_STEP && txn_step_parse(q->data, &step))
        return step.kind == TXN_DECIDE || step.kind == TXN_FINISH ? DIVERTS_NAMES : 0;
    if (q->op == KV_TXN)
        return has_line(q->data, TXN_RENAME, 0) ? DIVERTS_NAMES : 0;
    return kv_op_renames(q->op) || q->op == KV_HARD_LINK || q->op == KV_SETTLE ? DIVERTS_NAMES : 0;
}

/* Nothing diverts a batch: it names its files by number, and its sender waits for the result of each clone.
 * Conditions on short values do not wait, because they are frequent, and such values nearly always lie in meta rows. */
static unsigned diversions_followed(const struct kv_request *q)
{
    struct txn_step step = {.txn = q->data};
    if (q->op == KV_PATCH)
        return DIVERTS_CONTENTS | (q->flags & KV_IF_INO ? 0 : DIVERTS_NAMES);
    if (q->op != KV_TXN && (q->op != KV_TXN_STEP || !txn_step_parse(q->data, &step)))
        return 0;
    return has_line(step.txn, TXN_IF_VALUE, VALUE_INLINE_BYTES + 1) ? DIVERTS_CONTENTS | DIVERTS_NAMES : 0;
}

bool request_diverts(const struct kv_request *q, const struct kv_request *later)
{
    return q->shard == later->shard && diversions_made(q) & diversions_followed(later);
}

uint64_t unapplied_last_diversion(const struct unapplied *u, const struct kv_request *q)
{
    const unsigned followed = diversions_followed(q), slot = q->shard % SHARD_SLOTS;
    const uint64_t names = followed & DIVERTS_NAMES ? u->names_index[slot] : 0;
    const uint64_t contents = followed & DIVERTS_CONTENTS ? u->contents_index[slot] : 0;
    return MAX(u->unknown_index, MAX(names, contents));
}

/* ---- writes ---- */

static void subtract(const struct write *w)
{
    w->slot->rows -= w->load.rows;
    w->slot->bytes -= w->load.bytes;
}

void unapplied_begin(struct unapplied *u, uint64_t applied_index)
{
    while (u->n > u->n_logged)
        subtract(&u->writes[--u->n]);
    while (u->first < u->n && u->writes[u->first].index <= applied_index)
        subtract(&u->writes[u->first++]);
    if (u->first <= u->n / 2)
        return;
    u->n_logged = u->n -= u->first;
    memmove(u->writes, u->writes + u->first, u->n * sizeof(*u->writes));
    u->first = 0;
}

/* The chunks of a file take consecutive slots, from a start that Fibonacci hashing chooses. */
static size_t slot_of(uint64_t file, uint64_t chunk)
{
    return ((file * UINT64_C(0x9e3779b97f4a7c15) >> (64 - SLOT_BITS)) + chunk) % (1u << SLOT_BITS);
}

struct chunk_load unapplied_load(const struct unapplied *u, uint64_t file, uint64_t chunk)
{
    return u->slots[slot_of(file, chunk)];
}

void unapplied_add(struct unapplied *u, uint64_t file, uint64_t chunk, struct chunk_load load)
{
    struct chunk_load *slot = &u->slots[slot_of(file, chunk)];
    slot->rows += load.rows;
    slot->bytes += load.bytes;
    ARRAY_RESERVE_ONE(u->writes, u->n, u->cap);
    u->writes[u->n++] = (struct write){.load = load, .slot = slot};
}

void unapplied_logged(struct unapplied *u, const struct kv_request *q, uint64_t index)
{
    const unsigned made = diversions_made(q);
    while (u->n_logged < u->n)
        u->writes[u->n_logged++].index = index;
    if (made & DIVERTS_NAMES)
        u->names_index[q->shard % SHARD_SLOTS] = index;
    if (made & DIVERTS_CONTENTS)
        u->contents_index[q->shard % SHARD_SLOTS] = index;
}
