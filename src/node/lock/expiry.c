#include "node/lock/expiry.h"

#include <ctype.h>

#include "node/internal.h"
#include "node/lock/silences.h"

static const char *loss_of(const struct lock_session *s)
{
    if (s->dir == LOCK_VOLUME)
        return s->volume.taking ? "attempts to take a volume" : "rights to a volume";
    return s->dir == LOCK_OWNER ? "ephemeral files" : "locks";
}

/* The host comes from a mount, and must not break the line. */
static void log_expiry(struct node *n, const struct replica *r, const struct lock_session *s)
{
    char host[LOCK_HOST_BYTES_MAX + 1] = "";
    for (size_t i = 0; i < MIN(s->host.len, LOCK_HOST_BYTES_MAX); i++)
        host[i] = isgraph(s->host.data[i]) ? (char)s->host.data[i] : '?';
    uint64_t silence_us = r->leases.clock_us - leases_find(&r->leases, s->shard, s->token)->heard_us;
    node_event(n, "group %llu: mount %016llx on %s was silent for %llu s: its %s in shard %u expire",
               (unsigned long long)r->desc.gid, (unsigned long long)s->client, host,
               (unsigned long long)silence_us / 1000000u, loss_of(s), s->shard);
}

/* A session whose entry is refused stays due, so the steps begin again. */
static void expire_due(struct node *n, struct replica *r)
{
    unsigned position = 0;
    for (const struct lock_session *s = NULL; (s = leases_next_session(r, s, &position));) {
        if (leases_expiry_us(r, s) > r->expiry.noticed_us)
            continue;
        if (leases_expire(n, r, s))
            return;
        log_expiry(n, r, s);
    }
}

void expiry_reads_served(struct node *n, struct replica *r)
{
    if (r->expiry.step != EXPIRY_CONFIRMING || r->reads.barrier_passed < r->expiry.barrier)
        return;
    r->expiry.step = EXPIRY_IDLE;
    expire_due(n, r);
}

static bool is_due(const struct leases *l) { return l->n_leases && l->due_us <= l->clock_us; }

static void notice(const struct node *n, struct replica *r)
{
    r->expiry =
        (struct expiry){.step = EXPIRY_NOTICED, .noticed_us = r->leases.clock_us, .deadline_us = n->now_us + TICK_US};
}

void expiry_tick(struct node *n, struct replica *r)
{
    struct expiry *e = &r->expiry;
    silences_tick(n, r);
    switch (e->step) {
    case EXPIRY_IDLE:
        if (is_due(&r->leases))
            leases_find_due(n, r);
        if (is_due(&r->leases))
            notice(n, r);
        return;
    case EXPIRY_NOTICED:
        if (n->now_us < e->deadline_us)
            return;
        e->step = reads_barrier(n, r, &e->barrier) ? EXPIRY_IDLE : EXPIRY_CONFIRMING;
        return;
    case EXPIRY_CONFIRMING:
        return;
    }
}

static uint64_t step_deadline_us(const struct replica *r)
{
    const struct leases *l = &r->leases;
    if (r->expiry.step == EXPIRY_NOTICED)
        return r->expiry.deadline_us;
    if (r->expiry.step == EXPIRY_CONFIRMING || !l->n_leases || l->due_us == UINT64_MAX)
        return UINT64_MAX;
    return l->clock_read_us + (l->due_us - MIN(l->due_us, l->clock_us));
}

uint64_t expiry_deadline_us(const struct node *n, const struct replica *r)
{
    return MIN(step_deadline_us(r), silences_deadline_us(r));
}

void expiry_step_down(struct node *n, struct replica *r) { r->expiry = (struct expiry){0}; }
