/* VIEW: the reply to a long poll.
 *
 * Groups have members, so the view is flattened: a group's row says how many of the member rows are its own, in order.
 * With `fields`, the flags of members and groups have more bits, and the bulk has the id of each group's recovery
 * before the addresses of its members. The bulk ends with the view's own facts (put_view_facts). The ids and the facts
 * are le64. */
#include "wire/codec.h"
#include "wire/disguises.h"
#include "wire/fields.h"

enum { TABLE_SHARDS, TABLE_GROUPS, TABLE_MEMBERS, TABLE_TOMBSTONES };
#define VIEW_MEMBERS_MAX ((GROUPS_MAX + 1) * MEMBERS_MAX) /* of the groups, and before them the controllers */
enum { GROUP_IN_CONFIG = 1, GROUP_FOUNDED = 2, GROUP_RECOVERS = 4 };
enum { /* The lowest three bits are 2 * state + founding. */
    MEMBER_NON_VOTER = 8, MEMBER_UNSOUND = 16, MEMBER_SHARES_MACHINE = 32, MEMBER_PACED = 64
};
#define VIEW_FACTS 6u /* The number of le64 values that put_view_facts() writes. */
#define VIEW_BULK_BYTES_MAX ((VIEW_MEMBERS_MAX + 1) * ADDR_BYTES_MAX + (GROUPS_MAX + VIEW_FACTS) * sizeof(uint64_t))
static const struct ctrl_view no_view;

static const struct ctrl_view *view_of(const struct msg *m) { return m->view.changed ? &m->view.view : &no_view; }

static bool has_fields(const struct msg *m) { return m->view.changed && m->view.fields; }
static unsigned disguises_sent(const struct msg *m) { return has_fields(m) ? 0 : view_count_disguises(view_of(m)); }

/* Tombstones over the limit wait until earlier ones were buried: nothing relies on seeing all. */
static unsigned tombstones_sent(const struct msg *m)
{
    return MIN(view_of(m)->n_tombstones, VIEW_TOMBSTONES_MAX + 1 - MAX(disguises_sent(m), 1u));
}

static void view_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    const struct ctrl_view *v = view_of(m);
    ret_rows[TABLE_SHARDS] = v->nshards;
    ret_rows[TABLE_GROUPS] = v->n_groups;
    ret_rows[TABLE_MEMBERS] = v->n_controllers;
    for (unsigned i = 0; i < v->n_groups; i++)
        ret_rows[TABLE_MEMBERS] += v->groups[i].n;
    ret_rows[TABLE_TOMBSTONES] = disguises_sent(m) + tombstones_sent(m);
}

static void put_member(struct body_out *o, const struct ctrl_member *m, bool fields)
{
    uint32_t addr_len = put_row_text(o, m->addr), flags = (uint32_t)m->state * 2 + m->founding;
    if (fields)
        flags |= m->non_voter * MEMBER_NON_VOTER | m->unsound * MEMBER_UNSOUND |
                 m->shares_machine * MEMBER_SHARES_MACHINE | m->paced * MEMBER_PACED;
    put_row(o, TABLE_MEMBERS, (uint64_t[]){m->id, m->node, pair_of(flags, addr_len)});
}

static void put_group(struct body_out *o, const struct ctrl_group *g, bool fields)
{
    uint32_t flags = (g->in_config ? GROUP_IN_CONFIG : 0) | (g->founded ? GROUP_FOUNDED : 0);
    if (fields) {
        flags |= g->recovery.running ? GROUP_RECOVERS : 0;
        put_le64(o, g->recovery.id);
    }
    put_row(o, TABLE_GROUPS, (uint64_t[]){g->gid, g->incarnation, pair_of(g->n, flags)});
    for (unsigned i = 0; i < g->n; i++)
        put_member(o, &g->members[i], fields);
}

static void put_shard(struct body_out *o, const struct ctrl_shard *s, uint32_t number)
{
    put_row(o, TABLE_SHARDS, (uint64_t[]){s->holder, s->epoch, s->target, pair_of(s->active, number), s->wanted});
}

static void put_tombstone(struct body_out *o, const struct ctrl_tombstone *t)
{
    put_row(o, TABLE_TOMBSTONES, (uint64_t[]){t->gid, t->incarnation, t->member, t->node});
}

static void put_view_facts(struct body_out *o, const struct ctrl_view *v)
{
    put_le64(o, v->format);
    put_le64(o, v->founding_format);
    put_le64(o, v->abandon_version);
    put_le64(o, v->balancing_target);
    put_le64(o, v->recovery.id);
    put_le64(o, v->recovery.running);
}

static void put_view(struct body_out *o, const struct msg *m)
{
    const struct ctrl_view *v = view_of(m);
    const struct view_changes *changes = &m->view.changes;
    const bool fields = has_fields(m);
    put_number(o, v->cluster);
    put_number(o, v->version);
    put_number(o, v->config_num);
    put_pair(o, v->n_controllers, fields);
    for (unsigned i = 0; i < v->nshards; i++)
        put_shard(o, &v->shards[i], changes->digest ? changes->numbers[i] : 0);
    for (unsigned i = 0; i < v->n_controllers; i++)
        put_member(o, &v->controllers[i], fields);
    for (unsigned i = 0; i < v->n_groups; i++)
        put_group(o, &v->groups[i], fields);
    if (fields)
        put_view_facts(o, v);
    else
        view_disguise(o, TABLE_TOMBSTONES, v);
    for (unsigned i = 0, n = tombstones_sent(m); i < n; i++)
        put_tombstone(o, &v->tombstones[i]);
}

static void view_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->view.err);
    put_text(o, m->view.leader_addr);
    put_number(o, m->view.time_us);
    put_number(o, m->view.changes.digest ? m->view.changes.digest : m->view.changed);
    put_view(o, m);
}

static void take_member(struct body_in *in, struct ctrl_member *m, bool fields)
{
    const uint64_t *row = take_row(in, TABLE_MEMBERS);
    m->id = row[0];
    m->node = row[1];
    uint64_t flags = in_range(in, (uint32_t)row[2], 0, fields ? 2 * MEMBER_PACED - 1 : MEMBER_NON_VOTER - 1);
    m->founding = flags & 1;
    m->state = in_range(in, flags % MEMBER_NON_VOTER / 2, 0, CTRL_MEMBER_LEAVING);
    m->non_voter = flags & MEMBER_NON_VOTER;
    m->unsound = flags & MEMBER_UNSOUND;
    m->shares_machine = flags & MEMBER_SHARES_MACHINE;
    m->paced = flags & MEMBER_PACED;
    take_row_text(in, row[2] >> 32, m->addr, sizeof(m->addr));
}

static void take_group(struct body_in *in, struct ctrl_group *g, bool fields)
{
    const uint64_t *row = take_row(in, TABLE_GROUPS);
    g->gid = row[0];
    g->incarnation = row[1];
    g->n = (unsigned)in_range(in, (uint32_t)row[2], 0, MEMBERS_MAX);
    uint32_t flags = (uint32_t)in_range(in, row[2] >> 32, 0, fields ? 2 * GROUP_RECOVERS - 1 : GROUP_RECOVERS - 1);
    g->in_config = flags & GROUP_IN_CONFIG;
    g->founded = flags & GROUP_FOUNDED;
    g->recovery = (struct ctrl_recovery){.id = fields ? take_le64(in) : 0, .running = flags & GROUP_RECOVERS};
    for (unsigned i = 0; i < g->n && in->ok; i++)
        take_member(in, &g->members[i], fields);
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
static void take_groups(struct body_in *in, struct ctrl_view *v, bool fields)
{
    unsigned n = in->rows[TABLE_GROUPS];
    v->groups = take_array(in, n, sizeof(*v->groups));
    v->n_groups = v->groups ? n : 0;
    for (unsigned i = 0; i < v->n_groups && in->ok; i++) {
        take_group(in, &v->groups[i], fields);
        in_refuse(in, i > 0 && v->groups[i].gid <= v->groups[i - 1].gid);
    }
}

static void take_tombstones(struct body_in *in, struct ctrl_view *v)
{
    unsigned n = in->rows[TABLE_TOMBSTONES];
    v->tombstones = take_array(in, n, sizeof(*v->tombstones));
    v->n_tombstones = v->tombstones ? n : 0;
    for (unsigned i = 0; i < v->n_tombstones; i++)
        take_tombstone(in, &v->tombstones[i]);
}

static void take_view_facts(struct body_in *in, struct ctrl_view *v)
{
    v->format = (uint32_t)in_range(in, take_le64(in), 0, UINT8_MAX);
    v->founding_format = (uint32_t)in_range(in, take_le64(in), 0, UINT8_MAX);
    v->abandon_version = take_le64(in);
    v->balancing_target = take_le64(in);
    v->recovery.id = take_le64(in);
    v->recovery.running = in_bool(in, take_le64(in));
}

static void take_view(struct body_in *in, struct msg_view *m)
{
    struct ctrl_view *v = &m->view;
    v->cluster = take_number(in);
    v->version = take_number(in);
    v->config_num = take_number(in);
    uint64_t pair = take_number(in);
    v->n_controllers = (unsigned)in_range(in, (uint32_t)pair, 0, MEMBERS_MAX);
    m->fields = in_range(in, pair >> 32, 0, m->changed);
    take_shards(in, v, &m->changes);
    for (unsigned i = 0; i < v->n_controllers && in->ok; i++)
        take_member(in, &v->controllers[i], m->fields);
    take_groups(in, v, m->fields);
    take_tombstones(in, v);
    if (m->fields)
        take_view_facts(in, v);
    else if (m->changed)
        view_reveal(in, v);
    in_refuse(in, v->n_tombstones > VIEW_TOMBSTONES_MAX);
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
    take_view(in, &m->view);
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
    .bulk_max = VIEW_BULK_BYTES_MAX,
    .rows = view_rows,
    .encode = view_encode,
    .decode = view_decode,
};
static_assert((NSHARDS_MAX * 5 + GROUPS_MAX * 3 + VIEW_MEMBERS_MAX * 3 + VIEW_TOMBSTONES_MAX * 4) * 8 + 256 <= FRAME_BODY_BYTES_MAX,
              "a view fits into a body");
static_assert(VIEW_BULK_BYTES_MAX <= FRAME_BULK_BYTES_MAX, "and its addresses into a bulk");
