#include "base/mutant.h"
#include "node/internal.h"

#define TRANSIT_US 5000u       /* The part of a wait that the node does not see: the way from the mount and back. */
#define BUSY_CREDIT_US 500000u /* Programs are busy above this credit. */
#define LONG_WAIT_US 100000u
#define TRIAL_GAP_US 10000000u
#define TRIAL_US_MAX 3000000u
#define REST_FACTOR 2u
#define REST_US_MAX 1000000u
#define DOUBLINGS_MAX 4u
#define HOLD_BURSTS 8u
#define CYCLE_BURSTS 32u /* Then a single piece is measured again, because the last measurement may have met a stall. */

/* ---- are programs at work? ---- */

/* Begins a *trial* after a long wait: the copy pauses briefly, to find out whether a program is busy. On a slow link
 * the copy itself lowers a busy program's request rate, so only a pause distinguishes it from an occasional writer.
 * That one must cost the copy little, so trials are TRIAL_GAP_US apart, except after a wait of a second or more. */
static void begin_trial(struct demand *d, uint64_t waited_us, uint64_t now_us)
{
    if (now_us < d->next_trial_us && waited_us < DEMAND_LASTS_US)
        return;
    d->trial_until_us = d->trial_limit_us = now_us + MIN(2 * waited_us, TRIAL_US_MAX);
    d->next_trial_us = now_us + TRIAL_GAP_US;
}

/* Adds twice the wait to the programs' *credit*, which runs down with the clock. So the credit grows while programs
 * wait for more than half of the time. */
void demand_note_wait(struct node *n, uint64_t waited_us)
{
    struct demand *d = &n->demand;
    uint64_t ends_us = MAX(d->credit_ends_us, n->now_us) + 2 * (MIN(waited_us, LONG_WAIT_US) + TRANSIT_US);
    d->credit_ends_us = MIN(ends_us, n->now_us + BUSY_CREDIT_US + DEMAND_LASTS_US);
    if (waited_us > LONG_WAIT_US)
        begin_trial(d, waited_us, n->now_us);
    else if (n->now_us < d->trial_until_us) /* The link is free, so a busy program sends its next request soon. */
        d->trial_until_us = MIN(n->now_us + 2ull * LONG_WAIT_US, d->trial_limit_us);
}

void demand_heard(struct node *n, const struct msg_raft *m)
{
    if (m->serves_programs)
        n->demand.peers_until_us = n->now_us + DEMAND_LASTS_US / 4;
}

bool demand_is_here(const struct node *n)
{
    return n->demand.credit_ends_us > n->now_us + BUSY_CREDIT_US || n->now_us < n->demand.trial_until_us;
}

bool demand_is_near(const struct node *n)
{
    return demand_is_here(n) || n->now_us < n->demand.peers_until_us || MUTANT(copy_rests_idle);
}

/* ---- one copy ---- */

/* The rest is proportional to the burst, so the copy backs off while disks, links or processors are busy. */
uint64_t pacing_rest_us(uint64_t burst_us) { return MIN(REST_FACTOR * burst_us, REST_US_MAX); }

/* A commit may wait for a whole burst, so a burst grows only while it takes hardly longer than a single piece. That is
 * the case where syncs or round trips take most of the time, and a commit pays for those anyway. */
static void resize_burst(struct pacing *p, uint64_t took_us)
{
    if (!p->doublings || took_us < p->single_us)
        p->single_us = p->single_us ? (3 * p->single_us + took_us) / 4 : took_us;
    if (++p->bursts % CYCLE_BURSTS == 0) {
        p->doublings = p->hold = 0;
        p->single_us = 0;
    } else if (p->doublings && took_us > p->single_us * 3 / 2) {
        p->doublings--;
        p->hold = HOLD_BURSTS;
    } else if (p->hold) {
        p->hold--;
    } else {
        p->doublings = MIN(p->doublings + 1, DOUBLINGS_MAX);
    }
}

static unsigned burst_allows(struct pacing *p, const struct pacing_input *in)
{
    if (p->started >= 1u << p->doublings && !in->open) {
        uint64_t took_us = in->now_us - p->began_us;
        resize_burst(p, took_us);
        p->resumes_us = in->now_us + pacing_rest_us(took_us * (1 + in->other_copies));
        p->started = 0;
    }
    unsigned pieces = 1u << p->doublings;
    return in->now_us < p->resumes_us || in->open > p->started ? 0 : pieces - MIN(pieces, p->started);
}

unsigned pacing_allow(struct pacing *p, const struct pacing_input *in)
{
    unsigned window = in->mode == PACING_STEADY ? MIN(in->window, PACING_STEADY_PIECES) : in->window;
    unsigned room = window - MIN(window, in->open);
    p->yields = in->mode == PACING_YIELD && !MUTANT(copy_never_yields);
    if (!p->yields) {
        p->started = 0;
        return room;
    }
    unsigned pieces = burst_allows(p, in);
    return MIN(room, pieces);
}

void pacing_start(struct pacing *p, unsigned pieces, uint64_t now_us)
{
    if (!p->started)
        p->began_us = now_us;
    p->started += p->yields ? pieces : 0;
}
