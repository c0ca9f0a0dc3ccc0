/* Directed runs with a reader that has a file in its cache and reads it all the time. A writer changes the file at the
 * worst moment, and an observer reads it. Neither of these two caches. The history of answers.c judges every answer. */
#include "tests/sim/bed.h"
#include "tests/sim/caching/model.h"

#include <limits.h>

#include "store/table_mem.h"

#define FIRST_GROUP 100u
#define SECOND_GROUP 101u
#define SILENT_READER_MS 2000u /* The longest delay of a change. */
#define PROMPT_MS 100u
#define SECOND_US 1000000u

static const struct edit PUT = {KV_PUT, PATH_AX};

struct cast {
    struct sim_reader *reader, *writer, *observer;
    struct tree *tree;
    struct query *stat, *get; /* Of PATH_AX. */
    uint64_t gid;             /* Its group, and the machine of that group's leader. */
    unsigned leader;
};

/* ---- steps, which do nothing after a failure ---- */

static void await_changes(struct sim_reader *r, uint64_t ms)
{
    struct sim *s = r->sim;
    for (uint64_t end_us = s->now_us + ms * 1000; !s->failed && r->n_changes && s->now_us < end_us;)
        pass(s, 1);
    if (r->n_changes)
        sim_fail(s, "a change takes more than %llu ms", (unsigned long long)ms);
}

static void change(const struct cast *c, struct sim_reader *r, struct edit edit, uint64_t ms)
{
    if (r->sim->failed)
        return;
    reader_change(r, c->tree, edit);
    await_changes(r, ms);
    check(r->sim, !r->change_err, "the change succeeds");
}

static void poll_begin(struct sim_reader *r, struct query *q)
{
    r->polled = q;
    reader_later(r, 0, EVENT_POLL);
}

static struct query *query_of(struct tree *t, enum kv_op op, enum path path)
{
    struct query *q = t->queries;
    while (q->op != op || q->path != path)
        q++;
    return q;
}

static struct cast begin_cold(struct sim *s, bool kernel)
{
    join(s, GIDS(FIRST_GROUP, SECOND_GROUP));
    settled(s);
    readers_new(s);
    struct cast c = {.tree = s->readers->trees};
    c.reader = reader_new(s, (struct cache_options){LARGE_CACHE_BYTES, kernel});
    c.writer = reader_new(s, (struct cache_options){0});
    c.observer = reader_new(s, (struct cache_options){0});
    c.stat = query_of(c.tree, KV_STAT, PATH_AX);
    c.get = query_of(c.tree, KV_GET, PATH_AX);
    change(&c, c.writer, (struct edit){KV_MKDIR, PATH_A}, 5000);
    change(&c, c.writer, PUT, PROMPT_MS);
    c.gid = shards_at(s, FIRST_GROUP) >> c.stat->shard & 1 ? FIRST_GROUP : SECOND_GROUP;
    pass(s, 1000);
    c.leader = leader_machine(s, c.gid);
    check(s, c.leader != UINT_MAX, "the group has a leader");
    c.leader = s->failed ? 0 : c.leader;
    return c;
}

static void check_warm(const struct cast *c)
{
    struct sim *s = c->reader->sim;
    uint64_t hits = c->reader->hits;
    pass(s, 20);
    check(s, c->reader->hits > hits, "the reader's answers come from its cache");
}

static uint64_t renewals(const struct sim_reader *r)
{
    struct cache_stats stats;
    client_cache_stats(r->caller->client, &stats);
    return stats.renewals;
}

static void await_renewal(const struct sim_reader *r)
{
    for (uint64_t before = renewals(r), ms = 0; ms < 1000 && renewals(r) == before; ms++)
        pass(r->sim, 1);
}

/* The reader's lease has just been renewed, so it lasts longest. */
static struct cast begin(struct sim *s, bool kernel)
{
    struct cast c = begin_cold(s, kernel);
    poll_begin(c.reader, c.stat);
    pass(s, 500 + draw(s, 2000));
    poll_begin(c.observer, c.stat);
    await_renewal(c.reader);
    check_warm(&c);
    return c;
}

static void cut_off(const struct cast *c) { outage_cut(c->reader->sim, c->reader->caller, ALL_MACHINES, ALL_MACHINES); }

static void end(const struct cast *c)
{
    struct sim *s = c->reader->sim;
    pass(s, 1000);
    s->bed->late.passes = NULL;
    network_heal(s);
    outage_cut(s, c->reader->caller, 0, 0);
    pass(s, 1500);
    readers_end(s);
}

/* ---- recalls ---- */

static void healthy_reader(struct sim *s)
{
    struct cast c = begin(s, draw(s, 2));
    change(&c, c.writer, PUT, PROMPT_MS);
    readers_end(s);
    pass(s, 200);
    machine_kill(s, &s->machines[c.leader]);
    change(&c, c.writer, PUT, 700); /* No leader waits for a reader that has given its leases back. */
}

static void silent_reader(struct sim *s)
{
    struct cast c = begin(s, draw(s, 2));
    cut_off(&c);
    change(&c, c.writer, PUT, SILENT_READER_MS);
    change(&c, c.writer, PUT, PROMPT_MS);
    end(&c);
}

/* The reader goes on renewing, but does not acknowledge the recall. */
static void blocked_kernel(struct sim *s)
{
    struct cast c = begin(s, true);
    c.reader->recall_us = 100 * SECOND_US;
    change(&c, c.writer, PUT, SILENT_READER_MS);
    pass(s, 1000);
    c.reader->recall_us = 1;
    while (!s->failed && c.reader->recalls)
        reader_recalled(c.reader);
    end(&c);
}

/* ---- leaders and moves ---- */

static void new_leader(struct sim *s)
{
    struct cast c = begin(s, draw(s, 2));
    cut_off(&c);
    machine_kill(s, &s->machines[c.leader]);
    change(&c, c.writer, PUT, 1000 + SILENT_READER_MS);
    end(&c);
}

static void new_group(struct sim *s)
{
    struct cast c = begin(s, draw(s, 2));
    cut_off(&c);
    move(s, c.stat->shard, c.gid == FIRST_GROUP ? SECOND_GROUP : FIRST_GROUP);
    settled(s);
    change(&c, c.writer, PUT, SILENT_READER_MS);
    end(&c);
}

static void isolate_leader(const struct cast *c)
{
    struct sim *s = c->reader->sim;
    for (unsigned i = 0; i < s->n_machines; i++)
        s->network.cut[i][c->leader] = s->network.cut[c->leader][i] = i != c->leader;
}

static void deposed_during_recall(struct sim *s)
{
    struct cast c = begin(s, false);
    cut_off(&c);
    const struct access *put = reader_change(c.writer, c.tree, PUT);
    pass(s, 20);
    check(s, put->revisions[c.stat->shard] && c.writer->n_changes, "the change is applied, and its reply is held");
    isolate_leader(&c);
    await_changes(c.writer, 5000);
    end(&c);
}

/* The others take the leader for dead and replace it at once. It gets a renewal before it notices. */
static void deposed_and_renewing(struct sim *s)
{
    struct cast c = begin(s, false);
    pass(s, 280);
    outage_cut(s, c.reader->caller, ~(1u << c.leader), ~(1u << c.leader));
    machine_seems_ended(s, &s->machines[c.leader]);
    isolate_leader(&c);
    await_renewal(c.reader);
    pass(s, 10);
    cut_off(&c);
    change(&c, c.writer, PUT, 3000);
    end(&c);
}

/* ---- late frames ---- */

static bool is_of_reader(const struct sim *s, unsigned entity)
{
    return entity == SIM_MACHINES_MAX + s->readers->readers[0].caller->index;
}

static bool keep(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct bed_late *late = &s->bed->late;
    p->refs++;
    *late = (struct bed_late){.parcel = p, .from = from, .to = to};
    return false;
}

static bool reply_with_contents_is_kept(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    bool matches = is_of_reader(s, to) && p->msg.kind == MSG_KV_REPLY && p->msg.kv_reply.facts.len;
    return !matches || keep(s, from, to, p);
}

static bool put_is_kept(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    bool matches = is_of_reader(s, from) && p->msg.kind == MSG_KV_REQUEST && p->msg.kv_request.request.op == KV_PUT;
    return !matches || keep(s, from, to, p);
}

static void deliver_kept(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    check(s, late->parcel, "a frame was kept");
    if (!s->failed)
        sim_at(s, 1,
               (struct sim_event){.kind = SIM_FRAME, .who = late->to, .from = late->from, .parcel = late->parcel});
    late->parcel = s->failed ? late->parcel : NULL;
}

/* The reply to a read grants a lease on the old version, and arrives after the change. */
static void late_grant(struct sim *s, bool is_own)
{
    struct cast c = begin(s, false);
    c.reader->polled = NULL;
    pass(s, 10);
    s->bed->late.passes = reply_with_contents_is_kept;
    reader_read(c.reader, c.get);
    pass(s, 20);
    change(&c, is_own ? c.reader : c.writer, PUT, PROMPT_MS);
    deliver_kept(s);
    pass(s, 5);
    poll_begin(c.reader, c.stat);
    end(&c);
}

static void late_grant_after_recall(struct sim *s) { late_grant(s, false); }
static void late_grant_after_own_change(struct sim *s) { late_grant(s, true); }

/* ---- the reader's own changes ---- */

static void own_change_given_up(struct sim *s)
{
    struct cast c = begin(s, false);
    s->bed->late.passes = put_is_kept;
    const struct access *put = reader_change(c.reader, c.tree, (struct edit){KV_PUT, PATH_AX, .timeout_us = 50000});
    pass(s, 1000);
    check(s, c.reader->change_err == RGKV_UNKNOWN, "the reader gives its change up");
    check_warm(&c);
    deliver_kept(s);
    pass(s, PROMPT_MS);
    check(s, put->revisions[c.stat->shard], "the change is applied late");
    end(&c);
}

static void own_change_unanswered(struct sim *s)
{
    struct cast c = begin(s, draw(s, 2));
    outage_cut(s, c.reader->caller, 0, ALL_MACHINES);
    reader_change(c.reader, c.tree, PUT);
    end(&c);
}

/* The reader cannot know that the name leads to the file in its cache, and gets no reply. */
static void own_change_through_link(struct sim *s)
{
    struct cast c = begin_cold(s, false);
    change(&c, c.writer, (struct edit){KV_HARD_LINK, PATH_AX, PATH_AY}, PROMPT_MS);
    struct query *by_number = &c.tree->queries[c.tree->n_queries - 1];
    poll_begin(c.reader, by_number);
    pass(s, 500);
    check_warm(&c);
    poll_begin(c.observer, c.stat);
    outage_cut(s, c.reader->caller, 0, ALL_MACHINES);
    reader_change(c.reader, c.tree, (struct edit){KV_APPEND, PATH_AY});
    end(&c);
}

/* The file is larger than a quarter of the cache, and has two blocks. Both the reader and the writer change it. */
static void large_file(struct sim *s)
{
    const uint64_t size = 70000;
    struct cast c = begin_cold(s, false);
    client_cache_set(c.reader->caller->client, &(struct cache_options){.bytes_max = 2 * size}, s->now_us);
    change(&c, c.writer, (struct edit){KV_PATCH, PATH_AX, .offset = size}, PROMPT_MS);
    poll_begin(c.reader, c.get);
    poll_begin(c.observer, c.stat);
    pass(s, 500);
    for (unsigned i = 0; i < 6; i++) {
        check_warm(&c);
        change(&c, c.reader, (struct edit){KV_PATCH, PATH_AX, .offset = draw(s, size + 9000)}, PROMPT_MS);
        pass(s, 20);
    }
    if (draw(s, 2))
        cut_off(&c);
    change(&c, c.writer, (struct edit){KV_PATCH, PATH_AX, .offset = draw(s, size)}, SILENT_READER_MS);
    end(&c);
}

/* ---- local reads (P150) ---- */

struct image_cast {
    struct cast cast;
    struct query *parts; /* IMAGE_PARTS of them. */
    unsigned follower;   /* The reader's machine. */
};

static struct edit patch_of(const struct query *part)
{
    return (struct edit){KV_PATCH, part->path, .ino = part->ino, .offset = part->offset};
}

/* Returns how many of the reader's reads in the next 50 ms are local. */
static uint64_t count_local_reads(struct sim_reader *r)
{
    uint64_t before = r->local_reads;
    pass(r->sim, 50);
    return r->local_reads - before;
}

/* The reader has a lease on a new image, and polls its first part at a follower. */
static struct image_cast begin_with_image(struct sim *s)
{
    struct image_cast i = {begin_cold(s, false)};
    struct cast *c = &i.cast;
    const unsigned first = c->gid == FIRST_GROUP ? 3 : 6;
    s->network.delay_min_us = 100; /* A local node has only 5 ms. */
    s->network.delay_max_us = 200;
    i.follower = first + (c->leader - first + 1 + draw(s, 2)) % 3;
    c->reader->caller->local_machines = 1u << i.follower;
    change(c, c->writer, (struct edit){KV_PUT, PATH_AY, .is_image = true}, PROMPT_MS);
    i.parts = &c->tree->queries[c->tree->n_queries - IMAGE_PARTS];
    poll_begin(c->reader, i.parts);
    pass(s, 500);
    check(s, count_local_reads(c->reader) > 0, "the reader reads from its own machine");
    return i;
}

/* The follower applies another client's patch while the reader has not heard of the recall. The reader's cache still
 * has the old attributes, so the follower must not show it the new bytes. */
static void follower_is_ahead(struct sim *s)
{
    struct image_cast i = begin_with_image(s);
    struct cast *c = &i.cast;
    await_renewal(c->reader);
    pass(s, 5);
    outage_cut(s, c->reader->caller, 0, 1u << c->leader);
    reader_change(c->writer, c->tree, patch_of(i.parts));
    pass(s, 300);
    check(s, count_local_reads(c->reader) > 0, "the follower serves the leased version");
    poll_begin(c->reader, i.parts - 2); /* The KV_STAT by number. */
    end(c);
}

/* The reader's own patch is applied, and the observer sees it, but the reader gets no reply. */
static void own_patch_unanswered(struct sim *s)
{
    struct image_cast i = begin_with_image(s);
    struct cast *c = &i.cast;
    poll_begin(c->observer, i.parts + 1);
    await_renewal(c->reader);
    pass(s, 5);
    outage_cut(s, c->reader->caller, 0, 1u << c->leader);
    reader_change(c->reader, c->tree, patch_of(i.parts + 1));
    pass(s, 20);
    check(s, count_local_reads(c->reader) > 0, "reads of other bytes stay local");
    poll_begin(c->reader, i.parts + 1);
    end(c);
}

/* The reader always has several patches in flight, so it would never get a lease again. */
static void busy_guest(struct sim *s)
{
    struct image_cast i = begin_with_image(s);
    struct cast *c = &i.cast;
    uint64_t before = 0;
    poll_begin(c->observer, i.parts + 1);
    for (unsigned step = 0; step < 2000 && !s->failed; step++) {
        while (c->reader->n_changes < 3)
            reader_change(c->reader, c->tree, patch_of(i.parts + 1 + draw(s, 2)));
        sim_until(s, s->now_us + 100, NULL);
        before = step == 1000 ? c->reader->local_reads : before;
    }
    check(s, c->reader->local_reads > before, "a guest that keeps writing keeps its local reads");
    poll_begin(c->reader, i.parts + 1);
    end(c);
}

/* The follower is cut off from the other nodes, and misses the reader's own patch. */
static void follower_is_behind(struct sim *s)
{
    struct image_cast i = begin_with_image(s);
    struct cast *c = &i.cast;
    for (unsigned m = 0; m < s->n_machines; m++)
        s->network.cut[m][i.follower] = s->network.cut[i.follower][m] = m != i.follower;
    change(c, c->reader, patch_of(i.parts), PROMPT_MS);
    pass(s, 20);
    check(s, count_local_reads(c->reader) == 0, "a follower without the version serves no read");
    network_heal(s);
    pass(s, 3000);
    check(s, count_local_reads(c->reader) > 0, "local reads return with the follower");
    end(c);
}

static bool reads_extents(struct sim_reader *r)
{
    uint64_t before = r->caller->extents.n_verified;
    pass(r->sim, 100);
    return r->caller->extents.n_verified > before;
}

/* A save may store a row whole, so the reader writes the image again until the follower has an extent. A table whose
 * cache keeps nothing would give only empty maps. */
static void await_extent_reads(const struct image_cast *i)
{
    struct sim *s = i->cast.reader->sim;
    const struct edit put = {KV_PUT, PATH_AY, .ino = i->parts->ino, .is_image = true};
    bool has_read = false;
    for (unsigned tries = 0; tries < 20 && !has_read && !s->failed; tries++) {
        table_mem_cold(s->machines[i->follower].stored[0].table, 0);
        change(&i->cast, i->cast.reader, put, SILENT_READER_MS);
        pass(s, 1500);
        has_read = reads_extents(i->cast.reader);
    }
    check(s, has_read, "the reader reads extents");
}

/* The reader reads extents, and then it or another client patches their bytes. */
static void extents_are_patched(struct sim *s)
{
    struct image_cast i = begin_with_image(s);
    struct cast *c = &i.cast;
    const struct cache_options small = {.bytes_max = IMAGE_BYTES / 2}; /* It keeps no page of the reader's puts. */
    client_cache_set(c->reader->caller->client, &small, s->now_us);
    await_extent_reads(&i);
    change(c, c->reader, patch_of(i.parts), PROMPT_MS);
    await_extent_reads(&i);
    change(c, c->writer, patch_of(i.parts), PROMPT_MS);
    end(c);
}

/* ---- batches ---- */

static void read_once(struct sim_reader *r, struct query *q)
{
    if (r->sim->failed)
        return;
    reader_read(r, q);
    pass(r->sim, PROMPT_MS);
}

/* The second miss in a listed directory brings the other values. One of them changes before it is read, perhaps while
 * the batch is on its way. */
static void prefetched_file_changes(struct sim *s)
{
    static const enum kv_op changes[] = {KV_PUT, KV_APPEND, KV_PATCH, KV_DELETE};
    struct cast c = begin_cold(s, draw(s, 2));
    change(&c, c.writer, (struct edit){KV_MKDIR, PATH_B}, 5000);
    for (enum path path = PATH_BX; path_is_in_b(path); path++)
        change(&c, c.writer, (struct edit){KV_PUT, path}, PROMPT_MS);
    for (unsigned i = 0; i < 10; i++)
        read_once(c.reader, query_of(c.tree, KV_LIST, PATH_B));
    read_once(c.reader, query_of(c.tree, KV_GET, PATH_BP));
    bool races = draw(s, 2);
    if (races)
        reader_read(c.reader, query_of(c.tree, KV_GET, PATH_BQ));
    else
        read_once(c.reader, query_of(c.tree, KV_GET, PATH_BQ));
    check(s, races || c.reader->prefetched == 2, "the batch brings the other two values");
    if (draw(s, 2))
        cut_off(&c);
    poll_begin(c.observer, query_of(c.tree, KV_GET, PATH_BR));
    change(&c, c.writer, (struct edit){changes[draw(s, ARRAY_LEN(changes))], PATH_BR}, SILENT_READER_MS);
    poll_begin(c.reader, query_of(c.tree, KV_GET, PATH_BR));
    end(&c);
}

/* The reader creates one name and gets no reply. It still answers for the other names from its cache (P166). */
static void own_name_unanswered(struct sim *s)
{
    struct cast c = begin_cold(s, false);
    struct query *created = query_of(c.tree, KV_STAT, PATH_BP), *other = query_of(c.tree, KV_STAT, PATH_BQ);
    change(&c, c.writer, (struct edit){KV_MKDIR, PATH_B}, 5000);
    for (unsigned i = 0; i < 10; i++)
        read_once(c.reader, query_of(c.tree, KV_LIST, PATH_B));
    await_renewal(c.reader);
    pass(s, PROMPT_MS);
    outage_cut(s, c.reader->caller, 0, ALL_MACHINES);
    reader_change(c.reader, c.tree, (struct edit){KV_PUT, PATH_BP, .numbers_dir = true});
    poll_begin(c.reader, other);
    check_warm(&c);
    poll_begin(c.observer, created);
    poll_begin(c.reader, created);
    end(&c);
}

/* A listing of the root leases a file in any shard of the group, and the writer's change recalls that lease. */
static void listed_root_file_changes(struct sim *s)
{
    struct cast c = begin_cold(s, draw(s, 2));
    struct query *get = query_of(c.tree, KV_GET, PATH_X);
    change(&c, c.writer, (struct edit){KV_PUT, PATH_X}, 5000);
    for (unsigned i = 0; i < 10 * s->nshards; i++) {
        reader_list_root(c.reader);
        pass(s, 20);
    }
    const uint64_t hits = c.reader->hits;
    read_once(c.reader, get);
    check(s, c.reader->hits > hits, "the listing brings the value");
    if (draw(s, 2))
        cut_off(&c);
    poll_begin(c.observer, get);
    change(&c, c.writer, (struct edit){draw(s, 2) ? KV_PUT : KV_DELETE, PATH_X}, SILENT_READER_MS);
    poll_begin(c.reader, get);
    end(&c);
}

const struct scenario scenarios_caching[] = {
    {"D1", "A healthy reader delays neither a writer nor, once it is gone, a new leader", 9, -1, SCRIPT(healthy_reader),
     true, true},
    {"D2", "A silent reader delays a writer once, until its lease is over", 9, -1, SCRIPT(silent_reader), true, true},
    {"D3", "A lease is not renewed before its recall is acknowledged", 9, -1, SCRIPT(blocked_kernel), true, true},
    {"D4", "A new leader waits for the leases of the old one", 9, -1, SCRIPT(new_leader), true, true},
    {"D5", "A shard's leases end before it moves", 9, -1, SCRIPT(new_group), true, true},
    {"D6", "A deposed leader reveals no change whose recall is open", 9, -1, SCRIPT(deposed_during_recall), true, true},
    {"D7", "A deposed leader renews no read lease", 9, -1, SCRIPT(deposed_and_renewing), true, true},
    {"D8", "A reply that is older than a recall is not cached", 9, -1, SCRIPT(late_grant_after_recall), true, true},
    {"D9", "A reply that is older than the client's own change is not cached", 9, -1,
     SCRIPT(late_grant_after_own_change), true, true},
    {"D10", "A change that the client has given up recalls its leases", 9, -1, SCRIPT(own_change_given_up), true, true},
    {"D11", "A client does not use the leases that its open change suspends", 9, -1, SCRIPT(own_change_unanswered),
     true, true},
    {"D12", "A client's own change recalls the leases that it has not suspended", 9, -1,
     SCRIPT(own_change_through_link), true, true},
    {"D13", "The cached blocks of a large file follow each change", 9, -1, SCRIPT(large_file), true, true},
    {"D14", "A follower shows no version that is newer than the lease", 9, -1, SCRIPT(follower_is_ahead), true, true},
    {"D15", "A local read passes only those own patches that miss its bytes", 9, -1, SCRIPT(own_patch_unanswered), true,
     true},
    {"D16", "A client with several patches in flight keeps its local reads", 9, -1, SCRIPT(busy_guest), true, true},
    {"D17", "A follower that lags only costs time", 9, -1, SCRIPT(follower_is_behind), true, true},
    {"D18", "Extent reads follow each change", 9, 2000, SCRIPT(extents_are_patched), .caches = true,
     .has_extents = true},
    {"D19", "A prefetched value follows each change", 9, -1, SCRIPT(prefetched_file_changes), true, true},
    {"D20", "An own change of a name suspends only that name", 9, -1, SCRIPT(own_name_unanswered), true, true},
    {"D21", "The leases of a listing of the root are recalled", 9, -1, SCRIPT(listed_root_file_changes), true, true},
    {0},
};
