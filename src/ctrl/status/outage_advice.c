#include "ctrl/status/outage_advice.h"

#include "base/health.h"
#include "ctrl/status/members.h"
#include "ctrl/status/phrase.h"

/* ---- single remedies ---- */

void advise_reboot_wait(struct problem *p) { remedy_add(p, REMEDY_WAIT, NULL, "If a machine is rebooting, wait."); }

void advise_election_wait(struct problem *p)
{
    remedy_add(p, REMEDY_WAIT, NULL, "Wait a minute: an election or a repair may be in progress.");
}

void advise_start(struct problem *p, const char *addr)
{
    remedy_add(p, REMEDY_START_NODE, addr, "Start the machine and rgkvd. If rgkvd exits, see its log.");
}

void advise_network(struct problem *p, const char *addr)
{
    remedy_add(p, REMEDY_FIX_NETWORK, NULL, "If rgkvd runs, check the network: TCP port %s must be open both ways.",
               addr_port(addr));
}

void advise_free_space(struct problem *p, const char *addr)
{
    remedy_add(p, REMEDY_FREE_SPACE, addr, "Delete other programs' files, or enlarge the disk.");
}

void advise_disk_check(struct problem *p, const char *addr)
{
    remedy_add(p, REMEDY_INSPECT, addr, "Find the cause in the logs of rgkvd and of the kernel.");
}

void lost_list_add(struct buf *lost, const char *addr)
{
    for (struct bytes rest = buf_bytes(lost); rest.len;)
        if (bytes_eq(bytes_take_field(&rest, ','), bytes_str(addr)))
            return;
    buf_printf(lost, "%s%s", lost->len ? "," : "", addr);
}

/* Mentions the stale copy in the problem's detail. It is not listed as a remedy, because it does not end the outage,
 * and because a script that runs the remedies must not mount a stale copy. */
static void mention_stale_copy(struct problem *p)
{
    buf_printf(&p->detail,
               "%sTo copy files meanwhile, mount a node's own copy, which may lack recent changes: "
               "`mkdir -p /mnt/stale && rgkvfs /mnt/stale -o stale`.",
               p->detail.len ? " " : "");
}

void advise_recover(struct problem *p, struct bytes lost)
{
    mention_stale_copy(p);
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL, "%s. The command shows the losses, and asks first.",
                                  lost.len ? "If the unreachable machines are lost permanently, continue without them"
                                           : "If nothing else helps, continue with the best copy");
    r->loses_data = true;
    remedy_put_words(r, "rgkvfs recover%s", lost.len ? " --lost" : "");
    if (lost.len)
        remedy_put_word(r, lost);
}

void advise_backup(struct problem *p)
{
    struct remedy *r = remedy_add(p, REMEDY_RESTORE_BACKUP, NULL,
                                  "If no copy can ever continue, restore a backup into a new cluster: "
                                  "rgkv-restore(7).");
    r->loses_data = true;
}

/* ---- stuck groups ---- */

static const struct ctrl_report_replica *reported(const struct status *s, const struct ctrl_group *g,
                                                  const struct ctrl_member *m)
{
    const struct plan_node *n = plan_node_fresh(s->plan, m->node, s->now_us);
    return n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
}

bool member_awaits_space(const struct status *s, const struct status_group *g, const struct ctrl_member *m)
{
    const struct plan_leader l = status_leader(s, g);
    const struct ctrl_report_member *heard = plan_member(&l, m->id);
    const struct ctrl_report_replica *r = reported(s, &g->group, m);
    const struct plan_node *n = plan_node(s->plan, m->node);
    return r && heard && heard->voter && plan_node_signs(n).full &&
           (r->awaits_space ||
            (plan_replica_metric(n, r, CTRL_METRIC_ROOM_MISSING) && !plan_member_commits(&l, m->id)));
}

bool group_is_stuck(const struct status *s, const struct status_group *g)
{
    if (!g->leader || !g->voters)
        return g->state == GROUP_DOWN;
    const struct plan_leader l = status_leader(s, g);
    unsigned committing = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n) {
        const bool waits = member_awaits_space(s, g, m);
        if (waits && m->id == g->leader)
            return true;
        committing += !waits && plan_member_commits(&l, m->id);
    }
    return 2 * committing <= g->voters;
}

const struct status_group *stuck_for_group(const struct status *s, uint64_t gid)
{
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        if ((!g->group.gid || g->group.gid == gid) && group_is_stuck(s, g))
            return g;
    return NULL;
}

const struct status_group *stuck_for_machine(const struct status *s, uint64_t node)
{
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        if ((!g->group.gid || ctrl_group_has_node(&g->group, node)) && group_is_stuck(s, g))
            return g;
    return NULL;
}

const struct status_group *stuck_for_files(const struct status *s)
{
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        if ((!g->group.gid || g->shards) && group_is_stuck(s, g))
            return g;
    return NULL;
}

/* Only a group that commits can replace a member, and a member that is being replaced cannot be replaced again. */
void machine_print_replacements(const struct status *s, const struct status_machine *m, struct buf *out)
{
    const char *addr = machine_is_reinstalled(s, m) ? m->addr : "HOST:PORT";
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        const struct ctrl_member *member = member_at(&g->group, m->node);
        if (member && !member->non_voter && g->leader && !stuck_for_group(s, g->group.gid) &&
            !ctrl_member_successor(g->group.members, g->group.n, member->id))
            member_print_replacement(g->group.gid, member->id, addr, out);
    }
}

/* ---- their remedies ---- */

/* Returns how long no node has reported from the member's address, or 0. */
static uint64_t absent_us(const struct status *s, const struct ctrl_member *m)
{
    const struct status_machine *machine = status_machine(s, m->node);
    return machine && !machine_is_reinstalled(s, machine) ? machine->silent_us : 0;
}

void advise_absent_members(const struct status *s, const struct ctrl_group *g, struct problem *p)
{
    const struct ctrl_member *latest = NULL;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (absent_us(s, m) && (!latest || absent_us(s, m) < absent_us(s, latest)))
            latest = m;
    if (!latest)
        return;
    if (absent_us(s, latest) < REBOOT_US)
        advise_reboot_wait(p);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (absent_us(s, m))
            advise_start(p, m->addr);
    advise_network(p, latest->addr);
}

static void advise_on_disk(const struct status *s, const struct ctrl_group *g, const struct ctrl_member *m,
                           struct problem *p)
{
    const struct plan_node *n = plan_node_fresh(s->plan, m->node, s->now_us);
    const enum ailment cause = plan_member_ailment(s->plan, g, m->id, s->now_us);
    if (n && plan_node_signs(n).full)
        advise_free_space(p, m->addr);
    if (n && (cause == AILMENT_FAILING || cause == AILMENT_SHORTAGE || cause == AILMENT_HANGS))
        advise_disk_check(p, m->addr);
}

/* Adds the remedy `rgkvfs recover`. One run treats all stuck groups, so --lost lists the unreachable members of each.
 * A machine that answers probes is left out, because the command would refuse to give it up. */
static void advise_recover_all(const struct status *s, struct problem *p)
{
    struct buf lost = {0};
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups)
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n)
            if (absent_us(s, m) && !plan_answers_probes(s->plan, m->node, s->now_us) && group_is_stuck(s, g))
                lost_list_add(&lost, m->addr);
    advise_recover(p, buf_bytes(&lost));
    buf_release(&lost);
}

/* Advises to abandon the group if another one can take over its shards, and otherwise a new cluster. */
static void advise_giving_up(const struct status *s, uint64_t gid, struct problem *p)
{
    bool has_heir = false;
    ARRAY_FOR_EACH(const struct ctrl_group, g, s->view->groups, s->view->n_groups)
        has_heir |= g->gid != gid && g->in_config;
    if (!has_heir) {
        advise_backup(p);
        return;
    }
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL,
                                  "If no copy can ever continue, give up ALL files of the group, and then restore them "
                                  "from a backup.");
    r->loses_data = r->is_inline = true;
    remedy_set_script(r, "echo \"%lu %lu\" > .ctrl/abandon", gid, gid);
}

static bool has_intact_copy(const struct status *s, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct ctrl_report_replica *r = reported(s, g, m);
    return r && !r->lost && m->state != CTRL_MEMBER_JOINING &&
           plan_member_ailment(s->plan, g, m->id, s->now_us) != AILMENT_DAMAGED;
}

void advise_outage(const struct status *s, const struct status_group *g, struct problem *p)
{
    bool any_runs = false, any_intact = false;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n) {
        any_runs |= plan_node_fresh(s->plan, m->node, s->now_us) != NULL;
        any_intact |= has_intact_copy(s, &g->group, m);
    }
    advise_absent_members(s, &g->group, p);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->group.members, g->group.n)
        advise_on_disk(s, &g->group, m, p);
    if (!p->n_remedies) {
        advise_election_wait(p);
        if (!g->leader && g->group.n > 1)
            advise_network(p, g->group.members[0].addr);
    }
    if (any_runs || stuck_for_group(s, 0))
        advise_recover_all(s, p);
    if (!any_intact && !g->leader && !stuck_for_group(s, 0))
        advise_giving_up(s, g->group.gid, p);
}

bool outage_is_reported(const struct status *s, const struct status_group *g)
{
    return g->state == GROUP_DOWN || problem_find(&s->problems, PROBLEM_WRITES_HANG);
}

void advise_blocked(const struct status *s, const struct status_group *g, struct problem *p)
{
    char name[32];
    if (!outage_is_reported(s, g))
        advise_outage(s, g, p);
    else
        remedy_add(p, REMEDY_WAIT, NULL, "First get %s working again.", ctrl_group_name(g->group.gid, name));
}

static bool is_about_member(const struct problem *p, const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (!strcmp(p->machine, m->addr))
            return true;
    return false;
}

void advise_unreported_outages(struct status *s)
{
    struct problem *last = NULL;
    ARRAY_FOR_EACH(const struct status_group, g, s->groups, s->n_groups) {
        if (!group_is_stuck(s, g) || outage_is_reported(s, g))
            continue;
        ARRAY_FOR_EACH(struct problem, p, s->problems.all, s->problems.n) {
            if (problem_state(p->kind) == CLUSTER_SOUND || p->kind == PROBLEM_NEW_LEADER ||
                !is_about_member(p, &g->group))
                continue;
            if (p->n_remedies && p->remedies[p->n_remedies - 1].loses_data) /* It has its last resort already. */
                return;
            last = p;
        }
    }
    if (last)
        advise_recover_all(s, last);
}
