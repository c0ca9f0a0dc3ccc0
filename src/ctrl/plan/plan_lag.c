#include "ctrl/plan/plan_lag.h"

#include "ctrl/plan/plan_state.h"

/* The last report of a dead node stays fresh for REPORT_FRESH_US, and must not pass for a firewall. */
#define CUT_OFF_SAMPLES 10u
static_assert(CUT_OFF_SAMPLES * LAG_SAMPLE_US > REPORT_FRESH_US + 2 * LAG_SAMPLE_US, "a dead node is not cut off");
#define SLOW_SAMPLES 10u
#define SLOW_OUTAGES 3u
#define REPORT_LATE_US 1400000u /* A node reports at least once a second. */
#define LEADERLESS_SAMPLES 5u
/* The gap between these two keeps a member near the limit from flapping. */
#define LAG_BEGINS_US 6000000u
#define LAG_ENDS_US 2000000u

struct lag_key {
    uint64_t gid, member; /* Member 0 stands for the group. */
};

struct lag_history {
    struct lag_key key;
    uint64_t sampled_us;
    unsigned leaderless;   /* Samples in a row without a leader. */
    unsigned cut_off;      /* Samples in a row in which the node reported and the leader missed the member. */
    uint32_t misses;       /* A bit for each sample in which the leader missed it; the lowest is the newest. */
    uint32_t late_reports; /* A bit for each sample with a report of its node that came late. */
    uint64_t report_us;    /* Arrival of its last report. 0: the node is silent. */
    bool slow, lagging;
    uint64_t goal, goal_us; /* The leader's last index at that time. The member has not reached it yet. */
    uint64_t lag_us;
    uint64_t match, match_us; /* Its last acknowledged entry, and the last time at which it advanced or lacked none. */
    UT_hash_handle hh;
};

static struct lag_history *find(const struct plan_lags *lags, uint64_t gid, uint64_t member)
{
    struct lag_key key = {gid, member};
    struct lag_history *history;
    HASH_FIND(hh, lags->by_member, &key, sizeof(key), history);
    return history;
}

static struct lag_history *find_for_sample(struct plan_lags *lags, uint64_t gid, uint64_t member)
{
    struct lag_history *history = find(lags, gid, member);
    if (!history) {
        history = mem_zalloc(sizeof(*history));
        history->key = (struct lag_key){gid, member};
        HASH_ADD(hh, lags->by_member, key, sizeof(history->key), history);
    }
    history->sampled_us = lags->sampled_us;
    return history;
}

static void forget_unsampled(struct plan_lags *lags)
{
    struct lag_history *history, *next;
    HASH_ITER(hh, lags->by_member, history, next) {
        if (history->sampled_us == lags->sampled_us)
            continue;
        HASH_DEL(lags->by_member, history);
        mem_free(history);
    }
}

static unsigned count_bits(uint32_t bits) { return (unsigned)__builtin_popcount(bits); }

static uint32_t shifted(uint32_t window, bool bit) { return (window << 1 | bit) & ((1u << LAG_WINDOW_SAMPLES) - 1); }

/* The leader's reports can all fall into the pauses of a node that stutters, and then it seems cut off. Its own late
 * reports show the difference. `n` is NULL if the node is silent. */
static void sample_reports(struct lag_history *history, const struct plan_node *n)
{
    bool late = n && history->report_us && n->received_us > history->report_us + REPORT_LATE_US;
    history->late_reports = shifted(history->late_reports, late);
    history->report_us = n ? n->received_us : 0;
}

/* A restart or one long outage is not slowness. */
static void sample_replies(struct lag_history *history, bool heard)
{
    const uint32_t latest = (1u << SLOW_SAMPLES) - 1;
    bool reports_in_time = history->report_us && !(history->late_reports & 1);
    if (heard && !history->slow && !history->late_reports && (history->misses & latest) == latest)
        history->misses = 0;
    history->cut_off = !heard && reports_in_time ? history->cut_off + 1 : 0;
    history->misses = shifted(history->misses, !heard);
    unsigned outages = MAX(count_bits(history->misses & ~(history->misses >> 1)), count_bits(history->late_reports));
    if (outages >= SLOW_OUTAGES && count_bits(history->misses) >= SLOW_SAMPLES)
        history->slow = true;
    if (!(history->misses & latest))
        history->slow = false;
}

/* Under load a member is always some entries behind, so the lag is measured in time. */
static void sample_lag(struct lag_history *history, const struct plan_leader *l, uint64_t behind)
{
    uint64_t last = plan_replica_metric(l->node, l->replica, CTRL_METRIC_LAST), at_us = l->node->received_us;
    uint64_t match = last - MIN(last, behind);
    history->match_us = !behind || match > history->match ? history->sampled_us : history->match_us;
    history->match = match;
    bool reached = !history->goal_us || match >= MIN(history->goal, last);
    uint64_t lag_us = history->goal_us ? at_us - MIN(at_us, history->goal_us) : 0;
    if (!behind || (reached && lag_us <= LAG_ENDS_US))
        history->lagging = false;
    else if (lag_us >= LAG_BEGINS_US)
        history->lagging = true;
    history->lag_us = reached ? lag_us : MAX(lag_us, history->lag_us);
    if (reached) {
        history->goal = last;
        history->goal_us = at_us;
    }
}

static void sample_group(struct plan_round *r, const struct ctrl_group *g)
{
    struct plan_leader l = plan_leader(r->p, g, r->now_us);
    struct lag_history *history = find_for_sample(&r->p->lags, g->gid, 0);
    history->leaderless = l.replica || !g->founded ? 0 : history->leaderless + 1;
    for (unsigned i = 0; i < g->n; i++) {
        const struct ctrl_member *m = &g->members[i];
        const struct ctrl_report_member *reported = plan_member(&l, m->id);
        if (!reported || m->state != CTRL_MEMBER_IN)
            continue;
        history = find_for_sample(&r->p->lags, g->gid, m->id);
        sample_reports(history, plan_node_fresh(r->p, m->node, r->now_us));
        sample_replies(history, reported->recent);
        sample_lag(history, &l, reported->behind);
    }
}

void plan_lags_follow(struct plan_round *r)
{
    struct plan_lags *lags = &r->p->lags;
    struct ctrl_group g;
    if (r->now_us < lags->sampled_us + LAG_SAMPLE_US)
        return;
    lags->sampled_us = r->now_us;
    for (unsigned i = 0; ctrl_view_group_at(r->v, i, &g); i++)
        sample_group(r, &g);
    forget_unsampled(lags);
}

void plan_lags_release(struct plan_lags *lags)
{
    lags->sampled_us++;
    forget_unsampled(lags);
}

struct member_lag plan_member_lag(const struct ctrl_plan *p, uint64_t gid, uint64_t member)
{
    const struct lag_history *history = find(&p->lags, gid, member);
    if (!history)
        return (struct member_lag){0};
    return (struct member_lag){
        .cut_off_us = history->cut_off >= CUT_OFF_SAMPLES ? (uint64_t)history->cut_off * LAG_SAMPLE_US : 0,
        .missed_percent = history->slow ? 100 * count_bits(history->misses) / LAG_WINDOW_SAMPLES : 0,
        .lag_us = history->lagging ? MAX(history->lag_us, LAG_ENDS_US) : 0,
        .is_stalled = history->lagging && history->sampled_us >= history->match_us + LAG_BEGINS_US,
    };
}

bool plan_stays_leaderless(const struct ctrl_plan *p, uint64_t gid)
{
    const struct lag_history *history = find(&p->lags, gid, 0);
    return history && history->leaderless >= LEADERLESS_SAMPLES;
}
