/* What a roll call shows: the silent machines, those that must start, and whether the files are still served. */
#include "base/health.h"
#include "ctrl/status/outage_advice.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/roll_call.h"
#include "ctrl/status/roster.h"

#define LISTED_MAX 16u /* Addresses in one list of a sentence. */

static bool answers(const struct roll_call_machine *m, uint64_t now_us)
{
    return now_us < MAX(m->fresh_until_us, m->proven_until_us);
}

/* A node withholds its reply only from a credential, and a new cluster has none. */
static bool is_founded(const struct roll_call *s)
{
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines)
        if (m->proven_until_us)
            return true;
    return s->groups[0].rank >= ROLL_CALL_RANK_VIEW;
}

static bool is_member(const struct roll_call *s, const struct roll_call_machine *m)
{
    ARRAY_FOR_EACH(const struct roll_call_group, g, s->groups, s->n_groups)
        if (addr_listed(g->addrs, g->n, m->addr))
            return true;
    return false;
}

/* True if the machine's account has this list of groups, and the list lacks `gid`. */
static bool denies(const struct roll_call_machine *m, const char *list, uint64_t gid)
{
    const json_t *gids = json_object_get(m->account, list);
    for (size_t i = 0; i < json_array_size(gids); i++)
        if ((uint64_t)json_integer_value(json_array_get(gids, i)) == gid)
            return false;
    return gids != NULL;
}

/* A reinstalled machine answers, but has no vote. */
static bool lacks_replica(const struct roll_call_machine *m, uint64_t gid) { return denies(m, "replicas", gid); }

bool roll_call_has_replies(const struct roll_call *s)
{
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines)
        if (m->fresh_until_us)
            return true;
    return false;
}

bool roll_call_finds_all_served(const struct roll_call *s, uint64_t now_us)
{
    bool served[NSHARDS_MAX] = {false};
    uint64_t nshards = 0;
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines) {
        const json_t *shards = answers(m, now_us) ? json_object_get(m->account, "serves") : NULL;
        nshards = MAX(nshards, json_get_count(m->account, "shards"));
        for (size_t i = 0; i < json_array_size(shards); i++) {
            uint64_t shard = (uint64_t)json_integer_value(json_array_get(shards, i));
            if (shard < NSHARDS_MAX)
                served[shard] = true;
        }
    }
    return nshards && nshards <= NSHARDS_MAX && !memchr(served, false, nshards);
}

/* ---- the sentence ---- */

/* Only a known phrase is printed, because an account may be any text. */
static enum ailment ailment_of(const struct roll_call_machine *m)
{
    const char *said = json_string_value(json_object_get(m->account, "sick"));
    for (enum ailment a = AILMENT_DAMAGED; said && a <= AILMENT_LOST_ENTRIES; a++)
        if (!strcmp(said, ailment_phrase(a)))
            return a;
    return AILMENT_NONE;
}

static const char *sickness_of(const struct roll_call_machine *m) { return ailment_phrase(ailment_of(m)); }

static void print_machines(const struct roll_call *s, bool answering, uint64_t now_us, struct buf *out)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines) {
        if (answers(m, now_us) != answering || !is_member(s, m) || ++n > LISTED_MAX)
            continue;
        const json_t *replicas = json_object_get(m->account, "replicas");
        bool is_empty = answering && is_founded(s) && replicas && !json_array_size(replicas);
        const char *note = answering && sickness_of(m) ? sickness_of(m) : is_empty ? "without data" : NULL;
        buf_printf(out, " %s", m->addr);
        if (note)
            buf_printf(out, " (%s)", note);
    }
    if (n > LISTED_MAX)
        buf_printf(out, " and %u more", n - LISTED_MAX);
    buf_printf(out, n ? "" : " none");
}

struct shortage {
    unsigned missing; /* Votes that the group lacks for a majority. */
    unsigned n_sick, n_silent;
    const char *silent[MEMBERS_MAX]; /* Its silent voters. */
};

static struct shortage shortage_of(const struct roll_call *s, const struct roll_call_group *g, uint64_t now_us)
{
    struct shortage x = {0};
    unsigned voters = 0, up = 0;
    for (unsigned i = 0; i < g->n; i++)
        voters += g->votes[i];
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines) {
        unsigned at = addr_index(g->addrs, g->n, m->addr);
        if (at == g->n || !g->votes[at])
            continue;
        if (answers(m, now_us) && sickness_of(m))
            x.n_sick++;
        else if (answers(m, now_us))
            up += !is_founded(s) || !lacks_replica(m, g->gid);
        else
            x.silent[x.n_silent++] = m->addr;
    }
    unsigned needed = is_founded(s) ? voters / 2 + 1 : voters;
    x.missing = needed - MIN(needed, up);
    return x;
}

/* Groups on the same machines need one mention. */
static bool is_mentioned(const struct roll_call *s, unsigned before, const struct shortage *x, uint64_t now_us)
{
    for (unsigned i = 0; i < before; i++) {
        struct shortage other = shortage_of(s, &s->groups[i], now_us);
        if (other.missing >= x->missing && !memcmp(other.silent, x->silent, sizeof(x->silent)))
            return true;
    }
    return false;
}

static void print_starts(const struct roll_call *s, uint64_t now_us, struct buf *out)
{
    for (unsigned i = 0, listed = 0; i < s->n_groups && listed < LISTED_MAX; i++) {
        struct shortage x = shortage_of(s, &s->groups[i], now_us);
        if (!x.missing || !x.n_silent || is_mentioned(s, i, &x, now_us))
            continue;
        buf_printf(out, listed ? ", and on" : "; start rgkvd on");
        if (x.missing < x.n_silent)
            buf_printf(out, " %u of", x.missing);
        for (unsigned k = 0; k < x.n_silent; k++)
            buf_printf(out, " %s", x.silent[k]);
        listed += x.n_silent;
    }
}

void roll_call_print(const struct roll_call *s, uint64_t now_us, struct buf *out)
{
    buf_printf(out, "answering:");
    print_machines(s, true, now_us, out);
    buf_printf(out, "; silent:");
    print_machines(s, false, now_us, out);
    print_starts(s, now_us, out);
}

/* ---- the judgement ---- */

/* Returns false if no machine that answers names another one as a stutterer. */
static bool explain_by_stutter(const struct unreached *u, struct problem *p)
{
    const struct roll_call *s = u->roll_call;
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines) {
        const char *said = json_string_value(json_object_get(m->account, "stutterer"));
        ARRAY_FOR_EACH(const struct roll_call_machine, other, s->machines, s->n_machines)
            if (said && answers(m, u->now_us) && !strcmp(said, other->addr)) {
                buf_printf(&p->text, "; ");
                problem_explain_stutter(p, m->addr, other->addr);
                return true;
            }
    }
    return false;
}

/* True if no member that answers has the group in this list of its account. */
static bool all_deny(const struct unreached *u, const struct roll_call_group *g, const char *list)
{
    ARRAY_FOR_EACH(const struct roll_call_machine, m, u->roll_call->machines, u->roll_call->n_machines)
        if (answers(m, u->now_us) && addr_listed(g->addrs, g->n, m->addr) && !denies(m, list, g->gid))
            return false;
    return true;
}

/* True if the machine is a member of the controller, or of another group that cannot commit. */
static bool is_needed(const struct unreached *u, const struct roll_call_machine *m)
{
    ARRAY_FOR_EACH(const struct roll_call_group, g, u->roll_call->groups, u->roll_call->n_groups)
        if (addr_listed(g->addrs, g->n, m->addr) &&
            (!g->gid || all_deny(u, g, "commits") || 2 * shortage_of(u->roll_call, g, u->now_us).n_silent > g->n))
            return true;
    return false;
}

static void advise_on_disk(const struct roll_call_machine *m, struct problem *p)
{
    const enum ailment a = ailment_of(m);
    if (a == AILMENT_FULL || json_is_true(json_object_get(m->account, "full")))
        advise_free_space(p, m->addr);
    if (a == AILMENT_FAILING || a == AILMENT_SHORTAGE || a == AILMENT_HANGS)
        advise_disk_check(p, m->addr);
}

/* Adds the remedies that may lose data. `recover` needs a copy of the controller on a machine that answers. */
static void advise_last_resorts(const struct unreached *u, struct bytes lost, struct problem *p)
{
    const struct roll_call *s = u->roll_call;
    bool controller_answers = false, has_data = is_founded(s);
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines) {
        controller_answers |= answers(m, u->now_us) && addr_listed(s->groups[0].addrs, s->groups[0].n, m->addr);
        has_data |= json_get_count(m->account, "shards") != 0; /* A halted replica names no members. */
    }
    if (controller_answers && !has_data) /* A new cluster waits for its machines. */
        return;
    if (controller_answers)
        advise_recover(p, lost);
    if (all_deny(u, &s->groups[0], "intact"))
        advise_backup(p);
}

static void add_remedies(const struct unreached *u, struct problem *p)
{
    const struct roll_call *s = u->roll_call;
    const char *unreached = s->groups[0].addrs[0];
    struct buf lost = {0};
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines) {
        if (answers(m, u->now_us) || !is_needed(u, m))
            continue;
        if (!lost.len)
            advise_reboot_wait(p);
        advise_start(p, m->addr);
        lost_list_add(&lost, m->addr);
        unreached = m->addr;
    }
    ARRAY_FOR_EACH(const struct roll_call_machine, m, s->machines, s->n_machines)
        if (answers(m, u->now_us) && is_needed(u, m))
            advise_on_disk(m, p);
    if (!p->n_remedies)
        advise_election_wait(p);
    advise_network(p, unreached);
    advise_last_resorts(u, buf_bytes(&lost), p);
    buf_release(&lost);
}

static void advise(const struct unreached *u, struct problem *p)
{
    struct shortage x = shortage_of(u->roll_call, &u->roll_call->groups[0], u->now_us);
    buf_printf(&p->text, "; ");
    roll_call_print(u->roll_call, u->now_us, &p->text);
    problem_clear_advice(p);
    if (x.missing > x.n_silent && x.n_sick)
        buf_printf(&p->detail, "Too few machines have a disk that works.");
    else if (x.missing > x.n_silent)
        buf_printf(&p->detail, "Too few machines have their data: rgkvd needs its old data directory.");
    else if (!x.missing && !explain_by_stutter(u, p))
        buf_printf(&p->detail, "Enough machines run, but have elected no leader. Their logs say what they wait for.");
    add_remedies(u, p);
}

static void add_machine(struct status *s, const struct roll_call_machine *from, uint64_t now_us)
{
    unsigned at = 0;
    while (at < s->n_machines && strcmp(s->machines[at].addr, from->addr) != 0)
        at++;
    if (at == s->n_machines) {
        s->machines = mem_realloc(s->machines, ++s->n_machines * sizeof(*s->machines));
        s->machines[at] = (struct status_machine){0};
        memcpy(s->machines[at].addr, from->addr, ADDR_BYTES_MAX);
    }
    s->machines[at].attendance = answers(from, now_us) ? ATTENDANCE_ANSWERING : ATTENDANCE_SILENT;
}

/* The voters that the nodes name are newer than a view, and a process that has just started has no view at all. */
static void name_voters(struct problems *list, const struct roll_call_group *controller)
{
    struct ctrl_view v = {0};
    for (unsigned i = 0; i < controller->n; i++)
        if (controller->votes[i])
            memcpy(v.controllers[v.n_controllers++].addr, controller->addrs[i], ADDR_BYTES_MAX);
    problems_release(list);
    problems_add_no_controller(list, &v, controller->addrs, controller->n);
}

static bool writes_wait(const struct unreached *u)
{
    ARRAY_FOR_EACH(const struct roll_call_machine, m, u->roll_call->machines, u->roll_call->n_machines)
        if (answers(m, u->now_us) && json_is_true(json_object_get(m->account, "writes_wait")))
            return true;
    return false;
}

static void note_service(struct status *s, const struct unreached *u)
{
    struct problem *p = &s->problems.all[0];
    p->kind = PROBLEM_CONTROLLER_UNREACHED;
    buf_printf(&p->text, "; all files are served, but new mounts and changes of the cluster wait");
    s->shards_served = s->view->nshards;
    ARRAY_FOR_EACH(const struct roll_call_machine, m, u->roll_call->machines, u->roll_call->n_machines)
        if (answers(m, u->now_us) && is_member(u->roll_call, m) && json_is_true(json_object_get(m->account, "full")))
            advise_free_space(problem_add(&s->problems, PROBLEM_WRITES_REFUSED, m->addr,
                                          "%s refuses writes (ENOSPC): its disk is full", m->addr),
                              m->addr);
}

/* Reports the nodes whose own account says that the disk is full. Such a node runs, but may be unable to open its
 * replicas. */
static void note_full_disks(struct status *s, const struct unreached *u)
{
    ARRAY_FOR_EACH(const struct roll_call_machine, m, u->roll_call->machines, u->roll_call->n_machines) {
        if (!answers(m, u->now_us) || !json_is_true(json_object_get(m->account, "full")))
            continue;
        struct problem *p = problem_add(&s->problems, PROBLEM_DISK_FULL, m->addr, "%s: the disk is full", m->addr);
        advise_free_space(p, m->addr);
    }
}

/* Returns the controller's leader if the failure to reach it can be blamed on the network, or else NULL. A node that is
 * no controller refers clients to the controller that it tries, even a dead one, so a referral alone proves nothing.
 * A leader that answers the roll call but cannot commit gives NULL, too. */
static const char *confirmed_leader(const struct unreached *u)
{
    ARRAY_FOR_EACH(const struct roll_call_machine, m, u->roll_call->machines, u->roll_call->n_machines)
        if (u->leader && !strcmp(m->addr, u->leader) && answers(m, u->now_us) && denies(m, "commits", 0))
            return NULL;
    ARRAY_FOR_EACH(const struct roll_call_machine, m, u->roll_call->machines, u->roll_call->n_machines)
        if (answers(m, u->now_us) && !json_is_false(json_object_get(m->account, "follows")))
            return u->leader;
    return u->is_complete ? NULL : u->leader;
}

void status_init_roll_call(struct status *s, const struct unreached *u)
{
    const struct roll_call_group *controller = &u->roll_call->groups[0];
    status_init_unreached(s, u->view, controller->addrs, controller->n);
    if (is_founded(u->roll_call))
        name_voters(&s->problems, controller);
    const char *leader = confirmed_leader(u);
    problems_explain_no_controller(&s->problems, leader, u->refusing);
    if (u->is_complete && !leader && !u->refusing)
        advise(u, &s->problems.all[0]);
    ARRAY_FOR_EACH(const struct roll_call_machine, m, u->roll_call->machines, u->roll_call->n_machines)
        if (u->is_complete && is_member(u->roll_call, m))
            add_machine(s, m, u->now_us);
    roster_name_machines(s, u->roll_call);
    if (u->serves && !writes_wait(u))
        note_service(s, u);
    else
        note_full_disks(s, u);
}
