#include "ctrl/status/status_json.h"

#include "ctrl/plan/plan_progress.h"
#include "ctrl/status/backups.h"
#include "ctrl/status/members.h"
#include "ctrl/status/outage_advice.h"
#include "ctrl/status/moves.h"
#include "ctrl/status/recovery.h"
#include "ctrl/status/remedy.h"
#include "ctrl/status/room.h"
#include "ctrl/status/roster.h"
#include "ctrl/status/small_disks.h"
#include "ctrl/status/snapshots.h"
#include "ctrl/status/verification.h"
#include "ctrl/traffic.h"
#include "ctrl/verify/record.h"

/* Returns the buffer's text as a string, and releases the buffer. */
static json_t *take_text(struct buf *text)
{
    json_t *string = json_text(buf_bytes(text));
    buf_release(text);
    return string;
}

static json_t *word_or_null(const char *word) { return word && *word ? json_text(bytes_str(word)) : json_null(); }
static json_t *count_if(bool known, uint64_t n) { return known ? json_count(n) : json_null(); }

/* Since release 0.1.0 a list with one group's id is a number, and any other list a string. */
static json_t *take_group_list(struct buf *list)
{
    json_t *value = json_number_or_text(buf_bytes(list));
    buf_release(list);
    return value;
}

static json_t *progress_json(bool known, const struct progress *p)
{
    uint64_t left_us = 0;
    if (!known)
        return json_null();
    bool estimated = progress_left_us(p, &left_us);
    return json_pack("{s:o, s:o, s:o, s:o}", "done_bytes", json_count(p->done_bytes), "total_bytes",
                     json_count(p->total_bytes), "bytes_per_second", json_count(p->bytes_per_second), "left_us",
                     count_if(estimated, left_us));
}

/* ---- problems ---- */

static json_t *problem_json(const struct problem *p)
{
    struct buf advice = {0}, commands = {0};
    json_t *o = json_object();
    problem_print_advice(p, &advice);
    problem_print_commands(p, &commands);
    json_put(o, "kind", json_string(problem_word(p->kind)));
    json_put(o, "state", json_string(cluster_state_word(problem_state(p->kind))));
    json_put(o, "machine", word_or_null(p->machine));
    json_put(o, "text", json_text(buf_bytes(&p->text)));
    json_put(o, "advice", take_text(&advice));
    json_put(o, "commands", json_lines(buf_bytes(&commands)));
    json_put(o, "volume", p->volume.len ? json_text(buf_bytes(&p->volume)) : json_null());
    json_put(o, "detail", json_text(buf_bytes(&p->detail)));
    json_put(o, "remedies", remedies_json(p));
    buf_release(&commands);
    return o;
}

static void warnings_to_json(const struct problems *list, json_t *object)
{
    json_t *all = json_array();
    ARRAY_FOR_EACH(const struct problem, p, list->all, list->n)
        if (problem_state(p->kind) == CLUSTER_SOUND)
            json_add(all, json_pack("{s:s, s:o, s:o}", "kind", problem_word(p->kind), "subject",
                                    json_text(p->volume.len ? buf_bytes(&p->volume) : bytes_str(p->machine)), "text",
                                    json_text(buf_bytes(&p->text))));
    json_put(object, "warnings", all);
}

void problems_to_json(const struct problems *list, json_t *object)
{
    struct buf summary = {0};
    json_t *all = json_array();
    problems_print_summary(list, &summary);
    for (unsigned i = 0; i < list->n; i++)
        json_add(all, problem_json(&list->all[i]));
    json_put(object, "state", json_string(cluster_state_word(problems_state(list))));
    json_put(object, "summary", take_text(&summary));
    json_put(object, "serves", json_boolean(problems_allow_service(list)));
    json_put(object, "problems", all);
    warnings_to_json(list, object);
}

static enum problem_kind kind_of(const json_t *problem)
{
    struct bytes state = json_get_text(problem, "state");
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        if (bytes_eq(json_get_text(problem, "kind"), bytes_str(problem_word(kind))))
            return kind;
    if (bytes_eq(state, bytes_str(cluster_state_word(CLUSTER_SOUND))))
        return PROBLEM_OTHER_NOTICE;
    return bytes_eq(state, bytes_str(cluster_state_word(CLUSTER_DOWN))) ? PROBLEM_OTHER_OUTAGE : PROBLEM_OTHER_FAULT;
}

void problems_from_json(const json_t *object, struct problems *list)
{
    const json_t *all = json_object_get(object, "problems");
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *from = json_array_get(all, i);
        struct problem *p =
            problem_add(list, kind_of(from), json_string_value(json_object_get(from, "machine")), "%s", "");
        buf_put(&p->volume, json_get_text(from, "volume"));
        buf_put(&p->text, json_get_text(from, "text"));
        remedies_from_json(from, p);
    }
}

/* ---- losses ---- */

static json_t *survives_json(const struct status *s)
{
    json_t *o = json_object();
    for (const struct status_group *g = s->groups; status_knows_losses(s) && g < s->groups + s->n_groups; g++) {
        struct buf id = {0};
        group_print_id(g->group.gid, &id);
        json_put(o, buf_string(&id), g->leader || g->silent_leader ? json_count(g->spare) : json_string("down"));
        buf_release(&id);
    }
    return o;
}

static void put_losses(const struct status *s, json_t *o)
{
    json_t *lost = json_array();
    struct buf commands = {0}, groups = {0};
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        if (!machine_is_lost(s, m))
            continue;
        machine_print_groups(s, m, &groups);
        machine_print_replacements(s, m, &commands);
        json_add(lost, json_pack("{s:o, s:o, s:o}", "addr", json_text(bytes_str(m->addr)), "silent_us",
                                 json_count(m->silent_us), "groups", take_group_list(&groups)));
    }
    json_put(o, "survives", survives_json(s));
    json_put(o, "lost", lost);
    json_put(o, "do", json_lines(buf_bytes(&commands)));
    buf_release(&commands);
}

/* ---- nodes ---- */

static json_t *traffic_json(const struct ctrl_report *r)
{
    struct traffic t = traffic_from_rows(r->metrics, r->n_metrics);
    json_t *o = json_object();
    for (enum traffic_kind kind = 0; kind < TRAFFIC_KINDS; kind++) {
        json_t *buckets = json_array();
        for (unsigned i = 0; i < TRAFFIC_BUCKETS; i++)
            json_add(buckets, json_count(t.latency[kind].buckets[i]));
        json_put(o, traffic_kind_names[kind],
                 json_pack("{s:o, s:o, s:o, s:o}", "requests", json_count(t.requests[kind]), "sum_us",
                           json_count(t.latency[kind].sum_us), "buckets", buckets, "bytes", json_count(t.bytes[kind])));
    }
    return o;
}

static void put_report(const struct status_machine *m, json_t *o)
{
    const struct ctrl_report *r = m->report;
    struct buf groups = {0};
    machine_print_replicas(m, &groups);
    json_put(o, "version", json_text(bytes_str(r->version[0] ? r->version : "-")));
    json_put(o, "uptime_us", json_count(r->boot_us));
    json_put(o, "groups", take_group_list(&groups));
    json_put(o, "disk_used", json_count(m->disk_used));
    json_put(o, "disk_free", json_count(r->disk_free));
    json_put(o, "disk_total", json_count(r->disk_total));
    json_put(o, "memory", json_count(r->memory_bytes));
    json_put(o, "stall_us", json_count(r->stall_us));
    json_put(o, "age_us", json_count(m->age_us));
    json_put(o, "avoids_leading", json_boolean(m->avoids_leading));
    if (m->secret)
        json_put(o, "key", json_string(m->secret));
}

static json_t *nodes_json(const struct status *s, bool with_traffic)
{
    json_t *all = json_array();
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines) {
        json_t *o = json_pack("{s:o, s:o, s:s}", "addr", json_text(bytes_str(m->addr)), "node", json_id(m->node),
                              "state", machine_word(m));
        if (m->attendance)
            json_put(o, "answers", json_boolean(m->attendance == ATTENDANCE_ANSWERING));
        if (m->report)
            put_report(m, o);
        if (m->report && with_traffic)
            json_put(o, "traffic", traffic_json(m->report));
        roster_put_node(s, m, o);
        struct machine_room use = room_of_machine(s, m);
        json_put(o, "fill_percent", count_if(use.has_fill, use.fill_percent));
        json_put(o, "held_bytes", count_if(use.has_bytes, use.held_bytes));
        json_add(all, o);
    }
    return all;
}

static json_t *least_free_json(const struct status_machine *m)
{
    return m ? json_pack("{s:o, s:o}", "addr", json_text(bytes_str(m->addr)), "bytes", json_count(m->report->disk_free))
             : json_null();
}

/* ---- groups ---- */

static json_t *member_json(const struct status *s, const struct status_group *g, const struct ctrl_member *m)
{
    struct plan_leader l = status_leader(s, g);
    const struct ctrl_report_member *reported = plan_member(&l, m->id);
    struct progress progress = {0};
    struct buf why = {0};
    json_t *o = json_object();
    if (member_change_word(m))
        member_print_wait(m, &l, &why);
    json_put(o, "id", json_count(m->id));
    json_put(o, "addr", json_text(bytes_str(m->addr)));
    json_put(o, "leader", json_boolean(g->leader == m->id));
    json_put(o, "state", json_string(member_word(&g->group, m, s->plan, s->now_us)));
    json_put(o, "behind", reported ? json_count(reported->behind) : json_null());
    json_put(o, "change", word_or_null(member_change_word(m)));
    json_put(o, "why", why.len ? take_text(&why) : json_null());
    json_put(o, "progress", progress_json(plan_progress_of_member(&l, m->id, &progress), &progress));
    return o;
}

static json_t *group_json(const struct status *s, const struct status_group *g)
{
    json_t *o = json_object(), *members = json_array();
    for (unsigned i = 0; i < g->group.n; i++)
        json_add(members, member_json(s, g, &g->group.members[i]));
    json_put(o, "gid", json_count(g->group.gid));
    json_put(o, "state", json_string(group_state_word(g->state)));
    json_put(o, "shards", json_count(g->shards));
    json_put(o, "arriving", json_count(g->arriving));
    json_put(o, "can_lose", count_if(g->voters, g->spare));
    json_put(o, "files", count_if(g->leader, g->keys));
    json_put(o, "bytes", count_if(g->leader, g->bytes));
    json_put(o, "members", members);
    return o;
}

/* ---- shards and moves ---- */

static json_t *shards_json(const struct ctrl_view *v)
{
    json_t *all = json_array();
    for (uint32_t i = 0; i < v->nshards; i++)
        json_add(all,
                 json_pack("{s:o, s:o, s:s, s:o}", "shard", json_count(i), "group", json_count(v->shards[i].holder),
                           "state", shard_state_word(&v->shards[i]), "epoch", json_count(v->shards[i].epoch)));
    return all;
}

static json_t *move_json(const struct status *s, uint32_t shard)
{
    struct status_move m;
    json_t *o = json_object();
    status_move_init(&m, s->view, s->plan, shard, s->now_us);
    json_put(o, "shard", json_count(m.shard));
    json_put(o, "from", json_count(m.from));
    json_put(o, "to", json_count(m.to));
    json_put(o, "state", json_string(m.state));
    json_put(o, "bytes", json_count(m.bytes));
    json_put(o, "age_us", json_count(m.age_us));
    json_put(o, "why", json_text(buf_bytes(&m.why)));
    if (m.aborts) {
        json_put(o, "aborts", json_count(m.aborts));
        json_put(o, "reason", json_string(m.reason));
    }
    if (m.slows_writers)
        json_put(o, "slows_writers", json_count(1));
    if (m.has_progress)
        json_put(o, "progress", progress_json(true, &m.progress));
    status_move_release(&m);
    return o;
}

/* The moves that have begun are always listed. */
static json_t *moves_json(const struct status *s, unsigned waiting_max)
{
    json_t *all = json_array();
    unsigned waiting = 0;
    for (uint32_t i = 0; i < s->view->nshards; i++)
        if (!shard_settled(&s->view->shards[i]) && (s->view->shards[i].target || waiting++ < waiting_max))
            json_add(all, move_json(s, i));
    return all;
}

/* ---- the whole ---- */

static void put_placement(const struct status *s, json_t *o)
{
    const struct ctrl_view *v = s->view;
    json_t *holders = json_array(), *groups = json_array();
    for (uint32_t i = 0; i < v->nshards; i++)
        json_add(holders, json_count(v->shards[i].holder));
    for (unsigned i = 0; i < s->n_groups; i++)
        json_add(groups, group_json(s, &s->groups[i]));
    json_put(o, "cluster",
             json_pack("{s:o, s:o, s:o, s:o, s:b}", "id", json_id(v->cluster), "config", json_count(v->config_num),
                       "placement", json_count(v->version), "format", json_count(v->format), "settled",
                       ctrl_settled(v)));
    json_put(o, "shards",
             json_pack("{s:o, s:o, s:o, s:o}", "total", json_count(v->nshards), "served", json_count(s->shards_served),
                       "moving", json_count(s->shards_moving), "holders", holders));
    json_put(o, "replica_groups", groups);
}

static json_t *state_json(const struct status *s)
{
    json_t *o = json_object();
    problems_to_json(&s->problems, o);
    put_losses(s, o);
    return o;
}

static void put_verification(const struct status *s, json_t *o)
{
    json_t *v = verification_json(s);
    if (json_is_object(v))
        json_put(v, "progress", progress_json(s->plan->verification.record->running, &s->plan->verification.progress));
    json_put(o, "verify", v);
}

static void put_step_progress(json_t *step, const struct progress *progress)
{
    if (json_is_object(step))
        json_put(step, "progress", progress_json(progress->total_bytes != 0, progress));
}

static void put_growth(const struct status *s, json_t *o)
{
    struct progress first, second;
    json_t *growth = room_json(s, &first, &second);
    put_step_progress(json_object_get(growth, "step"), &first);
    put_step_progress(json_object_get(growth, "second_step"), &second);
    json_put(o, "growth", growth);
}

static json_t *all_json(const struct status *s, unsigned waiting_max)
{
    struct progress progress = {0};
    json_t *o = state_json(s);
    put_placement(s, o);
    put_verification(s, o);
    put_growth(s, o);
    roster_put(s, o);
    json_put(o, "recovery", recovery_json(s));
    json_put(o, "snapshots", snapshots_json(s));
    json_put(o, "backup", backups_json(s));
    json_put(o, "least_free", least_free_json(s->least_free));
    json_put(o, "nodes", nodes_json(s, true));
    json_put(o, "moves", moves_json(s, waiting_max));
    json_put(o, "progress", progress_json(plan_progress_of_moves(s->plan, &progress), &progress));
    json_put(o, "small_disks", small_disks_json(s));
    return o;
}

json_t *status_json(const struct status *s, enum status_json_part part)
{
    switch (part) {
    case STATUS_JSON_ALL:
        return all_json(s, STATUS_JSON_WAITING_MAX);
    case STATUS_JSON_ALL_MOVES:
        return all_json(s, NSHARDS_MAX);
    case STATUS_JSON_STATE:
        return state_json(s);
    case STATUS_JSON_NODES:
        return nodes_json(s, false);
    case STATUS_JSON_SHARDS:
        return shards_json(s->view);
    case STATUS_JSON_MOVES:
        return moves_json(s, NSHARDS_MAX);
    case STATUS_JSON_PART_COUNT:
        break;
    }
    return NULL;
}
