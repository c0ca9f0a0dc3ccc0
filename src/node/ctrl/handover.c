/* An administrator wants a certain member to lead its group. The controller's leader tells the group's leader, again and again, until
 * the reports say that it is done, and then answers; doing it twice is as good as once. Only the pause of balancing is logged (P102). */
#include "node/internal.h"

#include <stdio.h>

#include "ctrl/machines/roles.h"
#include "ctrl/plan/plan_state.h"

#define WAIT_US 2000000u
#define PAUSE_AGAIN_US 300000u
#define HANDOVERS_MAX 64u

struct handover { /* An administrator's request that waits until `member` leads. */
    struct pending pending;
    uint64_t gid, member, give_up_us;
    uint64_t pause_us; /* Earliest time to propose GROWTH_PAUSE again. */
};

struct aim {                   /* of one handover, as things are now */
    uint64_t incarnation, leader;
    char addr[ADDR_BYTES_MAX]; /* of the leader's node */
};

/* ---- whether it can be ---- */

static void refuse(struct ctrl_result *result, enum rgkv_err err, const char *before, uint64_t number, const char *after)
{
    result->err = err;
    snprintf(result->why, sizeof(result->why), "%s%llu%s", before, (unsigned long long)number, after);
}

/* True if the member's node avoids leading, and another member's node is up and does not. */
static bool would_hand_back(const struct ctrl_plan *p, const struct ctrl_group *g, uint64_t member, uint64_t now_us)
{
    bool avoids = false, another_is_willing = false;
    for (unsigned i = 0; i < g->n; i++) {
        const struct plan_node *node = plan_node_fresh(p, g->members[i].node, now_us);
        bool willing = node && !plan_metric(node, CTRL_METRIC_AVOIDS_LEADING);
        if (g->members[i].id == member)
            avoids = node && !willing;
        else
            another_is_willing |= willing && g->members[i].state == CTRL_MEMBER_IN;
    }
    return avoids && another_is_willing;
}

/* OK: it leads already. BUSY without a sentence: it is to be waited for; a new leader of the controller hears of the others
 * within a second. */
static void check(const struct node *n, const struct replica *r, const struct handover *h, struct aim *ret_aim, struct ctrl_result *result)
{
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    struct ctrl_group ctl;
    struct ctrl_report_member reported = {0};
    ctrl_view_controllers(v, &ctl);
    const struct ctrl_group *g = h->gid ? ctrl_view_group(v, h->gid) : &ctl;
    *ret_aim = (struct aim){0};
    if (!g) {
        refuse(result, RGKV_NOT_FOUND, "group ", h->gid, " is not known");
        return;
    }
    ret_aim->incarnation = g->incarnation;
    ret_aim->leader = h->gid ? ctrl_plan_leader(r->plan, v, h->gid, n->now_us, ret_aim->addr) : r->desc.member;
    if (!ctrl_member_find(g->members, g->n, h->member))
        refuse(result, RGKV_NOT_FOUND, "the group has no member ", h->member, "");
    else if (ret_aim->leader == h->member)
        result->err = RGKV_OK;
    else if (ctrl_plan_member(r->plan, v, h->gid, h->member, n->now_us, &reported) && !reported.voter)
        refuse(result, RGKV_BUSY, "member ", h->member, " does not vote yet");
    else if (would_hand_back(r->plan, g, h->member, n->now_us))
        refuse(result, RGKV_BUSY, "member ", h->member, " runs with --avoid-leading, and would hand leadership back");
    else
        result->err = RGKV_BUSY;
}

/* ---- doing it ---- */

static void transfer(struct node *n, struct replica *r, uint64_t member)
{
    replica_try_step(n, r, &(struct raft_input){.kind = RAFT_TRANSFER, .peer = member}); /* not leading any more, or one is under way: who asked looks again */
}

void handover_receive(struct node *n, const struct msg_transfer *t)
{
    struct replica *r = node_group(n, t->gid);
    if (r && r->desc.incarnation == t->incarnation && replica_is_leader(r))
        transfer(n, r, t->member);
}

static void request_transfer(struct node *n, struct replica *r, const struct handover *h, const struct aim *aim)
{
    struct msg m = {.kind = MSG_TRANSFER, .transfer = {h->gid, aim->incarnation, h->member}};
    if (h->gid && aim->leader && aim->addr[0]) /* a report may name none */
        node_send(n, aim->addr, &m);
    else if (!h->gid)
        transfer(n, r, h->member);
}

/* Balancing would undo the transfer, so the reply waits until the pause is applied. */
static bool awaits_pause(struct node *n, struct replica *r, struct handover *h)
{
    if (!h->gid || ctrl_growth(r->ctrl)->mode != GROWTH_ON)
        return false;
    if (n->now_us >= h->pause_us) {
        h->pause_us = n->now_us + PAUSE_AGAIN_US;
        replica_propose_ctrl(n, r, &(struct ctrl_command){.op = CTRL_GROWTH_STEP, .growth.action = GROWTH_PAUSE});
    }
    pending_set_deadline(n, &h->pending, n->now_us + TICK_US);
    return true;
}

static bool advance(struct node *n, struct replica *r, struct pending *p)
{
    struct handover *h = CONTAINER_OF(p, handover, pending);
    struct ctrl_result result = {.err = RGKV_NOT_LEADER};
    struct aim aim = {0};
    if (replica_is_leader(r))
        check(n, r, h, &aim, &result);
    if (!result.err && awaits_pause(n, r, h))
        return false;
    bool waits = result.err == RGKV_BUSY && !result.why[0];
    if (waits && n->now_us < h->give_up_us) {
        request_transfer(n, r, h, &aim);
        pending_set_deadline(n, p, n->now_us + TICK_US);
        return false;
    }
    if (waits && !aim.leader)
        refuse(&result, RGKV_BUSY, "group ", h->gid, " has no leader that could hand over");
    else if (waits)
        refuse(&result, RGKV_BUSY, "member ", h->member, " did not take over: it is silent or far behind");
    else if (!result.err && h->gid && ctrl_growth(r->ctrl)->mode == GROWTH_PAUSED)
        memcpy(result.why, GROWTH_PAUSE_WARNING, sizeof GROWTH_PAUSE_WARNING);
    admin_reply(n, r, p->conn, p->request_id, &result);
    return true;
}

void handover_request(struct node *n, uint64_t conn, const struct msg *m)
{
    static const struct pending_kind kind = {sizeof(struct handover), advance};
    struct replica *r = node_group(n, 0);
    const struct ctrl_command *c = &m->admin_request.command;
    if (!r || !replica_serves(n, r) || !r->plan || r->handovers.n == HANDOVERS_MAX) {
        admin_reply(n, r, conn, m->id, &(struct ctrl_result){.err = RGKV_NOT_LEADER});
        return;
    }
    struct handover *h = pending_add(n, r, &r->handovers, &kind, conn, m->id);
    *h = (struct handover){h->pending, c->gid, c->member, n->now_us + WAIT_US};
    if (advance(n, r, &h->pending))
        pending_free(n, &h->pending);
}

/* ---- spreading the leaders ---- */

void handover_tick(struct node *n, struct replica *r)
{
    if (!r->plan || !replica_serves(n, r) || r->handovers.n)
        return;
    const struct fleet f = fleet_of(ctrl_view(r->ctrl), r->plan, n->now_us);
    struct leader_transfer t = leaders_next_transfer(&r->leaders, &f);
    if (!t.member)
        return;
    struct aim aim = {.incarnation = ctrl_view_group(f.view, t.gid)->incarnation};
    aim.leader = ctrl_plan_leader(r->plan, f.view, t.gid, n->now_us, aim.addr);
    node_event(n, "group %lu: member %lu shall lead, to spread the leaders", t.gid, t.member);
    request_transfer(n, r, &(struct handover){.gid = t.gid, .member = t.member}, &aim);
}
