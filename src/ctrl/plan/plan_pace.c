#include "ctrl/plan/plan_pace.h"

#include "ctrl/plan/plan_state.h"

/* The last report of a dead node stays fresh for REPORT_FRESH_US, and must not pass for a firewall. */
#define CUT_OFF_SAMPLES 10u
static_assert(CUT_OFF_SAMPLES * PACE_SAMPLE_US > REPORT_FRESH_US + 2 * PACE_SAMPLE_US, "a dead node is not cut off");
#define SLOW_SAMPLES 10u
#define SLOW_OUTAGES 3u
#define REPORT_LATE_US 1400000u /* A node reports at least once a second. */
#define LEADERLESS_SAMPLES 5u
/* The gap between these two keeps a member near the limit from flapping. */
#define LAG_BEGINS_US 6000000u
#define LAG_ENDS_US 2000000u

struct pace_key {
    uint64_t gid, member; /* Member 0 stands for the group. */
};

struct plan_pace {
    struct pace_key key;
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

static struct plan_pace *find(const struct plan_paces *paces, uint64_t gid, uint64_t member)
{
    struct pace_key key = {gid, member};
    struct plan_pace *pace;
    HASH_FIND(hh, paces->by_member, &key, sizeof(key), pace);
    return pace;
}

static struct plan_pace *find_for_sample(struct plan_paces *paces, uint64_t gid, uint64_t member)
{
    struct plan_pace *pace = find(paces, gid, member);
    if (!pace) {
        pace = mem_zalloc(sizeof(*pace));
        pace->key = (struct pace_key){gid, member};
        HASH_ADD(hh, paces->by_member, key, sizeof(pace->key), pace);
    }
    pace->sampled_us = paces->sampled_us;
    return pace;
}

static void forget_unsampled(struct plan_paces *paces)
{
    struct plan_pace *pace, *next;
    HASH_ITER(hh, paces->by_member, pace, next) {
        if (pace->sampled_us == paces->sampled_us)
            continue;
        HASH_DEL(paces->by_member, pace);
        mem_free(pace);
    }
}

static unsigned count_bits(uint32_t bits) { return (unsigned)__builtin_popcount(bits); }

static uint32_t shifted(uint32_t window, bool bit) { return (window << 1 | bit) & ((1u << PACE_WINDOW_SAMPLES) - 1); }

/* The leader's reports can all fall into the pauses of a node that stutters, and then it seems cut off. Its own late
 * reports show the difference. `n` is NULL if the node is silent. */
static void sample_reports(struct plan_pace *pace, const struct plan_node *n)
{
    bool late = n && pace->report_us && n->received_us > pace->report_us + REPORT_LATE_US;
    pace->late_reports = shifted(pace->late_reports, late);
    pace->report_us = n ? n->received_us : 0;
}

/* A restart or one long outage is not slowness. */
static void sample_replies(struct plan_pace *pace, bool heard)
{
    const uint32_t latest = (1u << SLOW_SAMPLES) - 1;
    bool reports_in_time = pace->report_us && !(pace->late_reports & 1);
    if (heard && !pace->slow && !pace->late_reports && (pace->misses & latest) == latest)
        pace->misses = 0;
    pace->cut_off = !heard && reports_in_time ? pace->cut_off + 1 : 0;
    pace->misses = shifted(pace->misses, !heard);
    unsigned outages = MAX(count_bits(pace->misses & ~(pace->misses >> 1)), count_bits(pace->late_reports));
    if (outages >= SLOW_OUTAGES && count_bits(pace->misses) >= SLOW_SAMPLES)
        pace->slow = true;
    if (!(pace->misses & latest))
        pace->slow = false;
}

/* Under load a member is always some entries behind, so the lag is measured in time. */
static void sample_lag(struct plan_pace *pace, const struct plan_leader *l, uint64_t behind)
{
    uint64_t last = plan_replica_metric(l->node, l->replica, CTRL_METRIC_LAST), at_us = l->node->received_us;
    uint64_t match = last - MIN(last, behind);
    pace->match_us = !behind || match > pace->match ? pace->sampled_us : pace->match_us;
    pace->match = match;
    bool reached = !pace->goal_us || match >= MIN(pace->goal, last);
    uint64_t lag_us = pace->goal_us ? at_us - MIN(at_us, pace->goal_us) : 0;
    if (!behind || (reached && lag_us <= LAG_ENDS_US))
        pace->lagging = false;
    else if (lag_us >= LAG_BEGINS_US)
        pace->lagging = true;
    pace->lag_us = reached ? lag_us : MAX(lag_us, pace->lag_us);
    if (reached) {
        pace->goal = last;
        pace->goal_us = at_us;
    }
}

static void sample_group(struct plan_round *r, const struct ctrl_group *g)
{
    struct plan_leader l = plan_leader(r->p, g, r->now_us);
    struct plan_pace *pace = find_for_sample(&r->p->paces, g->gid, 0);
    pace->leaderless = l.replica || !g->founded ? 0 : pace->leaderless + 1;
    for (unsigned i = 0; i < g->n; i++) {
        const struct ctrl_member *m = &g->members[i];
        const struct ctrl_report_member *reported = plan_member(&l, m->id);
        if (!reported || m->state != CTRL_MEMBER_IN)
            continue;
        pace = find_for_sample(&r->p->paces, g->gid, m->id);
        sample_reports(pace, plan_node_fresh(r->p, m->node, r->now_us));
        sample_replies(pace, reported->recent);
        sample_lag(pace, &l, reported->behind);
    }
}

void plan_paces_follow(struct plan_round *r)
{
    struct plan_paces *paces = &r->p->paces;
    struct ctrl_group g;
    if (r->now_us < paces->sampled_us + PACE_SAMPLE_US)
        return;
    paces->sampled_us = r->now_us;
    for (unsigned i = 0; ctrl_view_group_at(r->v, i, &g); i++)
        sample_group(r, &g);
    forget_unsampled(paces);
}

void plan_paces_release(struct plan_paces *paces)
{
    paces->sampled_us++;
    forget_unsampled(paces);
}

struct member_pace plan_member_pace(const struct ctrl_plan *p, uint64_t gid, uint64_t member)
{
    const struct plan_pace *pace = find(&p->paces, gid, member);
    if (!pace)
        return (struct member_pace){0};
    return (struct member_pace){
        .cut_off_us = pace->cut_off >= CUT_OFF_SAMPLES ? (uint64_t)pace->cut_off * PACE_SAMPLE_US : 0,
        .missed_percent = pace->slow ? 100 * count_bits(pace->misses) / PACE_WINDOW_SAMPLES : 0,
        .lag_us = pace->lagging ? MAX(pace->lag_us, LAG_ENDS_US) : 0,
        .is_stalled = pace->lagging && pace->sampled_us >= pace->match_us + LAG_BEGINS_US,
    };
}

bool plan_stays_leaderless(const struct ctrl_plan *p, uint64_t gid)
{
    const struct plan_pace *pace = find(&p->paces, gid, 0);
    return pace && pace->leaderless >= LEADERLESS_SAMPLES;
}
