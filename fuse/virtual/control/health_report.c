#include "fuse/virtual/control/health_report.h"

#include "ctrl/status/remedy.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/text.h"
#include "fuse/core/call/root.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/health.h"

#define DIRECTORY_MISSING "the directory of this mount has been removed"
#define HOLDS_LOST_LOCK "writes fail on this mount, because a program still holds a lock that it has lost"

static const char *const group_words[] = {
    [HEALTH_UNKNOWN] = "unknown", [HEALTH_OK] = "ok", [HEALTH_DOWN] = "down", [HEALTH_EMPTY] = "empty"};

struct report {
    const struct mount *m;
    const struct ctrl_view *view; /* NULL: the mount has none yet. */
    unsigned n_groups;
    bool reached, serves;
    struct buf why; /* Lines. */
};

static void add_why(struct report *r, const struct problem *p)
{
    buf_put(&r->why, buf_bytes(&p->text));
    buf_put_u8(&r->why, '\n');
}

static void check_controller(struct report *r)
{
    struct status s;
    if (r->reached)
        return;
    health_judge_unreached(r->m->health, &s);
    add_why(r, &s.problems.all[0]);
    status_release(&s);
}

static void check_placement(struct report *r)
{
    struct problems list = {0};
    if (r->view && r->reached)
        problems_add_placement(&list, r->view);
    ARRAY_FOR_EACH(const struct problem, p, list.all, list.n) {
        r->serves = false;
        if (p->kind == PROBLEM_NO_GROUP)
            ctrl_print_lines("no group yet: ", buf_bytes(&p->remedies[0].command), &r->why);
        else
            add_why(r, p);
    }
    problems_release(&list);
}

static void check_group(struct report *r, const struct ctrl_group *g)
{
    enum group_health health = health_of_group(r->m->health, g->gid);
    r->serves &= health == HEALTH_OK || health == HEALTH_EMPTY;
    if (health != HEALTH_DOWN)
        return;
    buf_printf(&r->why, "group %lu does not answer, its shards wait: %s", g->gid,
               r->reached ? "cat .ctrl/status" : "a majority of its members must run:");
    for (unsigned i = 0; !r->reached && i < g->n; i++)
        buf_printf(&r->why, " %s", g->members[i].addr);
    buf_put_u8(&r->why, '\n');
}

/* The verdict may be seconds old. The mount has newer knowledge of some kinds, and lost machines have their lines. */
static bool is_news(enum problem_kind kind)
{
    return problem_state(kind) != CLUSTER_SOUND && kind != PROBLEM_NO_GROUP && kind != PROBLEM_UNSERVED &&
           kind != PROBLEM_NODE_MISSING && kind != PROBLEM_GROUP_DOWN && kind != PROBLEM_NEW_LEADER &&
           kind != PROBLEM_LOST;
}

static void check_verdict(struct report *r, const json_t *state)
{
    struct problems list = {0};
    problems_from_json(state, &list);
    r->serves &= !problem_find(&list, PROBLEM_WRITES_REFUSED) && !problem_find(&list, PROBLEM_WRITES_HANG);
    for (unsigned i = 0; i < list.n; i++)
        if (is_news(list.all[i].kind))
            add_why(r, &list.all[i]);
    problems_release(&list);
}

/* `health` never waits, so the read that begins here serves the next report. */
static void check_directory(struct report *r)
{
    if (r->m->root)
        root_name_missed(r->m->root);
    if (!root_is_missing(r->m->root))
        return;
    r->serves = false;
    buf_printf(&r->why, DIRECTORY_MISSING "\n");
}

static void check_volume(struct report *r)
{
    if (!r->m->volume_loss)
        return;
    r->serves = false;
    buf_printf(&r->why, "%s\n", r->m->volume_loss);
}

static void check_stale_copy(struct report *r)
{
    if (!r->m->options->stale)
        return;
    r->serves = false;
    buf_printf(&r->why, "this mount shows a stale copy, and says nothing about the cluster\n");
}

static bool holds_lost_lock(const struct mount *m)
{
    struct locker_stats stats;
    locker_stats(m->locker, &stats);
    return stats.lost > 0;
}

static void check_lost_locks(struct report *r)
{
    if (!holds_lost_lock(r->m))
        return;
    r->serves = false;
    buf_printf(&r->why, HOLDS_LOST_LOCK ": cat .ctrl/error\n");
}

/* The caller releases `why`. */
static struct report report_of(const struct mount *m, const json_t *state)
{
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    const char *refusal = net_client_locked_out(m->client);
    struct report r = {m, v, v ? v->n_groups : 0, health_reaches_controller(m->health), .serves = true};
    if (refusal) {
        buf_printf(&r.why, "the key of this mount is refused: %s\n", refusal);
        return r;
    }
    check_volume(&r);
    check_stale_copy(&r);
    check_controller(&r);
    check_lost_locks(&r);
    check_placement(&r);
    check_directory(&r);
    for (unsigned i = 0; i < r.n_groups; i++)
        check_group(&r, &v->groups[i]);
    if (state && r.reached)
        check_verdict(&r, state);
    return r;
}

static const char *first_word(const struct report *r) { return !r->reached ? "down" : r->serves ? "ok" : "degraded"; }

static const char *group_word(const struct report *r, unsigned i)
{
    return group_words[health_of_group(r->m->health, r->view->groups[i].gid)];
}

void health_report_print(const struct mount *m, struct buf *out)
{
    uint64_t age_us;
    struct report r = report_of(m, health_verdict(m->health, &age_us));
    struct buf why = {0};
    buf_printf(out, "%s\nctl %s\n", first_word(&r), r.reached ? "ok" : "down");
    for (unsigned i = 0; i < r.n_groups; i++)
        buf_printf(out, "%lu %s\n", r.view->groups[i].gid, group_word(&r, i));
    ctrl_print_lines("why ", buf_bytes(&r.why), &why);
    control_put_paths(m, buf_bytes(&why), out);
    health_print_losses(m->health, out);
    buf_release(&why);
    buf_release(&r.why);
}

/* ---- JSON ---- */

static json_t *copy_or(const json_t *state, const char *key, json_t *(*empty)(void))
{
    const json_t *value = json_object_get(state, key);
    return value ? json_deep_copy(value) : empty();
}

static void move_to_end(json_t *object, const char *key)
{
    json_t *value = json_incref(json_object_get(object, key));
    if (json_object_del(object, key) == 0)
        json_put(object, key, value);
}

/* The controller reports durations, because its clock may differ from ours. Scripts rely on the order of the keys. */
static void put_since(json_t *machine, uint64_t age_us)
{
    struct buf time = {0};
    uint64_t silent_us = json_get_count(machine, "silent_us") + age_us;
    int64_t now_ns = mount_wall_ns();
    errlog_put_time(&time, now_ns - (int64_t)MIN(silent_us, (uint64_t)now_ns / 1000) * 1000);
    json_put(machine, "since", json_text(bytes_first(buf_bytes(&time), time.len - 1))); /* A space ends the time. */
    move_to_end(machine, "groups");
    move_to_end(machine, "silent_us");
    buf_release(&time);
}

json_t *health_report_json(const struct mount *m, const json_t *state, uint64_t age_us)
{
    struct report r = report_of(m, state);
    json_t *o = json_object(), *groups = json_object(), *lost = copy_or(state, "lost", json_array);
    json_put(groups, "ctl", json_string(r.reached ? "ok" : "down"));
    for (unsigned i = 0; i < r.n_groups; i++) {
        char gid[24];
        snprintf(gid, sizeof gid, "%lu", r.view->groups[i].gid);
        json_put(groups, gid, json_string(group_word(&r, i)));
    }
    for (size_t i = 0; i < json_array_size(lost); i++)
        if (json_is_object(json_array_get(lost, i)))
            put_since(json_array_get(lost, i), age_us);
    json_put(o, "health", json_string(first_word(&r)));
    json_put(o, "groups", groups);
    json_put(o, "why", json_lines(buf_bytes(&r.why)));
    json_put(o, "survives", copy_or(state, "survives", json_object));
    json_put(o, "lost", lost);
    json_put(o, "do", copy_or(state, "do", json_array));
    buf_release(&r.why);
    return o;
}

static bool knows_of_full_group(const struct mount *m)
{
    uint64_t age_us;
    struct problems list = {0};
    const json_t *state = health_verdict(m->health, &age_us);
    if (state)
        problems_from_json(state, &list);
    bool is_full = problem_find(&list, PROBLEM_WRITES_REFUSED);
    problems_release(&list);
    return is_full;
}

void health_report_add_own(const struct mount *m, struct problems *list)
{
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    if (m->volume_loss)
        remedy_add(problem_add(list, PROBLEM_VOLUME_LOST, NULL, "%s", m->volume_loss), REMEDY_INSPECT, NULL,
                   "Stop the programs that use this mount, and unmount it.");
    if (holds_lost_lock(m)) {
        struct problem *p = problem_add(list, PROBLEM_LOCK_LOST, NULL, HOLDS_LOST_LOCK);
        struct remedy *r =
            remedy_add(p, REMEDY_INSPECT, NULL,
                       "End or restart that program. To see its name, and the directory where writes fail, run:");
        remedy_set_script(r, "grep 'is lost' .ctrl/error");
    }
    if (root_is_missing(m->root))
        remedy_add(problem_add(list, PROBLEM_DIRECTORY_MISSING, NULL, DIRECTORY_MISSING), REMEDY_INSPECT, NULL,
                   "Create it again in a mount of the whole cluster. Its path is the prefix in .ctrl/mount/options");
    for (unsigned i = 0; v && i < v->n_groups; i++) {
        const struct ctrl_group *g = &v->groups[i];
        if (health_of_group(m->health, g->gid) != HEALTH_DOWN)
            continue;
        struct problem *p =
            problem_add(list, PROBLEM_GROUP_UNREACHABLE, NULL, "group %lu does not answer this mount", g->gid);
        if (health_advise_on_embedded(m->health, p))
            continue;
        remedy_add(p, REMEDY_WAIT, NULL, "Wait a few seconds: the group may be electing a leader.");
        if (knows_of_full_group(m))
            remedy_add(p, REMEDY_INSPECT, NULL, "Full disks can cause that, so free some space on them first.");
        struct remedy *r = remedy_add(p, REMEDY_FIX_NETWORK, NULL,
                                      "If this lasts, let the firewalls pass TCP from this machine to each of");
        for (unsigned k = 0; k < g->n; k++)
            buf_printf(&r->text, " %s", g->members[k].addr);
        buf_printf(&r->text, ".");
    }
}
