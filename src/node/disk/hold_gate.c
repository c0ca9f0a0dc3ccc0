#include "node/disk/hold_gate.h"

#include <utlist.h>

#include "base/hash_table.h"
#include "base/mutant.h"
#include "kv/hold_lookup.h"
#include "kv/scan/protocol.h"
#include "kv/txn/steps.h"
#include "node/internal.h"

enum subject_use {
    USE_WRITES,  /* It waits for any hold but its own, and may open one. */
    USE_CREATES, /* It may open a hold, but waits for none, because it fails if the file exists. */
    USE_READS,   /* It waits for any hold but its own. */
    USE_NAMES,   /* It never waits, and gives the file the name `name`. */
};

struct hold_subject {   /* A file that a change concerns. */
    uint64_t ino, name; /* Each is 0 if it is unknown. */
    enum subject_use use;
    struct hold_id own; /* The hold that the change carries for this file. */
};

struct logged_key {
    uint64_t shard, ino, name; /* One of the last two is 0. */
};

struct logged_hold {
    struct logged_key key;
    UT_hash_handle hh;
    struct hold_id id; /* `client` is 0 if entries with different holds are in flight. */
    uint64_t index;    /* The last log entry that carries the hold. */
};

struct hold_wait {
    struct hold_wait *prev, *next;
    uint64_t wakes; /* wakes_of() at the last check. */
    uint32_t shard;
    unsigned n_subjects;
    struct hold_subject subjects[];
};

/* Counts the events after which a waiting change is checked again. */
static uint64_t wakes_of(const struct replica *r) { return r->hold_gate.n_wakes + r->holds.n_ended + r->applied.term; }

static void wake(struct replica *r)
{
    r->hold_gate.n_wakes++;
    r->dirty |= r->hold_gate.waits != NULL;
}

/* ---- shards ---- */

static const struct hold_gate_shard *shard_get(const struct hold_gate *g, uint32_t shard)
{
    static const struct hold_gate_shard unused;
    return shard == EVERY_SHARD ? &g->every : g->shards ? &g->shards[shard] : &unused;
}

static struct hold_gate_shard *shard_edit(struct replica *r, uint32_t shard)
{
    struct hold_gate *g = &r->hold_gate;
    if (shard == EVERY_SHARD)
        return &g->every;
    if (!g->shards)
        g->shards = mem_zalloc(kv_nshards(r->kv) * sizeof(*g->shards));
    return &g->shards[shard];
}

static bool has_holds(const struct replica *r, uint32_t shard)
{
    return holds_count(r, shard) || shard_get(&r->hold_gate, shard)->logged_index > r->applied.index;
}

static bool is_closed(const struct node *n, const struct replica *r, uint32_t shard)
{
    return n->now_us < shard_get(&r->hold_gate, shard)->closure.until_us;
}

void hold_gate_close(const struct node *n, struct replica *r, uint32_t shard, uint64_t for_us)
{
    struct hold_closure *c = &shard_edit(r, shard)->closure;
    if (!is_closed(n, r, shard))
        c->since_us = n->now_us;
    c->until_us = MAX(c->until_us, n->now_us + for_us);
}

void hold_gate_open(const struct node *n, struct replica *r, uint32_t shard, uint64_t after_us)
{
    if (!is_closed(n, r, shard))
        return;
    struct hold_closure *c = &shard_edit(r, shard)->closure;
    c->until_us = MIN(c->until_us, n->now_us + after_us);
    wake(r);
}

bool hold_gate_is_clear(const struct node *n, const struct replica *r, uint32_t shard)
{
    uint64_t since_us = shard_get(&r->hold_gate, shard)->closure.since_us;
    bool is_overdue = is_closed(n, r, shard) && n->now_us >= since_us + HOLD_CLOSED_US_MAX;
    return holds_are_known(r) && (!has_holds(r, shard) || is_overdue);
}

/* ---- logged holds ---- */

static struct logged_hold *logged_find(const struct hold_gate *g, struct logged_key key)
{
    struct logged_hold *l = NULL;
    if (key.ino || key.name)
        HASH_FIND(hh, g->logged, &key, sizeof(key), l);
    return l;
}

static void logged_add(struct replica *r, struct logged_key key, struct hold_id id, uint64_t index)
{
    struct hold_gate *g = &r->hold_gate;
    if (!id.number || (!key.ino && !key.name))
        return;
    struct logged_hold *l = logged_find(g, key);
    if (l) {
        HASH_DEL(g->logged, l);
        id.client = hold_id_equal(l->id, id) ? id.client : 0;
    } else {
        l = mem_alloc(sizeof(*l));
    }
    *l = (struct logged_hold){.key = key, .id = id, .index = index};
    HASH_ADD(hh, g->logged, key, sizeof(key), l);
    g->every.logged_index = shard_edit(r, (uint32_t)key.shard)->logged_index = index;
}

static void logged_forget(struct replica *r, uint64_t up_to_index)
{
    for (struct logged_hold *l; (l = r->hold_gate.logged) && l->index <= up_to_index;) {
        HASH_DEL(r->hold_gate.logged, l);
        mem_free(l);
        wake(r);
    }
}

/* Returns the applied or logged hold of a file, or {0}. If a logged entry gives the name to a file with another hold,
 * the result has no client, so that both holders wait for that entry. */
static struct hold_id hold_on(const struct replica *r, uint32_t shard, uint64_t ino, uint64_t name)
{
    const struct logged_hold *by_ino = logged_find(&r->hold_gate, (struct logged_key){shard, .ino = ino});
    const struct logged_hold *by_name = logged_find(&r->hold_gate, (struct logged_key){shard, .name = name});
    struct hold_id id = holds_find(r, shard, ino);
    if (!id.number && (by_ino || by_name))
        id = (by_ino ? by_ino : by_name)->id;
    if (by_name && !hold_id_equal(id, by_name->id))
        id.client = 0;
    return id;
}

void hold_gate_logged(struct replica *r, const struct kv_request *q, uint64_t index)
{
    const struct hold_gate *g = &r->hold_gate;
    for (unsigned i = 0; i < g->n_subjects && !g->is_retry; i++) {
        const struct hold_subject *s = &g->subjects[i];
        if (s->use == USE_READS)
            continue;
        logged_add(r, (struct logged_key){q->shard, .name = s->name}, s->own, index);
        logged_add(r, (struct logged_key){q->shard, .ino = s->ino}, s->own, index);
        if (q->flags & KV_AS_INO)
            logged_add(r, (struct logged_key){q->shard, .ino = q->new_ino}, s->own, index);
    }
}

void hold_gate_applied(struct node *n, struct replica *r, const struct kv_command *c)
{
    logged_forget(r, r->applied.index + 1);
    if (c->kind == KV_FREEZE && c->shard < kv_nshards(r->kv))
        hold_gate_open(n, r, c->shard, 0);
}

/* ---- the files of a change ---- */

static bool writes(const struct kv_request *q) { return q->op == KV_PUT || q->op == KV_PATCH || q->op == KV_APPEND; }
static bool gives_name(const struct kv_request *q) { return kv_op_renames(q->op) || q->op == KV_HARD_LINK; }

/* Returns the lines that a KV_TXN or a PREPARE checks. They are empty for any other request. */
static struct bytes lines_of(const struct kv_request *q)
{
    struct txn_step step = {.txn = q->data};
    bool has_lines =
        q->op == KV_TXN || (q->op == KV_TXN_STEP && txn_step_parse(q->data, &step) && step.kind == TXN_PREPARE);
    return has_lines ? txn_of(step.txn).lines : BYTES_EMPTY;
}

static bool line_needs_contents(enum txn_verb verb)
{
    return verb == TXN_IF_VERSION || verb == TXN_IF_VALUE || verb == TXN_IF_ETAG || verb == TXN_PUT ||
           verb == TXN_APPEND;
}

static void subject_add(struct hold_gate *g, struct hold_subject s)
{
    ARRAY_RESERVE_ONE(g->subjects, g->n_subjects, g->cap_subjects);
    g->subjects[g->n_subjects++] = s;
}

static void add_written(struct hold_gate *g, const struct kv_request *q, struct hold_lookup l)
{
    if (q->op == KV_PUT && q->flags & KV_CREATE_ONLY)
        subject_add(g, (struct hold_subject){0, l.name, USE_CREATES, holds_opened_by(q)});
    else
        subject_add(g, (struct hold_subject){l.ino, l.name, USE_WRITES, holds_opened_by(q)});
    if (q->flags & KV_CLONE && !q->fs_snapshot)
        subject_add(g, (struct hold_subject){.ino = q->clone.ino, .use = USE_READS});
}

/* Adds the file of a rename or a link to `subjects`. The new name leads to the file only once the entry is applied, so
 * until then the name itself is held. */
static void add_named(struct replica *r, const struct kv_request *q, struct hold_lookup l)
{
    struct hold_gate *g = &r->hold_gate;
    if (q->op == KV_RENAME_TARGET)
        subject_add(g, (struct hold_subject){q->target.ino, l.name, USE_NAMES, holds_opened_by(q)});
    else if (!l.leaves_shard)
        subject_add(g, (struct hold_subject){0, l.name2, USE_NAMES, hold_on(r, q->shard, l.ino, l.name)});
    else if (!MUTANT(hold_rename_unheld))
        subject_add(g, (struct hold_subject){l.ino, l.name, USE_READS, {q->client, q->hold}});
}

/* A prefetch_reader that fills `subjects`. */
static enum rgkv_err read_subjects(struct node *n, struct replica *r, const struct kv_request *q,
                                   struct kv_reply *unused, struct buf *misses)
{
    struct hold_gate *g = &r->hold_gate;
    struct hold_lookup found;
    struct txn_line l;
    bool is_cached = true;
    g->n_subjects = 0;
    if (!kv_op_is_on(q->op, KV_ON_TXN)) {
        is_cached = kv_hold_lookup(r->kv, q, &found, misses);
        if (writes(q))
            add_written(g, q, found);
        else
            add_named(r, q, found);
    }
    for (struct bytes lines = lines_of(q); txn_next(&lines, &l);) {
        if (l.shard != q->shard || !line_needs_contents(l.verb))
            continue;
        const struct kv_request line = txn_line_request(q, &l);
        is_cached &= kv_hold_lookup(r->kv, &line, &found, misses);
        subject_add(g, (struct hold_subject){found.ino, found.name, USE_READS});
    }
    return is_cached ? RGKV_OK : RGKV_PENDING;
}

/* A prefetch_reader that sets `is_retry`. */
static enum rgkv_err read_session(struct node *n, struct replica *r, const struct kv_request *q,
                                  struct kv_reply *unused, struct buf *misses)
{
    return kv_hold_find_retry(r->kv, q, &r->hold_gate.is_retry, misses) ? RGKV_OK : RGKV_PENDING;
}

/* ---- waiting ---- */

/* True if a change with priority over `place` waits for the same file. Earlier changes have priority, and so do all
 * changes that open no hold. The latter delay nobody for long, and would otherwise starve, because each retry joins the
 * end of the queue. */
static bool is_awaited(const struct hold_gate *g, uint32_t shard, const struct hold_subject *s,
                       const struct hold_wait *place)
{
    bool is_earlier = true;
    for (const struct hold_wait *w = g->waits; w; w = w->next) {
        is_earlier &= w != place;
        for (unsigned i = 0; w != place && w->shard == shard && i < w->n_subjects; i++) {
            const struct hold_subject *other = &w->subjects[i];
            bool is_same = (s->ino && s->ino == other->ino) || (s->name && s->name == other->name);
            if (is_same && (is_earlier || !w->subjects[0].own.number))
                return true;
        }
    }
    return false;
}

static bool must_wait(const struct node *n, const struct replica *r, uint32_t shard, const struct hold_subject *s,
                      const struct hold_wait *place)
{
    if (s->use == USE_NAMES)
        return false;
    const struct hold_id id = hold_on(r, shard, s->ino, s->name);
    if (id.number && hold_id_equal(id, s->own))
        return false;
    if (id.number && (s->use == USE_READS || (s->use == USE_WRITES && !MUTANT(hold_write_unheld))))
        return true;
    if (s->use == USE_READS || !s->own.number)
        return false;
    return is_closed(n, r, shard) || is_closed(n, r, EVERY_SHARD) ||
           (s->use == USE_WRITES && is_awaited(&r->hold_gate, shard, s, place));
}

static enum hold_verdict wait_in_line(struct replica *r, uint32_t shard, struct hold_wait **wait)
{
    struct hold_gate *g = &r->hold_gate;
    if (!*wait) {
        *wait = mem_alloc(sizeof(**wait) + g->n_subjects * sizeof(*g->subjects));
        **wait = (struct hold_wait){.shard = shard, .n_subjects = g->n_subjects};
        for (unsigned i = 0; i < g->n_subjects; i++)
            (*wait)->subjects[i] = g->subjects[i];
        DL_APPEND(g->waits, *wait);
    }
    (*wait)->wakes = wakes_of(r);
    return HOLD_WAITS;
}

void hold_gate_leave(struct replica *r, struct hold_wait **wait)
{
    if (!*wait)
        return;
    DL_DELETE(r->hold_gate.waits, *wait);
    mem_free(*wait);
    *wait = NULL;
    wake(r);
}

static bool may_concern_holds(const struct kv_request *q)
{
    return writes(q) || gives_name(q) || q->hold || (lines_of(q).len && !MUTANT(hold_txn_unheld));
}

static bool takes_snapshot(const struct kv_request *q)
{
    struct snapshot_lease l;
    return q->op == KV_SNAPSHOT_LEASE && snapshot_lease_parse(q->data, &l) && l.action == SNAPSHOT_LEASE_TAKE;
}

/* Makes a leased snapshot wait for the shard's open holds, as a barrier does. The gate stays closed between the
 * client's attempts. */
static enum hold_verdict check_snapshot(struct node *n, struct replica *r, uint32_t shard, struct hold_wait **wait)
{
    if (hold_gate_is_clear(n, r, shard)) {
        if (*wait)
            hold_gate_open(n, r, shard, 0);
        return HOLD_PASSES;
    }
    hold_gate_close(n, r, shard, 3 * HOLD_WAIT_US);
    return wait_in_line(r, shard, wait);
}

enum hold_verdict hold_gate_check(struct node *n, struct replica *r, const struct kv_request *q,
                                  struct prefetch_wait *prefetch, struct hold_wait **wait)
{
    struct hold_gate *g = &r->hold_gate;
    g->n_subjects = 0;
    g->is_retry = false;
    if (*wait && (*wait)->wakes == wakes_of(r))
        return HOLD_WAITS;
    if (takes_snapshot(q) && !MUTANT(hold_export_unheld))
        return check_snapshot(n, r, q->shard, wait);
    if ((holds_are_known(r) && !q->hold && !has_holds(r, q->shard)) || !may_concern_holds(q))
        return HOLD_PASSES;
    if (!holds_are_known(r))
        return wait_in_line(r, q->shard, wait);
    if (writes(q) && kv_by_number(q))
        add_written(g, q, (struct hold_lookup){.ino = q->ino});
    else if (prefetch_read(n, r, read_subjects, q, prefetch, NULL) == RGKV_PENDING)
        return HOLD_PREFETCHES;
    bool waits = false;
    for (unsigned i = 0; i < g->n_subjects && !waits; i++)
        waits = must_wait(n, r, q->shard, &g->subjects[i], *wait);
    if (!waits)
        return HOLD_PASSES;
    /* Let a retry pass: it changes nothing, and the holder may be waiting for its reply. */
    if (prefetch_read(n, r, read_session, q, prefetch, NULL) == RGKV_PENDING)
        return HOLD_PREFETCHES;
    return g->is_retry ? HOLD_PASSES : wait_in_line(r, q->shard, wait);
}

void hold_gate_step_down(struct node *n, struct replica *r)
{
    struct hold_gate *g = &r->hold_gate;
    ASSERT(!g->waits);
    logged_forget(r, UINT64_MAX);
    mem_free(g->shards);
    mem_free(g->subjects);
    *g = (struct hold_gate){0};
}
