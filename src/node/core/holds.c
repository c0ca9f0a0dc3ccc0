#include "node/core/holds.h"

#include <utlist.h>

#include "base/hash_table.h"
#include "base/mutant.h"
#include "kv/hold.h"
#include "node/internal.h"

#define PAUSED_US_MAX HOLD_LAPSE_US /* A hold whose pauses add up to this time is not paused again. */

struct hold_key {
    uint64_t shard, ino;
};

struct hold {
    struct hold_key key;
    UT_hash_handle hh;
    struct hold_id id;
    uint64_t version;   /* The first version of the file that is held. */
    uint64_t logged_us; /* The logged time from which a follower counts its age. */
    struct timer lapse;
    struct holder *holder;
    struct hold *prev, *next; /* In the holder's list. */

    struct hold *prev_paused, *next_paused; /* `prev_paused` is NULL unless it is paused. */
    uint64_t left_us, pause_began_us;       /* While it is paused. */
    uint64_t recall_serial;                 /* The pause lasts until the recalls up to this one have ended. */
    uint64_t paused_us;                     /* The sum of its past pauses. */
};

struct holder { /* A client that has holds. */
    uint64_t client;
    UT_hash_handle hh;
    struct hold *first;
};

/* ---- the table ---- */

static struct hold *hold_of(const struct holds *all, uint32_t shard, uint64_t ino)
{
    const struct hold_key key = {shard, ino};
    struct hold *h;
    HASH_FIND(hh, all->files, &key, sizeof(key), h);
    return h;
}

static struct holder *holder_of(const struct holds *all, uint64_t client)
{
    struct holder *c;
    HASH_FIND(hh, all->holders, &client, sizeof(client), c);
    return c;
}

static struct hold *hold_add(struct replica *r, struct hold_key key, struct hold_id id)
{
    struct holds *all = &r->holds;
    struct hold *h = mem_alloc(sizeof(*h));
    *h = (struct hold){.key = key, .id = id, .holder = holder_of(all, id.client)};
    if (!h->holder) {
        h->holder = mem_zalloc(sizeof(*h->holder));
        h->holder->client = id.client;
        HASH_ADD(hh, all->holders, client, sizeof(id.client), h->holder);
    }
    if (!all->n_in_shard)
        all->n_in_shard = mem_zalloc(kv_nshards(r->kv) * sizeof(*all->n_in_shard));
    all->n_in_shard[key.shard]++;
    DL_APPEND(h->holder->first, h);
    HASH_ADD(hh, all->files, key, sizeof(key), h);
    return h;
}

/* Removes a hold, and wakes the waiting requests. The reads come first, because a turn serves its reads before it logs
 * or applies any change. */
static void hold_end(struct replica *r, struct hold *h)
{
    struct holds *all = &r->holds;
    timer_clear(&all->lapses, &h->lapse);
    if (h->prev_paused)
        DL_DELETE2(all->paused, h, prev_paused, next_paused);
    DL_DELETE(h->holder->first, h);
    if (!h->holder->first) {
        HASH_DEL(all->holders, h->holder);
        mem_free(h->holder);
    }
    HASH_DEL(all->files, h);
    all->n_in_shard[h->key.shard]--;
    all->n_ended++;
    mem_free(h);
    reads_resume(&r->reads);
    r->dirty |= r->precheck.held.n > 0;
}

struct hold_id holds_find(const struct replica *r, uint32_t shard, uint64_t ino)
{
    const struct hold *h = hold_of(&r->holds, shard, ino);
    return h ? h->id : (struct hold_id){0};
}

unsigned holds_count(const struct replica *r, uint32_t shard)
{
    if (!r->holds.files)
        return 0;
    return shard == EVERY_SHARD ? HASH_COUNT(r->holds.files) : r->holds.n_in_shard[shard];
}

bool holds_are_known(const struct replica *r) { return replica_is_leader(r) && r->applied.term == r->role_term; }

struct hold_id holds_delay_read(const struct replica *r, const struct kv_request *q, const struct kv_reply *reply)
{
    bool stats_by_number = q->op == KV_STAT && q->flags & KV_IF_INO;
    bool reads_value = q->op == KV_GET || q->op == KV_SCAN;
    if ((!reads_value && !stats_by_number) || q->fs_snapshot || reply->err || !reply->has_attr)
        return (struct hold_id){0};
    const struct hold *h = hold_of(&r->holds, q->shard, reply->attr.ino);
    bool waits = h && reply->attr.version >= h->version && (reads_value || q->client != h->id.client);
    return waits && !MUTANT(hold_read_unheld) ? h->id : (struct hold_id){0};
}

/* ---- time ---- */

static bool must_pause(const struct replica *r, const struct hold *h)
{
    return !holds_are_known(r) || !holdback_has_passed(&r->holdback, (uint32_t)h->key.shard, h->recall_serial);
}

/* Returns the time that a running hold had left at `at_us`. */
static uint64_t left_us(const struct hold *h, uint64_t at_us)
{
    return MIN(h->lapse.due_us - MIN(h->lapse.due_us, at_us), HOLD_LAPSE_US);
}

static void hold_pause(const struct node *n, struct holds *all, struct hold *h, uint64_t left_us)
{
    h->left_us = left_us;
    h->pause_began_us = n->now_us;
    timer_clear(&all->lapses, &h->lapse);
    DL_APPEND2(all->paused, h, prev_paused, next_paused);
}

static void hold_resume(const struct node *n, struct holds *all, struct hold *h)
{
    DL_DELETE2(all->paused, h, prev_paused, next_paused);
    h->prev_paused = NULL;
    h->paused_us += n->now_us - h->pause_began_us;
    timer_set(&all->lapses, &h->lapse, n->now_us + h->left_us);
}

/* Pauses the hold if the reply to the entry that is being applied will be held back. */
static void pause_for_reply(const struct node *n, struct replica *r, struct hold *h)
{
    if (h->paused_us + (h->prev_paused ? n->now_us - h->pause_began_us : 0) >= PAUSED_US_MAX)
        return;
    h->recall_serial = r->holdback.serial;
    if (!h->prev_paused && must_pause(r, h))
        hold_pause(n, &r->holds, h, left_us(h, n->now_us));
}

/* Ends the holds that are due. The caller knows that the group has a leader now. */
static void lapse(const struct node *n, struct replica *r)
{
    struct holds *all = &r->holds;
    all->led_us = n->now_us;
    for (struct timer *t; (t = timers_first(&all->lapses)) && t->due_us <= n->now_us;)
        hold_end(r, CONTAINER_OF(t, hold, lapse));
}

void holds_heard_from(struct node *n, struct replica *r, uint64_t member)
{
    struct holds *all = &r->holds;
    struct raft_status s;
    if (!all->files || replica_is_leader(r) || r->state != REPLICA_RUNNING)
        return;
    raft_status(r->raft, &s);
    if (s.leader != member)
        return;
    /* A follower cannot tell how long a new leader pauses the holds, so it restarts their timers in a new term. */
    for (struct hold *h = all->files; h && s.term != all->term; h = h->hh.next) {
        timer_set(&all->lapses, &h->lapse, n->now_us + HOLD_LAPSE_US);
        h->logged_us = kv_time_us(r->kv);
    }
    all->term = s.term;
    lapse(n, r);
}

void holds_elected(struct node *n, struct replica *r)
{
    struct holds *all = &r->holds;
    for (struct hold *h = all->files; h; h = h->hh.next) {
        h->recall_serial = h->paused_us = 0;
        hold_pause(n, all, h, MAX(left_us(h, all->led_us), HOLD_GRACE_US));
    }
    all->term = r->role_term;
}

void holds_tick(struct node *n, struct replica *r)
{
    struct holds *all = &r->holds;
    if (!all->files || !replica_leads(n, r))
        return;
    for (struct hold *h = all->paused, *next; h; h = next) {
        next = h->next_paused;
        if (!must_pause(r, h))
            hold_resume(n, all, h);
    }
    lapse(n, r);
}

uint64_t holds_deadline_us(const struct node *n, const struct replica *r)
{
    const struct timer *t = timers_first(&r->holds.lapses);
    return t && replica_leads(n, r) ? t->due_us : UINT64_MAX;
}

/* ---- entries and notices ---- */

struct hold_id holds_opened_by(const struct kv_request *q)
{
    if (!q->hold || q->op == KV_RENAME) /* A rename's hold is opened by its last step at the target. */
        return (struct hold_id){0};
    return (struct hold_id){q->op == KV_RENAME_TARGET ? q->target.client : q->client, q->hold};
}

/* Ends the holds that are too old by the log's time, so that a replay of the log revives none of them. */
static void lapse_by_logged_time(struct replica *r)
{
    while (r->holds.files && r->holds.files->logged_us + HOLD_LAPSE_US <= kv_time_us(r->kv))
        hold_end(r, r->holds.files);
}

void holds_applied(struct node *n, struct replica *r, const struct kv_command *c, const struct kv_result *result)
{
    const struct kv_request *q = &c->request;
    if (!holds_are_known(r))
        lapse_by_logged_time(r);
    const struct hold_id id = c->kind == KV_REQUEST ? holds_opened_by(q) : (struct hold_id){0};
    if (!id.number || result->err || (MUTANT(hold_leader_only) && !holds_are_known(r)))
        return;
    const bool arrives = q->op == KV_RENAME_TARGET;
    if (arrives && result->reply.more)
        return;
    const uint64_t ino = arrives ? q->target.ino : result->reply.attr.ino;
    struct hold *h = hold_of(&r->holds, q->shard, ino);
    if (!h || !hold_id_equal(h->id, id)) {
        if (result->duplicate)
            return;
        if (h) /* The earlier hold has already ended at the leader that logged this entry. */
            hold_end(r, h);
        h = hold_add(r, (struct hold_key){q->shard, ino}, id);
        h->version = arrives ? 0 : result->reply.attr.version;
        h->logged_us = kv_time_us(r->kv);
        timer_set(&r->holds.lapses, &h->lapse, n->now_us + HOLD_LAPSE_US);
    }
    if (replica_is_leader(r))
        pause_for_reply(n, r, h);
}

bool holds_serve_notice(struct replica *r, const struct kv_request *notice, struct kv_reply *ret_reply)
{
    if (!holds_are_known(r))
        return false;
    const struct holder *c = holder_of(&r->holds, notice->client);
    for (struct hold *h = c ? c->first : NULL, *next; h; h = next) {
        next = h->next;
        if (hold_notice_ends(notice->data, h->id.number))
            hold_end(r, h);
    }
    *ret_reply = (struct kv_reply){0};
    return true;
}

/* ---- the end ---- */

void holds_step_down(struct node *n, struct replica *r)
{
    while (r->holds.paused)
        hold_resume(n, &r->holds, r->holds.paused);
}

void holds_release(struct replica *r)
{
    while (r->holds.files)
        hold_end(r, r->holds.files);
    timers_release(&r->holds.lapses);
    mem_free(r->holds.n_in_shard);
    r->holds = (struct holds){0};
}
