/* The fields of CTRL_GROWTH and CTRL_GROWTH_STEP (growth.h). */
#ifndef RGKV_CTRL_GROWTH_COMMAND_H
#define RGKV_CTRL_GROWTH_COMMAND_H

#include "base/bytes.h"
#include "base/limits.h"

#define GROWTH_NEEDS_UPGRADE FORMAT_NEEDED("growth needs", FORMAT_GROWTH)
#define STEP_SHARDS_MAX 64u

/* The values of the enums in this file are stored. */
enum growth_step_kind {
    STEP_NONE,
    STEP_REPLACE, /* In group `gid`, a member on nodes[1] replaces the member on nodes[0]. */
    STEP_MOVE,    /* `shards` move to group `gid`. */
    STEP_FOUND,   /* Group `gid` is founded on `nodes`, and `shards` move there. There may be no shards. */
    STEP_RETIRE,  /* Group `gid`, which has no shards, leaves the cluster. */
    STEP_KIND_LAST = STEP_RETIRE
};

enum step_reason {
    REASON_DRAIN,        /* A dead or leaving machine gives up a copy. */
    REASON_NEW_MACHINE,  /* A machine is in no group. */
    REASON_BALANCE,      /* Some disks are much fuller than others. */
    REASON_EMPTY_SHARDS, /* Empty shards go to a group with room, so that new directories are made there. */
    REASON_FEWER_GROUPS, /* The cluster has more groups than its machines need. */
    REASON_LAST = REASON_FEWER_GROUPS
};

struct growth_step {
    enum growth_step_kind kind;
    enum step_reason reason;
    uint64_t gid;
    uint8_t n_nodes, n_shards;
    uint64_t nodes[MEMBERS_MAX];
    uint16_t shards[STEP_SHARDS_MAX];
};

static_assert(NSHARDS_MAX <= UINT16_MAX, "a step can name every shard");

static inline bool growth_step_eq(const struct growth_step *a, const struct growth_step *b)
{
    return a->kind == b->kind && a->reason == b->reason && a->gid == b->gid && a->n_nodes == b->n_nodes &&
           a->n_shards == b->n_shards && !memcmp(a->nodes, b->nodes, a->n_nodes * sizeof(*a->nodes)) &&
           !memcmp(a->shards, b->shards, a->n_shards * sizeof(*a->shards));
}

enum growth_action {
    /* CTRL_GROWTH: */
    GROWTH_TURN_OFF,
    GROWTH_TURN_ON,
    /* CTRL_GROWTH_STEP. The last three apply only to the view that has `view_version`. */
    GROWTH_PAUSE,  /* An administrator has transferred a leadership, which has no log entry of its own. */
    GROWTH_BEGIN,  /* step, and ctrl_command.shares_machine for a STEP_REPLACE */
    GROWTH_END,    /* step: it is complete. */
    GROWTH_CANCEL, /* step: the data that has not arrived stays where it was. */
    GROWTH_ACTION_LAST = GROWTH_CANCEL
};

struct growth_command {
    enum growth_action action;
    uint64_t view_version;
    struct growth_step step;
};

/* A step in rows and log entries: u8 kind, reason, n_nodes, n_shards; le64 gid; le64 each node; le16 each shard. */
static inline size_t growth_step_bytes(const struct growth_step *s) { return 12u + 8u * s->n_nodes + 2u * s->n_shards; }

static inline void growth_step_put(const struct growth_step *s, struct buf *out)
{
    buf_put_u8(out, (uint8_t)s->kind);
    buf_put_u8(out, (uint8_t)s->reason);
    buf_put_u8(out, s->n_nodes);
    buf_put_u8(out, s->n_shards);
    buf_put_le64(out, s->gid);
    for (unsigned i = 0; i < s->n_nodes; i++)
        buf_put_le64(out, s->nodes[i]);
    for (unsigned i = 0; i < s->n_shards; i++)
        buf_put_le16(out, s->shards[i]);
}

/* Malformed bytes clear r->ok. */
static inline void growth_step_read(struct reader *r, struct growth_step *ret_s)
{
    struct growth_step s = {0};
    s.kind = read_u8(r);
    s.reason = read_u8(r);
    s.n_nodes = read_u8(r);
    s.n_shards = read_u8(r);
    s.gid = read_le64(r);
    r->ok &= s.kind <= STEP_KIND_LAST && s.reason <= REASON_LAST && s.n_nodes <= MEMBERS_MAX &&
             s.n_shards <= STEP_SHARDS_MAX;
    for (unsigned i = 0; r->ok && i < s.n_nodes; i++)
        s.nodes[i] = read_le64(r);
    for (unsigned i = 0; r->ok && i < s.n_shards; i++)
        s.shards[i] = read_le16(r);
    if (r->ok)
        *ret_s = s;
}

#endif
