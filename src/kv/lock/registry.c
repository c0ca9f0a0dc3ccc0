/* The sessions, claims and locked files of a machine in memory, and their counts. */
#include <stdlib.h>

#include "kv/lock/locks.h"

struct locks *locks_new(uint32_t nshards)
{
    return mem_zalloc(sizeof(struct locks) + nshards * sizeof(struct shard_locks));
}

/* ---- sessions ---- */

struct holder *holder_add(struct locks *l, const struct lock_session *session)
{
    struct shard_locks *s = &l->shards[session->shard];
    struct holder *h = mem_zalloc(sizeof(*h) + session->host.len);
    h->session = *session;
    h->session.host.data = h->host;
    if (session->host.len)
        memcpy(h->host, session->host.data, session->host.len);
    tree_insert(&s->by_token, &h->by_token, (struct tree_key){.major = session->token});
    tree_insert(&s->by_client, &h->by_client, (struct tree_key){session->client, session->token});
    if (session->dir == LOCK_VOLUME)
        tree_insert(&s->by_volume, &h->by_volume, (struct tree_key){session->volume.dir, session->token});
    l->counts.sessions++;
    l->counts.volumes += session->dir == LOCK_VOLUME;
    if (s->n_sessions++ == 0) {
        ARRAY_RESERVE_ONE(l->used, l->n_used, l->used_room);
        l->used[l->n_used++] = session->shard;
    }
    return h;
}

static void shard_set_unused(struct locks *l, uint32_t shard)
{
    unsigned at = 0;
    while (l->used[at] != shard)
        at++;
    l->used[at] = l->used[--l->n_used];
}

void holder_remove(struct locks *l, struct holder *h)
{
    struct shard_locks *s = &l->shards[h->session.shard];
    ASSERT(!h->claims);
    tree_remove(&s->by_token, &h->by_token);
    tree_remove(&s->by_client, &h->by_client);
    if (h->session.dir == LOCK_VOLUME)
        tree_remove(&s->by_volume, &h->by_volume);
    l->counts.sessions--;
    l->counts.volumes -= h->session.dir == LOCK_VOLUME;
    if (--s->n_sessions == 0)
        shard_set_unused(l, h->session.shard);
    mem_free(h);
}

struct holder *holder_find(const struct locks *l, uint32_t shard, uint64_t client, uint64_t token)
{
    struct tree_node *node = tree_find(l->shards[shard].by_client, (struct tree_key){client, token});
    return node ? CONTAINER_OF(node, holder, by_client) : NULL;
}

struct holder *holder_after(const struct locks *l, uint32_t shard, uint64_t client, uint64_t token)
{
    struct tree_node *node = tree_after(l->shards[shard].by_client, (struct tree_key){client, token});
    return node && node->key.major == client ? CONTAINER_OF(node, holder, by_client) : NULL;
}

/* ---- files ---- */

struct locked_file *locked_file_find(const struct locks *l, uint32_t shard, uint64_t ino)
{
    struct tree_node *node = tree_find(l->shards[shard].files, (struct tree_key){.major = ino});
    return node ? CONTAINER_OF(node, locked_file, by_ino) : NULL;
}

static struct locked_file *locked_file_get(struct locks *l, uint32_t shard, uint64_t ino)
{
    struct locked_file *f = locked_file_find(l, shard, ino);
    if (!f) {
        f = mem_zalloc(sizeof(*f));
        tree_insert(&l->shards[shard].files, &f->by_ino, (struct tree_key){.major = ino});
    }
    return f;
}

bool locked_file_remove_if_unclaimed(struct locks *l, uint32_t shard, struct locked_file *f)
{
    if (f->n_claims)
        return false;
    tree_remove(&l->shards[shard].files, &f->by_ino);
    mem_free(f->claims);
    mem_free(f->queue);
    mem_free(f);
    return true;
}

/* ---- claims ---- */

/* The index of the first claim of this or a higher client. */
static unsigned claim_position(const struct locked_file *f, uint64_t client)
{
    unsigned at = 0;
    while (at < f->n_claims && f->claims[at]->holder->session.client < client)
        at++;
    return at;
}

struct claim *claim_find(const struct locked_file *f, uint64_t client)
{
    if (!f)
        return NULL;
    unsigned at = claim_position(f, client);
    return at < f->n_claims && f->claims[at]->holder->session.client == client ? f->claims[at] : NULL;
}

struct claim *claim_add(struct locks *l, struct holder *h, uint64_t ino)
{
    struct locked_file *f = locked_file_get(l, h->session.shard, ino);
    struct claim *c = mem_alloc(sizeof(*c));
    unsigned at = claim_position(f, h->session.client);
    *c = (struct claim){.head.ino = ino, .holder = h, .file = f};
    f->claims = mem_realloc(f->claims, (f->n_claims + 1) * sizeof(struct claim *));
    memmove(f->claims + at + 1, f->claims + at, (f->n_claims++ - at) * sizeof(struct claim *));
    f->claims[at] = c;
    tree_insert(&h->claims, &c->in_claims, (struct tree_key){.major = ino});
    h->session.n_claims++;
    l->shards[h->session.shard].n_claims++;
    l->counts.claims++;
    return c;
}

void claim_set_marks(struct claim *c, bool contended, bool recalled)
{
    struct holder *h = c->holder;
    if (contended && !c->contended)
        tree_insert(&h->contended, &c->in_contended, c->in_claims.key);
    if (!contended && c->contended)
        tree_remove(&h->contended, &c->in_contended);
    h->session.n_recalled = h->session.n_recalled - c->recalled + recalled;
    c->contended = contended;
    c->recalled = recalled;
}

void claim_release(struct claim *c)
{
    range_set_release(&c->head.holdings);
    mem_free(c->wants);
    mem_free(c->renames);
}

void claim_remove(struct locks *l, struct claim *c)
{
    struct holder *h = c->holder;
    struct locked_file *f = c->file;
    unsigned at = claim_position(f, h->session.client);
    memmove(f->claims + at, f->claims + at + 1, (--f->n_claims - at) * sizeof(struct claim *));
    claim_set_marks(c, false, false);
    tree_remove(&h->claims, &c->in_claims);
    h->session.n_claims--;
    l->shards[h->session.shard].n_claims--;
    l->counts.claims--;
    l->counts.waiting_wants -= c->head.n_waiting;
    claim_release(c);
    mem_free(c);
}

/* ---- the queue of a file ---- */

static int waiter_compare(const void *a, const void *b)
{
    const struct claim_want *x = ((const struct waiter *)a)->entry, *y = ((const struct waiter *)b)->entry;
    if (x->ticket != y->ticket)
        return x->ticket < y->ticket ? -1 : 1;
    return (x->want.id > y->want.id) - (x->want.id < y->want.id);
}

static unsigned claim_count_waiting(struct locks *l, struct claim *c)
{
    l->counts.waiting_wants -= c->head.n_waiting;
    c->head.n_waiting = 0;
    for (unsigned i = 0; i < c->n_wants && !claim_is_passed_over(c); i++)
        c->head.n_waiting += want_waits(&c->wants[i]);
    l->counts.waiting_wants += c->head.n_waiting;
    return c->head.n_waiting;
}

void queue_build(struct locks *l, struct locked_file *f)
{
    size_t n = 0;
    for (unsigned i = 0; i < f->n_claims; i++)
        n += claim_count_waiting(l, f->claims[i]);
    mem_free(f->queue);
    f->queue = NULL;
    f->n_waiters = 0;
    if (n == 0)
        return;
    f->queue = mem_alloc(n * sizeof(*f->queue));
    for (unsigned i = 0; i < f->n_claims; i++)
        for (unsigned j = 0; j < f->claims[i]->n_wants && !claim_is_passed_over(f->claims[i]); j++)
            if (want_waits(&f->claims[i]->wants[j]))
                f->queue[f->n_waiters++] = (struct waiter){f->claims[i], &f->claims[i]->wants[j]};
    qsort(f->queue, n, sizeof(*f->queue), waiter_compare);
}

/* ---- all of them ---- */

void locks_forget_shard(struct locks *l, uint32_t shard)
{
    struct shard_locks *s = &l->shards[shard];
    while (s->files) {
        struct locked_file *f = CONTAINER_OF(s->files, locked_file, by_ino);
        while (!locked_file_remove_if_unclaimed(l, shard, f))
            claim_remove(l, f->claims[0]);
    }
    while (s->by_token)
        holder_remove(l, CONTAINER_OF(s->by_token, holder, by_token));
    s->has_bars = false;
}

void locks_free(struct locks *l)
{
    while (l->n_used)
        locks_forget_shard(l, l->used[0]);
    mem_free(l->used);
    mem_free(l->changes);
    buf_release(&l->scratch);
    mem_free(l);
}
