/* The loop closed: machine and planner with groups that do what a view tells them, late, twice or not at all. While joins,
 * leaves, moves, deaths, lost commands and changes of the controller's leader go on, no shard is served twice and none loses a
 * write; once that stops, everything settles and what is over is forgotten. */
#include "tests/unit/unit.h"

#include "ctrl/plan/plan.h"
#include "ctrl/text/text.h"
#include "tests/unit/ctrl_world.h"

#include <stdio.h>
#include <stdlib.h>

#define NSHARDS 12u
#define GIDS 5u
#define VIEWS 6u
#define REPLICAS 16u
#define TICK 100000u

struct sim_shard {
    enum kv_shard_state state;
    uint64_t epoch, from, value, left; /* left: of the copy */
};
struct sim_replica { /* a group of one member */
    bool there;
    uint64_t gid, incarnation, member;
    struct sim_shard shards[NSHARDS];
};
struct sim_node {
    uint64_t id, seen, dead_until_us;
    char addr[ADDR_BYTES_MAX];
    struct sim_replica replicas[REPLICAS];
};
struct sim {
    struct world w;
    struct ctrl_plan *p;
    struct prng r;
    uint64_t now_us;
    struct sim_node nodes[GIDS];
    struct ctrl_view views[VIEWS]; /* the newest first */
    struct ctrl_command queue[4096];
    unsigned queued;
    uint64_t written[NSHARDS];     /* what was acknowledged */
    bool calm;
    unsigned commits, aborts, actives, buried;
};

static bool chance(struct sim *s, unsigned percent) { return prng_chance(&s->r, percent, 100); }

/* ---- groups, as the model of moves has them ---- */

static void shard_on_view(struct sim_shard *g, uint64_t me, const struct ctrl_shard *v)
{
    if (v->target == me) {
        if (v->epoch > g->epoch && v->holder != me)
            *g = (struct sim_shard){v->holder ? KV_IMPORTING : KV_PREPARED, v->epoch, v->holder, 0, 5};
    } else if (v->holder == me && v->target == 0) {
        bool activate = g->state == KV_PREPARED && g->epoch == v->epoch;
        bool thaw = (g->state == KV_FROZEN || g->state == KV_SERVING) && v->epoch > g->epoch;
        if (activate || thaw) {
            g->state = KV_SERVING;
            g->epoch = v->epoch;
        }
    } else if (v->holder != me) {
        bool drop = g->state == KV_FROZEN && v->epoch >= g->epoch;
        bool discard = (g->state == KV_IMPORTING || g->state == KV_PREPARED) && v->epoch > g->epoch;
        if (drop || discard)
            *g = (struct sim_shard){KV_NONE, MAX(v->epoch, g->epoch), 0, 0, 0};
    }
}

static struct sim_replica *replica_of(struct sim *s, uint64_t gid)
{
    const struct ctrl_group *g = ctrl_view_group(ctrl_view(s->w.c), gid);
    for (unsigned i = 0; g && i < GIDS; i++)
        for (unsigned k = 0; k < REPLICAS; k++) {
            struct sim_replica *r = &s->nodes[i].replicas[k];
            if (r->there && r->gid == gid && r->incarnation == g->incarnation)
                return s->nodes[i].dead_until_us > s->now_us ? NULL : r;
        }
    return NULL;
}

static void shard_import(struct sim *s, uint32_t shard, struct sim_shard *g)
{
    struct sim_replica *from = replica_of(s, g->from);
    if (!from)
        return;
    struct sim_shard *source = &from->shards[shard];
    if ((source->state == KV_SERVING || source->state == KV_FROZEN) && g->epoch > source->epoch) {
        source->state = KV_FROZEN;
        source->epoch = g->epoch;
    }
    if (source->state != KV_FROZEN || source->epoch != g->epoch)
        return;
    g->value = source->value;
    if (g->left && --g->left == 0)
        g->state = KV_PREPARED;
}

static void replica_step(struct sim *s, struct sim_replica *r)
{
    const struct ctrl_view *v = &s->views[s->calm ? 0 : prng_below(&s->r, VIEWS)];
    const struct ctrl_group *g = ctrl_view_group(v, r->gid);
    for (uint32_t i = 0; i < NSHARDS; i++) {
        struct sim_shard *shard = &r->shards[i];
        if (g && g->incarnation == r->incarnation && (s->calm || chance(s, 50)))
            shard_on_view(shard, r->gid, &v->shards[i]);
        if (shard->state == KV_IMPORTING && (s->calm || chance(s, 60)))
            shard_import(s, i, shard);
        if (shard->state == KV_SERVING && chance(s, 50))
            shard->value = ++s->written[i];
    }
}

static struct sim_replica *node_replica(struct sim_node *n, uint64_t gid, uint64_t incarnation)
{
    for (unsigned i = 0; i < REPLICAS; i++)
        if (n->replicas[i].there && n->replicas[i].gid == gid && n->replicas[i].incarnation == incarnation)
            return &n->replicas[i];
    return NULL;
}

static void node_create(struct sim_node *n, const struct ctrl_group *g)
{
    for (unsigned i = 0; i < REPLICAS; i++)
        if (!n->replicas[i].there) {
            n->replicas[i] = (struct sim_replica){.there = true, .gid = g->gid, .incarnation = g->incarnation,
                                                  .member = g->members[0].id};
            return;
        }
    fail();
}

static void node_on_view(struct sim *s, struct sim_node *n)
{
    const struct ctrl_view *v = &s->views[0];
    n->seen = v->version;
    for (unsigned i = 0; i < v->n_groups; i++)
        if (v->groups[i].founded && v->groups[i].members[0].node == n->id &&
            !node_replica(n, v->groups[i].gid, v->groups[i].incarnation))
            node_create(n, &v->groups[i]);
    for (unsigned i = 0; i < v->n_tombstones; i++) {
        const struct ctrl_tombstone *t = &v->tombstones[i];
        struct sim_replica *r = t->node == n->id ? node_replica(n, t->gid, t->incarnation) : NULL;
        if (r && r->member == t->member)
            r->there = false;
    }
}

static void node_report(struct sim *s, struct sim_node *n)
{
    static struct ctrl_report_shard shards[REPLICAS][NSHARDS];
    struct ctrl_report_replica replicas[REPLICAS] = {0};
    struct ctrl_report report = {.node = n->id, .view = n->seen, .replicas = replicas, .format = FORMAT_FLOOR};
    memcpy(report.addr, n->addr, sizeof(report.addr));
    for (unsigned i = 0; i < REPLICAS; i++) {
        const struct sim_replica *r = &n->replicas[i];
        if (!r->there)
            continue;
        struct ctrl_report_replica *to = &replicas[report.n_replicas];
        *to = (struct ctrl_report_replica){.gid = r->gid, .incarnation = r->incarnation, .member = r->member, .leader = true,
                                           .term = 1, .shards = shards[report.n_replicas++]};
        for (uint32_t k = 0; k < NSHARDS; k++)
            if (r->shards[k].state != KV_NONE)
                shards[to - replicas][to->n_shards++] =
                    (struct ctrl_report_shard){k, r->shards[k].state, r->shards[k].epoch, r->shards[k].left, 0};
    }
    ctrl_plan_report(s->p, &report, s->now_us);
}

static void nodes_step(struct sim *s)
{
    for (unsigned i = 0; i < GIDS; i++) {
        struct sim_node *n = &s->nodes[i];
        if (!s->calm && chance(s, 1))
            n->dead_until_us = s->now_us + prng_between(&s->r, 1, 200) * TICK;
        if (n->dead_until_us > s->now_us)
            continue;
        if (s->calm || chance(s, 50))
            node_on_view(s, n);
        for (unsigned k = 0; k < REPLICAS; k++)
            if (n->replicas[k].there)
                replica_step(s, &n->replicas[k]);
        if (s->calm || chance(s, 30))
            node_report(s, n);
    }
}

/* ---- the controller ---- */

static void views_follow(struct sim *s)
{
    if (s->views[0].version == ctrl_view(s->w.c)->version)
        return;
    ctrl_view_release(&s->views[VIEWS - 1]);
    memmove(&s->views[1], &s->views[0], (VIEWS - 1) * sizeof(*s->views));
    ctrl_view_copy(ctrl_view(s->w.c), &s->views[0]);
}

static void apply_one(struct sim *s, const struct ctrl_command *k)
{
    bool ok = world_do(&s->w, *k).err == RGKV_OK;
    s->commits += ok && k->op == CTRL_COMMIT;
    s->aborts += ok && k->op == CTRL_ABORT;
    s->actives += ok && k->op == CTRL_ACTIVE;
    s->buried += ok && k->op == CTRL_BURIED;
    views_follow(s);
}

/* In a random order, some not at all, some twice. */
static void apply_queue(struct sim *s)
{
    while (s->queued && (s->calm || chance(s, 60))) {
        unsigned at = s->calm ? 0 : (unsigned)prng_below(&s->r, s->queued);
        struct ctrl_command k = s->queue[at];
        if (s->calm || !chance(s, 10))
            apply_one(s, &k);
        if (!s->calm && chance(s, 20))
            continue;
        memmove(&s->queue[at], &s->queue[at + 1], (--s->queued - at) * sizeof(*s->queue));
    }
}

static void plan_step(struct sim *s)
{
    if (!s->calm && chance(s, 1)) {
        ctrl_plan_free(s->p);
        s->p = ctrl_plan_new(s->now_us);
    }
    if (!s->calm && chance(s, 1))
        world_restart(&s->w);
    struct ctrl_command out[32];
    unsigned n = ctrl_plan_next(s->p, s->w.c, s->now_us, out, ARRAY_LEN(out));
    for (unsigned i = 0; i < n && s->queued < ARRAY_LEN(s->queue); i++)
        s->queue[s->queued++] = out[i];
    apply_queue(s);
}

static void administer(struct sim *s)
{
    uint64_t gid = prng_between(&s->r, 1, GIDS);
    switch (prng_below(&s->r, 3)) {
    case 0: world_join(&s->w, gid, s->nodes[gid - 1].addr); break;
    case 1: world_leave(&s->w, gid); break;
    default: world_move(&s->w, (uint32_t)prng_below(&s->r, NSHARDS), gid); break;
    }
    views_follow(s);
}

/* ---- what must hold ---- */

static void check_shard(struct sim *s, uint32_t shard)
{
    unsigned serving = 0;
    for (unsigned i = 0; i < GIDS; i++)
        for (unsigned k = 0; k < REPLICAS; k++) {
            const struct sim_replica *r = &s->nodes[i].replicas[k];
            if (!r->there || r->shards[shard].state != KV_SERVING)
                continue;
            serving++;
            assert_int_equal(r->shards[shard].value, s->written[shard]);
        }
    assert_true(serving <= 1);
}

/* The holder's data is there, whole, and its replica was not buried. */
static void check_holder(struct sim *s, uint32_t shard)
{
    const struct ctrl_view *v = ctrl_view(s->w.c);
    uint64_t holder = v->shards[shard].holder;
    if (!holder)
        return;
    const struct ctrl_group *g = ctrl_view_group(v, holder);
    assert_non_null(g);
    struct sim_replica *r = node_replica(&s->nodes[holder - 1], holder, g->incarnation);
    assert_non_null(r);
    assert_true(r->shards[shard].state >= KV_PREPARED);
    assert_int_equal(r->shards[shard].value, s->written[shard]);
}

static void sim_tick(struct sim *s)
{
    s->now_us += TICK;
    nodes_step(s);
    plan_step(s);
    for (uint32_t i = 0; i < NSHARDS; i++) {
        check_shard(s, i);
        check_holder(s, i);
    }
}

static bool all_over(const struct sim *s)
{
    const struct ctrl_view *v = ctrl_view(s->w.c);
    unsigned drops;
    ctrl_drops(s->w.c, &drops);
    if (!ctrl_settled(v) || drops || v->n_tombstones)
        return false;
    for (unsigned i = 0; i < v->n_groups; i++)
        if (!v->groups[i].in_config)
            return false;
    return true;
}

static void show(struct sim *s)
{
    struct buf text = {0};
    world_dump(&s->w, &text);
    ctrl_print_moves(ctrl_view(s->w.c), s->p, s->now_us, &text);
    ctrl_print_status(ctrl_view(s->w.c), s->p, s->now_us, &text);
    printf("%.*s\n", (int)text.len, (char *)text.data);
    buf_release(&text);
}

static void sim_settle(struct sim *s)
{
    s->calm = true;
    s->queued = 0;
    for (unsigned i = 0; i < GIDS; i++)
        s->nodes[i].dead_until_us = 0;
    unsigned ticks = 0;
    while (!all_over(s) && ticks++ < 1000)
        sim_tick(s);
    if (!all_over(s))
        show(s);
    assert_true(all_over(s));
    for (uint32_t i = 0; i < NSHARDS; i++)
        assert_int_equal(world_at(&s->w, i)->holder, world_at(&s->w, i)->wanted);
}

static void sim_init(struct sim *s, uint64_t seed)
{
    memset(s, 0, sizeof(*s));
    prng_init(&s->r, seed);
    world_init(&s->w, NSHARDS);
    assert_int_equal(world_do(&s->w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_FLOOR}).err, RGKV_OK);
    s->now_us = 5000000;
    s->p = ctrl_plan_new(s->now_us);
    for (unsigned i = 0; i < VIEWS; i++)
        ctrl_view_copy(ctrl_view(s->w.c), &s->views[i]);
    for (unsigned i = 0; i < GIDS; i++) {
        s->nodes[i].id = (i + 1) * 16;
        snprintf(s->nodes[i].addr, sizeof(s->nodes[i].addr), "g%u:1", i + 1);
    }
}

static void sim_release(struct sim *s)
{
    for (unsigned i = 0; i < VIEWS; i++)
        ctrl_view_release(&s->views[i]);
    ctrl_plan_free(s->p);
    world_release(&s->w);
}

static void B33_no_write_is_lost_and_all_settles_under_random_joins_leaves_and_deaths(void **state)
{
    static struct sim s;
    const char *seeds = getenv("SEEDS");
    unsigned commits = 0, aborts = 0, buried = 0, n = seeds ? (unsigned)atoi(seeds) : 40;
    for (uint64_t seed = 1; seed <= n; seed++) {
        sim_init(&s, seed);
        for (unsigned tick = 0; tick < 1500; tick++) {
            if (chance(&s, 4))
                administer(&s);
            sim_tick(&s);
        }
        world_join(&s.w, 1, s.nodes[0].addr);
        world_join(&s.w, 2, s.nodes[1].addr);
        views_follow(&s);
        sim_settle(&s);
        commits += s.commits;
        aborts += s.aborts;
        buried += s.buried;
        sim_release(&s);
    }
    print_message("%u seeds: %u commits, %u aborts, %u buried\n", n, commits, aborts, buried);
    assert_true(commits > 10 * n && aborts > n && buried > n);
}

/* 100 and 102 of the scenario S13 are 1 and 3 here: 1 is dead for ever, 1 and 3 leave. */
static void s13_shards_of_the_living_arrive_while_the_dead_ones_wait(void **state)
{
    static struct sim s;
    sim_init(&s, 1);
    for (uint64_t gid = 1; gid <= 3; gid++)
        world_join(&s.w, gid, s.nodes[gid - 1].addr);
    views_follow(&s);
    sim_settle(&s);
    uint64_t leavers[2] = {1, 3};
    s.nodes[0].dead_until_us = UINT64_MAX;
    world_do(&s.w, (struct ctrl_command){.op = CTRL_LEAVE, .n_gids = 2, .gids = leavers});
    views_follow(&s);
    for (unsigned tick = 0; tick < 300; tick++)
        sim_tick(&s);
    for (uint32_t i = 0; i < NSHARDS; i++) {
        const struct ctrl_shard *shard = world_at(&s.w, i);
        assert_int_equal(shard->wanted, 2);
        assert_true(shard->holder == 1 || (shard->holder == 2 && shard->active));
    }
    assert_null(ctrl_view_group(ctrl_view(s.w.c), 3)); /* gave all, dropped all, buried */
    sim_settle(&s);                                    /* it is back: it hands over what it has */
    assert_null(ctrl_view_group(ctrl_view(s.w.c), 1));
    sim_release(&s);
}

/* A destination that dies with moves on the way delays only them. */
static void a_dead_destination_does_not_block_later_configs(void **state)
{
    static struct sim s;
    sim_init(&s, 2);
    world_join(&s.w, 1, s.nodes[0].addr);
    views_follow(&s);
    sim_settle(&s);
    world_join(&s.w, 2, s.nodes[1].addr);
    views_follow(&s);
    for (unsigned tick = 0; ctrl_view_group(ctrl_view(s.w.c), 2) && s.aborts == 0 && tick < 10; tick++)
        sim_tick(&s);
    s.nodes[1].dead_until_us = UINT64_MAX;
    world_join(&s.w, 3, s.nodes[2].addr);
    views_follow(&s);
    for (unsigned tick = 0; tick < 300; tick++)
        sim_tick(&s);
    for (uint32_t i = 0; i < NSHARDS; i++)
        if (world_at(&s.w, i)->wanted == 3)
            assert_true(world_at(&s.w, i)->holder == 3 || world_at(&s.w, i)->holder == 2);
    sim_settle(&s);
    sim_release(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(B33_no_write_is_lost_and_all_settles_under_random_joins_leaves_and_deaths),
        cmocka_unit_test(s13_shards_of_the_living_arrive_while_the_dead_ones_wait),
        cmocka_unit_test(a_dead_destination_does_not_block_later_configs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
