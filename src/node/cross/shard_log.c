#include "node/internal.h"

#define PROPOSE_AGAIN_US 300000u /* A command that had no effect is proposed again after this time. */
#define CALM_US 30000u           /* A round that took no longer shows that nothing is held up. */

struct shard_proposal { /* The last command proposed for a shard. It is not repeated before until_us. */
    uint64_t epoch, until_us;
    enum kv_command_kind kind;
    uint64_t position; /* KV_CHUNK, KV_IMPORT_END, KV_COPY: hash of the round and the cursor. */
    uint64_t round_us; /* Start of the copy's last round. */
    uint64_t best_us;  /* Duration of its shortest round. 0: none has ended. */
    bool thawed;       /* The last move of the shard away from this group was aborted. */
};

bool shard_log_has_view(const struct node *n, const struct replica *r)
{
    const struct ctrl_group *g = n->view.version ? ctrl_view_group(&n->view, r->desc.gid) : NULL;
    return g && g->incarnation == r->desc.incarnation && n->view.nshards == kv_nshards(r->kv);
}

uint64_t shard_log_position(uint64_t round, struct bytes cursor) { return hash64_seeded(cursor, round); }

/* Records the shard's last command. False: the same command was proposed a moment ago. */
static bool note_proposal(struct node *n, struct replica *r, const struct kv_command *c)
{
    if (!r->moves.proposals)
        r->moves.proposals = mem_zalloc(kv_nshards(r->kv) * sizeof(*r->moves.proposals));
    struct shard_proposal *g = &r->moves.proposals[c->shard];
    uint64_t position = shard_log_position(c->round, c->after),
             took_us = g->kind == KV_COPY && g->epoch == c->epoch ? n->now_us - g->round_us : 0;
    if (g->kind == c->kind && g->epoch == c->epoch && g->position == position && n->now_us < g->until_us)
        return false;
    *g = (struct shard_proposal){.epoch = c->epoch,
                                 .until_us = n->now_us + PROPOSE_AGAIN_US,
                                 .kind = c->kind,
                                 .position = position,
                                 .thawed = c->kind == KV_THAW || (g->thawed && c->kind != KV_DROP),
                                 .round_us = c->kind == KV_COPY ? n->now_us : g->round_us,
                                 .best_us = c->epoch != g->epoch                               ? 0
                                            : took_us && (!g->best_us || took_us < g->best_us) ? took_us
                                                                                               : g->best_us};
    return true;
}

/* True if a full disk refuses the command (P29). */
static bool grows(const struct kv_command *c) { return c->kind == KV_CHUNK || (c->kind == KV_IMPORT && c->from); }

bool shard_log_propose(struct node *n, struct replica *r, struct kv_command *c)
{
    if ((grows(c) && replica_disk_full(n, r)) || !note_proposal(n, r, c))
        return false;
    c->time_us = replica_time_us(n, r);
    enum rgkv_err err = replica_propose(n, r, kv_command_encode(c), 0, 0);
    if (err)
        r->moves.proposals[c->shard].until_us = n->now_us;
    if (!err && c->kind != KV_CHUNK && c->kind != KV_COPY && c->kind != KV_COPY_SUM) {
        struct raft_status s;
        raft_status(r->raft, &s);
        r->moves.phase_index = s.last_index;
    }
    return !err;
}

/* A round about as short as the shortest one also counts: on a slow line no later moment is better. */
bool shard_log_is_calm(const struct node *n, const struct replica *r, uint32_t shard)
{
    const struct shard_proposal *g = r->moves.proposals ? &r->moves.proposals[shard] : NULL;
    return g && n->now_us < g->round_us + MAX(CALM_US, g->best_us + g->best_us / 4);
}

bool shard_log_was_thawed(const struct replica *r, uint32_t shard)
{
    return r->moves.proposals && r->moves.proposals[shard].thawed;
}
