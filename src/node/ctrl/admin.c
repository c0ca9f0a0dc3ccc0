/* The controller's leader: administrators' commands, the nodes' polls, reads of the controller, and the plan.
 *
 * Views are answers to polls: held until there is a newer one (P30), given only by a leader that heard of a quorum lately. */
#include "node/internal.h"

#include <stdio.h>

#include "base/mutant.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/backup/backup_text.h"
#include "ctrl/loopback.h"
#include "ctrl/machines/admin.h"
#include "ctrl/machines/watch.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/plan/plan_probe.h"
#include "ctrl/plan/plan_recovery.h"
#include "ctrl/repair/repair_text.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/overview.h"
#include "ctrl/text/text.h"
#include "ctrl/verify/verify_text.h"

#define PLAN_GAP_US 10000u
#define HOLD_US_MAX 5000000u
#define PLAN_COMMANDS_MAX 64u
#define RESEND_US 60000u   /* then after twice as long, … */
#define RESENDS_MAX 4u      /* … so often */

struct held_poll {
    struct pending pending;
    uint64_t version;
    bool delta;       /* The sender accepts a delta view. */
    bool fields;      /* As in the poll. */
    bool node;        /* The sender is a node, and the poll carried a report. */
    unsigned replies; /* How often a new view was sent for this poll. */
};

/* Who is no controller says whom it asks itself: so any node of the cluster leads to those of today. */
static void put_leader(struct node *n, const struct replica *r, char to[ADDR_BYTES_MAX])
{
    const char *addr = r ? replica_leader_addr(n, r, NULL) : n->view.version ? poll_controller(n) : "";
    if (strcmp(addr, n->manifest.addr) != 0)
        strncpy(to, addr, ADDR_BYTES_MAX - 1);
}

void admin_redirect(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, enum msg_kind request)
{
    struct msg m = {.kind = MSG_VIEW, .view = {.err = RGKV_NOT_LEADER}};
    if (request == MSG_CTRL_READ)
        m = (struct msg){.kind = MSG_CTRL_TEXT, .ctrl_text = {.err = RGKV_NOT_LEADER}};
    put_leader(n, r, request == MSG_CTRL_READ ? m.ctrl_text.leader_addr : m.view.leader_addr);
    node_reply(n, conn, request_id, &m);
}

/* ---- Join, Leave, Move ---- */

void admin_reply(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, const struct ctrl_result *result)
{
    struct msg m = {.kind = MSG_ADMIN_REPLY, .admin_reply = {.result = *result}};
    if (result->err == RGKV_NOT_LEADER)
        put_leader(n, r, m.admin_reply.leader_addr);
    node_reply(n, conn, request_id, &m);
}

static enum rgkv_err check(const struct ctrl_command *c, uint32_t format, struct ctrl_result *result)
{
    struct buf why = {0};
    enum rgkv_err err = ctrl_op_admin(c->op) ? ctrl_command_check(c, &why) : RGKV_INVALID;
    /* Older members cannot read the entry. A client waits for the format, so this leader lags. */
    if (c->op == CTRL_BACKUP && format < backup_action_format(c->backup.action))
        err = RGKV_NOT_LEADER;
    if (err)
        snprintf(result->why, sizeof(result->why), "%.*s", (int)why.len, why.len ? (const char *)why.data : "");
    buf_release(&why);
    return err;
}

static bool all_is_applied(const struct replica *r)
{
    struct raft_status s;
    raft_status(r->raft, &s);
    return r->applied.index == s.last_index;
}

static bool can_judge(const struct node *n, const struct replica *r)
{
    return r->plan && ctrl_plan_settled_in(r->plan, n->now_us) && all_is_applied(r);
}

/* Who answers is not gone for ever. But a sentence ends the request (P28), and an earlier copy of it may be in the log: then what becomes
 * of that is the answer. So there is none before all of the log is applied and everybody was heard of: it is asked again. */
static enum rgkv_err check_gone(const struct node *n, const struct replica *r, const struct ctrl_command *c, struct ctrl_result *result)
{
    if (c->op != CTRL_ABANDON || ctrl_has_result(r->ctrl, c))
        return RGKV_OK;
    if (!can_judge(n, r))
        return RGKV_BUSY;
    if (!ctrl_plan_led(r->plan, r->ctrl, c->gid, n->now_us))
        return RGKV_OK;
    snprintf(result->why, sizeof(result->why), "group %llu answers: let it leave instead", (unsigned long long)c->gid);
    return RGKV_BUSY;
}

/* As in check_gone(), a refusal needs all of the log. So two removals cannot each count on the other's machine. */
static enum rgkv_err resolve_machines(const struct node *n, const struct replica *r, struct ctrl_command *c, struct ctrl_result *result)
{
    if (!machines_names_machine(c) || ctrl_has_result(r->ctrl, c))
        return RGKV_OK;
    if (!can_judge(n, r))
        return RGKV_BUSY;
    struct fleet f = fleet_of(ctrl_view(r->ctrl), r->plan, n->now_us);
    struct buf why = {0};
    enum rgkv_err err = machines_resolve(&f, ctrl_inventory(r->ctrl), c, &why);
    snprintf(result->why, sizeof(result->why), "%s", buf_string(&why));
    buf_release(&why);
    return err;
}

/* As in check_gone(), a refusal needs all of the log. */
static enum rgkv_err check_repair(const struct node *n, const struct replica *r, const struct ctrl_command *c, struct ctrl_result *result)
{
    if (c->op != CTRL_VERIFY || c->verify.action != VERIFY_REPAIR || !r->plan || ctrl_has_result(r->ctrl, c))
        return RGKV_OK;
    struct fleet f = fleet_of(ctrl_view(r->ctrl), r->plan, n->now_us);
    struct buf why = {0};
    enum rgkv_err err = !repair_refuses_without_force(&f, &why) ? RGKV_OK : can_judge(n, r) ? RGKV_CONFLICT : RGKV_BUSY;
    if (err == RGKV_CONFLICT)
        snprintf(result->why, sizeof(result->why), "%s", buf_string(&why));
    buf_release(&why);
    return err;
}

/* Refuses a command that discards rivals, unless the recovery waits for nothing else. As in check_gone(), the refusal
 * is final only once the whole log is applied, because the log may contain an earlier copy of the request. */
static enum rgkv_err check_rivals(const struct node *n, const struct replica *r, const struct ctrl_command *c,
                                  struct ctrl_result *result)
{
    if (c->op != CTRL_ACKNOWLEDGE || !c->epoch || ctrl_has_result(r->ctrl, c))
        return RGKV_OK;
    if (!can_judge(n, r))
        return RGKV_BUSY;
    if (plan_recovery_awaits_user(r->plan, ctrl_view(r->ctrl), n->now_us))
        return RGKV_OK;
    snprintf(result->why, sizeof(result->why), "no recovery waits for this command now: see .ctrl/status");
    return RGKV_BUSY;
}

/* Refuses a loopback address in a cluster of real machines. Returns BUSY until the whole log is applied, because the
 * log may contain an earlier copy of the request, which would then succeed. */
static enum rgkv_err check_loopback(const struct replica *r, const struct ctrl_command *c, struct ctrl_result *result)
{
    const char *addr = ctrl_stray_loopback(ctrl_view(r->ctrl), c);
    if (!addr || ctrl_has_result(r->ctrl, c))
        return RGKV_OK;
    if (!all_is_applied(r))
        return RGKV_BUSY;
    snprintf(result->why, sizeof(result->why),
             "%s is a loopback or wildcard address, which other machines cannot reach: use a network address", addr);
    return RGKV_INVALID;
}

/* A recovering controller may not know a running group yet. A new group with the same number would hide that group's
 * files, so a join is asked again until the nodes have reported, and their groups are adopted. */
static bool join_awaits_adoption(const struct node *n, const struct replica *r, const struct ctrl_command *c)
{
    return c->op == CTRL_JOIN && ctrl_view(r->ctrl)->recovery.running && !can_judge(n, r) && !MUTANT(lost_group_rejoined);
}

void admin_request(struct node *n, uint64_t conn, const struct msg *m)
{
    struct replica *r = node_group(n, 0);
    struct ctrl_result result = {.err = RGKV_NOT_LEADER};
    if (r && replica_serves(n, r)) {
        struct ctrl_command c = m->admin_request.command;
        c.time_us = replica_time_us(n, r);
        c.verify.wall_s = node_wall_us(n) / 1000000u;
        c.snapshot.time_s = node_wall_us(n) / 1000000;
        c.backup.wall_s = node_wall_us(n) / 1000000;
        if (c.op == CTRL_SNAPSHOT_TAKE && fs_snapshots_intercept(n, r, conn, m))
            return;
        result.err = check(&c, ctrl_view(r->ctrl)->format, &result);
        if (!result.err && join_awaits_adoption(n, r, &c))
            result.err = RGKV_BUSY;
        if (!result.err)
            result.err = check_loopback(r, &c, &result);
        if (!result.err)
            result.err = check_gone(n, r, &c, &result);
        if (!result.err)
            result.err = check_repair(n, r, &c, &result);
        if (!result.err)
            result.err = check_rivals(n, r, &c, &result);
        if (!result.err)
            result.err = resolve_machines(n, r, &c, &result);
        if (!result.err)
            result.err = replica_propose(n, r, ctrl_command_encode(&c), conn, m->id);
    }
    if (result.err)
        admin_reply(n, r, conn, m->id, &result);
}

/* ---- the view ---- */

static void send_view(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id, uint64_t have, bool delta,
                      bool fields)
{
    struct msg m = {.kind = MSG_VIEW, .view = {.time_us = ctrl_time_us(r->ctrl)}};
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    m.view.changed = v->version > have;
    m.view.fields = fields;
    if (m.view.changed)
        m.view.view = *v;
    if (m.view.changed && delta)
        m.view.changes = view_make_delta(&r->admin.views_sent, &m.view.view, have);
    node_reply(n, conn, request_id, &m);
}

/* A poll of two hundred bytes asks for a view of a hundred thousand: as with reads, nobody gets more at once than is written at once. A poll
 * that waits for that has no deadline: the next turn, or the connection's room, brings its view. */
static bool owed_later(struct node *n, struct replica *r, uint64_t conn)
{
    if (!out_must_wait(&n->out, conn))
        return false;
    r->admin.deferred |= !out_is_full(&n->out, conn);
    return true;
}

static bool still_held(struct node *n, struct replica *r, struct held_poll *p)
{
    bool due = p->replies ? n->now_us >= p->pending.deadline_us : ctrl_view(r->ctrl)->version > p->version;
    if (!due)
        return n->now_us < p->pending.deadline_us;
    pending_set_deadline(n, &p->pending, p->replies ? n->now_us + RESEND_US : UINT64_MAX);
    return owed_later(n, r, p->pending.conn);
}

/* A new view may decide what its node waits for, and may be lost: it comes again until the node asks for the next one. True: the poll stays for that. */
static bool answer_poll(struct node *n, struct replica *r, struct held_poll *p)
{
    bool again = p->node && ctrl_view(r->ctrl)->version > p->version && p->replies < RESENDS_MAX;
    send_view(n, r, p->pending.conn, p->pending.request_id, p->version, p->delta, p->fields);
    pending_set_deadline(n, &p->pending, n->now_us + ((uint64_t)RESEND_US << p->replies++));
    return again;
}

static bool try_poll(struct node *n, struct replica *r, struct pending *pending)
{
    struct held_poll *p = CONTAINER_OF(pending, held_poll, pending);
    if (replica_leads(n, r))
        return !still_held(n, r, p) && !answer_poll(n, r, p);
    admin_redirect(n, r, pending->conn, pending->request_id, MSG_POLL);
    return true;
}

static const struct pending_kind poll_kind = {sizeof(struct held_poll), try_poll};

void admin_serve_deferred(struct node *n, struct replica *r)
{
    if (!r->admin.deferred)
        return;
    r->admin.deferred = false;
    pending_try_all(n, &r->admin.polls);
}

static struct held_poll *poll_of_conn(const struct node *n, uint64_t conn)
{
    for (struct pending *p = pending_of_conn(n, conn); p; p = p->next_of_conn)
        if (p->kind == &poll_kind)
            return CONTAINER_OF(p, held_poll, pending);
    return NULL;
}

/* A newer poll replaces the held one of its connection, so that no connection has more than one. A node has forgotten its
 * old one already; if a view is owed, the newer one gets it. Polls that are owed a view come before a new one. */
static void hold_poll(struct node *n, struct replica *r, uint64_t conn, const struct msg *m, struct held_poll *earlier)
{
    bool at_once = ctrl_view(r->ctrl)->version > m->poll.version && !r->admin.deferred && !owed_later(n, r, conn);
    if (earlier && !at_once && !m->poll.has_report)
        send_view(n, r, conn, earlier->pending.request_id, UINT64_MAX, false, false);
    if (earlier)
        pending_free(n, &earlier->pending);
    struct held_poll *p = pending_add(n, r, &r->admin.polls, &poll_kind, conn, m->id);
    *p = (struct held_poll){p->pending, .version = m->poll.version, .delta = m->poll.delta,
                            .fields = m->poll.fields, .node = m->poll.has_report};
    pending_set_deadline(n, &p->pending, n->now_us + MIN(m->poll.hold_us, HOLD_US_MAX));
    if (at_once && !answer_poll(n, r, p))
        pending_free(n, &p->pending);
    else if (!at_once && p->node && !out_is_full(&n->out, conn)) /* A node repeats a poll that is not acknowledged. */
        node_reply(n, conn, m->id, &(struct msg){.kind = MSG_VIEW, .view = {.err = RGKV_PENDING}});
}

bool admin_poll(struct node *n, uint64_t conn, const struct msg *m)
{
    struct replica *r = node_group(n, 0);
    struct held_poll *earlier = poll_of_conn(n, conn);
    if (earlier && earlier->node && earlier->pending.request_id > m->id)
        return false; /* The network has changed the order. */
    if (!r || !replica_leads(n, r) || !replica_serves(n, r)) {
        admin_redirect(n, r, conn, m->id, MSG_POLL);
        return false;
    }
    if (m->poll.has_report && r->plan) {
        struct ctrl_report report = m->poll.report;
        report.view = m->poll.version;
        ctrl_plan_report(r->plan, &report, n->now_us);
        r->admin.plan_next_us = n->now_us;
    }
    if (m->poll.hold_us)
        hold_poll(n, r, conn, m, earlier);
    return m->poll.hold_us == 0;
}

void admin_conn_drained(struct admin *a) { a->deferred |= a->polls.n > 0; }

/* ---- reads as text ---- */

static enum rgkv_err print_config(struct replica *r, uint64_t number, struct buf *out)
{
    struct ctrl_config c;
    enum rgkv_err err = ctrl_query(r->ctrl, number, &c);
    if (err)
        return err;
    ctrl_print_config(&c, out);
    ctrl_config_release(&c);
    return RGKV_OK;
}

static enum rgkv_err print_leader(struct node *n, struct replica *r, uint64_t gid, struct buf *out)
{
    char addr[ADDR_BYTES_MAX];
    if (gid == 0) {
        buf_printf(out, "%llu %s\n", (unsigned long long)r->desc.member, n->manifest.addr);
        return RGKV_OK;
    }
    uint64_t member = ctrl_plan_leader(r->plan, ctrl_view(r->ctrl), gid, n->now_us, addr);
    if (member)
        buf_printf(out, "%llu %s\n", (unsigned long long)member, addr);
    else
        buf_printf(out, "none\n");
    return RGKV_OK;
}

/* Files of one group. */
static enum rgkv_err print_group(struct node *n, struct replica *r, const struct msg_ctrl_read *q, struct buf *out)
{
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    if (q->number && !ctrl_view_group(v, q->number))
        return RGKV_NOT_FOUND;
    switch ((int)q->what) {
    case CTRL_READ_MEMBERS: ctrl_print_members(v, q->number, r->plan, n->now_us, out); break;
    case CTRL_READ_LEADER: return print_leader(n, r, q->number, out);
    case CTRL_READ_GROUP_SHARDS: ctrl_print_group_shards(v, q->number, out); break;
    case CTRL_READ_GROUP_KEYS: ctrl_print_group_keys(v, q->number, r->plan, n->now_us, out); break;
    case CTRL_READ_GROUP_BYTES: ctrl_print_group_bytes(v, q->number, r->plan, n->now_us, out); break;
    }
    return RGKV_OK;
}

static void print_status(struct node *n, struct replica *r, uint64_t number, struct buf *out)
{
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    if (number == CTRL_READ_OVERVIEW) {
        overview_print(v, r->plan, n->now_us, n->local_lockers.n, out);
        return;
    }
    ctrl_print_status(v, r->plan, n->now_us, out);
    local_lockers_print(&n->local_lockers, out);
}

static enum rgkv_err print(struct node *n, struct replica *r, const struct msg_ctrl_read *q, struct buf *out)
{
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    struct fleet fleet = fleet_of(v, r->plan, n->now_us);
    /* Mounts send those for each path into a snapshot. */
    if (q->what != CTRL_READ_SNAPSHOTS && q->what != CTRL_READ_ALL_SNAPSHOTS)
        *ctrl_plan_snapshots(r->plan) = fs_snapshot_sync_summary(r);
    *ctrl_plan_backup(r->plan) = (struct plan_backup){ctrl_backup(r->ctrl), node_wall_us(n) / 1000000};
    switch (q->what) {
    case CTRL_READ_CONFIG: return print_config(r, q->number, out);
    case CTRL_READ_SHARDS: ctrl_print_shards(v, out); break;
    case CTRL_READ_MOVES: ctrl_print_moves(v, r->plan, n->now_us, out); break;
    case CTRL_READ_SETTLED: return ctrl_print_settled(v, out);
    case CTRL_READ_STATE: return ctrl_print_json(v, r->plan, n->now_us, STATUS_JSON_STATE, out);
    case CTRL_READ_JSON: return ctrl_print_json(v, r->plan, n->now_us, q->number, out);
    case CTRL_READ_STATUS: print_status(n, r, q->number, out); break;
    case CTRL_READ_NODES: (q->number == CTRL_READ_WITH_STAMPS ? ctrl_print_disks : ctrl_print_nodes)(v, r->plan, n->now_us, out); break;
    case CTRL_READ_METRICS: ctrl_print_metrics(v, r->plan, n->now_us, out); break;
    case CTRL_READ_LOSSES: ctrl_print_losses(v, r->plan, n->now_us, out); break;
    case CTRL_READ_MEMBERS: case CTRL_READ_LEADER: case CTRL_READ_GROUP_SHARDS: case CTRL_READ_GROUP_KEYS: case CTRL_READ_GROUP_BYTES:
        return print_group(n, r, q, out);
    case CTRL_READ_SNAPSHOTS: case CTRL_READ_ALL_SNAPSHOTS: fs_snapshot_sync_put_list(r, q, out); break;
    case CTRL_READ_SCHEDULE: fs_schedule_print(&ctrl_snapshots(r->ctrl)->schedule, out); break;
    case CTRL_READ_VERIFY:
        verify_print(ctrl_verification(r->ctrl), v, &ctrl_plan_verification(r->plan)->progress, out);
        repair_print(&fleet, out);
        break;
    case CTRL_READ_MACHINES: machines_print(&fleet, ctrl_inventory(r->ctrl), out); break;
    case CTRL_READ_BACKUP: backup_print(ctrl_backup(r->ctrl), node_wall_us(n) / 1000000, out); break;
    case CTRL_READ_COUNT: return RGKV_INVALID;
    }
    return RGKV_OK;
}

/* What is too long ends with a whole line: half of one could pass for another. */
static struct bytes whole_lines(struct bytes text, size_t max)
{
    if (text.len <= max)
        return text;
    while (max && text.data[max - 1] != '\n')
        max--;
    return bytes_first(text, max);
}

/* A leader that soon loses its majority again has no reports yet, not even its own. */
static struct plan_contacts contacts_of(const struct node *n, const struct replica *r)
{
    struct plan_contacts contacts = {.own = r->desc.member, .stutterer = member_needed_stutterer(n, r)};
    const struct raft_config *c = raft_config(r->raft);
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        if (m->voter && member_contact(n, r, m->id) == CONTACT_SILENT)
            contacts.silent[contacts.n_silent++] = m->id;
    return contacts;
}

void admin_serve_read(struct node *n, struct replica *r, uint64_t conn, const struct msg *request)
{
    if (request->kind == MSG_POLL) {
        send_view(n, r, conn, request->id, request->poll.version, request->poll.delta, request->poll.fields);
        return;
    }
    struct msg m = {.kind = MSG_CTRL_TEXT};
    buf_clear(&n->scratch);
    struct msg_ctrl_read q = census_prepare_read(n, r, request->ctrl_read);
    if (r->plan)
        r->plan->contacts = contacts_of(n, r);
    m.ctrl_text.err = r->plan ? print(n, r, &q, &n->scratch) : RGKV_NOT_LEADER;
    m.ctrl_text.text = buf_bytes(&n->scratch);
    m.ctrl_text.text = whole_lines(m.ctrl_text.text, DATA_BYTES_MAX);
    node_reply(n, conn, request->id, &m);
}

/* ---- leading ---- */

void admin_elected(struct node *n, struct replica *r)
{
    r->plan = ctrl_plan_new(n->now_us);
    ctrl_plan_time(r->plan, replica_time_us(n, r), n->now_us);
    ctrl_plan_verification(r->plan)->record = ctrl_verification(r->ctrl);
    machines_watch_borrow(r->plan, r->ctrl);
    ctrl_plan_borrow_duplicates(r->plan, &n->identity.duplicates);
    ctrl_plan_borrow_addresses(r->plan, &n->identity.addresses);
}

void admin_step_down(struct node *n, struct replica *r)
{
    if (r->plan)
        ctrl_plan_free(r->plan);
    r->plan = NULL;
}

/* A new leader may apply entries of its predecessor after it has set its clock. */
static void catch_up_clock(const struct node *n, struct replica *r)
{
    uint64_t time_us = replica_time_us(n, r), logged_us = ctrl_time_us(r->ctrl);
    if (time_us >= logged_us)
        return;
    r->clock.time_base_us += logged_us - time_us;
    ctrl_plan_time(r->plan, logged_us, n->now_us);
}

static void run_plan(struct node *n, struct replica *r)
{
    catch_up_clock(n, r);
    struct ctrl_command *commands = mem_alloc(PLAN_COMMANDS_MAX * sizeof(*commands));
    unsigned count = ctrl_plan_next(r->plan, r->ctrl, n->now_us, commands, PLAN_COMMANDS_MAX);
    for (unsigned i = 0; i < count; i++)
        if (!fs_snapshots_delay(r, &commands[i]))
            replica_propose_ctrl(n, r, &commands[i]);
    mem_free(commands);
}

/* Nodes reply to this request on its own connection, with their id. */
static void probe(struct node *n, const char *addr)
{
    struct msg m = {.kind = MSG_FOUND_ASK, .id = n->next_request++, .found_ask = {.node = n->manifest.node}};
    memcpy(m.found_ask.addr, n->manifest.addr, ADDR_BYTES_MAX);
    node_send(n, addr, &m);
}

static void probe_candidates(struct node *n, struct replica *r)
{
    const struct machine_watches *watches = machines_probes_due(r->plan, n->now_us);
    struct fleet f = fleet_of(ctrl_view(r->ctrl), r->plan, n->now_us);
    for (unsigned i = 0; watches && i < watches->n; i++)
        if (watches->all[i].probed_since_us && fleet_addr(&f, watches->all[i].node)[0])
            probe(n, fleet_addr(&f, watches->all[i].node));
}

static void probe_silent_nodes(struct node *n, struct replica *r)
{
    const struct plan_probes *probes = plan_probes_due(r->plan, ctrl_view(r->ctrl), n->now_us);
    for (unsigned i = 0; probes && i < probes->n; i++)
        probe(n, probes->all[i].addr);
}

void admin_probe_replied(struct node *n, uint64_t node)
{
    struct replica *r = node_group(n, 0);
    if (!r || !r->plan)
        return;
    plan_probe_replied(r->plan, node, n->now_us);
    machines_probe_replied(r->plan, node, n->now_us);
}

void admin_probe_refused(struct node *n, const char *addr)
{
    struct replica *r = node_group(n, 0);
    if (r && r->plan)
        plan_probe_refused(r->plan, addr, n->now_us);
}

/* An entry that is not applied yet may be a renewal, or this same command. */
static void expire_backup(struct node *n, struct replica *r)
{
    if (backup_lease_has_expired(ctrl_backup(r->ctrl), replica_time_us(n, r)) && all_is_applied(r))
        replica_propose_ctrl(n, r, &(struct ctrl_command){.op = CTRL_BACKUP_EXPIRE});
}

void admin_tick(struct node *n, struct replica *r)
{
    if (!replica_leads(n, r))
        pending_try_all(n, &r->admin.polls);
    if (!replica_leads(n, r) || !r->plan || n->now_us < r->admin.plan_next_us || n->stopping)
        return;
    r->admin.plan_next_us = n->now_us + 10 * PLAN_GAP_US;
    probe_silent_nodes(n, r);
    probe_candidates(n, r);
    run_plan(n, r);
    expire_backup(n, r);
}

void admin_view_changed(struct node *n, struct replica *r)
{
    if (r->admin.polls_version != ctrl_view(r->ctrl)->version)
        pending_try_all(n, &r->admin.polls);
    r->admin.polls_version = ctrl_view(r->ctrl)->version;
    members_wake(r);
    r->admin.plan_next_us = MIN(r->admin.plan_next_us, n->now_us + PLAN_GAP_US);
}

uint64_t admin_deadline_us(const struct node *n, const struct replica *r)
{
    return replica_is_leader(r) ? r->admin.plan_next_us : UINT64_MAX;
}

void admin_release(struct replica *r) { view_history_release(&r->admin.views_sent); }
