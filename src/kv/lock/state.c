/* The node's view of the locks. kv_lock_path is in cold.c. */
#include "kv/lock/locks.h"

void kv_lock_status(const struct kv *k, uint32_t shard, uint64_t client, uint64_t ino, struct buf *out)
{
    ASSERT(shard < k->nshards);
    const struct claim *c = claim_find(locked_file_find(k->locks, shard, ino), client);
    if (c && !c->holder->session.ending)
        claim_status_put(c, k->shards[shard].revision, out);
    else
        lock_status_put(out, &(struct lock_status){.ino = ino, .shard = shard});
}

const struct lock_change *kv_lock_change_at(const struct kv *k, size_t i)
{
    return i < k->locks->n_changes ? &k->locks->changes[i] : NULL;
}

static const struct lock_session *session_at(struct tree_node *by_token)
{
    return by_token ? &CONTAINER_OF(by_token, holder, by_token)->session : NULL;
}

const struct lock_session *kv_lock_session(const struct kv *k, uint32_t shard, uint64_t token)
{
    ASSERT(shard < k->nshards);
    return session_at(tree_find(k->locks->shards[shard].by_token, (struct tree_key){.major = token}));
}

const struct lock_session *kv_lock_session_after(const struct kv *k, uint32_t shard, uint64_t token)
{
    ASSERT(shard < k->nshards);
    return session_at(tree_after(k->locks->shards[shard].by_token, (struct tree_key){.major = token}));
}

bool kv_lock_shard_at(const struct kv *k, unsigned i, uint32_t *ret_shard)
{
    if (i >= k->locks->n_used)
        return false;
    *ret_shard = k->locks->used[i];
    return true;
}

static const struct holder *holder_of(const struct lock_session *s)
{
    static_assert(offsetof(struct holder, session) == 0, "a session is the start of its holder");
    return (const struct holder *)s;
}

void kv_lock_contended_statuses(const struct kv *k, const struct lock_session *s, struct buf *out)
{
    struct tree_node *contended = holder_of(s)->contended;
    for (struct tree_node *n = tree_after(contended, (struct tree_key){0}); n; n = tree_after(contended, n->key))
        claim_status_put(CONTAINER_OF(n, claim, in_contended), k->shards[s->shard].revision, out);
}

const struct lock_claim *kv_lock_claim_after(const struct lock_session *s, uint64_t ino)
{
    struct tree_node *node = tree_after(holder_of(s)->claims, (struct tree_key){.major = ino});
    return node ? &CONTAINER_OF(node, claim, in_claims)->head : NULL;
}

struct lock_counts kv_lock_counts(const struct kv *k) { return k->locks->counts; }
