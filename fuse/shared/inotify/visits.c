#include "fuse/shared/inotify/visits.h"

#define SECOND_MS 1000u

static void move_all(struct tid_set *from, struct tid_set *to)
{
    for (unsigned i = 0; i < from->count; i++)
        tid_set_add(to, from->tids[i]);
    to->overflowed |= from->overflowed;
    from->count = 0;
    from->overflowed = false;
}

bool visits_note(struct visits *all, struct caller *c, uint64_t now_ms, int64_t wall_ns)
{
    bool fresh = !c->probes.since_ms || now_ms - c->probes.since_ms >= SECOND_MS;
    if (!fresh && c->probes.tick == all->tick)
        return false;
    if (fresh) {
        c->probes.since_ms = now_ms;
        c->probes.count = 0;
        tid_set_add(&all->soon, c->tid);
    }
    c->probes.tick = all->tick;
    all->ring[all->next_visit] = (struct visit){c->tid, all->tick, wall_ns};
    all->next_visit = (all->next_visit + 1) % VISITS_KEPT;
    tid_set_add(&all->recent, c->tid);
    return true;
}

static bool take_from_budget(struct visits *all, uint64_t now_ms)
{
    uint64_t saved_ms_max = (uint64_t)PROBES_SAVED_MAX * PROBE_INTERVAL_MS;
    all->budget_from_ms = MAX(all->budget_from_ms, now_ms - MIN(now_ms, saved_ms_max));
    if (all->budget_from_ms + PROBE_INTERVAL_MS > now_ms)
        return false;
    all->budget_from_ms += PROBE_INTERVAL_MS;
    return true;
}

bool visits_take_probe(struct visits *all, struct caller *c, uint64_t now_ms)
{
    struct caller_probes *p = &c->probes;
    unsigned own = p->adds_watches ? PROBES_PER_WATCHER : p->has_instance ? PROBES_PER_OWNER : 0;
    bool allowed = own ? p->count < own : p->count < PROBES_PER_THREAD && take_from_budget(all, now_ms);
    p->count += allowed;
    return allowed;
}

void visits_saw_watch(struct visits *all, struct caller *c)
{
    c->probes.adds_watches = true;
    c->probes.count = 0;
    tid_set_add(&all->soon, c->tid);
}

int64_t visits_first_request_ns(const struct visits *all, unsigned ticks, long process, long (*process_of)(int tid))
{
    for (unsigned i = 0; i < VISITS_KEPT; i++) {
        const struct visit *v = &all->ring[(all->next_visit + i) % VISITS_KEPT];
        if (v->tid && v->tick + ticks >= all->tick && process_of(v->tid) == process)
            return v->wall_ns;
    }
    return 0;
}

void visits_take_soon(struct visits *all, struct tid_set *due) { move_all(&all->soon, due); }

void visits_tick(struct visits *all, struct tid_set *due)
{
    move_all(&all->earlier, due);
    for (unsigned i = 0; i < all->recent.count; i++)
        tid_set_add(due, all->recent.tids[i]);
    move_all(&all->recent, &all->earlier);
    all->tick++;
}

bool visits_need_tick(const struct visits *all) { return all->recent.count || all->earlier.count; }
