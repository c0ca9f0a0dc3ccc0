/* Boot epochs (P33): which messages a node admits, and how it reacts to a newer epoch of itself. */
#include "base/history_id.h"
#include "node/core/recovery.h"
#include "tests/unit/node_outside.h"

#define OTHER_NODE 6u

static uint64_t probe_id;

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    if (m->kind == MSG_IDENTITY && m->identity.step == IDENTITY_PROBE)
        probe_id = m->id;
}

static struct outside with_epochs(void)
{
    struct outside w = member();
    w.watch = watch;
    w.manifest.n_epochs = 2;
    w.manifest.epochs[0] = (struct boot_epoch){.node = NODE, .number = 3, .boot = 8, .addr = ME};
    w.manifest.epochs[1] = (struct boot_epoch){.node = OTHER_NODE, .number = 5, .boot = 9, .addr = OTHER};
    return w;
}

static void receive_epochs(struct outside *w, uint64_t id, const struct boot_epoch *epochs, unsigned n)
{
    const struct msg m = {.kind = MSG_BOOT_EPOCHS,
                          .id = id,
                          .cluster = CLUSTER,
                          .epochs = {.node = OTHER_NODE, .n = n, .epochs = epochs}};
    receive(w, &m);
}

/* True if member 2 gets the vote that it requests with this tag. Each call uses a new term. */
static bool votes(struct outside *w, uint32_t tag)
{
    static uint64_t term = 10;
    struct raft_status s;
    const struct msg m = {
        .kind = MSG_RAFT,
        .cluster = CLUSTER,
        .raft = {.envelope = {.gid = 3, .incarnation = 1, .from = 2, .to = 1},
                 .epoch_tag = tag,
                 .message = {.kind = RAFT_VOTE, .from = 2, .to = 1, .term = ++term, .transfer = true}}};
    receive(w, &m);
    raft_status(w->n->replicas[0]->raft, &s);
    return s.term == term && s.vote == 2;
}

static void P33_a_member_is_admitted_only_with_the_newest_epoch_of_its_node(void **state)
{
    struct outside w = with_epochs();
    start(&w);
    uint32_t tag = w.n->epochs.peers[1].tag;
    assert_true(votes(&w, tag));
    assert_false(votes(&w, 0));
    assert_false(votes(&w, tag ^ 2));
    const struct boot_epoch next = {.node = OTHER_NODE, .number = 6, .boot = 10, .addr = OTHER};
    receive_epochs(&w, 1, &next, 1);
    const struct msg_identity answer = {.step = IDENTITY_ANSWER, .holder = next}; /* A new process is probed (P60). */
    receive(&w, &(struct msg){.kind = MSG_IDENTITY, .id = probe_id, .cluster = CLUSTER, .identity = answer});
    assert_false(votes(&w, tag));
    assert_true(votes(&w, w.n->epochs.peers[1].tag));
    assert_int_equal(w.manifest.n_epochs, 2);
    assert_int_equal(w.n->manifest.epochs[1].number, 6);
    stop(&w);
}

static void P33_a_message_from_before_a_renewal_is_still_admitted(void **state)
{
    struct outside w = with_epochs();
    start(&w);
    uint32_t tag = w.n->epochs.peers[1].tag;
    const struct boot_epoch renewed = {.node = OTHER_NODE, .number = 6, .boot = 9, .addr = OTHER};
    receive_epochs(&w, 1, &renewed, 1);
    assert_int_not_equal(w.n->epochs.peers[1].tag, tag);
    assert_true(votes(&w, tag));
    ticks_for(&w, 11000000);
    assert_false(votes(&w, tag));
    stop(&w);
}

static void P33_an_epoch_is_durable_before_it_is_announced(void **state)
{
    struct outside w = with_epochs();
    w.saves_hang = true;
    start(&w);
    assert_int_equal(w.n->epochs.tag, 0);
    w.saves_hang = false;
    step(&w, (struct node_input){.kind = NODE_MANIFEST_SAVED});
    collect(&w);
    assert_int_not_equal(w.n->epochs.tag, 0);
    assert_int_equal(w.n->manifest.epochs[0].number, 4);
    stop(&w);
}

static bool restarts(struct boot_epoch newest)
{
    struct outside w = with_epochs();
    start(&w);
    receive_epochs(&w, 1, &newest, 1);
    ticks_for(&w, 11000000); /* The node waits in vain for a peer to accept its next epoch. */
    bool again = w.asked[NODE_AGAIN] == 1;
    assert_int_equal(w.n->manifest.replicas[0].old, again);
    assert_true(!again || w.n->manifest.epochs[0].number > newest.number);
    stop(&w);
    return again;
}

static void P33_a_node_that_was_set_back_restarts_and_marks_its_replicas_old(void **state)
{
    assert_true(restarts((struct boot_epoch){.node = NODE, .number = 9, .boot = 20}));
    assert_true(restarts((struct boot_epoch){.node = NODE, .number = 4, .boot = 20})); /* Same number, other process. */
    assert_false(restarts((struct boot_epoch){.node = NODE, .number = 3, .boot = 8}));
    assert_false(restarts((struct boot_epoch){.node = NODE}));
    assert_false(restarts((struct boot_epoch){.node = OTHER_NODE, .number = 9, .boot = 20})); /* It has no address. */
}

static void P33_a_node_that_knows_no_peer_ignores_epoch_0(void **state)
{
    struct outside w = member();
    const struct boot_epoch none = {.node = NODE};
    start(&w);
    receive_epochs(&w, 1, &none, 1);
    assert_int_equal(w.asked[NODE_AGAIN], 0);
    assert_true(votes(&w, 0));
    stop(&w);
}

static void P34_only_a_known_node_can_be_given_up(void **state)
{
    struct outside w = with_epochs();
    char addrs[][ADDR_BYTES_MAX] = {OTHER, THIRD};
    struct buf why = {0};
    assert_int_equal(node_give_up(&w.manifest, addrs, 2, &why), RGKV_NOT_FOUND);
    assert_true(why.len > 0);
    assert_false(w.manifest.replicas[0].alone);
    assert_int_equal(w.manifest.epochs[1].number, 5);
    assert_int_equal(node_give_up(&w.manifest, addrs, 1, &why), RGKV_OK);
    start(&w);
    ticks_for(&w, 100000);
    assert_true(replica_is_leader(w.n->replicas[0]));
    assert_false(w.n->manifest.replicas[0].alone);
    buf_release(&why);
    stop(&w);
}

/* Members 2 and 3 of four are lost. Member 4 may have entries that this one lacks. */
static void P34_a_member_does_not_go_on_alone_while_another_one_is_left(void **state)
{
    struct outside w = with_epochs();
    struct raft_config *c = &w.manifest.replicas[0].founding;
    char addrs[][ADDR_BYTES_MAX] = {OTHER, THIRD};
    struct buf why = {0};
    c->members[c->n++] = (struct raft_member){.id = 3, .node = 7, .voter = true, .addr = THIRD};
    c->members[c->n++] = (struct raft_member){.id = 4, .node = 8, .voter = true, .addr = "fourth:1"};
    w.manifest.epochs[w.manifest.n_epochs++] = (struct boot_epoch){.node = 7, .number = 1, .boot = 9, .addr = THIRD};
    assert_int_equal(node_give_up(&w.manifest, addrs, 2, &why), RGKV_OK);
    start(&w);
    ticks_for(&w, 100000);
    assert_false(replica_is_leader(w.n->replicas[0]));
    assert_int_equal(raft_config(w.n->replicas[0]->raft)->n, 4);
    stop(&w);
}

/* This node has given the other one up with the mark `ours`. That node then sends the epoch `theirs` of this node. */
static bool yields(uint64_t ours, struct boot_epoch theirs)
{
    struct outside w = with_epochs();
    const struct boot_epoch list[] = {w.manifest.epochs[1], theirs};
    w.manifest.epochs[1] = (struct boot_epoch){.node = OTHER_NODE, .number = ours, .addr = OTHER};
    start(&w);
    receive_epochs(&w, 1, list, ARRAY_LEN(list));
    const bool is_old = w.n->manifest.replicas[0].old;
    assert_int_equal(boot_epoch_is_lost(w.n, OTHER_NODE), !is_old);
    stop(&w);
    return is_old;
}

static void P151_a_node_that_was_given_up_is_obeyed_only_for_a_mark_that_is_not_earlier(void **state)
{
    const uint64_t unordered = UINT64_C(1) << 32, earlier = history_next(0, 0, 9), later = history_next(earlier, 0, 1);
    assert_false(yields(later, (struct boot_epoch){.node = NODE, .number = earlier}));
    assert_true(yields(earlier, (struct boot_epoch){.node = NODE, .number = later}));
    assert_false(yields(earlier, (struct boot_epoch){.node = NODE, .number = unordered}));
    assert_true(yields(unordered + 9, (struct boot_epoch){.node = NODE, .number = unordered}));
    assert_false(yields(unordered, (struct boot_epoch){.node = NODE, .number = 9, .boot = 20})); /* A newer start. */
}

static void P151_a_late_list_from_before_its_sender_obeyed_a_mark_is_ignored(void **state)
{
    const uint64_t earlier = history_next(0, 0, 9), later = history_next(earlier, 0, 1);
    struct outside w = with_epochs();
    const struct boot_epoch list[] = {w.manifest.epochs[1], {.node = NODE, .number = earlier}};
    w.manifest.epochs[1].number = later + 1;
    start(&w);
    receive_epochs(&w, 1, list, ARRAY_LEN(list));
    assert_false(w.n->manifest.replicas[0].old);
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(P33_a_member_is_admitted_only_with_the_newest_epoch_of_its_node),
        cmocka_unit_test(P33_a_message_from_before_a_renewal_is_still_admitted),
        cmocka_unit_test(P33_an_epoch_is_durable_before_it_is_announced),
        cmocka_unit_test(P33_a_node_that_was_set_back_restarts_and_marks_its_replicas_old),
        cmocka_unit_test(P33_a_node_that_knows_no_peer_ignores_epoch_0),
        cmocka_unit_test(P34_only_a_known_node_can_be_given_up),
        cmocka_unit_test(P34_a_member_does_not_go_on_alone_while_another_one_is_left),
        cmocka_unit_test(P151_a_node_that_was_given_up_is_obeyed_only_for_a_mark_that_is_not_earlier),
        cmocka_unit_test(P151_a_late_list_from_before_its_sender_obeyed_a_mark_is_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
