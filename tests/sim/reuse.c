#include "tests/sim/reuse.h"

#include "store/wal/spares.h"

void reuse_boot(const struct sim *s, struct sim_machine *m)
{
    if (s->bed ? s->reuses_segments : sim_one_in(s->seed, "reuses segments", 2))
        m->spares = wal_spares_new(m->disk, WAL_SPARES_NAME, SIM_SEGMENT_BYTES, s->now_us ^ m->clock_zero_us);
}

static void count_reuses(struct sim *s, struct sim_machine *m)
{
    uint64_t reuses = wal_spares_reuses(m->spares);
    s->counts.segments_reused += reuses - m->reuses_counted;
    m->reuses_counted = reuses;
}

void reuse_sweep(struct sim *s, struct sim_machine *m, struct node_input *space)
{
    if (!m->spares)
        return;
    count_reuses(s, m);
    uint64_t measured = space->disk_free;
    space->disk_free = wal_spares_free_bytes(m->spares, measured, space->disk_total);
    wal_spares_sweep(m->spares, s->now_us, measured, space->disk_total);
    for (const struct sim_stored *st = m->stored; st < m->stored + m->n_stored; st++)
        if (st->wal && wal_spares_slack_is_due(m->spares, s->now_us, s->now_us))
            wal_release_slack(st->wal);
}

void reuse_process_ended(struct sim *s, struct sim_machine *m)
{
    if (m->spares)
        count_reuses(s, m);
    wal_spares_free(m->spares);
    m->spares = NULL;
    m->reuses_counted = 0;
}
