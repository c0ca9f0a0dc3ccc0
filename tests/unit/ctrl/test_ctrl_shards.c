/* The phases of a move, groups from founding to burial, and the machine as rows of its table. */
#include "tests/unit/unit.h"

#include "ctrl/view_changes.h"
#include "tests/unit/ctrl_world.h"

#include <stdio.h>

static const struct ctrl_group *group(const struct world *w, uint64_t gid) { return ctrl_view_group(ctrl_view(w->c), gid); }

static unsigned drops(const struct world *w)
{
    unsigned n;
    ctrl_drops(w->c, &n);
    return n;
}

static void shard_is(const struct world *w, uint32_t shard, uint64_t holder, uint64_t epoch, uint64_t target, bool active)
{
    const struct ctrl_shard *s = world_at(w, shard);
    assert_int_equal(s->holder, holder);
    assert_int_equal(s->epoch, epoch);
    assert_int_equal(s->target, target);
    assert_int_equal(s->active, active);
}

static void two_groups(struct world *w)
{
    world_init(w, 4);
    world_join(w, 1, "a b c");
    world_join(w, 2, "d e f");
    world_give(w, 0, 1);
}

/* ---- moves ---- */

static void a_move_goes_from_prepare_over_commit_to_active(void **state)
{
    struct world w;
    two_groups(&w);
    shard_is(&w, 0, 1, 1, 0, true);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 1, 2).err, RGKV_OK);
    shard_is(&w, 0, 1, 2, 2, true);
    assert_int_equal(world_shard(&w, CTRL_COMMIT, 0, 2, 0).err, RGKV_OK);
    shard_is(&w, 0, 2, 2, 0, false);
    assert_int_equal(world_shard(&w, CTRL_ACTIVE, 0, 2, 0).err, RGKV_OK);
    shard_is(&w, 0, 2, 2, 0, true);
    unsigned n;
    const struct ctrl_drop *d = ctrl_drops(w.c, &n);
    assert_int_equal(n, 1);
    assert_true(d[0].gid == 1 && d[0].shard == 0 && d[0].epoch == 2);
    world_release(&w);
}

static void p13_a_virgin_shard_may_go_elsewhere_until_commit(void **state)
{
    struct world w;
    two_groups(&w);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 1, 0, 1).err, RGKV_OK);
    shard_is(&w, 1, 0, 1, 1, false);
    assert_int_equal(world_shard(&w, CTRL_ABORT, 1, 1, 0).err, RGKV_OK);
    shard_is(&w, 1, 0, 2, 0, false);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 1, 2, 2).err, RGKV_OK);
    assert_int_equal(world_shard(&w, CTRL_COMMIT, 1, 3, 0).err, RGKV_OK);
    shard_is(&w, 1, 2, 3, 0, false);
    assert_int_equal(drops(&w), 1); /* of the aborted destination only: there was no holder */
    world_release(&w);
}

static void p14_an_abort_raises_the_epoch_and_waits_for_the_holder(void **state)
{
    struct world w;
    two_groups(&w);
    world_shard(&w, CTRL_PREPARE, 0, 1, 2);
    assert_int_equal(world_shard(&w, CTRL_ABORT, 0, 2, 0).err, RGKV_OK);
    shard_is(&w, 0, 1, 3, 0, false);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 3, 2).err, RGKV_BUSY);
    assert_int_equal(world_shard(&w, CTRL_ACTIVE, 0, 3, 0).err, RGKV_OK);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 3, 2).err, RGKV_OK);
    world_release(&w);
}

static void p15_the_next_move_waits_for_active(void **state)
{
    struct world w;
    two_groups(&w);
    world_shard(&w, CTRL_PREPARE, 0, 1, 2);
    world_shard(&w, CTRL_COMMIT, 0, 2, 0);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 2, 1).err, RGKV_BUSY);
    shard_is(&w, 0, 2, 2, 0, false);
    world_shard(&w, CTRL_ACTIVE, 0, 2, 0);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 2, 1).err, RGKV_OK);
    assert_int_equal(drops(&w), 0); /* a new import clears the range: the old drop is moot (P10) */
    world_release(&w);
}

static struct ctrl_result abandon(struct world *w, uint64_t gid)
{
    return world_do(w, (struct ctrl_command){.op = CTRL_ABANDON, .gid = gid});
}

static void p19_the_shards_of_an_abandoned_group_begin_without_a_holder_at_the_next_epoch(void **state)
{
    struct world w;
    two_groups(&w);
    uint64_t num = ctrl_view(w.c)->config_num;
    world_bind(&w, 1, 100);
    world_shard(&w, CTRL_PREPARE, 0, 1, 2); /* on its way from the dead one */
    assert_int_equal(abandon(&w, 1).err, RGKV_OK);
    shard_is(&w, 0, 0, 3, 0, false);
    assert_int_equal(world_at(&w, 0)->wanted, 2);
    assert_int_equal(ctrl_view(w.c)->config_num, num + 1);
    assert_int_equal(world_shard(&w, CTRL_COMMIT, 0, 2, 0).err, RGKV_STALE); /* what was copied until then is nobody's */
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 3, 2).err, RGKV_OK);
    assert_int_equal(world_shard(&w, CTRL_COMMIT, 0, 4, 0).err, RGKV_OK);
    shard_is(&w, 0, 2, 4, 0, false);
    for (uint32_t s = 0; s < ctrl_view(w.c)->nshards; s++)
        assert_int_not_equal(world_at(&w, s)->holder, 1);
    assert_int_equal(drops(&w), 0);
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_RETIRE, .gid = 1,
                                                        .incarnation = ctrl_view_group(ctrl_view(w.c), 1)->incarnation}).err, RGKV_OK);
    assert_true(ctrl_view(w.c)->n_tombstones > 0); /* its machines delete what they have if they come back */
    assert_int_equal(abandon(&w, 1).err, RGKV_NOT_FOUND);
    world_release(&w);
}

static void p19_what_is_on_its_way_to_an_abandoned_group_stays_where_it_is(void **state)
{
    struct world w;
    two_groups(&w);
    world_shard(&w, CTRL_PREPARE, 0, 1, 2);
    assert_int_equal(abandon(&w, 2).err, RGKV_OK);
    shard_is(&w, 0, 1, 3, 0, false); /* its holder is to say that it serves the new epoch */
    assert_int_equal(world_at(&w, 0)->wanted, 1);
    assert_int_equal(world_shard(&w, CTRL_ACTIVE, 0, 3, 0).err, RGKV_OK);
    world_release(&w);
}

static void p19_a_group_that_left_and_still_holds_can_be_abandoned_without_a_new_config(void **state)
{
    struct world w;
    two_groups(&w);
    world_leave(&w, 1);
    uint64_t num = ctrl_view(w.c)->config_num;
    struct ctrl_result r = abandon(&w, 1);
    assert_true(r.err == RGKV_OK && r.config_num == num && ctrl_view(w.c)->config_num == num);
    shard_is(&w, 0, 0, 2, 0, false);
    world_release(&w);
}

static void p17_a_command_of_another_epoch_or_phase_changes_nothing(void **state)
{
    struct world w;
    two_groups(&w);
    struct buf before = {0}, after = {0};
    view_dump(ctrl_view(w.c), &before);
    static const enum ctrl_op ops[] = {CTRL_PREPARE, CTRL_COMMIT, CTRL_ACTIVE, CTRL_ABORT};
    for (unsigned i = 0; i < ARRAY_LEN(ops); i++) {
        assert_int_equal(world_shard(&w, ops[i], 0, 0, 2).err, RGKV_STALE);
        assert_int_equal(world_shard(&w, ops[i], 0, 2, 2).err, RGKV_STALE);
        assert_int_equal(world_shard(&w, ops[i], 4, 0, 2).err, RGKV_RANGE);
    }
    assert_int_equal(world_shard(&w, CTRL_COMMIT, 0, 1, 0).err, RGKV_STALE);
    assert_int_equal(world_shard(&w, CTRL_ABORT, 0, 1, 0).err, RGKV_STALE);
    assert_int_equal(world_shard(&w, CTRL_ACTIVE, 1, 0, 0).err, RGKV_STALE);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 1, 1).err, RGKV_EXISTS);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 1, 9).err, RGKV_NOT_FOUND);
    assert_int_equal(world_shard(&w, CTRL_DROPPED, 0, 1, 1).err, RGKV_STALE);
    view_dump(ctrl_view(w.c), &after);
    assert_true(bytes_eq(buf_bytes(&before), buf_bytes(&after))); /* the version too */
    world_shard(&w, CTRL_PREPARE, 0, 1, 2);
    assert_int_equal(world_shard(&w, CTRL_ACTIVE, 0, 2, 0).err, RGKV_STALE);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 2, 2).err, RGKV_STALE);
    buf_release(&before);
    buf_release(&after);
    world_release(&w);
}

static void nothing_is_prepared_to_a_group_that_left(void **state)
{
    struct world w;
    two_groups(&w);
    world_give(&w, 1, 2);
    world_leave(&w, 2);
    assert_int_equal(world_shard(&w, CTRL_PREPARE, 0, 1, 2).err, RGKV_NOT_FOUND);
    world_release(&w);
}

static void p21_shards_of_the_last_group_that_leaves_stay_with_it_and_are_wanted_there_again(void **state)
{
    struct world w;
    world_init(&w, 4);
    world_join(&w, 1, "a");
    world_join(&w, 2, "b");
    world_give_wanted(&w);
    uint64_t both[2] = {2, 1}, held[4];
    world_do(&w, (struct ctrl_command){.op = CTRL_LEAVE, .n_gids = 2, .gids = both});
    for (uint32_t s = 0; s < 4; s++) {
        held[s] = world_at(&w, s)->holder;
        assert_int_not_equal(held[s], 0);
        assert_true(world_at(&w, s)->active);
        assert_int_equal(world_at(&w, s)->wanted, 0);
    }
    struct ctrl_join_group g[2];
    join_group(&g[0], 1, "a");
    join_group(&g[1], 2, "b");
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_JOIN, .n_groups = 2, .groups = g}).err, RGKV_OK);
    for (uint32_t s = 0; s < 4; s++)
        assert_int_equal(world_at(&w, s)->wanted, held[s]);
    world_release(&w);
}

/* ---- groups ---- */

static struct ctrl_command bind(const struct world *w, uint64_t gid, unsigned slot, uint64_t node)
{
    const struct ctrl_group *g = group(w, gid);
    struct ctrl_command k = {.op = CTRL_BIND, .gid = gid, .incarnation = g->incarnation, .member = g->members[slot].id,
                             .node = node};
    memcpy(k.addr, g->members[slot].addr, sizeof(k.addr));
    return k;
}

static void p1_a_slot_is_bound_once_and_a_group_founded_when_all_are(void **state)
{
    struct world w;
    two_groups(&w);
    assert_int_equal(world_do(&w, bind(&w, 1, 0, 70)).err, RGKV_OK);
    assert_int_equal(world_do(&w, bind(&w, 1, 0, 71)).err, RGKV_CONFLICT);
    assert_int_equal(world_do(&w, bind(&w, 1, 1, 70)).err, RGKV_CONFLICT);
    assert_int_equal(group(&w, 1)->members[0].node, 70);
    assert_int_equal(world_do(&w, bind(&w, 1, 1, 71)).err, RGKV_OK);
    assert_false(group(&w, 1)->founded);
    struct ctrl_command k = bind(&w, 1, 2, 72);
    k.incarnation++;
    assert_int_equal(world_do(&w, k).err, RGKV_STALE);
    k.incarnation--;
    k.addr[0] = 'x';
    assert_int_equal(world_do(&w, k).err, RGKV_STALE);
    k.addr[0] = 'c';
    k.member += 100;
    assert_int_equal(world_do(&w, k).err, RGKV_NOT_FOUND);
    k.member -= 100;
    k.node = 0;
    assert_int_equal(world_do(&w, k).err, RGKV_INVALID);
    k.node = 72;
    assert_int_equal(world_do(&w, k).err, RGKV_OK);
    assert_true(group(&w, 1)->founded);
    world_release(&w);
}

static void member_ids_are_never_used_again(void **state)
{
    struct world w;
    world_init(&w, 2);
    uint64_t last = 0;
    for (unsigned i = 0; i < 5; i++) {
        world_join(&w, 1, "a b");
        assert_true(group(&w, 1)->members[0].id > last);
        last = group(&w, 1)->members[1].id;
        world_leave(&w, 1);
        world_do(&w, (struct ctrl_command){.op = CTRL_RETIRE, .gid = 1, .incarnation = group(&w, 1)->incarnation});
        world_restart(&w);
    }
    world_release(&w);
}

static void p3_a_group_that_holds_something_is_revived_with_its_incarnation(void **state)
{
    struct world w;
    two_groups(&w);
    world_bind(&w, 1, 70);
    world_leave(&w, 1);
    assert_false(group(&w, 1)->in_config);
    struct ctrl_result r = world_join(&w, 1, "a b x");
    assert_int_equal(r.err, RGKV_BUSY);
    assert_string_equal(r.why, "group 1 left but still holds shards: join it with its old addresses, or wait");
    assert_int_equal(world_join(&w, 1, "a b").err, RGKV_BUSY);
    assert_int_equal(world_join(&w, 1, "c a b").err, RGKV_OK);
    assert_true(group(&w, 1)->in_config);
    assert_int_equal(group(&w, 1)->incarnation, 1);
    assert_int_equal(group(&w, 1)->members[0].node, 70);
    assert_int_equal(ctrl_view(w.c)->n_tombstones, 0);
    world_release(&w);
}

static void p3_a_group_that_holds_nothing_joins_as_a_new_incarnation(void **state)
{
    struct world w;
    two_groups(&w);
    world_bind(&w, 2, 70);
    world_leave(&w, 2);
    assert_int_equal(world_join(&w, 2, "d e f").config_num, 4);
    assert_int_equal(group(&w, 2)->incarnation, 4);
    assert_false(group(&w, 2)->founded);
    assert_int_equal(ctrl_view(w.c)->n_tombstones, 3);
    assert_int_equal(ctrl_view(w.c)->tombstones[0].incarnation, 2);
    world_release(&w);
}

static void p3_a_group_with_something_to_drop_is_still_known(void **state)
{
    struct world w;
    two_groups(&w);
    world_shard(&w, CTRL_PREPARE, 0, 1, 2);
    world_leave(&w, 1);
    world_shard(&w, CTRL_COMMIT, 0, 2, 0);
    struct ctrl_command retire = {.op = CTRL_RETIRE, .gid = 1, .incarnation = 1};
    assert_int_equal(world_do(&w, retire).err, RGKV_BUSY);
    assert_int_equal(world_join(&w, 1, "z").err, RGKV_BUSY);
    assert_int_equal(world_shard(&w, CTRL_DROPPED, 0, 2, 1).err, RGKV_OK);
    retire.incarnation = 2;
    assert_int_equal(world_do(&w, retire).err, RGKV_STALE);
    retire.incarnation = 1;
    assert_int_equal(world_do(&w, retire).err, RGKV_OK);
    assert_null(group(&w, 1));
    assert_int_equal(world_do(&w, retire).err, RGKV_NOT_FOUND);
    world_release(&w);
}

static void p3_an_aborted_destination_is_known_until_it_dropped_its_leftovers(void **state)
{
    struct world w;
    two_groups(&w);
    world_shard(&w, CTRL_PREPARE, 0, 1, 2);
    world_leave(&w, 2);
    struct ctrl_command retire = {.op = CTRL_RETIRE, .gid = 2, .incarnation = 2};
    assert_int_equal(world_do(&w, retire).err, RGKV_BUSY);
    world_shard(&w, CTRL_ABORT, 0, 2, 0);
    assert_int_equal(world_do(&w, retire).err, RGKV_BUSY);
    assert_int_equal(world_shard(&w, CTRL_DROPPED, 0, 3, 2).err, RGKV_OK);
    assert_int_equal(world_do(&w, retire).err, RGKV_OK);
    world_release(&w);
}

static void p4_bound_replicas_are_buried_by_tombstones_only(void **state)
{
    struct world w;
    two_groups(&w);
    struct ctrl_command k = bind(&w, 2, 1, 71);
    uint64_t member = k.member;
    world_do(&w, k);
    world_leave(&w, 2);
    struct ctrl_command retire = {.op = CTRL_RETIRE, .gid = 1, .incarnation = 1};
    assert_int_equal(world_do(&w, retire).err, RGKV_BUSY); /* in the cluster */
    retire.gid = retire.incarnation = 2;
    world_do(&w, retire);
    assert_int_equal(ctrl_view(w.c)->n_tombstones, 1); /* the two slots that no node took leave nothing */
    const struct ctrl_tombstone *t = ctrl_view(w.c)->tombstones;
    assert_true(t->gid == 2 && t->incarnation == 2 && t->member == member && t->node == 71);
    world_restart(&w);
    struct ctrl_command buried = {.op = CTRL_BURIED, .gid = 2, .incarnation = 3, .member = member};
    assert_int_equal(world_do(&w, buried).err, RGKV_NOT_FOUND);
    buried.incarnation = 2;
    assert_int_equal(world_do(&w, buried).err, RGKV_OK);
    assert_int_equal(ctrl_view(w.c)->n_tombstones, 0);
    world_restart(&w);
    assert_int_equal(ctrl_view(w.c)->n_tombstones, 0);
    world_release(&w);
}

/* ---- the machine as rows ---- */

/* Commands of all kinds, most of them sensible: what a busy and confused cluster would log. */
static void random_shard_command(const struct world *w, struct prng *p, struct ctrl_command *k)
{
    static const enum ctrl_op ops[] = {CTRL_PREPARE, CTRL_PREPARE, CTRL_COMMIT, CTRL_ACTIVE, CTRL_ABORT};
    k->op = ops[prng_below(p, ARRAY_LEN(ops))];
    k->shard = (uint32_t)prng_below(p, ctrl_view(w->c)->nshards);
    k->epoch = world_at(w, k->shard)->epoch + prng_chance(p, 1, 10);
    k->gid = world_at(w, k->shard)->wanted;
}

static void random_group_command(const struct world *w, struct prng *p, struct ctrl_command *k)
{
    const struct ctrl_view *v = ctrl_view(w->c);
    unsigned n;
    const struct ctrl_drop *d = ctrl_drops(w->c, &n);
    if (n && prng_chance(p, 1, 2)) {
        d += prng_below(p, n);
        *k = (struct ctrl_command){.op = CTRL_DROPPED, .gid = d->gid, .shard = d->shard, .epoch = d->epoch};
    } else if (v->n_tombstones && prng_chance(p, 1, 2)) {
        const struct ctrl_tombstone *t = &v->tombstones[prng_below(p, v->n_tombstones)];
        *k = (struct ctrl_command){.op = CTRL_BURIED, .gid = t->gid, .incarnation = t->incarnation, .member = t->member};
    } else if (v->n_groups) {
        const struct ctrl_group *g = &v->groups[prng_below(p, v->n_groups)];
        uint64_t node = prng_between(p, 1, 30); /* Compilers evaluate arguments in different orders. */
        *k = bind(w, g->gid, (unsigned)prng_below(p, g->n), node);
        static const enum ctrl_op ops[] = {CTRL_BIND, CTRL_BIND, CTRL_RETIRE, CTRL_ADDR};
        k->op = ops[prng_below(p, ARRAY_LEN(ops))];
        if (k->op == CTRL_ADDR)
            k->addr[0] = (char)prng_between(p, 'a', 'z');
    }
}

static struct ctrl_command random_command(const struct world *w, struct prng *p, struct ctrl_join_group *g, uint64_t *gids)
{
    struct ctrl_command k = {.op = CTRL_MOVE, .client = prng_between(p, 1, 3), .seq = prng_between(p, 1, 500)};
    gids[0] = prng_between(p, 1, 6);
    switch (prng_below(p, 10)) {
    case 0:
        join_group(g, gids[0], prng_chance(p, 1, 2) ? "a b c" : "b c d");
        k.op = CTRL_JOIN;
        k.n_groups = 1;
        k.groups = g;
        break;
    case 1:
        k.op = CTRL_LEAVE;
        k.n_gids = 1;
        k.gids = gids;
        break;
    case 2:
        k.shard = (uint32_t)prng_below(p, 7);
        k.gid = gids[0];
        break;
    case 3:
    case 4:
    case 5: random_group_command(w, p, &k); break;
    default: random_shard_command(w, p, &k); break;
    }
    return k;
}

static void same_state(const struct world *a, const struct world *b)
{
    struct buf x = {0}, y = {0};
    world_dump(a, &x);
    world_dump(b, &y);
    if (!bytes_eq(buf_bytes(&x), buf_bytes(&y)))
        printf("%.*s\n---\n%.*s\n", (int)x.len, (char *)x.data, (int)y.len, (char *)y.data);
    assert_true(bytes_eq(buf_bytes(&x), buf_bytes(&y)));
    buf_release(&x);
    buf_release(&y);
}

static void a_machine_reopened_at_any_point_is_the_same_and_goes_on_the_same(void **state)
{
    struct prng p;
    struct world w;
    prng_init(&p, 17);
    world_init(&w, 6);
    for (unsigned i = 0; i < 1500; i++) {
        struct ctrl_join_group g;
        uint64_t gid;
        struct ctrl_command k = random_command(&w, &p, &g, &gid);
        struct world reopened = {.table = array_table_copy(w.table), .index = w.index, .seq = w.seq};
        assert_int_equal(ctrl_open(reopened.table, &reopened.c), RGKV_OK);
        same_state(&w, &reopened);
        struct ctrl_result a = world_do(&w, k), b = world_do(&reopened, k);
        assert_memory_equal(&a.err, &b.err, sizeof(a.err));
        assert_string_equal(a.why, b.why);
        assert_int_equal(a.config_num, b.config_num);
        assert_int_equal(a.duplicate, b.duplicate);
        same_state(&w, &reopened);
        assert_true(array_table_eq(w.table, reopened.table));
        world_release(&reopened);
    }
    assert_true(ctrl_view(w.c)->config_num > 50);
    world_release(&w);
}

static void where_batches_end_leaves_no_trace(void **state)
{
    struct prng p, batches;
    struct world one, many;
    prng_init(&p, 4);
    prng_init(&batches, 5);
    world_init(&one, 6);
    world_init(&many, 6);
    for (unsigned i = 0; i < 3000; i++) {
        struct ctrl_join_group g;
        uint64_t gid;
        struct ctrl_command k = random_command(&one, &p, &g, &gid);
        world_do(&one, k);
        world_apply(&many, k);
        if (prng_chance(&batches, 1, 20)) {
            world_finish(&many);
            same_state(&one, &many);
            assert_true(array_table_eq(one.table, many.table));
        }
    }
    world_finish(&many);
    assert_true(array_table_eq(one.table, many.table));
    world_release(&one);
    world_release(&many);
}

static void an_unfinished_batch_is_not_in_the_table(void **state)
{
    struct world w;
    world_init(&w, 2);
    struct table *before = array_table_copy(w.table);
    struct ctrl_join_group g;
    join_group(&g, 1, "a");
    world_apply(&w, (struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = &g, .client = 1, .seq = 1});
    assert_true(array_table_eq(before, w.table));
    array_table_fail_writes(w.table, 1);
    assert_int_equal(ctrl_finish(w.c, bytes_str("x")), RGKV_IO);
    assert_true(array_table_eq(before, w.table));
    world_restart(&w);
    assert_int_equal(ctrl_view(w.c)->config_num, 0);
    table_free(before);
    world_release(&w);
}

static void only_what_changed_is_written(void **state)
{
    struct world w;
    world_init(&w, 4000);
    assert_int_equal(array_table_rows(w.table, 's'), 0);
    world_join(&w, 1, "a");
    assert_int_equal(array_table_rows(w.table, 's'), 0);
    world_give(&w, 3, 1);
    assert_int_equal(array_table_rows(w.table, 's'), 1);
    struct buf applied = {0};
    assert_int_equal(table_get(w.table, NULL, bytes_str(TABLE_APPLIED_KEY), &applied), RGKV_OK);
    assert_true(applied.len == sizeof(w.index) && memcmp(applied.data, &w.index, sizeof(w.index)) == 0);
    buf_release(&applied);
    world_release(&w);
}

static void a_damaged_row_is_damage_and_never_a_crash(void **state)
{
    struct world w;
    struct bytes key, value;
    struct prng p;
    prng_init(&p, 9);
    world_init(&w, 4);
    world_join(&w, 1, "a b c");
    world_join(&w, 2, "d");
    world_bind(&w, 1, 70);
    world_give(&w, 0, 1);
    world_give(&w, 0, 2);
    world_leave(&w, 1);
    unsigned refused = 0, taken = 0;
    for (unsigned i = 0; array_table_row(w.table, i, &key, &value); i++)
        for (unsigned run = 0; run < 60; run++) {
            struct table *t = array_table_copy(w.table);
            struct buf bad = {0};
            buf_put(&bad, value);
            if (run % 3 == 0 && bad.len)
                bad.len = prng_below(&p, bad.len);
            else if (run % 3 == 1)
                buf_put_u8(&bad, 0);
            else
                bad.data[prng_below(&p, bad.len)] ^= (uint8_t)prng_between(&p, 1, 255);
            array_table_put(t, key, buf_bytes(&bad));
            struct ctrl *c = NULL;
            enum rgkv_err err = ctrl_open(t, &c);
            assert_true(err == RGKV_OK || err == RGKV_DAMAGED);
            assert_true(err != RGKV_DAMAGED || c == NULL);
            bool opened_with = key.data[0] != 'c' && key.data[0] != 0xff;
            assert_true(!opened_with || run % 3 == 2 || err == RGKV_DAMAGED);
            refused += err != RGKV_OK;
            taken += err == RGKV_OK;
            ctrl_free(err ? NULL : c);
            table_free(t);
            buf_release(&bad);
        }
    assert_true(refused > 100 && taken > 100);
    world_release(&w);
}

/* Found by the fuzzer of rows: a snapshot of the controller with a row "g", group id, and one byte more. */
static void a_row_whose_key_is_longer_than_its_kind_is_damage(void **state)
{
    struct world w;
    struct bytes key, value;
    two_groups(&w);
    for (unsigned i = 0; array_table_row(w.table, i, &key, &value); i++) {
        struct table *t = array_table_copy(w.table);
        struct buf longer = {0};
        struct ctrl *c = NULL;
        buf_put(&longer, key);
        buf_put_u8(&longer, 0);
        array_table_put(t, buf_bytes(&longer), value);
        bool opened_with = memchr("gsdtr", key.data[0], 5);
        assert_int_equal(ctrl_open(t, &c), opened_with ? RGKV_DAMAGED : RGKV_OK);
        ctrl_free(c);
        table_free(t);
        buf_release(&longer);
    }
    world_release(&w);
}

static void views_and_configs_are_copied_whole(void **state)
{
    struct world w;
    two_groups(&w);
    struct ctrl_view copy;
    struct buf a = {0}, b = {0};
    ctrl_view_copy(ctrl_view(w.c), &copy);
    view_dump(ctrl_view(w.c), &a);
    world_leave(&w, 1);
    view_dump(&copy, &b);
    assert_true(bytes_eq(buf_bytes(&a), buf_bytes(&b)));
    ctrl_view_release(&copy);
    assert_null(copy.shards);
    buf_release(&a);
    buf_release(&b);
    world_release(&w);
}

static void a_brief_view_has_the_changed_shards_and_fits_no_other_history(void **state)
{
    struct ctrl_shard shards[] = {{.holder = 1}, {.holder = 1}, {.holder = 2}};
    struct ctrl_view newest = {.version = 5, .nshards = 3, .shards = shards}, delta = newest, own = {0}, none = {0};
    struct view_history h = {0};
    view_make_delta(&h, &delta, 4);
    assert_int_equal(delta.nshards, 3); /* a new leader does not know what version 4 had */
    assert_true(view_adopt(&own, &newest, &(struct view_changes){0}));

    shards[1].target = 2;
    newest.version++;
    delta = newest;
    struct view_changes changes = view_make_delta(&h, &delta, 5);
    assert_int_equal(delta.nshards, 1);
    assert_false(view_adopt(&none, &delta, &changes));
    own.shards[2].epoch++;
    assert_false(view_adopt(&own, &delta, &changes));
    assert_true(own.version == 5 && own.shards[1].target == 0);
    own.shards[2].epoch--;
    assert_true(view_adopt(&own, &delta, &changes));
    assert_true(own.version == 6 && own.nshards == 3 && own.shards[1].target == 2 && own.shards[2].holder == 2);
    ctrl_view_release(&own);
    view_history_release(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_move_goes_from_prepare_over_commit_to_active),
        cmocka_unit_test(p13_a_virgin_shard_may_go_elsewhere_until_commit),
        cmocka_unit_test(p14_an_abort_raises_the_epoch_and_waits_for_the_holder),
        cmocka_unit_test(p15_the_next_move_waits_for_active),
        cmocka_unit_test(p19_the_shards_of_an_abandoned_group_begin_without_a_holder_at_the_next_epoch),
        cmocka_unit_test(p19_what_is_on_its_way_to_an_abandoned_group_stays_where_it_is),
        cmocka_unit_test(p19_a_group_that_left_and_still_holds_can_be_abandoned_without_a_new_config),
        cmocka_unit_test(p17_a_command_of_another_epoch_or_phase_changes_nothing),
        cmocka_unit_test(nothing_is_prepared_to_a_group_that_left),
        cmocka_unit_test(p21_shards_of_the_last_group_that_leaves_stay_with_it_and_are_wanted_there_again),
        cmocka_unit_test(p1_a_slot_is_bound_once_and_a_group_founded_when_all_are),
        cmocka_unit_test(member_ids_are_never_used_again),
        cmocka_unit_test(p3_a_group_that_holds_something_is_revived_with_its_incarnation),
        cmocka_unit_test(p3_a_group_that_holds_nothing_joins_as_a_new_incarnation),
        cmocka_unit_test(p3_a_group_with_something_to_drop_is_still_known),
        cmocka_unit_test(p3_an_aborted_destination_is_known_until_it_dropped_its_leftovers),
        cmocka_unit_test(p4_bound_replicas_are_buried_by_tombstones_only),
        cmocka_unit_test(a_machine_reopened_at_any_point_is_the_same_and_goes_on_the_same),
        cmocka_unit_test(where_batches_end_leaves_no_trace),
        cmocka_unit_test(an_unfinished_batch_is_not_in_the_table),
        cmocka_unit_test(only_what_changed_is_written),
        cmocka_unit_test(a_damaged_row_is_damage_and_never_a_crash),
        cmocka_unit_test(a_row_whose_key_is_longer_than_its_kind_is_damage),
        cmocka_unit_test(views_and_configs_are_copied_whole),
        cmocka_unit_test(a_brief_view_has_the_changed_shards_and_fits_no_other_history),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
