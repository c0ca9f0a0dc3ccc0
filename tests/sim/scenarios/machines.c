/* Whole machines (P80, P81), as after `rgkvfs init`: machine 0 founds the cluster alone, and the others come later. The
 * checks read the raft configurations that the groups have committed. Sets of machines have a bit for each. */
#include <limits.h>
#include <stdio.h>

#include "ctrl/machines/admin.h"
#include "tests/sim/bed.h"

#define GROUP 100u
#define WAIT_MS 90000u
#define STEP_MS 20u
#define ON(machine) (1u << (machine))
#define FIRST(n) (ON(n) - 1)
#define FORMER ON(31) /* Stands for a node that no machine has any more. */

/* ---- observations ---- */

static unsigned machine_bit(const struct sim *s, uint64_t node)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        if (s->machines[i].id == node)
            return ON(i);
    return FORMER;
}

static unsigned members_of(const struct sim *s, uint64_t gid, bool voter)
{
    unsigned set = 0;
    ARRAY_FOR_EACH(const struct sim_config, c, s->members.configs, s->members.n_configs)
        for (unsigned i = 0; c->gid == gid && i < c->config.n; i++)
            set |= c->config.members[i].voter == voter ? machine_bit(s, c->config.members[i].node) : 0;
    return set;
}

static unsigned voters_of(const struct sim *s, uint64_t gid) { return members_of(s, gid, true); }
static unsigned learners_of(const struct sim *s, uint64_t gid) { return members_of(s, gid, false); }
static unsigned count(unsigned set) { return (unsigned)__builtin_popcount(set); }
static bool has_learner(struct sim *s) { return learners_of(s, GROUP); }

static bool says(struct sim *s, const char *words) { return text_has(s, CTRL_READ_MACHINES, words); }

static bool both_have(const struct sim *s, unsigned voters, unsigned learners)
{
    return voters_of(s, 0) == voters && voters_of(s, GROUP) == voters && learners_of(s, 0) == learners &&
           learners_of(s, GROUP) == learners;
}

static void expect(struct sim *s, bool fine, const char *what)
{
    if (fine || s->failed)
        return;
    says(s, "");
    sim_fail(s, "%s: voters+learners are %x+%x and %x+%x\n%s", what, voters_of(s, 0), learners_of(s, 0),
             voters_of(s, GROUP), learners_of(s, GROUP), buf_string(&s->bed->text));
}

static void stays(struct sim *s, unsigned ms, unsigned voters, unsigned learners, const char *what)
{
    for (unsigned at = 0; at < ms && !s->failed; at += STEP_MS) {
        expect(s, both_have(s, voters, learners), what);
        pass(s, STEP_MS);
    }
}

static void becomes(struct sim *s, unsigned voters, unsigned learners, const char *what)
{
    for (unsigned at = 0; at < WAIT_MS && !s->failed && !both_have(s, voters, learners); at += STEP_MS)
        pass(s, STEP_MS);
    stays(s, 4000, voters, learners, what);
}

static void rests(struct sim *s)
{
    /* A new leader's first report can show a non-voter as copying again. */
    for (unsigned at = 0, quiet_ms = 0; at < WAIT_MS && quiet_ms < 1500; at += 500) {
        quiet_ms = says(s, "why=") || says(s, "unknown") ? 0 : quiet_ms + 500;
        pass(s, 500);
    }
    expect(s, !says(s, "why=") && !says(s, "blocked="), "all changes end");
}

/* ---- actions ---- */

static enum rgkv_err command(struct sim *s, const char *text)
{
    struct ctrl_command k;
    struct buf why = {0};
    enum rgkv_err err = machines_parse(bytes_str(text), &k, &why);
    ASSERT(!err);
    return bed_command(s, &k);
}

static void order(struct sim *s, const char *text) { expect(s, command(s, text) == RGKV_OK, text); }
static void refused(struct sim *s, const char *text) { expect(s, command(s, text) == RGKV_INVALID, text); }

static void join_on(struct sim *s, uint64_t gid, unsigned set)
{
    struct ctrl_join_group *g = &s->bed->admins[0].groups[0];
    *g = (struct ctrl_join_group){.gid = gid};
    for (unsigned i = 0; i < s->n_machines; i++)
        if (set & ON(i))
            memcpy(g->addrs[g->n++], s->machines[i].addr, ADDR_BYTES_MAX);
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = g}), "a group joins");
    settled(s);
}

static void start_writers(struct sim *s)
{
    keys_choose(s, 1);
    keys_put(s, 3000);
    appenders_start(s, 2000000);
}

/* Leaves the first `n` machines running. */
static void begin(struct sim *s, unsigned n)
{
    join_on(s, GROUP, ON(0));
    pass(s, 1000);
    for (unsigned i = MIN(n, 3); i < s->n_machines; i++)
        machine_down(s, i);
    start_writers(s);
    order(s, "copies 3");
    if (n >= 3)
        becomes(s, FIRST(3), 0, "three machines vote");
    for (unsigned i = 3; i < n; i++)
        machine_up(s, i);
    pass(s, 4000);
}

static void end(struct sim *s)
{
    appenders_stop(s);
    order(s, "heal off");
    order(s, "copies off");
}

static void reinstall(struct sim *s, unsigned machine, unsigned contact)
{
    machine_down(s, machine);
    pass(s, 100);
    if (s->failed)
        return;
    machine_lose_disk(&s->machines[machine]);
    memcpy(s->machines[machine].told, s->machines[contact].addr, ADDR_BYTES_MAX);
    machine_up(s, machine);
}

static uint64_t member_on(const struct sim *s, uint64_t gid, unsigned machine)
{
    struct node_replica_info info;
    for (unsigned i = 0; s->machines[machine].node && node_replica_info(s->machines[machine].node, i, &info); i++)
        if (info.gid == gid)
            return info.member;
    return 0;
}

static void lead(struct sim *s, uint64_t gid, unsigned machine)
{
    for (unsigned tries = 0; tries < 5 && leader_machine(s, gid) != machine; tries++)
        transfer(s, gid, member_on(s, gid, machine));
    check(s, leader_machine(s, gid) == machine, "leadership is transferred");
}

/* A stalled machine gets no entries. One with a closed port gets only the replies to its own polls. */
static bool passes_stall(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.to || p->msg.kind != MSG_RAFT;
}

static bool passes_port(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.to || p->msg.kind == MSG_VIEW;
}

static bool passes_but_reports(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return from != s->bed->late.from || p->msg.kind != MSG_POLL;
}

/* ---- scenarios ---- */

static void grows_and_shrinks(struct sim *s)
{
    begin(s, 1);
    machine_up(s, 1);
    becomes(s, ON(0), ON(1), "the second machine has no vote");
    machine_down(s, 1);
    machine_down(s, 0);
    machine_up(s, 0);
    appenders_progress(s, 20);
    machine_up(s, 1);
    s->bed->late = (struct bed_late){.passes = passes_stall, .to = 2};
    machine_up(s, 2);
    becomes(s, ON(0), ON(1) | ON(2), "no vote comes before the third has caught up");
    expect(s, says(s, "gets its vote when"), "the second says that it waits for the third");
    s->bed->late.passes = NULL;
    for (unsigned i = 0; i < 10000 && !says(s, "may_fail 1") && !s->failed; i++) {
        const char *text = buf_string(&s->bed->text);
        expect(s, strstr(text, "why=") || strstr(text, "unknown"), "no moment between two steps looks like the end");
    }
    becomes(s, FIRST(3), 0, "three machines vote");
    machine_up(s, 3);
    stays(s, 5000, FIRST(3), 0, "the fourth is a spare");
    order(s, "copies 5");
    becomes(s, FIRST(3), ON(3), "the fourth of five has no vote");
    machine_up(s, 4);
    becomes(s, FIRST(5), 0, "five machines vote");
    expect(s, says(s, "may_fail 2"), "two may fail");
    refused(s, "remove host0");
    machine_down(s, 1);
    pass(s, 4000);
    order(s, "copies 3");
    becomes(s, ON(0) | ON(2) | ON(3), 0, "the silent and the newest member go");
    end(s);
}

static void removals(struct sim *s)
{
    begin(s, 4);
    order(s, "remove host0");
    order(s, "remove host0");
    becomes(s, FIRST(4) & ~ON(0), 0, "the spare takes the place");
    refused(s, "remove host3");
    refused(s, "replace host3 host0");
    lead(s, 0, 1); /* So one of the two leaders loses its vote. */
    lead(s, GROUP, 2);
    order(s, "remove host3 force");
    rests(s);
    unsigned voter = voters_of(s, GROUP), other = (ON(1) | ON(2)) & ~voter;
    expect(s, count(voter) == 1, "two machines have one vote");
    stays(s, 5000, voter, other, "removed machines stay out");
    order(s, voter == ON(1) ? "remove host1 force" : "remove host2 force");
    becomes(s, other, 0, "the non-voter takes over");
    refused(s, voter == ON(1) ? "remove host2 force" : "remove host1 force");
    reinstall(s, 3, 1);
    becomes(s, other, ON(3), "a fresh identity is admitted");
    end(s);
}

static void heals_across_leaders(struct sim *s)
{
    begin(s, 4);
    order(s, "heal 40s");
    machine_down(s, 2);
    uint64_t lost_us = s->now_us;
    for (unsigned turn = 0; !s->failed && !(voters_of(s, GROUP) & ON(3)); turn++) {
        pass(s, 7000);
        lead(s, 0, turn % 2);
        expect(s, s->now_us > lost_us + 39000000 || both_have(s, FIRST(3), 0), "healing waits for its time");
        expect(s, s->now_us < lost_us + 80000000, "a new leader continues the count");
    }
    becomes(s, FIRST(2) | ON(3), 0, "the spare has replaced the member");
    machine_up(s, 2);
    stays(s, 5000, FIRST(2) | ON(3), 0, "the member returns too late");
    expect(s, says(s, "host=host2 role=spare state=up") && replicas_of(s, GROUP) == 3, "it is an empty spare");
    machine_down(s, 0);
    becomes(s, FIRST(4) & ~ON(0), 0, "it can replace another");
    end(s);
}

/* The controller has the machines 0 to 2, the group 3 to 5, and 6 is the spare. */
static void silence_that_does_not_count(struct sim *s)
{
    const unsigned members = FIRST(6) & ~FIRST(3);
    join_on(s, GROUP, members);
    order(s, "heal 20s");
    lead(s, GROUP, 3);
    s->bed->late = (struct bed_late){.passes = passes_but_reports, .from = 5};
    pass(s, 30000);
    s->bed->late.passes = NULL;
    expect(s, voters_of(s, GROUP) == members, "a member that its group hears stays");
    machine_down(s, 4);
    machine_down(s, 5);
    pass(s, 30000);
    machine_down(s, 0);
    machine_down(s, 1);
    machine_up(s, 4);
    pass(s, 30000);
    machine_up(s, 0);
    machine_up(s, 1);
    pass(s, 12000);
    expect(s, voters_of(s, GROUP) == members, "time without a majority does not count");
    order(s, "heal off");
    pass(s, 30000);
    order(s, "heal 20s");
    pass(s, 15000);
    expect(s, voters_of(s, GROUP) == members, "maintenance does not count");
    pass(s, 15000);
    expect(s, voters_of(s, GROUP) == (ON(3) | ON(4) | ON(6)), "then the spare comes, and no controller");
}

static void votes_are_swapped(struct sim *s)
{
    begin(s, 4);
    order(s, "copies 5");
    order(s, "heal 5s");
    becomes(s, FIRST(3), ON(3), "the fourth of five has no vote");
    machine_down(s, 1);
    becomes(s, FIRST(4) & ~ON(1), ON(1), "without a spare, the non-voter gets the vote of a lost machine");
    end(s);
}

static void returns_first(struct sim *s)
{
    begin(s, 4);
    order(s, "heal 5s");
    s->bed->late = (struct bed_late){.passes = passes_stall, .to = 3};
    machine_down(s, 1);
    within(s, WAIT_MS, has_learner, "the spare begins to copy");
    machine_up(s, 1);
    becomes(s, FIRST(3), 0, "the healing is cancelled");
    machine_down(s, 1);
    within(s, WAIT_MS, has_learner, "the spare begins again");
    machine_up(s, 4);
    becomes(s, ON(0) | ON(2) | ON(4), 0, "another spare replaces the one that cannot copy");
    s->bed->late.passes = NULL;
    end(s);
}

static void closed_port(struct sim *s)
{
    s->bed->late = (struct bed_late){.passes = passes_port, .to = 3};
    begin(s, 4);
    order(s, "heal 5s");
    machine_down(s, 2);
    stays(s, 20000, FIRST(3), 0, "a spare behind a closed port is not chosen");
    expect(s, says(s, "its port is closed"), "it is named");
    refused(s, "replace host2 host3");
    s->bed->late.passes = NULL;
    becomes(s, FIRST(2) | ON(3), 0, "it is chosen when the port opens");
    end(s);
}

static void reinstalled(struct sim *s)
{
    begin(s, 2);
    becomes(s, ON(0), ON(1), "the second machine has no vote");
    reinstall(s, 1, 0);
    becomes(s, ON(0), ON(1), "a reinstalled non-voter is not the third machine");
    machine_up(s, 2);
    becomes(s, FIRST(3), 0, "three machines vote");
    machine_up(s, 3);
    for (unsigned i = 4; i-- > 0;) {
        reinstall(s, i, (i + 1) % 3);
        becomes(s, FIRST(3), 0, "a reinstalled machine takes its old place");
    }
    expect(s, !says(s, "silent"), "the old identities are gone");
    end(s);
}

static void edit(struct sim *s, enum ctrl_op op, unsigned machine, unsigned voters)
{
    struct ctrl_command k = {.op = op, .gid = GROUP, .member = member_on(s, GROUP, machine)};
    memcpy(k.addr, s->machines[machine].addr, ADDR_BYTES_MAX);
    expect(s, !bed_command(s, &k), "a member is added or removed by hand");
    pass(s, 10000);
    expect(s, voters_of(s, GROUP) == voters && voters_of(s, 0) == FIRST(3), "the planner leaves it so");
}

static void by_hand(struct sim *s)
{
    begin(s, 4);
    edit(s, CTRL_ADD_MEMBER, 3, FIRST(4));
    edit(s, CTRL_REMOVE_MEMBER, 0, FIRST(4) & ~ON(0));
    expect(s, !says(s, "manual"), "a group of the right size is managed again");
    edit(s, CTRL_REMOVE_MEMBER, 3, ON(1) | ON(2));
    order(s, "copies 3");
    becomes(s, FIRST(3), 0, "the policy takes the group back");
    struct ctrl_command k = {.op = CTRL_ADD_MEMBER, .member = member_on(s, 0, 2)};
    memcpy(k.addr, s->machines[3].addr, ADDR_BYTES_MAX);
    expect(s, !bed_command(s, &k), "a controller is replaced by hand");
    pass(s, 10000);
    expect(s, voters_of(s, 0) == (FIRST(2) | ON(3)), "the planner leaves that too");
    order(s, "copies 3");
    becomes(s, FIRST(3), 0, "the controller returns to the machines of the files");
    end(s);
}

static void unmanaged_groups(struct sim *s)
{
    join_on(s, GROUP, FIRST(3));
    join_on(s, GROUP + 1, ON(2) | ON(3) | ON(4));
    start_writers(s);
    refused(s, "remove host2");
    refused(s, "replace host2 host3");
    if (draw(s, 2))
        machine_down(s, 2);
    order(s, "replace host2 host5");
    becomes(s, FIRST(2) | ON(5), 0, "the successor is in the controller and the first group");
    expect(s, voters_of(s, GROUP + 1) == (ON(3) | ON(4) | ON(5)), "it is in the second group");
    order(s, "replace host2 host5");
    machine_down(s, 4);
    pass(s, 4000);
    order(s, "remove host3 force");
    appenders_progress(s, 30);
    expect(s, says(s, "needs it for a majority"), "a forced removal waits for a majority");
    order(s, "remove host4 force");
    rests(s);
    expect(s, voters_of(s, GROUP + 1) == ON(5), "both have left");
    end(s);
}

/* The first machine dies with the only vote. */
static void non_voter_survives(struct sim *s)
{
    begin(s, 2);
    becomes(s, ON(0), ON(1), "the second machine has no vote");
    appenders_stop(s);
    pass(s, 2000);
    machine_down(s, 0);
    machine_down(s, 1);
    pass(s, 3000);
    if (s->failed)
        return;
    truth_rewind(s, 0);
    truth_rewind(s, GROUP);
    machine_give_up(s, &s->machines[1], 0, 2, 1);
    machine_up(s, 1);
    pass(s, 10000);
    keys_check_append(s);
    reinstall(s, 0, 1);
    becomes(s, ON(1), ON(0), "the two have changed their roles");
}

static void random_fault(struct sim *s)
{
    unsigned machine = draw(s, s->n_machines), other = draw(s, s->n_machines);
    bool crashes = draw(s, 3);
    if (crashes)
        machine_down(s, machine);
    else
        s->network.cut[machine][other] = machine != other;
    pass(s, draw(s, 12000));
    if (!draw(s, 3))
        machine_down(s, other);
    pass(s, draw(s, 2000));
    s->network.cut[machine][other] = false;
    machine_up(s, machine);
    machine_up(s, other);
}

static void random_changes(struct sim *s)
{
    char text[40];
    begin(s, 1);
    order(s, "heal 5s");
    unreliable(s);
    for (unsigned i = 1; i < s->n_machines; i++)
        machine_up(s, i);
    for (unsigned round = 0, removed = 0; round < 10; round++) {
        pass(s, draw(s, 1500));
        random_fault(s);
        snprintf(text, sizeof(text), draw(s, 2) ? "replace host%u host%u" : "remove host%u force", draw(s, 6),
                 draw(s, 6));
        if (removed < 3 && draw(s, 2))
            removed += command(s, text) == RGKV_OK;
        else
            order(s, draw(s, 2) ? "copies 5" : "copies 3");
    }
    reliable(s);
    order(s, "copies 3");
    pass(s, 15000);
    rests(s);
    expect(s, count(voters_of(s, 0)) == 3 && count(voters_of(s, GROUP)) == 3, "each group ends with three voters");
    stays(s, 3000, voters_of(s, GROUP), 0, "they are the same machines");
    end(s);
}

/* ---- several nodes on one host (P93). `hosts` has a letter for each node ---- */

static void place(struct sim *s, const char *hosts)
{
    for (unsigned i = 0; hosts[i]; i++) {
        machine_down(s, i);
        s->machines[i].host = (unsigned)hosts[i];
        machine_up(s, i);
    }
}

static void heals_by_hosts(struct sim *s)
{
    place(s, "abcbd");
    begin(s, 4);
    order(s, "heal 5s");
    machine_down(s, 2);
    stays(s, 15000, FIRST(3), 0, "a spare on the host of a member is not chosen");
    expect(s, !says(s, "why="), "the spare does not say that it will become a member");
    refused(s, "remove host2");
    machine_up(s, 4);
    becomes(s, FIRST(2) | ON(4), 0, "a spare on another host is chosen");
    end(s);
}

static bool has_successor_on_same_machine(struct sim *s)
{
    const struct ctrl_view *v = caller_newest_view(s);
    const struct ctrl_group *g = v ? ctrl_view_group(v, GROUP) : NULL;
    return g && g->members[g->n - 1].shares_machine;
}

/* Node 1 does not start after a reboot of its host, so only node 3 reports the host's new id. */
static void host_reboots(struct sim *s)
{
    place(s, "abcb");
    begin(s, 4);
    machine_down(s, 1);
    machine_down(s, 3);
    pass(s, 4000);
    s->machines[3].host_boots++;
    machine_up(s, 3);
    pass(s, 4000);
    lead(s, 0, leader_machine(s, 0) ? 0 : 2);
    pass(s, 4000);
    order(s, "heal 5s");
    within(s, WAIT_MS, has_successor_on_same_machine, "the two nodes still count as one machine");
    becomes(s, FIRST(4) & ~ON(1), 0, "the host's other node replaces the silent one");
    end(s);
}

static void admits_by_hosts(struct sim *s)
{
    place(s, "aabbc");
    begin(s, 1);
    machine_up(s, 1);
    becomes(s, ON(0), ON(1), "a cluster on one host admits a second node there");
    machine_up(s, 2);
    becomes(s, ON(0), ON(2), "the second host takes the place of that node");
    machine_up(s, 3);
    stays(s, 8000, ON(0), ON(2), "four nodes on two hosts have one vote");
    rests(s);
    machine_up(s, 4);
    becomes(s, ON(0) | ON(2) | ON(4), 0, "three hosts vote");
    expect(s, says(s, "may_fail 1"), "one may fail");
    end(s);
}

static void one_host_and_then_more(struct sim *s)
{
    s->members.hosts_may_double = true;
    place(s, "aaaabc");
    begin(s, 4);
    order(s, "heal 5s");
    machine_down(s, 2);
    becomes(s, FIRST(2) | ON(3), 0, "a cluster on one host heals there");
    expect(s, says(s, "may_fail 1") && !text_has(s, CTRL_READ_STATUS, "two votes"), "its nodes count as machines");
    machine_up(s, 4);
    machine_up(s, 5);
    pass(s, 4000);
    order(s, "replace host0 host4");
    becomes(s, ON(1) | ON(3) | ON(4), 0, "one member moves to a second host");
    expect(s, says(s, "may_fail 0"), "the first host must not fail");
    expect(s, text_has(s, CTRL_READ_STATUS, "group 100 has two votes on one machine"), "the status says why");
    order(s, "replace host1 host5");
    becomes(s, FIRST(6) & ~FIRST(3), 0, "another member moves to a third host");
    expect(s, says(s, "may_fail 1") && !text_has(s, CTRL_READ_STATUS, "two votes"), "any host may fail");
    end(s);
}

/* The moment is too short for within(). */
static void await_two_voters(struct sim *s)
{
    for (unsigned ms = 0; ms < WAIT_MS && !s->failed && count(voters_of(s, GROUP)) != 2; ms++)
        pass(s, 1);
    expect(s, count(voters_of(s, GROUP)) == 2, "the old member loses its vote first");
}

static void disturb_replacement(struct sim *s, unsigned old, unsigned successor)
{
    char text[40];
    unsigned victim = (const unsigned[]){old, successor, 0, 2}[draw(s, 4)];
    snprintf(text, sizeof(text), "keep n%u", old);
    if (draw(s, 2))
        machine_down(s, victim);
    if (draw(s, 2))
        command(s, text); /* It may come too late. */
    pass(s, draw(s, 3000));
    machine_up(s, victim);
}

static void replaced_on_its_host(struct sim *s)
{
    char text[40];
    place(s, "abcb");
    begin(s, 4);
    for (unsigned round = 0; round < 6 && !s->failed; round++) {
        unsigned old = voters_of(s, GROUP) & ON(1) ? 1 : 3, successor = 4 - old;
        if (draw(s, 2))
            lead(s, GROUP, old);
        snprintf(text, sizeof(text), "replace n%u n%u", old, successor);
        order(s, text);
        await_two_voters(s);
        disturb_replacement(s, old, successor);
        pass(s, 8000);
        rests(s);
        expect(s, count(voters_of(s, GROUP)) == 3 && !learners_of(s, GROUP), "the group has three voters again");
        expect(s, count(voters_of(s, 0)) == 3 && !learners_of(s, 0), "so has the controller");
        if (voters_of(s, GROUP) & ON(successor)) /* A removed node needs a new identity. */
            reinstall(s, old, 0);
        pass(s, 5000);
    }
    end(s);
}

static void replacement_gives_way(struct sim *s)
{
    place(s, "abcbd");
    begin(s, 5);
    order(s, "heal 10s");
    machine_down(s, 2);
    pass(s, 4000);
    order(s, "replace host1 host3");
    within(s, WAIT_MS, has_learner, "the successor copies");
    pass(s, 2000);
    expect(s, voters_of(s, GROUP) == FIRST(3), "the old member keeps the vote that the group needs");
    expect(s, text_has(s, CTRL_READ_STATUS, "on the same machine"), "the status says for what the successor waits");
    becomes(s, ON(0) | ON(3) | ON(4), 0, "the lost host is healed, and then the replacement ends");
    end(s);
}

static void only_voter_is_replaced(struct sim *s)
{
    place(s, "aba");
    begin(s, 2);
    becomes(s, ON(0), ON(1), "the second host has no vote");
    machine_up(s, 2);
    pass(s, 4000);
    order(s, "replace host0 host2");
    becomes(s, ON(2), ON(1), "the only vote moves to another node of its host");
    end(s);
}

/* ---- sick members ---- */

static void removal_beside_hanging_disk(struct sim *s)
{
    begin(s, 3);
    lead(s, 0, 0);
    lead(s, GROUP, 0);
    sickness_delay_writes(s, &s->machines[2], SICKNESS_HANGS);
    pass(s, 9000);
    struct ctrl_command k = {.op = CTRL_REMOVE_MEMBER, .gid = GROUP, .member = member_on(s, GROUP, 1)};
    expect(s, !bed_command(s, &k), "a sound member is to leave");
    pass(s, 2000);
    appenders_progress(s, 30);
    expect(s, voters_of(s, GROUP) == FIRST(3), "it stays while the group cannot commit without it");
    sickness_cure(s, &s->machines[2]);
    pass(s, 5000);
    expect(s, voters_of(s, GROUP) == (ON(0) | ON(2)), "it leaves when the disk works again");
    end(s);
}

static bool fourth_votes(struct sim *s) { return voters_of(s, GROUP) & ON(3); }

static void sick_learner(struct sim *s)
{
    begin(s, 4);
    s->bed->late = (struct bed_late){.passes = passes_stall, .to = 3};
    struct ctrl_command k = {.op = CTRL_ADD_MEMBER, .gid = GROUP};
    memcpy(k.addr, s->machines[3].addr, ADDR_BYTES_MAX);
    expect(s, !bed_command(s, &k), "a member is added");
    pass(s, 2000);
    sickness_fail_writes(s, &s->machines[3]);
    s->bed->late.passes = NULL;
    pass(s, 2000);
    sickness_cure(s, &s->machines[3]);
    pass(s, 20000);
    expect(s, learners_of(s, GROUP) == ON(3), "a learner gets no vote soon after errors of its disk");
    within(s, WAIT_MS, fourth_votes, "it gets the vote when the errors have ended");
    end(s);
}

#define NAMED .host_names = true, .extra_s = 200
const struct scenario scenarios_machines[] = {
    {"F1", "one machine becomes three, five and three", 5, 20000, SCRIPT(grows_and_shrinks), NAMED,
     .one_founder = true},
    {"F2", "machines are removed down to one", 4, 20000, SCRIPT(removals), NAMED, .one_founder = true},
    {"F3", "the healing time outlives leaders", 4, 20000, SCRIPT(heals_across_leaders), NAMED, .one_founder = true},
    {"F4", "only silence with working majorities counts", 7, 20000, SCRIPT(silence_that_does_not_count), NAMED},
    {"F5", "a healing is cancelled, or changes its spare", 5, 20000, SCRIPT(returns_first), NAMED, .one_founder = true},
    {"F6", "a spare has a closed port", 4, 20000, SCRIPT(closed_port), NAMED, .one_founder = true},
    {"F7", "machines are reinstalled", 4, 20000, SCRIPT(reinstalled), NAMED, .one_founder = true},
    {"F8", "members are changed by hand", 4, 20000, SCRIPT(by_hand), NAMED, .one_founder = true},
    {"F9", "a machine leaves several unmanaged groups", 6, 20000, SCRIPT(unmanaged_groups), NAMED},
    {"F10", "the non-voter survives alone", 2, 20000, SCRIPT(non_voter_survives), NAMED, .one_founder = true},
    {"F11", "commands and healings meet faults", 6, 20000, SCRIPT(random_changes), NAMED, .one_founder = true},
    {"F12", "a lost voter and a non-voter swap", 4, 20000, SCRIPT(votes_are_swapped), NAMED, .one_founder = true},
    {"F13", "healing chooses another host", 5, 20000, SCRIPT(heals_by_hosts), NAMED, .one_founder = true},
    {"F14", "a silent node's host reboots", 4, 20000, SCRIPT(host_reboots), NAMED, .one_founder = true},
    {"F15", "one node of each host is admitted", 5, 20000, SCRIPT(admits_by_hosts), NAMED, .one_founder = true},
    {"F16", "a cluster on one host spreads", 6, 20000, SCRIPT(one_host_and_then_more), NAMED, .one_founder = true},
    {"F17", "a member is replaced on its host", 4, 20000, SCRIPT(replaced_on_its_host), NAMED, .one_founder = true},
    {"F18", "such a replacement gives way to a healing", 5, 20000, SCRIPT(replacement_gives_way), NAMED,
     .one_founder = true},
    {"F19", "the only voter is replaced on its host", 3, 20000, SCRIPT(only_voter_is_replaced), NAMED,
     .one_founder = true},
    {"F20", "a removal waits beside a hanging disk", 3, 20000, SCRIPT(removal_beside_hanging_disk), NAMED,
     .one_founder = true},
    {"F21", "a sick learner gets no vote", 4, 20000, SCRIPT(sick_learner), NAMED, .one_founder = true},
    {0},
};
