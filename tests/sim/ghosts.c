/* What the network may do and hardly ever does by chance: old answers come when they hurt most, and what a leader sends is less than it might be.
 *
 *   acknowledgements   what was said to a machine when it led in an older term comes again when it has just begun to lead anew
 *   answers            who is not heard any more but hears: answers to its old heartbeats trickle in and nothing else does
 *   lies               one machine has the cluster's key, and answers for others: it gives their votes, and says that they have what they were sent
 *   short              of the entries of an append some first ones arrive, as if the leader had sent no more: it might have */
#include "tests/sim/sim.h"

#define TRICKLE_US 60000u
#define TRICKLES 25u

void ghosts_begin(struct sim *s)
{
    struct sim_ghosts *g = &s->ghosts;
    g->prng = sim_stream(s, "ghosts", 0);
    g->on = prng_chance(&g->prng, 1, 2);
    g->short_permille = prng_chance(&g->prng, 1, 4) ? (unsigned)prng_between(&g->prng, 5, 300) : 0;
    g->lies = sim_stream(s, "lies", 0);
    g->liar = (unsigned)prng_below(&g->lies, s->n_machines);
    g->lie_permille = prng_chance(&g->lies, 1, 4) ? (unsigned)prng_between(&g->lies, 5, 300) : 0;
}

static void ring_forget(struct sim_ghost_ring *r)
{
    for (unsigned i = 0; i < SIM_GHOSTS; i++)
        sim_parcel_unref(r->kept[i].parcel);
    *r = (struct sim_ghost_ring){0};
}

void ghosts_end(struct sim *s)
{
    for (unsigned i = 0; i < SIM_MACHINES_MAX; i++) {
        ring_forget(&s->ghosts.acks[i]);
        ring_forget(&s->ghosts.beats[i]);
    }
    s->ghosts.on = false;
    s->ghosts.short_permille = s->ghosts.lie_permille = 0;
}

static void keep(struct sim_ghost_ring *r, unsigned from, struct sim_parcel *p)
{
    struct sim_ghost *at = &r->kept[r->next++ % SIM_GHOSTS];
    sim_parcel_unref(at->parcel);
    *at = (struct sim_ghost){.from = from, .parcel = p};
    p->refs++;
}

static void cut_short(struct sim *s, struct raft_message *m)
{
    if (!s->ghosts.short_permille || !m->n_entries || !prng_chance(&s->ghosts.prng, s->ghosts.short_permille, 1000))
        return;
    unsigned left = (unsigned)prng_below(&s->ghosts.prng, m->n_entries);
    for (unsigned i = left; i < m->n_entries; i++)
        blob_unref(m->entries[i].payload);
    m->n_entries = left;
    s->counts.shortened++;
}

static enum raft_message_kind answer_to(enum raft_message_kind kind)
{
    switch (kind) {
    case RAFT_PRE_VOTE:
        return RAFT_PRE_VOTE_REPLY;
    case RAFT_VOTE:
        return RAFT_VOTE_REPLY;
    case RAFT_APPEND:
        return RAFT_APPEND_REPLY;
    default:
        return 0;
    }
}

/* Forges a reply only if the receiver knows which node holds the member, and so could detect the forgery. The reply has
 * the epoch tag of machine `to`. Otherwise the check of the tag would drop the reply before its sender is checked. */
static void answer_for(struct sim *s, unsigned from, unsigned to, const struct msg *asked)
{
    const struct msg_envelope *e = &asked->raft.envelope;
    const struct raft_message *m = &asked->raft.message;
    struct sim_ghosts *g = &s->ghosts;
    enum raft_message_kind kind = answer_to(m->kind);
    if (!s->machines[g->liar].id)
        return; /* The liar has never booted. Id 0 would mean a connection without TLS, whose sender is not checked. */
    uint64_t whose = from < SIM_MACHINES_MAX && s->machines[from].node ? node_of_member(s->machines[from].node, e->gid, e->to) : 0;
    if (!kind || !whose || from == g->liar || whose == s->machines[g->liar].id || !prng_chance(&g->lies, g->lie_permille, 1000))
        return;
    struct msg lie = {.kind = MSG_RAFT, .cluster = asked->cluster, .raft = {.envelope = {e->gid, e->incarnation, e->to, e->from}}};
    lie.raft.epoch_tag = g->epoch_tags[to];
    lie.raft.message = (struct raft_message){.kind = kind, .from = e->to, .to = e->from, .term = m->term};
    if (kind == RAFT_APPEND_REPLY) {
        lie.raft.message.log_index = m->log_index + m->n_entries;
        lie.raft.message.log_term = m->n_entries ? m->entries[m->n_entries - 1].term : m->log_term;
    }
    s->counts.lies++;
    network_forge(s, g->liar, from, &lie);
}

void ghosts_sent(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct raft_message *m = &p->msg.raft.message;
    if (raft_carries_entries(m->kind))
        cut_short(s, m);
    if (from < SIM_MACHINES_MAX)
        s->ghosts.epoch_tags[from] = p->msg.raft.epoch_tag;
    if (s->ghosts.lie_permille && to < SIM_MACHINES_MAX)
        answer_for(s, from, to, &p->msg);
    if (!s->ghosts.on || to >= SIM_MACHINES_MAX || from == to)
        return;
    if (m->kind == RAFT_APPEND_REPLY && !m->rejected)
        keep(&s->ghosts.acks[to], from, p);
    else if (m->kind == RAFT_HEARTBEAT_REPLY)
        keep(&s->ghosts.beats[to], from, p);
}

static void comes_again(struct sim *s, const struct sim_ghost *g, unsigned to, uint64_t us)
{
    if (!g->parcel)
        return;
    g->parcel->refs++;
    s->counts.ghosts++;
    sim_at(s, us, (struct sim_event){.kind = SIM_FRAME, .who = to, .from = g->from, .parcel = g->parcel});
}

void ghosts_leader(struct sim *s, const struct sim_machine *m)
{
    for (unsigned i = 0; s->ghosts.on && i < SIM_GHOSTS; i++)
        if (prng_chance(&s->ghosts.prng, 1, 2))
            comes_again(s, &s->ghosts.acks[m->index].kept[i], m->index, prng_below(&s->ghosts.prng, 400000));
}

void ghosts_trickle(struct sim *s, unsigned machine)
{
    for (unsigned k = 0; s->ghosts.on && k < TRICKLES; k++)
        for (unsigned i = 0; i < SIM_GHOSTS; i++)
            if (prng_chance(&s->ghosts.prng, 1, 4))
                comes_again(s, &s->ghosts.beats[machine].kept[i], machine, k * TRICKLE_US + prng_below(&s->ghosts.prng, TRICKLE_US));
}
