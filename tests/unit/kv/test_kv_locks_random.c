/* Random lock operations of several clients on several files. One machine restarts and moves its shard at random, and
 * must decide like another that does neither. */
#include "tests/unit/kv_lock_help.h"

#define CLIENTS 4u
#define FILES 3u
#define POSITIONS 6u
#define STEPS 1500u

static const char *const keys[FILES] = {"d/f", "d/g", "top"};

struct world {
    struct rig *rig;
    struct prng prng;
    struct mount *mounts[FILES][CLIENTS];
    uint64_t hashes[FILES][CLIENTS]; /* Of each status after the last step, without its revision. */
    uint64_t next_id;                /* Of a want, so ids show the order of the queue. */
    unsigned grants_after_waiting;
};

static unsigned below(struct world *w, unsigned n) { return (unsigned)prng_below(&w->prng, n); }

static struct lock_range random_range(struct world *w)
{
    unsigned first = below(w, POSITIONS), last = first + below(w, POSITIONS - first);
    return below(w, 2) ? shared(first, last) : exclusive(first, last);
}

static void world_init(struct world *w, uint64_t seed)
{
    *w = (struct world){.rig = rig_new(1), .next_id = 1};
    prng_init(&w->prng, seed);
    on(w->rig, KV_MKDIR, "d");
    for (unsigned f = 0; f < FILES; f++) {
        put(w->rig, keys[f], "x");
        for (unsigned c = 0; c < CLIENTS; c++)
            w->mounts[f][c] = mount_new(w->rig, c + 1, keys[f]);
        w->mounts[f][0]->flags = KV_SHARED_ONLY;
    }
}

static void world_release(struct world *w)
{
    for (unsigned i = 0; i < FILES * CLIENTS; i++)
        mount_free(w->mounts[i / CLIENTS][i % CLIENTS]);
    rig_free(w->rig);
}

/* ---- steps ---- */

static void change_wants(struct world *w, struct mount *m)
{
    struct lock_update *u = &m->update;
    unsigned n = 0;
    for (unsigned i = 0; m->status.token && i < u->n_wants; i++)
        if (below(w, 4))
            u->wants[n++] = u->wants[i];
    if (n < 3 && below(w, 2)) {
        uint8_t flags = below(w, 4) ? 0 : (uint8_t)below(w, WANT_FLAGS_ALL + 1);
        u->wants[n++] = (struct lock_want){w->next_id++, random_range(w), flags};
    }
    u->n_wants = n;
}

static void update(struct world *w, struct mount *m)
{
    struct range_set kept = {0};
    for (unsigned n = below(w, 3); n; n--)
        range_set_raise(&kept, random_range(w));
    change_wants(w, m);
    m->update.holdings = kept;
    m->update.flags = below(w, 2) ? 0 : (uint8_t)below(w, UPDATE_FLAGS_ALL + 1);
    m->update.token = m->status.token;
    m->update.seen = below(w, 2) ? m->status.revision : 0;
    enum rgkv_err err = send_update(m);
    assert_true(err == RGKV_OK || (err == RGKV_MOVING && !m->status.token));
    range_set_release(&kept);
}

static void end_a_session(struct world *w)
{
    static const enum kv_op ends[] = {KV_LOCK_CLOSE, KV_LOCK_END, KV_LOCK_EXPIRE, KV_LOCK_BARRED, KV_LOCK_BARRED};
    struct lock_target target = {0};
    const struct lock_session *s = kv_lock_session_after(w->rig->kv, 0, 0);
    for (unsigned n = below(w, 2 * CLIENTS); s && n; n--)
        s = kv_lock_session_after(w->rig->kv, 0, s->token);
    if (s)
        target = (struct lock_target){s->client, {s->token}};
    assert_int_equal(on_target(w->rig, ends[below(w, ARRAY_LEN(ends))], 0, target), RGKV_OK);
}

/* ---- checks ---- */

static bool waits(enum want_state state)
{
    return state == WANT_RECALLING || state == WANT_BLOCKED || state == WANT_QUEUED;
}

static bool earlier_want_conflicts(struct mount *const *all, const struct mount *m, const struct lock_want *mine)
{
    for (unsigned c = 0; c < CLIENTS; c++)
        for (unsigned i = 0; all[c] != m && i < all[c]->status.n_wants; i++) {
            const struct lock_want *other = &all[c]->update.wants[i];
            if (waits(all[c]->status.wants[i].state) && other->id < mine->id && !(other->flags & WANT_TEST) &&
                lock_ranges_conflict(lock_want_range(other), lock_want_range(mine)))
                return true;
        }
    return false;
}

/* It also sees the claims of ending sessions, which have no status. */
static bool holdings_conflict(const struct mount *m, struct lock_range range)
{
    const struct kv *k = m->rig->kv;
    for (const struct lock_session *s = kv_lock_session_after(k, 0, 0); s; s = kv_lock_session_after(k, 0, s->token)) {
        const struct lock_claim *claim = kv_lock_claim_after(s, m->update.ino - 1);
        if (s->client != m->client && claim && claim->ino == m->update.ino &&
            range_set_conflict(&claim->holdings, range))
            return true;
    }
    return false;
}

static void check_want(struct mount *const *all, const struct mount *m, unsigned i)
{
    const struct lock_want *mine = &m->update.wants[i];
    enum want_state state = m->status.wants[i].state;
    bool in_line = !(mine->flags & (WANT_OVERTAKES | WANT_TEST)) && earlier_want_conflicts(all, m, mine);
    assert_int_equal(m->status.wants[i].id, mine->id);
    if (state == WANT_GRANTED) {
        assert_false(in_line);
        assert_true(mine->flags & WANT_TEST || range_set_covers(&m->status.holdings, lock_want_range(mine)));
    } else if (waits(state)) {
        assert_int_equal(holdings_conflict(m, lock_want_range(mine)), state != WANT_QUEUED);
        assert_true(state != WANT_QUEUED || in_line);
    } else
        assert_true(state == WANT_DENIED && m->flags & KV_SHARED_ONLY);
}

static void check_claim(struct mount *const *all, const struct mount *m)
{
    for (unsigned i = 0; i < m->status.holdings.n; i++) {
        assert_false(holdings_conflict(m, m->status.holdings.ranges[i]));
        assert_true(m->status.holdings.ranges[i].type == LOCK_SHARED || !(m->flags & KV_SHARED_ONLY));
    }
    for (unsigned i = 0; i < m->status.n_wants; i++)
        check_want(all, m, i);
}

static uint64_t status_hash(struct mount *m)
{
    struct buf out = {0};
    uint64_t revision = status_now(m)->revision;
    m->status.revision = 0;
    lock_status_put(&out, &m->status);
    m->status.revision = revision;
    uint64_t hash = hash64(buf_bytes(&out));
    buf_release(&out);
    return hash;
}

static unsigned notices_for(const struct mount *m)
{
    unsigned n = 0;
    const struct lock_change *change;
    for (size_t i = 0; (change = kv_lock_change_at(m->rig->kv, i)); i++)
        n += change->client == m->client && change->ino == m->update.ino;
    return n;
}

static void check_notices(struct world *w, const struct mount *updated)
{
    uint64_t n_waiting = 0;
    for (unsigned i = 0; i < FILES * CLIENTS; i++) {
        struct mount *m = w->mounts[i / CLIENTS][i % CLIENTS];
        uint64_t *hash = &w->hashes[i / CLIENTS][i % CLIENTS], before = *hash;
        bool waited = m->status.n_wants && waits(m->status.wants[0].state);
        *hash = status_hash(m);
        assert_int_equal(notices_for(m), *hash != before && m->status.token && m != updated);
        w->grants_after_waiting += waited && m->status.n_wants && m->status.wants[0].state == WANT_GRANTED;
        for (unsigned j = 0; j < m->status.n_wants; j++)
            n_waiting += waits(m->status.wants[j].state);
    }
    assert_int_equal(kv_lock_counts(w->rig->kv).waiting_wants, n_waiting);
}

static void world_step(struct world *w)
{
    unsigned file = below(w, FILES);
    struct mount *m = below(w, 12) ? w->mounts[file][below(w, CLIENTS)] : NULL;
    if (m)
        update(w, m);
    else
        end_a_session(w);
    check_notices(w, m);
    for (unsigned i = 0; i < FILES * CLIENTS; i++)
        check_claim(w->mounts[i / CLIENTS], w->mounts[i / CLIENTS][i % CLIENTS]);
}

static void world_move(struct world *w, uint64_t epoch)
{
    struct rig *to = rig_new_blank(1);
    uint32_t shard;
    move(w->rig, to, epoch);
    assert_false(kv_lock_shard_at(w->rig->kv, 0, &shard));
    assert_int_equal(kv_lock_counts(w->rig->kv).claims, 0);
    to->seq = w->rig->seq;
    rig_free(w->rig);
    w->rig = to;
    for (unsigned i = 0; i < FILES * CLIENTS; i++)
        w->mounts[i / CLIENTS][i % CLIENTS]->rig = to;
}

static void run(uint64_t seed)
{
    struct world calm, shaken;
    world_init(&calm, seed);
    world_init(&shaken, seed);
    for (unsigned i = 0; i < STEPS; i++) {
        world_step(&calm);
        world_step(&shaken);
        assert_memory_equal(calm.hashes, shaken.hashes, sizeof(calm.hashes));
        if (i % 17 == 0)
            rig_reopen(shaken.rig);
        if (i % 101 == 0)
            world_move(&shaken, 2 + i);
    }
    assert_int_equal(rows_hash(calm.rig), rows_hash(shaken.rig));
    assert_true(calm.grants_after_waiting > 20);
    world_release(&calm);
    world_release(&shaken);
}

static void holdings_never_conflict_and_wants_are_served_in_order_across_restarts_and_moves(void **state)
{
    for (uint64_t seed = 1; seed <= (getenv("RGKVFS_FULL") ? 300 : 6); seed++)
        run(seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(holdings_never_conflict_and_wants_are_served_in_order_across_restarts_and_moves),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
