/* Directed runs with a reader that has a file in its cache and reads it all the time. A writer changes the file at the
 * worst moment, and an observer reads it. Neither of these two caches. The history of answers.c judges every answer. */
#include "tests/sim/bed.h"
#include "tests/sim/caching/model.h"

#include <limits.h>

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

const struct scenario scenarios_caching[] = {
    {"D1", "A healthy reader delays neither a writer nor, once it is gone, a new leader", 9, -1, healthy_reader, true,
     true},
    {"D2", "A silent reader delays a writer once, until its lease is over", 9, -1, silent_reader, true, true},
    {"D3", "A lease is not renewed before its recall is acknowledged", 9, -1, blocked_kernel, true, true},
    {"D4", "A new leader waits for the leases of the old one", 9, -1, new_leader, true, true},
    {"D5", "A shard's leases end before it moves", 9, -1, new_group, true, true},
    {"D6", "A deposed leader reveals no change whose recall is open", 9, -1, deposed_during_recall, true, true},
    {"D7", "A deposed leader renews no read lease", 9, -1, deposed_and_renewing, true, true},
    {"D8", "A reply that is older than a recall is not cached", 9, -1, late_grant_after_recall, true, true},
    {"D9", "A reply that is older than the client's own change is not cached", 9, -1, late_grant_after_own_change, true,
     true},
    {"D10", "A change that the client has given up recalls its leases", 9, -1, own_change_given_up, true, true},
    {"D11", "A client does not use the leases that its open change suspends", 9, -1, own_change_unanswered, true, true},
    {"D12", "A client's own change recalls the leases that it has not suspended", 9, -1, own_change_through_link, true,
     true},
    {"D13", "The cached blocks of a large file follow each change", 9, -1, large_file, true, true},
    {0},
};
