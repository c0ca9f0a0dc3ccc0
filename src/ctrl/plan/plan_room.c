#include "ctrl/plan/plan_room.h"

#include "base/disk_marks.h"

bool plan_sizes_are_known(const struct plan_leader *l) { return l->replica && l->replica->has_sizes; }

uint64_t plan_shard_table_bytes(const struct plan_leader *l, uint32_t shard)
{
    const struct ctrl_report_shard *s = plan_shard(l, shard);
    return s ? s->table_bytes : 0;
}

uint64_t plan_node_table_bytes(const struct plan_node *n)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < n->report.n_replicas; i++)
        bytes += n->report.replicas[i].table_bytes;
    return bytes;
}

/* ---- copies under way ---- */

static struct plan_leader leader_of(const struct plan_room *room, uint64_t gid)
{
    const struct ctrl_group *g = ctrl_view_group(room->v, gid);
    return g ? plan_leader(room->p, g, room->now_us) : (struct plan_leader){0};
}

static uint64_t held_bytes(const struct plan_room *room, uint32_t shard)
{
    struct plan_leader holder = leader_of(room, room->v->shards[shard].holder);
    return plan_shard_table_bytes(&holder, shard);
}

/* The bytes that a running move has yet to write. The destination's measured size lags behind its free space, so the
 * copy's progress gives a second estimate, and the lower one counts. */
static uint64_t unsent_bytes(const struct plan_room *room, uint32_t shard)
{
    const struct ctrl_shard *s = &room->v->shards[shard];
    struct plan_leader target = leader_of(room, s->target), holder = leader_of(room, s->holder);
    const struct ctrl_report_shard *import = plan_shard(&target, shard);
    uint64_t bytes = plan_shard_table_bytes(&holder, shard);
    if (!bytes || !import || import->epoch != s->epoch)
        return bytes;
    uint64_t wire_bytes = MAX(plan_member_metric(&holder, CTRL_METRIC_COPY_TOTAL, shard), bytes);
    if (import->state != KV_IMPORTING || import->bytes >= wire_bytes)
        return 0;
    double unsent_share = 1 - (double)import->bytes / (double)wire_bytes;
    uint64_t unmeasured = bytes - MIN(bytes, import->table_bytes);
    return MIN(unmeasured, (uint64_t)(unsent_share * (double)MIN(bytes, (uint64_t)INT64_MAX)));
}

static void add_moving(struct plan_room *room, uint64_t gid, uint64_t bytes)
{
    const struct ctrl_group *g = ctrl_view_group(room->v, gid);
    if (g)
        room->moving_bytes[g - room->v->groups] += bytes;
}

void plan_room_init(struct plan_room *room, const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us)
{
    *room = (struct plan_room){.p = p, .v = v, .now_us = now_us};
    for (uint32_t s = 0; s < v->nshards; s++)
        if (v->shards[s].target && !ctrl_shard_revives(&v->shards[s]))
            add_moving(room, v->shards[s].target, unsent_bytes(room, s));
}

void plan_room_add_move(struct plan_room *room, uint32_t shard, uint64_t gid)
{
    add_moving(room, gid, held_bytes(room, shard));
}

static uint64_t joiner_lacks_bytes(const struct plan_room *room, const struct ctrl_group *g,
                                   const struct ctrl_member *m)
{
    struct plan_leader l = plan_leader(room->p, g, room->now_us);
    const struct plan_node *n = plan_node(room->p, m->node);
    const struct ctrl_report_replica *own = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
    uint64_t bytes = 0;
    for (unsigned i = 0; l.replica && i < l.replica->n_shards; i++)
        bytes += l.replica->shards[i].table_bytes;
    return bytes - MIN(bytes, own ? own->table_bytes : 0);
}

static uint64_t incoming_bytes(const struct plan_room *room, uint64_t node)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < room->v->n_groups; i++) {
        const struct ctrl_group *g = &room->v->groups[i];
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
            if (m->node == node && m->state != CTRL_MEMBER_LEAVING)
                bytes += room->moving_bytes[i] + (m->state == CTRL_MEMBER_JOINING ? joiner_lacks_bytes(room, g, m) : 0);
    }
    return bytes;
}

uint64_t plan_incoming_bytes(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t node, uint64_t now_us)
{
    struct plan_room room;
    plan_room_init(&room, p, v, now_us);
    return incoming_bytes(&room, node);
}

/* ---- missing room ---- */

/* A long log counts as free, because it shrinks as the copy fills the disk. Else the log of an aborted copy could block
 * the next attempt for ever. A running copy also counts the space that its compactions will give back. */
static uint64_t usable_bytes(const struct plan_node *n, const struct ctrl_report_replica *own, bool is_running)
{
    uint64_t log_bytes = own ? own->disk_bytes : 0;
    if (is_running)
        return MAX(n->report.disk_free, plan_metric(n, CTRL_METRIC_DISK_FREE_SOON)) + log_bytes;
    return n->report.disk_free + log_bytes - MIN(log_bytes, DISK_MOVE_LOG_BYTES);
}

/* A move needs more room to begin than to go on, so that a move that has given way does not begin again at once. */
struct plan_shortfall plan_room_shortfall(const struct plan_room *room, uint32_t shard)
{
    const struct ctrl_shard *s = &room->v->shards[shard];
    const struct ctrl_group *g = ctrl_view_group(room->v, s->target ? s->target : s->wanted);
    struct plan_shortfall worst = {0};
    if (!g || g->gid == s->holder)
        return worst;
    uint64_t bytes = held_bytes(room, shard);
    if (!bytes ||
        (s->target && unsent_bytes(room, shard) < PULL_CHUNK_BYTES)) /* The destination judges a last piece. */
        return worst;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n) {
        const struct plan_node *n = plan_node_fresh(room->p, m->node, room->now_us);
        if (!n || !n->report.disk_total || m->state == CTRL_MEMBER_LEAVING)
            continue;
        uint64_t incoming = incoming_bytes(room, m->node);
        uint64_t needed = s->target ? incoming : disk_move_bytes(incoming + bytes);
        uint64_t usable = usable_bytes(n, plan_replica(n, g->gid, g->incarnation, m->id), s->target != 0);
        needed += disk_low_water_bytes(n->report.disk_total) + MIN(bytes, DISK_MOVE_MARGIN_BYTES);
        if (needed > usable + worst.bytes)
            worst = (struct plan_shortfall){m->node, needed - usable};
    }
    return worst;
}

struct plan_shortfall plan_move_shortfall(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t shard,
                                          uint64_t now_us)
{
    struct plan_room room = {.p = p, .v = v, .now_us = now_us};
    if (held_bytes(&room, shard)) /* The status asks for each of thousands of empty shards. */
        plan_room_init(&room, p, v, now_us);
    return plan_room_shortfall(&room, shard);
}
