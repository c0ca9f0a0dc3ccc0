/* Late copies of a client's request. */
#include "tests/sim/calls.h"
#include "tests/sim/scenarios/late/late.h"

/* A copy of the first append arrives after later appends have told the shard to forget its result. The shard must not
 * execute the copy. */
static void old_request(struct sim *s)
{
    if (!idle_group(s))
        return;
    record_next(s, KV_APPEND);
    for (unsigned i = 0; i < 3; i++)
        key_append(s, 0);
    deliver_again(s);
    key_check(s, 0);
}

static bool results_are_lost(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return p->msg.kind != MSG_KV_REPLY;
}

/* The put is applied, and its reply is lost. Then the group has no leader, so all retries are refused. The client must
 * report UNKNOWN, because the refusals say nothing about the first attempt. */
static void refusals_after_lost_reply(struct sim *s)
{
    struct call put = {0};
    if (!idle_group(s))
        return;
    struct sim_caller *c = call_caller_new(s, NULL);
    struct kv_request q = {.op = KV_PUT, .key = bytes_str("first"), .mode = 0644};
    check(s, !call_and_wait(s, c, &put, &q), "the client finds the leader");
    q.key = bytes_str("second");
    s->bed->late.passes = results_are_lost;
    call_begin(s, c, &put, &q, 8000000);
    pass(s, 100);
    s->bed->late.passes = group_is_silent;
    pass(s, 9000);
    check(s, !put.busy && put.err == RGKV_UNKNOWN, "the outcome of the put is unknown");
    s->bed->late.passes = NULL;
    expect_op(s, 1, KV_STAT, "second", "", RGKV_OK);
    call_release(&put);
}

static bool records_command(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (p->msg.kind == MSG_ADMIN_REQUEST && to == leader_machine(s, 0))
        record(s, from, to, p);
    return true;
}

static void old_command(struct sim *s)
{
    if (!idle_group(s))
        return;
    join(s, GIDS(GROUP + 1));
    s->bed->late.passes = records_command;
    leave(s, GIDS(GROUP + 1));
    join(s, GIDS(GROUP + 1));
    deliver_again(s);
    config_is_balanced(s, GIDS(GROUP, GROUP + 1));
}

const struct scenario scenarios_late_requests[] = {
    {"L27", "A late copy of an answered request is not executed", 6, -1, SCRIPT(old_request), true},
    {"L28", "Refused copies do not make an unanswered request fail", 6, -1, SCRIPT(refusals_after_lost_reply), true},
    {"L29", "A late copy of an administrator's command is not executed", 9, -1, SCRIPT(old_command), true},
    {0},
};
