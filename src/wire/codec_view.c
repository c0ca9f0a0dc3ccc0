/* The long poll: a node's report goes up, the newest view comes down.
 *
 * Both nest (replicas have shards, groups have members), so both are flattened: the outer rows carry how many of the
 * inner table's rows are theirs, in order. The tables keep their shape for older releases, so the real sizes are in the
 * bulk: for each replica that has them, le64 of its table and of each of its shards. The lineages of its shards follow
 * if any has one, which needs FORMAT_HISTORIES. */
#include "wire/codec.h"
#include "wire/fields.h"

/* ---- POLL ---- */

enum { TABLE_REPLICAS, TABLE_REPORT_SHARDS, TABLE_REPORT_MEMBERS, TABLE_METRICS };
enum { REPLICA_CONFIGURED = 1, REPLICA_LOST = 2, REPLICA_HAS_SIZES = 4, REPLICA_HAS_LINEAGES = 8 };
#define REPLICA_FLAGS_ALL 15u
static const struct ctrl_report no_report;

static const struct ctrl_report *report_of(const struct msg *m) { return m->poll.has_report ? &m->poll.report : &no_report; }

/* A replica's shards travel all or not at all: a shard that is left out would be believed gone. One whose shards do
 * not fit any more is told as a follower, whose shards nobody asks about. */
static bool shards_fit(const struct ctrl_report_replica *r, unsigned *left)
{
    if (r->n_shards > *left)
        return false;
    *left -= r->n_shards;
    return true;
}

static void poll_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    const struct ctrl_report *r = report_of(m);
    unsigned left = REPORT_SHARDS_MAX;
    for (unsigned i = 0; i < r->n_replicas; i++)
        shards_fit(&r->replicas[i], &left);
    ret_rows[TABLE_REPLICAS] = r->n_replicas;
    ret_rows[TABLE_REPORT_SHARDS] = REPORT_SHARDS_MAX - left;
    ret_rows[TABLE_METRICS] = r->n_metrics;
    for (unsigned i = 0; i < r->n_replicas; i++)
        ret_rows[TABLE_REPORT_MEMBERS] += r->replicas[i].n_members;
}

static void put_report_member(struct body_out *o, const struct ctrl_report_member *m)
{
    put_row(o, TABLE_REPORT_MEMBERS, (uint64_t[]){m->id, m->behind, pair_of(m->voter, m->recent)});
}

static void put_report_shard(struct body_out *o, const struct ctrl_report_shard *s)
{
    put_row(o, TABLE_REPORT_SHARDS, (uint64_t[]){pair_of(s->shard, s->state), s->epoch, s->keys, s->bytes, s->progress});
}

static void put_le64(struct body_out *o, uint64_t number)
{
    uint8_t room[sizeof(number)];
    struct buf b = {.data = room, .cap = sizeof(room)};
    buf_put_le64(&b, number);
    put_bulk(o, buf_bytes(&b));
}

static bool has_lineages(const struct ctrl_report_shard *shards, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        if (shards[i].lineage.life)
            return true;
    return false;
}

static void put_lineage(struct body_out *o, const struct shard_lineage *l)
{
    put_le64(o, l->life);
    put_le64(o, l->parent);
    put_le64(o, l->parent_epoch);
}

static void put_report_replica(struct body_out *o, const struct ctrl_report_replica *r, bool fits)
{
    unsigned n_shards = fits ? r->n_shards : 0;
    uint32_t flags = r->configured * REPLICA_CONFIGURED | r->lost * REPLICA_LOST | r->has_sizes * REPLICA_HAS_SIZES |
                     has_lineages(r->shards, n_shards) * REPLICA_HAS_LINEAGES;
    put_row(o, TABLE_REPLICAS,
            (uint64_t[]){r->gid, r->incarnation, r->member, pair_of(fits && r->leader, n_shards), r->term, r->applied,
                         r->leader_member, r->log_bytes, r->disk_bytes, pair_of(flags, r->n_members)});
    for (unsigned i = 0; i < r->n_members; i++)
        put_report_member(o, &r->members[i]);
    for (unsigned i = 0; i < n_shards; i++)
        put_report_shard(o, &r->shards[i]);
    if (r->has_sizes)
        put_le64(o, r->table_bytes);
    for (unsigned i = 0; r->has_sizes && i < n_shards; i++)
        put_le64(o, r->shards[i].table_bytes);
    for (unsigned i = 0; flags & REPLICA_HAS_LINEAGES && i < n_shards; i++)
        put_lineage(o, &r->shards[i].lineage);
}

static void poll_encode(const struct msg *m, struct body_out *o)
{
    const struct ctrl_report *r = report_of(m);
    put_number(o, m->poll.version);
    put_number(o, m->poll.hold_us);
    put_pair(o, m->poll.has_report, m->poll.delta);
    put_number(o, r->node);
    put_text(o, r->addr);
    put_text(o, r->version);
    put_number(o, r->boot_us);
    put_number(o, r->disk_free);
    put_number(o, r->disk_total);
    put_number(o, r->memory_bytes);
    put_number(o, r->stall_us);
    unsigned left = REPORT_SHARDS_MAX;
    for (unsigned i = 0; i < r->n_replicas; i++)
        put_report_replica(o, &r->replicas[i], shards_fit(&r->replicas[i], &left));
    for (unsigned i = 0; i < r->n_metrics; i++) {
        const struct ctrl_report_metric *x = &r->metrics[i];
        put_row(o, TABLE_METRICS, (uint64_t[]){pair_of(x->scope, x->id), x->label, x->value});
    }
}

static void take_report_shard(struct body_in *in, struct ctrl_report_shard *s)
{
    const uint64_t *row = take_row(in, TABLE_REPORT_SHARDS);
    s->shard = (uint32_t)row[0];
    s->state = in_range(in, row[0] >> 32, KV_NONE, KV_SUSPENDED);
    s->epoch = row[1];
    s->keys = row[2];
    s->bytes = row[3];
    s->progress = row[4];
}

static void take_report_member(struct body_in *in, struct ctrl_report_member *m)
{
    const uint64_t *row = take_row(in, TABLE_REPORT_MEMBERS);
    m->id = row[0];
    m->behind = row[1];
    m->voter = in_bool(in, (uint32_t)row[2]);
    m->recent = in_bool(in, row[2] >> 32);
}

static uint64_t take_le64(struct body_in *in)
{
    struct reader r = reader_of(take_bulk(in, sizeof(uint64_t), sizeof(uint64_t)));
    return read_le64(&r);
}

static void take_lineage(struct body_in *in, struct shard_lineage *l)
{
    l->life = take_le64(in);
    l->parent = take_le64(in);
    l->parent_epoch = take_le64(in);
}

/* The rows of shards that no replica took yet bound its number before any memory is taken. */
static void take_report_replica(struct body_in *in, struct ctrl_report_replica *r)
{
    const uint64_t *row = take_row(in, TABLE_REPLICAS);
    r->gid = row[0];
    r->incarnation = row[1];
    r->member = row[2];
    r->leader = in_bool(in, (uint32_t)row[3]);
    unsigned n = (unsigned)in_range(in, row[3] >> 32, 0, in->rows_left[TABLE_REPORT_SHARDS]);
    r->term = row[4];
    r->applied = row[5];
    r->leader_member = row[6];
    r->log_bytes = row[7];
    r->disk_bytes = row[8];
    uint64_t flags = in_range(in, (uint32_t)row[9], 0, REPLICA_FLAGS_ALL);
    r->configured = flags & REPLICA_CONFIGURED;
    r->lost = flags & REPLICA_LOST;
    r->has_sizes = flags & REPLICA_HAS_SIZES;
    r->table_bytes = r->has_sizes ? take_le64(in) : 0;
    r->n_members = (unsigned)in_range(in, row[9] >> 32, 0, MEMBERS_MAX);
    for (unsigned i = 0; i < r->n_members && in->ok; i++)
        take_report_member(in, &r->members[i]);
    struct ctrl_report_shard *shards = take_array(in, n, sizeof(*shards));
    for (unsigned i = 0; shards && i < n; i++) {
        take_report_shard(in, &shards[i]);
        shards[i].table_bytes = r->has_sizes ? take_le64(in) : 0;
        shards[i].lineage = (struct shard_lineage){0};
    }
    for (unsigned i = 0; shards && flags & REPLICA_HAS_LINEAGES && i < n; i++)
        take_lineage(in, &shards[i].lineage);
    r->shards = shards;
    r->n_shards = shards ? n : 0;
    in_refuse(in, flags & REPLICA_HAS_LINEAGES && !has_lineages(shards, r->n_shards));
}

static void take_report_metrics(struct body_in *in, struct ctrl_report *r)
{
    unsigned n = in->rows[TABLE_METRICS];
    struct ctrl_report_metric *metrics = take_array(in, n, sizeof(*metrics));
    for (unsigned i = 0; metrics && i < n; i++) {
        const uint64_t *row = take_row(in, TABLE_METRICS);
        metrics[i] = (struct ctrl_report_metric){(uint32_t)row[0], (uint32_t)(row[0] >> 32), row[1], row[2]};
    }
    r->metrics = metrics;
    r->n_metrics = metrics ? n : 0;
}

static void take_report(struct body_in *in, struct ctrl_report *r)
{
    unsigned n = in->rows[TABLE_REPLICAS];
    r->node = take_number(in);
    take_text(in, r->addr, sizeof(r->addr));
    take_text(in, r->version, sizeof(r->version));
    r->boot_us = take_number(in);
    r->disk_free = take_number(in);
    r->disk_total = take_number(in);
    r->memory_bytes = take_number(in);
    r->stall_us = take_number(in);
    struct ctrl_report_replica *replicas = take_array(in, n, sizeof(*replicas));
    for (unsigned i = 0; replicas && i < n && in->ok; i++)
        take_report_replica(in, &replicas[i]);
    r->replicas = replicas;
    r->n_replicas = replicas ? n : 0;
    take_report_metrics(in, r);
}

static bool report_empty(const struct ctrl_report *r)
{
    return !r->node && !r->addr[0] && !r->version[0] && !r->boot_us && !r->disk_free && !r->disk_total && !r->memory_bytes &&
           !r->stall_us && !r->n_replicas && !r->n_metrics;
}

static void poll_decode(struct body_in *in, struct msg *m)
{
    m->poll.version = take_number(in);
    m->poll.hold_us = take_number(in);
    uint64_t flags = take_number(in);
    m->poll.has_report = in_bool(in, (uint32_t)flags);
    m->poll.delta = in_bool(in, flags >> 32);
    take_report(in, &m->poll.report);
    in_refuse(in, !m->poll.has_report && !report_empty(&m->poll.report));
}

const struct codec codec_poll = {
    .name = "POLL",
    .struct_bytes = sizeof(struct msg_poll),
    .shape = {.numbers = 11,
              .n_tables = 4,
              .tables = {[TABLE_REPLICAS] = {.columns = 10, .rows_max = REPLICAS_MAX},
                         [TABLE_REPORT_SHARDS] = {.columns = 5, .rows_max = REPORT_SHARDS_MAX},
                         [TABLE_REPORT_MEMBERS] = {.columns = 3, .rows_max = REPLICAS_MAX * MEMBERS_MAX},
                         [TABLE_METRICS] = {.columns = 3, .rows_max = METRICS_PER_REPORT_MAX}}},
    .bulk_max = ADDR_BYTES_MAX + 32 + (REPLICAS_MAX + REPORT_SHARDS_MAX) * sizeof(uint64_t) +
                REPORT_SHARDS_MAX * sizeof(struct shard_lineage),
    .rows = poll_rows,
    .encode = poll_encode,
    .decode = poll_decode,
};
static_assert(REPORT_SHARDS_MAX * 5 * 8 + REPLICAS_MAX * (10 + MEMBERS_MAX * 3) * 8 + METRICS_PER_REPORT_MAX * 3 * 8 + 256 <= FRAME_BODY_BYTES_MAX, "a report fits into a body");

/* ---- VIEW ---- */

enum { TABLE_SHARDS, TABLE_GROUPS, TABLE_MEMBERS, TABLE_TOMBSTONES };
#define VIEW_MEMBERS_MAX ((GROUPS_MAX + 1) * MEMBERS_MAX) /* of the groups, and before them the controllers */
enum { GROUP_IN_CONFIG = 1, GROUP_FOUNDED = 2, GROUP_FLAGS_ALL = 3 };
static const struct ctrl_view no_view;

static const struct ctrl_view *view_of(const struct msg *m) { return m->view.changed ? &m->view.view : &no_view; }

/* A recovery travels like the format below, as a tombstone for no node: the group, one of these marks, and the id. */
#define MARK_RECOVERY_RUNS 0x7265636f76657230ull
#define MARK_RECOVERY_ENDED (MARK_RECOVERY_RUNS + 1)
static_assert(GROUPS_MAX + 1 < VIEW_TOMBSTONES_MAX, "the recoveries of all groups leave room for tombstones");

static unsigned recoveries_sent(const struct ctrl_view *v)
{
    unsigned n = v->recovery.id != 0;
    for (unsigned i = 0; i < v->n_groups; i++)
        n += v->groups[i].recovery.id != 0;
    return n;
}

/* So do the non-voters of a group, after the recoveries: the group, this mark, and a bit for each place in its list of members. */
#define MARK_NON_VOTERS 0x6e6f6e766f746572ull
#define MARK_UNSOUND 0x756e736f756e6420ull /* The unsound members follow in the same way. */
#define MARK_SHARES_MACHINE 0x73686172696e6720ull /* These come after the founding format, where 0.13.0 expects no more marks. */
#define MARK_PACED 0x7061636564202020ull /* These come next. Older mounts take them for tombstones, which they ignore. */

static bool has_mark(const struct ctrl_member *m, uint64_t mark)
{
    if (mark == MARK_PACED)
        return m->paced;
    return mark == MARK_SHARES_MACHINE ? m->shares_machine : mark == MARK_UNSOUND ? m->unsound : m->non_voter;
}

static struct ctrl_tombstone marked_at(const struct ctrl_view *v, uint64_t mark, unsigned at)
{
    const struct ctrl_member *members = at ? v->groups[at - 1].members : v->controllers;
    struct ctrl_tombstone t = {.gid = at ? v->groups[at - 1].gid : 0, .incarnation = mark};
    for (unsigned i = 0; i < (at ? v->groups[at - 1].n : v->n_controllers); i++)
        t.member |= (uint64_t)has_mark(&members[i], mark) << i;
    return t;
}

/* The founding format follows them: no group, this mark, and the format. */
#define MARK_FOUNDING 0x666f756e64696e67ull
static bool founding_sent(const struct ctrl_view *v) { return v->founding_format != 0; }

static unsigned groups_marked(const struct ctrl_view *v, uint64_t mark)
{
    unsigned n = 0;
    for (unsigned at = 0; at <= v->n_groups; at++)
        n += marked_at(v, mark, at).member != 0;
    return n;
}

static unsigned unsound_sent(const struct ctrl_view *v)
{
    return MIN(groups_marked(v, MARK_UNSOUND), VIEW_TOMBSTONES_MAX - recoveries_sent(v) - founding_sent(v));
}

/* A member whose mark has no room gets a vote, which is safe. */
static unsigned non_voters_sent(const struct ctrl_view *v)
{
    unsigned room = VIEW_TOMBSTONES_MAX - recoveries_sent(v) - founding_sent(v) - unsound_sent(v);
    return MIN(groups_marked(v, MARK_NON_VOTERS), room);
}

static unsigned older_marks_sent(const struct ctrl_view *v)
{
    return recoveries_sent(v) + non_voters_sent(v) + unsound_sent(v) + founding_sent(v);
}

/* Marks that do not fit into the view are left out. Both members of such a pair then vote for a moment, which loses no
 * data. */
static unsigned sharers_sent(const struct ctrl_view *v)
{
    return MIN(groups_marked(v, MARK_SHARES_MACHINE), VIEW_TOMBSTONES_MAX - older_marks_sent(v));
}

/* Marks beyond VIEW_TOMBSTONES_MAX are not sent. Their members are then copied at full speed. */
static unsigned paced_sent(const struct ctrl_view *v)
{
    return MIN(groups_marked(v, MARK_PACED), VIEW_TOMBSTONES_MAX - older_marks_sent(v) - sharers_sent(v));
}

static unsigned marks_before_abandon(const struct ctrl_view *v) { return older_marks_sent(v) + sharers_sent(v) + paced_sent(v); }

/* The next mark: no group, this mark, and abandon_version. */
#define MARK_ABANDON 0x6162616e646f6e20ull
static bool abandon_sent(const struct ctrl_view *v) { return v->abandon_version && marks_before_abandon(v) < VIEW_TOMBSTONES_MAX; }

/* The last mark: no group, this mark, and balancing_target. */
#define MARK_BALANCING 0x62616c616e636520ull
static bool balancing_sent(const struct ctrl_view *v)
{
    return v->format >= FORMAT_UPKEEP && v->balancing_target &&
           marks_before_abandon(v) + abandon_sent(v) < VIEW_TOMBSTONES_MAX;
}

static unsigned marks_sent(const struct ctrl_view *v)
{
    return marks_before_abandon(v) + abandon_sent(v) + balancing_sent(v);
}

/* Tombstones over the limit wait until earlier ones were buried: nothing relies on seeing all. */
static unsigned tombstones_sent(const struct ctrl_view *v) { return MIN(v->n_tombstones, VIEW_TOMBSTONES_MAX - marks_sent(v)); }

/* The format travels before them as the tombstone of member 0, which nobody is: clients of release 0.1.0 want a view to have the shape that
 * they know, and ignore tombstones. */
static bool format_sent(const struct ctrl_view *v) { return v->format > FORMAT_FIRST; }
static bool is_format(const struct ctrl_tombstone *t)
{
    return !t->gid && !t->member && !t->node && t->incarnation > FORMAT_FIRST && t->incarnation <= UINT8_MAX;
}

static void view_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    const struct ctrl_view *v = view_of(m);
    ret_rows[TABLE_SHARDS] = v->nshards;
    ret_rows[TABLE_GROUPS] = v->n_groups;
    ret_rows[TABLE_MEMBERS] = v->n_controllers;
    for (unsigned i = 0; i < v->n_groups; i++)
        ret_rows[TABLE_MEMBERS] += v->groups[i].n;
    ret_rows[TABLE_TOMBSTONES] = tombstones_sent(v) + format_sent(v) + marks_sent(v);
}

static void put_member(struct body_out *o, const struct ctrl_member *m)
{
    uint32_t addr_len = put_row_text(o, m->addr), flags = (uint32_t)m->state * 2 + m->founding;
    put_row(o, TABLE_MEMBERS, (uint64_t[]){m->id, m->node, pair_of(flags, addr_len)});
}

static void put_group(struct body_out *o, const struct ctrl_group *g)
{
    uint32_t flags = (g->in_config ? GROUP_IN_CONFIG : 0) | (g->founded ? GROUP_FOUNDED : 0);
    put_row(o, TABLE_GROUPS, (uint64_t[]){g->gid, g->incarnation, pair_of(g->n, flags)});
    for (unsigned i = 0; i < g->n; i++)
        put_member(o, &g->members[i]);
}

static void put_shard(struct body_out *o, const struct ctrl_shard *s, uint32_t number)
{
    put_row(o, TABLE_SHARDS, (uint64_t[]){s->holder, s->epoch, s->target, pair_of(s->active, number), s->wanted});
}

static void put_tombstone(struct body_out *o, const struct ctrl_tombstone *t)
{
    put_row(o, TABLE_TOMBSTONES, (uint64_t[]){t->gid, t->incarnation, t->member, t->node});
}

static void put_recovery(struct body_out *o, uint64_t gid, const struct ctrl_recovery *r)
{
    if (r->id)
        put_row(o, TABLE_TOMBSTONES, (uint64_t[]){gid, r->running ? MARK_RECOVERY_RUNS : MARK_RECOVERY_ENDED, r->id, 0});
}

static void put_marked(struct body_out *o, const struct ctrl_view *v, uint64_t mark, unsigned left)
{
    for (unsigned at = 0; left; at++) {
        struct ctrl_tombstone t = marked_at(v, mark, at);
        if (t.member)
            put_tombstone(o, &t);
        left -= t.member != 0;
    }
}

static void put_view(struct body_out *o, const struct ctrl_view *v, const struct view_changes *changes)
{
    put_number(o, v->cluster);
    put_number(o, v->version);
    put_number(o, v->config_num);
    put_number(o, v->n_controllers);
    for (unsigned i = 0; i < v->nshards; i++)
        put_shard(o, &v->shards[i], changes->digest ? changes->numbers[i] : 0);
    for (unsigned i = 0; i < v->n_controllers; i++)
        put_member(o, &v->controllers[i]);
    for (unsigned i = 0; i < v->n_groups; i++)
        put_group(o, &v->groups[i]);
    if (format_sent(v))
        put_tombstone(o, &(struct ctrl_tombstone){.incarnation = v->format});
    put_recovery(o, 0, &v->recovery);
    for (unsigned i = 0; i < v->n_groups; i++)
        put_recovery(o, v->groups[i].gid, &v->groups[i].recovery);
    put_marked(o, v, MARK_NON_VOTERS, non_voters_sent(v));
    put_marked(o, v, MARK_UNSOUND, unsound_sent(v));
    if (founding_sent(v))
        put_tombstone(o, &(struct ctrl_tombstone){.incarnation = MARK_FOUNDING, .member = v->founding_format});
    put_marked(o, v, MARK_SHARES_MACHINE, sharers_sent(v));
    put_marked(o, v, MARK_PACED, paced_sent(v));
    if (abandon_sent(v))
        put_tombstone(o, &(struct ctrl_tombstone){.incarnation = MARK_ABANDON, .member = v->abandon_version});
    if (balancing_sent(v))
        put_tombstone(o, &(struct ctrl_tombstone){.incarnation = MARK_BALANCING, .member = v->balancing_target});
    for (unsigned i = 0, n = tombstones_sent(v); i < n; i++)
        put_tombstone(o, &v->tombstones[i]);
}

static void view_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->view.err);
    put_text(o, m->view.leader_addr);
    put_number(o, m->view.time_us);
    put_number(o, m->view.changes.digest ? m->view.changes.digest : m->view.changed);
    put_view(o, view_of(m), &m->view.changes);
}

static void take_member(struct body_in *in, struct ctrl_member *m)
{
    const uint64_t *row = take_row(in, TABLE_MEMBERS);
    m->id = row[0];
    m->node = row[1];
    uint32_t flags = (uint32_t)in_range(in, (uint32_t)row[2], 0, CTRL_MEMBER_LEAVING * 2 + 1);
    m->founding = flags & 1;
    m->state = (enum ctrl_member_state)(flags / 2);
    take_row_text(in, row[2] >> 32, m->addr, sizeof(m->addr));
}

static void take_group(struct body_in *in, struct ctrl_group *g)
{
    const uint64_t *row = take_row(in, TABLE_GROUPS);
    g->gid = row[0];
    g->incarnation = row[1];
    g->n = (unsigned)in_range(in, (uint32_t)row[2], 0, MEMBERS_MAX);
    uint32_t flags = (uint32_t)in_range(in, row[2] >> 32, 0, GROUP_FLAGS_ALL);
    g->in_config = flags & GROUP_IN_CONFIG;
    g->founded = flags & GROUP_FOUNDED;
    for (unsigned i = 0; i < g->n && in->ok; i++)
        take_member(in, &g->members[i]);
}

/* Returns its number in a delta view. */
static uint32_t take_shard(struct body_in *in, struct ctrl_shard *s)
{
    const uint64_t *row = take_row(in, TABLE_SHARDS);
    s->holder = row[0];
    s->epoch = row[1];
    s->target = row[2];
    s->active = in_bool(in, (uint32_t)row[3]);
    s->wanted = row[4];
    return (uint32_t)(row[3] >> 32);
}

static void take_tombstone(struct body_in *in, struct ctrl_tombstone *t)
{
    const uint64_t *row = take_row(in, TABLE_TOMBSTONES);
    *t = (struct ctrl_tombstone){.gid = row[0], .incarnation = row[1], .member = row[2], .node = row[3]};
}

static void take_shards(struct body_in *in, struct ctrl_view *v, struct view_changes *changes)
{
    unsigned n = in->rows[TABLE_SHARDS];
    v->shards = take_array(in, n, sizeof(*v->shards));
    v->nshards = v->shards ? n : 0;
    changes->numbers = take_array(in, v->nshards, sizeof(*changes->numbers));
    for (unsigned i = 0; i < v->nshards; i++)
        changes->numbers[i] = (uint32_t)in_range(in, take_shard(in, &v->shards[i]), 0, changes->digest ? NSHARDS_MAX - 1 : 0);
}

/* Readers search groups by gid: sorted is part of the format. */
static void take_groups(struct body_in *in, struct ctrl_view *v)
{
    unsigned n = in->rows[TABLE_GROUPS];
    v->groups = take_array(in, n, sizeof(*v->groups));
    v->n_groups = v->groups ? n : 0;
    for (unsigned i = 0; i < v->n_groups && in->ok; i++) {
        take_group(in, &v->groups[i]);
        in_refuse(in, i > 0 && v->groups[i].gid <= v->groups[i - 1].gid);
    }
}

/* False: it is a real tombstone. */
static bool take_recovery(struct body_in *in, struct ctrl_view *v, const struct ctrl_tombstone *t)
{
    struct ctrl_recovery *r = t->gid ? NULL : &v->recovery;
    if (t->node || (t->incarnation != MARK_RECOVERY_RUNS && t->incarnation != MARK_RECOVERY_ENDED))
        return false;
    for (unsigned i = 0; !r && i < v->n_groups; i++)
        r = v->groups[i].gid == t->gid ? &v->groups[i].recovery : NULL;
    in_refuse(in, !r || r->id || !t->member);
    if (r)
        *r = (struct ctrl_recovery){.id = t->member, .running = t->incarnation == MARK_RECOVERY_RUNS};
    return true;
}

static bool *flag_of(struct ctrl_member *m, uint64_t mark)
{
    if (mark == MARK_PACED)
        return &m->paced;
    return mark == MARK_SHARES_MACHINE ? &m->shares_machine : mark == MARK_UNSOUND ? &m->unsound : &m->non_voter;
}

/* False: it is a real tombstone. */
static bool take_marked(struct body_in *in, struct ctrl_view *v, uint64_t mark, const struct ctrl_tombstone *t)
{
    struct ctrl_group *g = NULL;
    if (t->node || t->incarnation != mark)
        return false;
    for (unsigned i = 0; t->gid && !g && i < v->n_groups; i++)
        g = v->groups[i].gid == t->gid ? &v->groups[i] : NULL;
    unsigned n = g ? g->n : t->gid ? 0 : v->n_controllers;
    in_refuse(in, !t->member || t->member >> n);
    for (unsigned i = 0; i < n; i++) {
        struct ctrl_member *m = &(g ? g->members : v->controllers)[i];
        *flag_of(m, mark) = t->member >> i & 1;
    }
    return true;
}

static void take_all_marked(struct body_in *in, struct ctrl_view *v, uint64_t mark)
{
    const struct ctrl_tombstone *last = NULL;
    for (; v->n_tombstones && take_marked(in, v, mark, v->tombstones); v->n_tombstones--) {
        in_refuse(in, last && last->gid >= v->tombstones->gid);
        last = v->tombstones++;
    }
}

/* If the next tombstone is `mark`, consumes the tombstone and returns the number in it. Otherwise returns 0. */
static uint64_t take_marked_number(struct body_in *in, struct ctrl_view *v, uint64_t mark, uint64_t min, uint64_t max)
{
    if (!v->n_tombstones || v->tombstones->gid || v->tombstones->node || v->tombstones->incarnation != mark)
        return 0;
    v->n_tombstones--;
    return in_range(in, v->tombstones++->member, min, max);
}

static void take_tombstones(struct body_in *in, struct ctrl_view *v)
{
    unsigned n = in->rows[TABLE_TOMBSTONES];
    v->tombstones = take_array(in, n, sizeof(*v->tombstones));
    v->n_tombstones = v->tombstones ? n : 0;
    for (unsigned i = 0; i < v->n_tombstones; i++)
        take_tombstone(in, &v->tombstones[i]);
    if (!v->n_tombstones || !is_format(&v->tombstones[0]))
        return;
    v->format = (uint32_t)v->tombstones[0].incarnation;
    do {
        v->tombstones++;
        v->n_tombstones--;
    } while (v->n_tombstones && take_recovery(in, v, &v->tombstones[0]));
    take_all_marked(in, v, MARK_NON_VOTERS);
    take_all_marked(in, v, MARK_UNSOUND);
    v->founding_format = (uint32_t)take_marked_number(in, v, MARK_FOUNDING, FORMAT_RESERVES, UINT8_MAX);
    take_all_marked(in, v, MARK_SHARES_MACHINE);
    take_all_marked(in, v, MARK_PACED);
    v->abandon_version = take_marked_number(in, v, MARK_ABANDON, 1, UINT64_MAX);
    if (v->format >= FORMAT_UPKEEP)
        v->balancing_target = take_marked_number(in, v, MARK_BALANCING, 1, UINT64_MAX);
}

static void take_view(struct body_in *in, struct ctrl_view *v, struct view_changes *changes)
{
    v->cluster = take_number(in);
    v->version = take_number(in);
    v->config_num = take_number(in);
    v->n_controllers = (unsigned)in_range(in, take_number(in), 0, MEMBERS_MAX);
    take_shards(in, v, changes);
    for (unsigned i = 0; i < v->n_controllers && in->ok; i++)
        take_member(in, &v->controllers[i]);
    take_groups(in, v);
    take_tombstones(in, v);
}

static bool view_empty(const struct ctrl_view *v)
{
    return !v->cluster && !v->version && !v->config_num && !v->nshards && !v->n_groups && !v->n_controllers && !v->n_tombstones;
}

static void view_decode(struct body_in *in, struct msg *m)
{
    m->view.err = take_err(in);
    take_text(in, m->view.leader_addr, sizeof(m->view.leader_addr));
    m->view.time_us = take_number(in);
    uint64_t changed = take_number(in);
    m->view.changed = changed;
    m->view.changes.digest = changed > 1 ? changed : 0;
    m->view.view.format = m->view.changed ? FORMAT_FIRST : FORMAT_NONE; /* unless a newer one is told */
    take_view(in, &m->view.view, &m->view.changes);
    in_refuse(in, !m->view.changed && !view_empty(&m->view.view));
}

const struct codec codec_view = {
    .name = "VIEW",
    .struct_bytes = sizeof(struct msg_view),
    .shape = {.numbers = 8,
              .n_tables = 4,
              .tables = {[TABLE_SHARDS] = {.columns = 5, .rows_max = NSHARDS_MAX},
                         [TABLE_GROUPS] = {.columns = 3, .rows_max = GROUPS_MAX},
                         [TABLE_MEMBERS] = {.columns = 3, .rows_max = VIEW_MEMBERS_MAX},
                         [TABLE_TOMBSTONES] = {.columns = 4, .rows_max = VIEW_TOMBSTONES_MAX + 1}}},
    .bulk_max = (VIEW_MEMBERS_MAX + 1) * ADDR_BYTES_MAX,
    .rows = view_rows,
    .encode = view_encode,
    .decode = view_decode,
};
static_assert((NSHARDS_MAX * 5 + GROUPS_MAX * 3 + VIEW_MEMBERS_MAX * 3 + VIEW_TOMBSTONES_MAX * 4) * 8 + 256 <= FRAME_BODY_BYTES_MAX,
              "a view fits into a body");
static_assert((VIEW_MEMBERS_MAX + 1) * ADDR_BYTES_MAX <= FRAME_BULK_BYTES_MAX, "and its addresses into a bulk");
