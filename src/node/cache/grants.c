#include "node/cache/grants.h"

#include "base/mutant.h"
#include "node/cache/lease_holders.h"
#include "node/core/list_guard.h"
#include "node/internal.h"

#define STORM_US 1000000u
#define RELAPSE_US 1000000u
#define FREEZE_PATIENCE_US 3000000u /* Grants resume if a move does not ask for the freeze again. */
/* A kernel keeps the other names of a recalled directory until their timeouts end. So its lease *lingers*: it is no
 * longer the client's, but changes of names are still recalled. The value of such a slot is its end, and else 0. */
#define LINGER_US 3000000u
#define STAMP_US 100000u

struct freeze_mark { /* The shard has no grants before both have passed. */
    uint64_t until_us, index;
};

/* A time that fits into a slot. It is never 0. */
static uint32_t stamp_of(const struct replica *r, uint64_t at_us)
{
    return (uint32_t)((at_us - r->clock.mono_base_us) / STAMP_US) + 1;
}

/* ---- keys that change ---- */

static void rotate_cooling(struct grants *g, uint64_t now_us)
{
    if (now_us < g->period_ends_us)
        return;
    lease_set_release(&g->cooling[1]);
    g->cooling[1] = g->cooling[0];
    g->cooling[0] = (struct lease_set){0};
    g->period_ends_us = now_us + COOLING_US + RELAPSE_US;
}

/* Returns the stamp at which the key's last pause ends or has ended, or 0. */
static uint32_t cooling_end(const struct replica *r, uint32_t shard, uint64_t key)
{
    const struct lease_slot *slot = lease_set_find(&r->grants.cooling[0], shard, key);
    slot = slot ? slot : lease_set_find(&r->grants.cooling[1], shard, key);
    return slot ? slot->value : 0;
}

static bool is_cooling(const struct node *n, const struct replica *r, uint32_t shard, uint64_t key)
{
    return stamp_of(r, n->now_us) < cooling_end(r, shard, key);
}

/* Pauses the grants on a recalled key. The first pause is short, because a paused directory disables caching of all
 * paths below it. It just covers a burst of changes, such as a write and a rename. If the key is recalled again within
 * a second after a pause, it keeps changing, and gets a long pause. */
static void cool(const struct node *n, struct replica *r, uint32_t shard, uint64_t key)
{
    const uint32_t now = stamp_of(r, n->now_us), last_end = cooling_end(r, shard, key);
    if (now < last_end)
        return;
    const bool keeps_changing = last_end && now < last_end + RELAPSE_US / STAMP_US;
    rotate_cooling(&r->grants, n->now_us);
    lease_set_add(&r->grants.cooling[0], shard, key)->value =
        stamp_of(r, n->now_us + (keeps_changing ? COOLING_US : FIRST_COOLING_US));
}

/* ---- grants ---- */

/* The client's record, if the request names its stream. */
static struct lease_client *requester(const struct replica *r, const struct kv_request *q,
                                      struct lease_request *ret_lease)
{
    struct lease_client *c = q->lease.len ? streams_find(&r->streams, q->client) : NULL;
    if (!c || !lease_request_parse(q->lease, ret_lease))
        return NULL;
    return c->stream.named && c->stream.id == ret_lease->stream ? c : NULL;
}

static bool may_grant(const struct node *n, const struct replica *r, const struct lease_client *c, uint32_t shard)
{
    const struct freeze_mark *freeze = r->grants.freezes ? &r->grants.freezes[shard] : NULL;
    const struct stream *s = &c->stream;
    if (freeze && (n->now_us < freeze->until_us || r->applied.index < freeze->index))
        return false;
    if (s->n_recalls >= STREAM_RECALLS_MAX || (s->shards && n->now_us < s->shards[shard].blocked_until_us))
        return false;
    return lease_holders_lists(r, c) && !slow_readers_blocks(&r->streams.slow, c->client, shard, n->now_us);
}

static bool holds(const struct stream *s, uint32_t shard, uint64_t key)
{
    const struct lease_slot *lease = lease_set_find(&s->leases, shard, key);
    return lease && !lease->value;
}

static void make_room(struct node *n)
{
    struct replica *of = NULL;
    struct lease_client *largest = NULL;
    uint64_t n_leases = 0;
    for (unsigned i = 0; i < n->n_replicas; i++)
        n_leases += n->replicas[i]->streams.n_leases;
    for (unsigned i = 0; n_leases >= READ_LEASES_MAX && i < n->n_replicas; i++) {
        const struct streams *all = &n->replicas[i]->streams;
        for (unsigned k = 0; k < all->n; k++) {
            if (largest && all->clients[k]->stream.leases.n <= largest->stream.leases.n)
                continue;
            largest = all->clients[k];
            of = n->replicas[i];
        }
    }
    if (largest && streams_recall(n, of, largest, &(struct read_recall){.kind = RECALL_ALL}))
        streams_send_recalls(n, of);
}

static void put_head(const struct replica *r, const struct stream *s, struct buf *out)
{
    facts_head_put(out, &(struct facts_head){.gid = r->desc.gid, .stream = s->id, .number = stream_newest_recall(s)});
}

/* Takes the next fact, and gives its encoding. False: none is left. */
static bool next_fact(struct reader *in, struct fact *ret_f, struct bytes *ret_encoded)
{
    struct bytes rest = in->rest;
    if (!rest.len)
        return false;
    fact_read(in, ret_f);
    ASSERT(in->ok);
    *ret_encoded = bytes_first(rest, rest.len - in->rest.len);
    return true;
}

/* True if another client has a hold on the file (P154). A read lease would then let the reader bypass the leader. */
static bool is_held_by_other(const struct replica *r, uint64_t client, uint32_t shard, uint64_t ino)
{
    const struct hold_id id = holds_find(r, shard, ino);
    return id.number && id.client != client && !MUTANT(hold_leased);
}

/* True if the client may get a lease for this fact of a read. */
static bool may_lease(const struct node *n, const struct replica *r, const struct lease_client *c, uint32_t shard,
                      const struct fact *f)
{
    if (is_cooling(n, r, shard, f->key) && !holds(&c->stream, shard, f->key))
        return false;
    if (f->kind == FACT_VALUE) /* The value of a held file may be unfinished. */
        return !holds_find(r, shard, f->key).number;
    return (f->kind != FACT_ATTR && f->kind != FACT_ACL) || !is_held_by_other(r, c->client, shard, f->key);
}

struct bytes grants_for_read(struct node *n, struct replica *r, const struct kv_request *q)
{
    struct lease_request lease;
    struct buf *out = &r->grants.read_facts;
    struct reader in = reader_of(q->lease.len ? kv_read_facts(r->kv) : BYTES_EMPTY);
    /* The facts have the substitute's name, which mounts do not know (list_guard.h). */
    if (!in.rest.len || bytes_starts(q->key, bytes_str(KEY_LIST_FILE)))
        return BYTES_EMPTY;
    make_room(n);
    rotate_cooling(&r->grants, n->now_us);
    struct lease_client *c = requester(r, q, &lease);
    if (!c)
        return BYTES_EMPTY;
    buf_clear(out);
    put_head(r, &c->stream, out);
    size_t head_len = out->len;
    if (head_len + in.rest.len > FACTS_BYTES_MAX)
        return BYTES_EMPTY;
    struct bytes encoded;
    uint32_t shard = q->shard;
    bool grants = may_grant(n, r, c, shard);
    for (struct fact f; next_fact(&in, &f, &encoded);) {
        if (f.kind == FACT_SHARD) {
            shard = (uint32_t)f.key;
            grants = may_grant(n, r, c, shard);
        } else if (grants && may_lease(n, r, c, shard, &f)) {
            streams_add_lease(r, &c->stream, shard, f.key)->value = 0;
        } else {
            continue;
        }
        buf_put(out, encoded);
    }
    return out->len > head_len ? buf_bytes(out) : BYTES_EMPTY;
}

/* ---- recalls ---- */

struct change { /* An applied request. */
    uint32_t shard;
    uint64_t client;
    struct lease_client *requester; /* Or NULL. */
    struct lease_request lease;     /* Of the requester. */
    struct change_facts what;
};

static bool is_suspended(const struct change *change, const struct lease_client *c, uint64_t key)
{
    for (unsigned i = 0; c == change->requester && i < change->lease.n_suspended; i++)
        if (change->lease.suspended[i] == key)
            return true;
    return c == change->requester && MUTANT(unlisted);
}

static bool may_have_names(const struct fact *f) { return f->kind != FACT_ATTR || f->attr.type == KV_DIR; }

/* Returns true if the fact has ended a lease that the client held. */
static bool recall_fact(struct node *n, struct replica *r, struct lease_client *c, uint32_t shard, const struct fact *f)
{
    struct stream *s = &c->stream;
    struct lease_slot *lease = lease_set_find(&s->leases, shard, f->key);
    if (!lease)
        return false;
    bool held = !lease->value, by_name = s->kernel && f->kind == FACT_NAME;
    bool lingers = held ? s->kernel && may_have_names(f) : stamp_of(r, n->now_us) <= lease->value;
    if (!lingers)
        streams_remove_lease(r, s, lease);
    else if (held)
        lease->value = stamp_of(r, n->now_us + LINGER_US);
    if (!held && !(lingers && by_name))
        return false;
    struct read_recall recall = {by_name ? RECALL_NAME : RECALL_KEY, f->key, shard, f->name};
    return streams_recall(n, r, c, &recall) && held;
}

static void count_conflict(struct node *n, struct replica *r, struct lease_client *c, uint32_t shard)
{
    struct stream_shard *in_shard = &c->stream.shards[shard];
    struct read_recall block;
    if (slow_readers_conflict(&r->streams.slow, c->client, shard, n->now_us, &block)) {
        streams_recall(n, r, c, &block);
        return;
    }
    if (n->now_us >= in_shard->counted_from_us + STORM_US) {
        in_shard->counted_from_us = n->now_us;
        in_shard->n_conflicts = 0;
    }
    if (++in_shard->n_conflicts < STORM_CONFLICTS)
        return;
    in_shard->blocked_until_us = n->now_us + COOLING_US;
    streams_recall(n, r, c, &(struct read_recall){.kind = RECALL_SHARD, .shard = shard});
}

static bool has_leases_in(const struct stream *s, uint32_t shard) { return s->shards && s->shards[shard].n_leases; }

static void recall_from(struct node *n, struct replica *r, struct lease_client *c, const struct change *change)
{
    struct reader in = reader_of(change->what.facts);
    struct bytes encoded;
    bool conflict = false;
    for (struct fact f; has_leases_in(&c->stream, change->shard) && next_fact(&in, &f, &encoded);) {
        if (is_suspended(change, c, f.key) || !recall_fact(n, r, c, change->shard, &f) || c->client == change->client)
            continue;
        cool(n, r, change->shard, f.key);
        conflict = true;
    }
    if (conflict && c->stream.id)
        count_conflict(n, r, c, change->shard);
}

/* ---- the reply to a change ---- */

/* False if another copy of the request may have been executed, or may be later. */
static bool is_outcome(const struct kv_result *result)
{
    enum rgkv_err err = result->err;
    return !result->duplicate && err != RGKV_PENDING && err != RGKV_MOVING && err != RGKV_WRONG_GROUP &&
           err != RGKV_BUSY && err != RGKV_SESSION_EXPIRED && err != RGKV_SESSION_OLD;
}

static bool names_key(struct bytes facts, uint64_t key)
{
    struct reader in = reader_of(facts);
    struct bytes encoded;
    for (struct fact f; next_fact(&in, &f, &encoded);)
        if (f.key == key)
            return true;
    return false;
}

/* A renamed top-level directory is removed in the shard of its contents, but the name's own shard would create it
 * again. So only that shard can promise that the name stays absent. */
static bool is_absent_elsewhere(const struct replica *r, uint32_t shard, const struct fact *f)
{
    return f->kind == FACT_NAME && !f->ino && f->key == lease_key_of_root_name(f->name) &&
           kv_key_shard(f->name, kv_nshards(r->kv)) != shard;
}

static void put_own_facts(struct node *n, struct replica *r, const struct change *change, struct buf *out)
{
    struct lease_client *c = change->requester;
    struct stream *s = &c->stream;
    struct reader in = reader_of(change->what.facts);
    struct bytes encoded;
    bool grants_created = change->what.created && may_grant(n, r, c, change->shard);
    for (struct fact f; next_fact(&in, &f, &encoded);) {
        if (is_absent_elsewhere(r, change->shard, &f))
            continue;
        if (grants_created && f.key == change->what.created)
            streams_add_lease(r, s, change->shard, f.key)->value = 0;
        else if (!is_suspended(change, c, f.key) || !holds(s, change->shard, f.key))
            continue;
        buf_put(out, encoded);
        /* An open rename to another shard also reports a directory as gone, whose names a kernel may still have. */
        if (f.kind == FACT_GONE && s->kernel)
            lease_set_find(&s->leases, change->shard, f.key)->value = stamp_of(r, n->now_us + LINGER_US);
        else if (f.kind == FACT_GONE)
            streams_remove_lease(r, s, lease_set_find(&s->leases, change->shard, f.key));
    }
    for (unsigned i = 0; i < change->lease.n_suspended; i++) {
        uint64_t key = change->lease.suspended[i];
        if (holds(s, change->shard, key) && !names_key(change->what.facts, key))
            fact_put(out, &(struct fact){.kind = FACT_UNCHANGED, .key = key});
    }
}

void grants_begin_run(struct replica *r)
{
    buf_clear(&r->grants.change_facts);
    kv_report_changes(r->kv, r->streams.n > 0);
}

struct facts_range grants_applied(struct node *n, struct replica *r, const struct kv_command *c,
                                  const struct kv_result *result)
{
    struct buf *out = &r->grants.change_facts;
    struct facts_range range = {.offset = out->len};
    if (!r->streams.n || c->kind != KV_REQUEST || c->request.shard >= kv_nshards(r->kv))
        return range;
    struct change change = {.shard = c->request.shard, .client = c->request.client, .what = kv_change_facts(r->kv)};
    if (change.what.created)
        make_room(n);
    change.requester = requester(r, &c->request, &change.lease);
    for (unsigned i = 0; change.what.facts.len && i < r->streams.n && !MUTANT(norecall); i++)
        recall_from(n, r, r->streams.clients[i], &change);
    if (!change.requester || !change.requester->stream.id)
        return range;
    put_head(r, &change.requester->stream, out);
    size_t head_end = out->len;
    put_own_facts(n, r, &change, out);
    if (out->len == head_end || !is_outcome(result))
        out->len = range.offset;
    range.len = out->len - range.offset;
    return range;
}

struct bytes grants_facts(const struct grants *g, struct facts_range range)
{
    return range.len ? bytes_of(g->change_facts.data + range.offset, range.len) : BYTES_EMPTY;
}

/* ---- moves ---- */

bool grants_prepare_freeze(struct node *n, struct replica *r, uint32_t shard)
{
    struct raft_status raft;
    if (MUTANT(freezenow))
        return true;
    if (!r->grants.freezes)
        r->grants.freezes = mem_zalloc(kv_nshards(r->kv) * sizeof(*r->grants.freezes));
    raft_status(r->raft, &raft);
    r->grants.freezes[shard] = (struct freeze_mark){n->now_us + FREEZE_PATIENCE_US, raft.last_index + 1};
    for (unsigned i = 0; i < r->streams.n; i++)
        if (has_leases_in(&r->streams.clients[i]->stream, shard))
            streams_recall(n, r, r->streams.clients[i], &(struct read_recall){.kind = RECALL_SHARD, .shard = shard});
    streams_send_recalls(n, r);
    bool knows_holders = r->applied.term == raft.term;
    return knows_holders && !holdback_is_closed(&r->holdback, shard);
}

void grants_step_down(struct node *n, struct replica *r)
{
    struct grants *g = &r->grants;
    lease_set_release(&g->cooling[0]);
    lease_set_release(&g->cooling[1]);
    mem_free(g->freezes);
    buf_release(&g->read_facts);
    buf_release(&g->change_facts);
    *g = (struct grants){0};
}
