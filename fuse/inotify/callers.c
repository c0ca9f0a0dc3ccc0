#include "fuse/inotify/callers.h"

#define SECOND_MS 1000u

bool tid_set_has(const struct tid_set *set, int tid)
{
    for (unsigned i = set->count; i--;)
        if (set->tids[i] == tid)
            return true;
    return false;
}

void tid_set_add(struct tid_set *set, int tid)
{
    if (tid_set_has(set, tid))
        return;
    if (set->count < TID_SET_MAX)
        set->tids[set->count++] = tid;
    else
        set->overflowed = true;
}

static void move_all(struct tid_set *from, struct tid_set *to)
{
    for (unsigned i = 0; i < from->count; i++)
        tid_set_add(to, from->tids[i]);
    to->overflowed |= from->overflowed;
    from->count = 0;
    from->overflowed = false;
}

static struct caller *slot_of(struct callers *c, int tid) { return &c->slots[(unsigned)tid % CALLER_SLOTS]; }

bool callers_note(struct callers *c, int tid, uint64_t now_ms)
{
    struct caller *s = slot_of(c, tid);
    bool same = s->tid == tid, fresh = !same || now_ms - s->since_ms >= SECOND_MS;
    if (!fresh && s->tick == c->tick)
        return false;
    if (fresh) {
        *s = (struct caller){.tid = tid,
                             .since_ms = now_ms,
                             .has_instance = same && s->has_instance,
                             .adds_watches = same && s->adds_watches};
        tid_set_add(&c->soon, tid);
    }
    s->tick = c->tick;
    c->visits[c->next_visit] = (struct visit){tid, c->tick, now_ms};
    c->next_visit = (c->next_visit + 1) % VISITS_KEPT;
    tid_set_add(&c->recent, tid);
    return true;
}

static bool take_from_budget(struct callers *c, uint64_t now_ms)
{
    uint64_t saved_ms_max = (uint64_t)PROBES_SAVED_MAX * PROBE_INTERVAL_MS;
    c->budget_from_ms = MAX(c->budget_from_ms, now_ms - MIN(now_ms, saved_ms_max));
    if (c->budget_from_ms + PROBE_INTERVAL_MS > now_ms)
        return false;
    c->budget_from_ms += PROBE_INTERVAL_MS;
    return true;
}

bool callers_take_probe(struct callers *c, int tid, uint64_t now_ms)
{
    struct caller *s = slot_of(c, tid);
    unsigned own = s->adds_watches ? PROBES_PER_WATCHER : s->has_instance ? PROBES_PER_OWNER : 0;
    bool allowed = own ? s->probes < own : s->probes < PROBES_PER_THREAD && take_from_budget(c, now_ms);
    s->probes += allowed;
    return allowed;
}

void callers_saw_watch(struct callers *c, int tid)
{
    struct caller *s = slot_of(c, tid);
    s->adds_watches = true;
    s->probes = 0;
    tid_set_add(&c->soon, tid);
}

void callers_saw_instance(struct callers *c, int tid)
{
    struct caller *s = slot_of(c, tid);
    s->has_instance |= s->tid == tid;
}

uint64_t callers_first_request_ms(const struct callers *c, unsigned ticks, long process, long (*process_of)(int tid))
{
    for (unsigned i = 0; i < VISITS_KEPT; i++) {
        const struct visit *v = &c->visits[(c->next_visit + i) % VISITS_KEPT];
        if (v->tid && v->tick + ticks >= c->tick && process_of(v->tid) == process)
            return v->at_ms;
    }
    return 0;
}

void callers_take_soon(struct callers *c, struct tid_set *due) { move_all(&c->soon, due); }

void callers_tick(struct callers *c, struct tid_set *due)
{
    move_all(&c->earlier, due);
    for (unsigned i = 0; i < c->recent.count; i++)
        tid_set_add(due, c->recent.tids[i]);
    move_all(&c->recent, &c->earlier);
    c->tick++;
}

bool callers_need_tick(const struct callers *c) { return c->recent.count || c->earlier.count; }
