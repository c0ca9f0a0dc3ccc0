/* The record's row has for each incident: le64 node, wall time, run, rows, boot, counted rows; u8 spare_called. */
#include "ctrl/repair/mends.h"

#include "base/array.h"
#include "ctrl/repair/damages.h"

#define INCIDENT_S 86400u
#define INCIDENTS_OF_NODE_MAX 32u

static struct mend_incident *append(struct mends *m)
{
    m->all = array_insert(m->all, &m->n, sizeof(*m->all), m->n);
    return &m->all[m->n - 1];
}

void mends_encode(const struct mends *m, struct buf *out)
{
    ARRAY_FOR_EACH(const struct mend_incident, i, m->all, m->n) {
        const uint64_t numbers[] = {i->node, i->wall_s, i->run, i->rows, i->counted.boot, i->counted.rows};
        for (size_t k = 0; k < ARRAY_LEN(numbers); k++)
            buf_put_le64(out, numbers[k]);
        buf_put_u8(out, i->spare_called);
    }
}

void mends_decode(struct reader *in, struct mends *m)
{
    while (in->ok && in->rest.len) {
        struct mend_incident *i = append(m);
        uint64_t *numbers[] = {&i->node, &i->wall_s, &i->run, &i->rows, &i->counted.boot, &i->counted.rows};
        for (size_t k = 0; k < ARRAY_LEN(numbers); k++)
            *numbers[k] = read_le64(in);
        i->spare_called = read_at_most(in, 1, true);
    }
}

static uint64_t distance_s(uint64_t a, uint64_t b) { return MAX(a, b) - MIN(a, b); }
uint64_t mend_age_s(const struct mend_incident *i, uint64_t wall_s) { return distance_s(i->wall_s, wall_s); }

struct mend_incident *mends_newest(const struct mends *m, uint64_t node)
{
    for (unsigned i = m ? m->n : 0; i-- > 0;)
        if (m->all[i].node == node)
            return &m->all[i];
    return NULL;
}

uint64_t mends_unrecorded(const struct mends *m, uint64_t node, struct mend_count count)
{
    const struct mend_incident *last = mends_newest(m, node);
    return count.rows - (last && last->counted.boot == count.boot ? MIN(last->counted.rows, count.rows) : 0);
}

unsigned mends_incidents(const struct mends *m, uint64_t node, uint64_t wall_s)
{
    unsigned count = 0;
    for (unsigned i = 0; m && i < m->n; i++)
        count += m->all[i].node == node && mend_age_s(&m->all[i], wall_s) < DAMAGES_PERIOD_S;
    return count;
}

/* The report of a run's last rows may arrive after the run has ended. */
static bool lasts(const struct mend_incident *i, const struct verify_record *runs, uint64_t wall_s)
{
    const bool was_verified = runs->ended_s >= i->wall_s && runs->result != RESULT_STOPPED;
    if (i->run != runs->run)
        return runs->running && !was_verified && distance_s(i->wall_s, runs->started_s) < INCIDENT_S;
    return runs->running || distance_s(MAX(i->wall_s, runs->ended_s), wall_s) < INCIDENT_S;
}

/* A node's old incidents are removed only when its next incident begins. Without the newest incident's `counted`, the
 * node's rows would be recorded again. */
static void forget_old(struct mends *m, uint64_t node, uint64_t wall_s)
{
    unsigned kept = 0;
    for (unsigned i = m->n; i-- > 0;)
        if (m->all[i].node == node &&
            (mend_age_s(&m->all[i], wall_s) >= DAMAGES_PERIOD_S || ++kept >= INCIDENTS_OF_NODE_MAX))
            array_remove(m->all, &m->n, sizeof(*m->all), i);
}

bool mends_note(struct mends *m, const struct verify_record *runs, uint64_t node, struct mend_count count,
                uint64_t wall_s)
{
    const uint64_t rows = mends_unrecorded(m, node, count);
    struct mend_incident *i = mends_newest(m, node);
    if (!rows)
        return false;
    if (!i || !lasts(i, runs, wall_s)) {
        forget_old(m, node, wall_s);
        i = append(m);
        *i = (struct mend_incident){node, wall_s};
    }
    i->run = runs->run;
    i->rows += rows;
    i->counted = count;
    return true;
}
