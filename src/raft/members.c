#include "base/mutant.h"
#include "raft/internal.h"

/* The configuration in force is the newest in the log, committed or not (P8): an appended one counts at once,
 * a truncated one gives way to the one before. */

static void config_index_push(struct raft *r, uint64_t index)
{
    ARRAY_RESERVE_ONE(r->config_indexes, r->n_config_indexes, r->config_indexes_cap);
    r->config_indexes[r->n_config_indexes++] = index;
}

static void config_load(const struct raft *r, uint64_t index, struct raft_config *ret_c)
{
    const struct raft_entry *e = raft_log_at(&r->log, index);
    ASSERT(e && e->kind == RAFT_CONFIG);
    enum rgkv_err err = raft_config_decode(blob_bytes(e->payload), ret_c);
    ASSERT(err == RGKV_OK); /* checked before it came into the log */
}

/* How many of the configurations in the log count: all. */
static size_t configs_counted(const struct raft *r)
{
    size_t n = r->n_config_indexes;
    while (MUTANT(config_when_committed) && n && r->config_indexes[n - 1] > r->hard.commit)
        n--;
    return n;
}

static void config_in_force_find(struct raft *r)
{
    size_t n = configs_counted(r);
    if (n == 0) {
        r->config = r->base_config;
        r->config_index = r->base_config_index;
        return;
    }
    r->config_index = r->config_indexes[n - 1];
    config_load(r, r->config_index, &r->config);
}

void raft_peer_init(struct raft *r, struct raft_peer *p)
{
    uint64_t id = p->id, last = raft_log_last(&r->log);
    bool voter = p->voter;
    *p = (struct raft_peer){.id = id, .voter = voter, .state = PEER_PROBE, .next = last + 1,
                            .contact_us = r->now_us, .progress_us = r->now_us, .position = p->position};
}

void raft_peer_probe_from(struct raft_peer *p, uint64_t next)
{
    p->state = PEER_PROBE;
    p->next = next;
    p->sent = next - 1;
    p->probe_sent = false;
    p->snapshot_named = false;
    p->inflight_n = 0;
    p->chain.route = (struct chain_route){0};
}

void raft_peer_replicate(struct raft *r, struct raft_peer *p)
{
    raft_peer_probe_from(p, p->match + 1);
    p->state = PEER_REPLICATE;
    p->progress_us = r->now_us;
}

uint64_t raft_peer_inflight_bytes(const struct raft *r, const struct raft_peer *p)
{
    return p->inflight_n ? raft_log_bytes(&r->log, p->match, p->sent) : 0;
}

static struct raft_peer peer_of(struct raft *r, const struct raft_member *m)
{
    struct raft_peer p = {.id = m->id, .position.index = r->kept_index};
    const struct raft_peer *known = raft_peer(r, m->id);
    if (known)
        p = *known;
    else
        raft_peer_init(r, &p);
    p.voter = m->voter;
    return p;
}

void raft_members_refresh(struct raft *r)
{
    struct raft_peer peers[MEMBERS_MAX];
    config_in_force_find(r);
    for (unsigned i = 0; i < r->config.n; i++)
        peers[i] = peer_of(r, &r->config.members[i]);
    memcpy(r->peers, peers, r->config.n * sizeof(peers[0]));
    r->n_peers = r->config.n;
}

void raft_members_append(struct raft *r, const struct raft_entry *e)
{
    raft_log_append(&r->log, e);
    if (e->kind != RAFT_CONFIG)
        return;
    config_index_push(r, e->index);
    raft_members_refresh(r);
}

void raft_append_own(struct raft *r, enum raft_entry_kind kind, struct blob *payload)
{
    struct raft_entry e = {raft_log_last(&r->log) + 1, r->hard.term, kind, payload};
    raft_members_append(r, &e);
}

void raft_append_config(struct raft *r, const struct raft_config *c)
{
    struct buf bytes = {0};
    raft_config_encode(c, &bytes);
    struct blob *payload = blob_new(buf_bytes(&bytes));
    raft_append_own(r, RAFT_CONFIG, payload);
    blob_unref(payload);
    buf_release(&bytes);
}

void raft_commit_to(struct raft *r, uint64_t index)
{
    ASSERT(index <= raft_log_last(&r->log));
    r->hard.commit = MUTANT(commit_back) ? index : MAX(r->hard.commit, index);
    if (MUTANT(config_when_committed))
        raft_members_refresh(r);
}

void raft_members_truncate(struct raft *r, uint64_t from)
{
    size_t known = r->n_config_indexes;
    while (r->n_config_indexes && r->config_indexes[r->n_config_indexes - 1] >= from)
        r->n_config_indexes--;
    raft_log_truncate(&r->log, from);
    if (r->n_config_indexes < known && !MUTANT(config_not_undone))
        raft_members_refresh(r);
}

void raft_members_compact(struct raft *r, uint64_t index)
{
    size_t dropped = 0;
    while (dropped < r->n_config_indexes && r->config_indexes[dropped] <= index)
        dropped++;
    if (dropped) {
        r->base_config_index = r->config_indexes[dropped - 1];
        config_load(r, r->base_config_index, &r->base_config);
        r->n_config_indexes -= dropped;
        memmove(r->config_indexes, r->config_indexes + dropped, r->n_config_indexes * sizeof(uint64_t));
    }
    raft_log_compact(&r->log, index);
}

void raft_members_reset(struct raft *r, uint64_t index, uint64_t term, const struct raft_config *c)
{
    r->n_config_indexes = 0;
    r->base_config = *c;
    r->base_config_index = index;
    raft_log_reset(&r->log, index, term);
    r->kept_index = index;
    raft_members_refresh(r);
}

struct raft_peer *raft_peer(struct raft *r, uint64_t id)
{
    for (unsigned i = 0; i < r->n_peers; i++)
        if (r->peers[i].id == id)
            return &r->peers[i];
    return NULL;
}

bool raft_is_voter(const struct raft *r, uint64_t id) { return raft_config_has_voter(&r->config, id); }

static bool was_voter_before_newest(const struct raft *r)
{
    size_t n = r->n_config_indexes;
    struct raft_config before = r->base_config;
    if (n >= 2)
        config_load(r, r->config_indexes[n - 2], &before);
    return raft_config_has_voter(&before, r->options.id);
}

/* Section 4.2.2: a leader that takes itself out leads until that is committed, and if it loses its office before, it must be
 * able to get it back. Perhaps it alone has that entry: then the others cannot go on without it, for it is a voter to them and
 * knows more than they do. Its own vote does not count. */
bool raft_may_campaign(const struct raft *r)
{
    if (r->options.log_only || (r->mark_index && !MUTANT(marked_leads)) || (raft_lacks_entries(r) && !MUTANT(loser_campaigns)))
        return false;
    return raft_is_voter(r, r->options.id) || (r->config_index > r->hard.commit && was_voter_before_newest(r));
}

bool raft_is_only_voter(const struct raft *r)
{
    return raft_config_voters(&r->config) == 1 && raft_is_voter(r, r->options.id);
}

static void insert_descending(uint64_t *values, unsigned n, uint64_t v)
{
    for (; n > 0 && values[n - 1] < v; n--)
        values[n] = values[n - 1];
    values[n] = v;
}

uint64_t raft_quorum(const struct raft *r, uint64_t (*value)(const struct raft *, const struct raft_peer *))
{
    uint64_t values[MEMBERS_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < r->n_peers; i++)
        if (r->peers[i].voter || MUTANT(learner_counted))
            insert_descending(values, n++, value(r, &r->peers[i]));
    n = MUTANT(learner_counted) ? raft_config_voters(&r->config) : n;
    return n ? values[n / 2 - (MUTANT(quorum_of_one) && n > 2)] : 0;
}

static uint64_t peer_contact_us(const struct raft *r, const struct raft_peer *p)
{
    return p->id == r->options.id ? r->now_us : p->contact_us;
}

uint64_t raft_quorum_contact_us(const struct raft *r) { return raft_quorum(r, peer_contact_us); }

bool raft_peer_recent(const struct raft *r, const struct raft_peer *p)
{
    return r->now_us < peer_contact_us(r, p) + r->options.election_us;
}
