/* Random readers: three with caches, and one without. All of them change the tree. */
#include "tests/sim/caching/model.h"

#define TINY_CACHE_BYTES 3000u
#define READ_GAP_US 12000u
#define POLL_GAP_US 1000u
#define READS_MAX 3u     /* In flight, of one reader. */
#define BESIDE_MAX 3u    /* The changes that a reader sends beside another one. */
#define TREE_CHANGES 18u /* With those that build it. */
#define OUTAGE_GAP_US 2000000u
#define OUTAGE_US 2500000u
#define CALM_US 8000000u
#define END_US 30000000u

static uint64_t draw(struct sim *s, uint64_t below) { return prng_below(&s->readers->prng, below); }

void caching_give_cache(struct sim *s, struct sim_caller *c)
{
    static const uint64_t sizes[] = {0, TINY_CACHE_BYTES, LARGE_CACHE_BYTES, LARGE_CACHE_BYTES};
    struct cache_options options = {.bytes_max = sizes[sim_below(s, "cache bytes", c->index, ARRAY_LEN(sizes))]};
    client_cache_set(c->client, &options, s->now_us);
    caller_draw_local_machines(s, c);
}

void readers_new(struct sim *s)
{
    s->readers = mem_zalloc(sizeof(*s->readers));
    s->readers->calm_us = UINT64_MAX;
    s->readers->prng = sim_stream(s, "readers", 0);
    tree_new(s);
}

void readers_free(struct sim_readers *all)
{
    if (!all)
        return;
    for (unsigned i = 0; i < all->n; i++)
        reader_release(&all->readers[i]);
    for (struct tree *t; (t = all->trees);) {
        all->trees = t->next;
        tree_free(t);
    }
    for (uint64_t i = 0; i < all->n_changes; i++)
        mem_free(all->changes[i]);
    mem_free(all->changes);
    mem_free(all);
}

static void event_later(struct sim *s, uint64_t delay_us, enum readers_event what, unsigned reader)
{
    sim_at(s, delay_us,
           (struct sim_event){.kind = SIM_READERS, .who = SIM_MACHINES_MAX, .replica = what, .from = reader});
}

/* ---- reads and changes ---- */

static const struct edit building[] = {{KV_MKDIR, PATH_A}, {KV_MKDIR, PATH_B},
                                       {KV_MKDIR, PATH_S}, {KV_PUT, PATH_AX, .is_image = true},
                                       {KV_PUT, PATH_SX},  {KV_PUT, PATH_BX},
                                       {KV_PUT, PATH_BP},  {KV_PUT, PATH_BQ},
                                       {KV_PUT, PATH_BR},  {KV_PUT, PATH_X}};

/* Prefers the parts of an image, because most local reads are theirs. */
static struct query *draw_query(struct sim *s, struct tree *t)
{
    struct query *q = &t->queries[draw(s, t->n_queries)];
    for (unsigned i = 0; i < 4 && !q->offset; i++)
        q = &t->queries[draw(s, t->n_queries)];
    return q;
}

/* A reader begins each tree with a scan of b, as grep does it: a listing, and then each file. NULL: that is over. */
static struct query *scan_query(struct sim_reader *r, struct tree *t)
{
    static const enum path steps[] = {PATH_B, PATH_BR, PATH_BP, PATH_BX, PATH_BQ};
    unsigned *n_steps = &t->scan_steps[r->index];
    if (*n_steps == ARRAY_LEN(steps))
        return NULL;
    struct query *q = t->queries;
    while (q->path != steps[*n_steps] || (q->op != KV_LIST && q->op != KV_GET))
        q++;
    *n_steps += !r->n_reads;
    return q;
}

/* A tree that is being built is not read, so that its inodes get leases afterwards. */
static void read_something(struct sim_reader *r)
{
    struct sim *s = r->sim;
    struct tree *t = s->readers->trees;
    if (s->readers->tree_changes <= ARRAY_LEN(building) || draw(s, 16) == 0)
        t = t->next;
    if (!t || r->n_reads >= READS_MAX || !client_view(r->caller->client))
        return;
    struct query *q = scan_query(r, t);
    if (!q && draw(s, 64) == 0)
        reader_list_root(r);
    reader_read(r, q ? q : draw_query(s, t));
}

static enum path draw_file(struct sim *s) { return PATH_FIRST_FILE + (enum path)draw(s, PATHS - PATH_FIRST_FILE); }

static struct edit draw_edit(struct sim *s, struct tree *t)
{
    static const enum kv_op of_files[] = {KV_PUT,       KV_PUT,          KV_APPEND,   KV_PATCH,     KV_SETATTR,
                                          KV_XATTR_SET, KV_XATTR_REMOVE, KV_DELETE,   KV_SYMLINK,   KV_RENAME,
                                          KV_RENAME,    KV_RENAME,       KV_EXCHANGE, KV_HARD_LINK, KV_HARD_LINK};
    static const enum kv_op of_dirs[] = {KV_MKDIR, KV_RMDIR, KV_RENAME, KV_RENAME, KV_SETATTR, KV_XATTR_SET};
    const struct query *known = draw_query(s, t);
    struct edit e = {.op = of_files[draw(s, ARRAY_LEN(of_files))]};
    e.path = draw_file(s);
    e.to = draw_file(s);
    if (draw(s, 6) == 0) {
        e.op = of_dirs[draw(s, ARRAY_LEN(of_dirs))];
        e.path = draw(s, 2) ? PATH_S : PATH_T;
        e.to = e.path == PATH_S ? PATH_T : PATH_S;
    } else if (known->offset && draw(s, 2)) {
        e = (struct edit){KV_PATCH, known->path, .ino = known->ino, .offset = known->offset};
    } else if (e.op == KV_HARD_LINK || e.op == KV_EXCHANGE) {
        e.path = draw(s, 2) ? PATH_AX : PATH_SX;
        e.to = draw(s, 2) ? PATH_AY : PATH_AX;
    } else if (known->ino && (e.op <= KV_PATCH || e.op == KV_SETATTR || e.op == KV_XATTR_SET)) {
        e.path = known->path;
        e.ino = known->ino;
    }
    e.numbers_dir = draw(s, 4);
    e.timeout_us = draw(s, 3) ? 0 : 1 + draw(s, draw(s, 2) ? 5000 : 2000000);
    return e;
}

static struct edit draw_edit_in_b(struct sim *s)
{
    static const enum kv_op ops[] = {KV_PUT, KV_PUT, KV_DELETE, KV_DELETE, KV_RENAME};
    struct edit e = {.op = ops[draw(s, ARRAY_LEN(ops))], .numbers_dir = true};
    e.path = PATH_BX + (enum path)draw(s, PATH_BR - PATH_BX + 1);
    e.to = PATH_BX + (enum path)draw(s, PATH_BR - PATH_BX + 1);
    return e;
}

static bool may_change(const struct sim_reader *r)
{
    return outage_is_running(r->sim, r->caller) && r->n_changes < 2 && client_view(r->caller->client);
}

/* Returns the time until the next change. */
static uint64_t change_something(struct sim *s)
{
    struct sim_readers *all = s->readers;
    struct sim_reader *r = &all->readers[draw(s, all->n)];
    if (all->tree_changes == TREE_CHANGES) {
        tree_new(s);
        all->tree_changes = 0;
    }
    bool builds = all->tree_changes < ARRAY_LEN(building);
    if (!may_change(r) || (builds && all->tree_changes > PATH_B && !all->trees->dir_inos[PATH_A] && draw(s, 8)))
        return all->change_gap_us / 4;
    struct edit edit = builds ? building[all->tree_changes] : draw_edit(s, all->trees);
    reader_change(r, all->trees, edit);
    for (unsigned i = 0; edit.offset && i < BESIDE_MAX && draw(s, 2); i++) { /* As a guest writes its disk. */
        edit.offset = part_offset(draw(s, IMAGE_PARTS));
        reader_change(r, all->trees, edit);
    }
    /* As several threads of a program work in one directory. */
    for (unsigned i = 0; !builds && path_is_in_b(edit.path) && i < BESIDE_MAX && draw(s, 2); i++)
        reader_change(r, all->trees, draw_edit_in_b(s));
    all->tree_changes++;
    return builds ? 2 * READ_GAP_US : draw(s, all->change_gap_us);
}

/* ---- outages ---- */

static void outage(struct sim *s)
{
    struct sim_reader *r = &s->readers->readers[draw(s, s->readers->n)];
    uint32_t machines = outage_draw_machines(s, &s->readers->prng);
    uint64_t us = 1 + draw(s, OUTAGE_US), choice = draw(s, 16);
    if (!outage_is_running(s, r->caller))
        return;
    if (choice == 0 && r->index > 0) {
        outage_kill(s, r->caller);
    } else if (choice == 1) { /* A remount. */
        client_cache_set(r->caller->client, &(struct cache_options){0}, s->now_us);
        client_cache_set(r->caller->client, &r->options, s->now_us);
        caller_drain(s, r->caller);
    } else if (choice < 5) {
        outage_freeze(s, r->caller, us);
    } else if (choice < 8) {
        outage_hold_frames(s, r->caller, machines, us);
    } else {
        outage_cut(s, r->caller, draw(s, 3) ? machines : 0, machines);
        event_later(s, us, EVENT_RECONNECT, r->index);
    }
}

static void watch_cluster(struct sim *s)
{
    struct sim_readers *all = s->readers;
    if (all->disturbances_seen != sim_disturbances(s))
        all->calm_us = MAX(all->calm_us, s->now_us);
    all->disturbances_seen = sim_disturbances(s);
}

void readers_event(struct sim *s, const struct sim_event *e)
{
    struct sim_readers *all = s->readers;
    struct sim_reader *r = s->callers[e->who - SIM_MACHINES_MAX].reader;
    watch_cluster(s);
    if (e->replica == EVENT_RECALLED && r->recalls) {
        reader_recalled(r);
    } else if (e->replica == EVENT_RECONNECT) {
        outage_cut(s, all->readers[e->from].caller, 0, 0);
    } else if (e->replica == EVENT_POLL && r->polled) {
        if (r->n_reads < READS_MAX)
            reader_read(r, r->polled);
        reader_later(r, 1 + draw(s, POLL_GAP_US), EVENT_POLL);
    } else if (e->replica == EVENT_READ && all->working) {
        read_something(r);
        reader_later(r, draw(s, r->options.bytes_max ? READ_GAP_US : 8 * READ_GAP_US), EVENT_READ);
    } else if (e->replica == EVENT_CHANGE && all->working) {
        event_later(s, change_something(s), EVENT_CHANGE, 0);
    } else if (e->replica == EVENT_OUTAGE && all->outages_on) {
        outage(s);
        event_later(s, draw(s, OUTAGE_GAP_US), EVENT_OUTAGE, 0);
    }
}

/* ---- the phases ---- */

void readers_begin(struct sim *s)
{
    readers_new(s);
    struct sim_readers *all = s->readers;
    all->working = all->outages_on = true;
    all->change_gap_us = UINT64_C(300000) << draw(s, 3);
    for (unsigned i = 0; i < READERS_MAX; i++) {
        struct cache_options options = {.bytes_max = draw(s, 8) ? LARGE_CACHE_BYTES : TINY_CACHE_BYTES};
        options.kernel = draw(s, 3) == 0;
        struct sim_reader *r = reader_new(s, i == READERS_MAX - 1 ? (struct cache_options){0} : options);
        caller_draw_local_machines(s, r->caller);
        r->recall_us = draw(s, 4) ? 2000 : 1500000;
        caller_drain(s, r->caller);
        reader_later(r, 0, EVENT_READ);
    }
    event_later(s, 0, EVENT_CHANGE, 0);
    event_later(s, draw(s, OUTAGE_GAP_US), EVENT_OUTAGE, 0);
}

void readers_run_calm(struct sim *s)
{
    s->readers->calm_us = s->now_us;
    sim_until(s, s->now_us + CALM_US, NULL);
    s->readers->calm_us = UINT64_MAX; /* The last moves follow. */
}

static bool requests_have_ended(struct sim *s)
{
    for (const struct sim_reader *r = s->readers->readers; r < s->readers->readers + s->readers->n; r++)
        if (!r->caller->outage.dead && (r->n_changes || r->n_reads || !outage_is_over_since(r->caller, s->now_us)))
            return false;
    return true;
}

static bool caches_are_idle(struct sim *s)
{
    for (const struct sim_reader *r = s->readers->readers; r < s->readers->readers + s->readers->n; r++)
        if (!r->caller->outage.dead && !client_cache_is_idle(r->caller->client))
            return false;
    return true;
}

void readers_end(struct sim *s)
{
    struct sim_readers *all = s->readers;
    all->working = all->outages_on = false;
    for (unsigned i = 0; i < all->n; i++)
        all->readers[i].polled = NULL;
    if (!sim_until(s, s->now_us + END_US, requests_have_ended))
        sim_fail(s, "caching: the requests of a reader do not end");
    for (struct sim_reader *r = all->readers; r < all->readers + all->n && !s->failed; r++) {
        client_cache_set(r->caller->client, &(struct cache_options){0}, s->now_us);
        caller_drain(s, r->caller);
    }
    if (!sim_until(s, s->now_us + END_US, caches_are_idle))
        sim_fail(s, "caching: a reader cannot give its leases back");
}
