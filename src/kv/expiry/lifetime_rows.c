/* Only a row decides whether a file is removed. The index by time is a hint for the leader. */
#include "base/mutant.h"
#include "kv/expiry/lifetimes.h"
#include "kv/expiry/state.h"
#include "kv/lock/locks.h"

#define LIFETIME_ROW_BYTES 20u
#define POSTPONE_US 100000u
#define SUSPENDED_US (UINT64_MAX - 1)

struct entry {
    struct lifetime life;
    struct tree_node by_ino;   /* (ino, 0) */
    struct tree_node by_time;  /* (the shard's time of the next KV_EXPIRE, ino) */
    struct tree_node by_owner; /* (token, ino), if it has an owner */
};

struct shard_lifetimes {
    struct tree_node *by_ino, *by_time, *by_owner;
    uint32_t n;
};

struct lifetimes {
    uint64_t n_ttls, sessions_opened;
    unsigned n_used, used_room;
    uint32_t *used; /* The shards that have entries. */
    struct shard_lifetimes shards[];
};

/* ---- owner sessions ---- */

const struct lock_session *kv_owner_session(const struct kv *k, uint32_t shard, uint64_t client)
{
    const struct holder *h = holder_after(k->locks, shard, client, 0);
    while (h && h->session.dir != LOCK_OWNER)
        h = holder_after(k->locks, shard, client, h->session.token);
    return h ? &h->session : NULL;
}

bool owner_session_fits(const struct kv *k, uint32_t shard, uint64_t client)
{
    return k->locks->shards[shard].n_sessions < SHARD_LOCK_SESSIONS_MAX || kv_owner_session(k, shard, client);
}

uint64_t owner_session_open(struct op *o, uint64_t client, struct bytes host)
{
    const struct lock_session *known = kv_owner_session(o->k, o->q->shard, client);
    if (known)
        return known->token;
    struct lock_session s = {
        .shard = o->q->shard, .client = client, .token = o->revision, .dir = LOCK_OWNER, .host = host};
    holder_store(o->k, holder_add(o->k->locks, &s));
    o->k->lifetimes->sessions_opened++;
    return s.token;
}

uint64_t kv_owner_sessions_opened(const struct kv *k) { return k->lifetimes->sessions_opened; }

/* ---- in memory ---- */

static struct entry *entry_find(const struct kv *k, uint32_t shard, uint64_t ino)
{
    struct tree_node *node = tree_find(k->lifetimes->shards[shard].by_ino, (struct tree_key){.major = ino});
    return node ? CONTAINER_OF(node, entry, by_ino) : NULL;
}

static uint64_t end_us(const struct kv *k, uint32_t shard, const struct lifetime *life)
{
    if (life->owner && !tree_find(k->locks->shards[shard].by_token, (struct tree_key){.major = life->owner}))
        return 0;
    return life->ttl_s ? life->due_us : UINT64_MAX;
}

static void entry_add(struct kv *k, uint32_t shard, uint64_t ino, struct lifetime life)
{
    struct lifetimes *l = k->lifetimes;
    struct shard_lifetimes *s = &l->shards[shard];
    struct entry *e = mem_zalloc(sizeof(*e));
    e->life = life;
    tree_insert(&s->by_ino, &e->by_ino, (struct tree_key){.major = ino});
    tree_insert(&s->by_time, &e->by_time, (struct tree_key){end_us(k, shard, &life), ino});
    if (life.owner)
        tree_insert(&s->by_owner, &e->by_owner, (struct tree_key){life.owner, ino});
    l->n_ttls += life.ttl_s != 0;
    if (s->n++)
        return;
    ARRAY_RESERVE_ONE(l->used, l->n_used, l->used_room);
    l->used[l->n_used++] = shard;
}

static void entry_remove(struct lifetimes *l, uint32_t shard, struct entry *e)
{
    struct shard_lifetimes *s = &l->shards[shard];
    tree_remove(&s->by_ino, &e->by_ino);
    tree_remove(&s->by_time, &e->by_time);
    if (e->life.owner)
        tree_remove(&s->by_owner, &e->by_owner);
    l->n_ttls -= e->life.ttl_s != 0;
    mem_free(e);
    if (--s->n)
        return;
    unsigned at = 0;
    while (l->used[at] != shard)
        at++;
    l->used[at] = l->used[--l->n_used];
}

static void entry_schedule(struct kv *k, uint32_t shard, struct entry *e, uint64_t at_us)
{
    struct shard_lifetimes *s = &k->lifetimes->shards[shard];
    tree_remove(&s->by_time, &e->by_time);
    tree_insert(&s->by_time, &e->by_time, (struct tree_key){at_us, e->by_ino.key.major});
}

struct lifetimes *lifetimes_new(uint32_t nshards)
{
    return mem_zalloc(sizeof(struct lifetimes) + nshards * sizeof(struct shard_lifetimes));
}

void lifetimes_forget_shard(struct lifetimes *l, uint32_t shard)
{
    while (l->shards[shard].by_ino)
        entry_remove(l, shard, CONTAINER_OF(l->shards[shard].by_ino, entry, by_ino));
}

void lifetimes_free(struct lifetimes *l)
{
    while (l->n_used)
        lifetimes_forget_shard(l, l->used[0]);
    mem_free(l->used);
    mem_free(l);
}

/* ---- rows ---- */

static void row_write(struct kv *k, uint32_t shard, uint64_t ino, const struct lifetime *life)
{
    struct buf row = {.data = row_put(k, row_lifetime(shard, ino), LIFETIME_ROW_BYTES), .cap = LIFETIME_ROW_BYTES};
    buf_put_le32(&row, life->ttl_s);
    buf_put_le64(&row, life->due_us);
    buf_put_le64(&row, life->owner);
}

static bool row_decode(struct bytes key, struct bytes value, uint64_t *ret_ino, struct lifetime *ret_life)
{
    struct reader name = reader_of(key), r = reader_of(value);
    read_bytes(&name, row_kind(0, ROW_LIFETIME).len);
    *ret_ino = read_be64(&name);
    ret_life->ttl_s = read_le32(&r);
    ret_life->due_us = read_le64(&r);
    ret_life->owner = read_le64(&r);
    return reader_done(&name) && *ret_ino && value.len == LIFETIME_ROW_BYTES && (ret_life->ttl_s || ret_life->owner);
}

bool lifetime_row_valid(struct bytes key, struct bytes value)
{
    uint64_t ino;
    struct lifetime life;
    return row_decode(key, value, &ino, &life);
}

void lifetimes_load(struct kv *k, uint32_t shard, struct scan *s)
{
    struct rowkey from = row_kind(shard, ROW_LIFETIME), to = rowkey_end(from);
    lifetimes_forget_shard(k->lifetimes, shard);
    if (k->format < FORMAT_WATCHES || MUTANT(lifetimes_unloaded))
        return;
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(s)) {
        uint64_t ino;
        struct lifetime life;
        if (row_decode(s->key, s->value, &ino, &life))
            entry_add(k, shard, ino, life);
        else
            k->rows.err = RGKV_DAMAGED;
    }
}

/* ---- one file ---- */

static uint64_t now_us(const struct kv *k, uint32_t shard) { return kv_shard_time(k, &k->shards[shard]); }

struct lifetime lifetime_of(const struct kv *k, uint32_t shard, uint64_t ino)
{
    const struct entry *e = entry_find(k, shard, ino);
    return e ? e->life : (struct lifetime){0};
}

uint32_t lifetime_kept_s(const struct kv *k, uint32_t shard, uint64_t ino)
{
    struct lifetime life = k->format >= FORMAT_HISTORIES ? lifetime_of(k, shard, ino) : (struct lifetime){0};
    return life.owner && (!life.ttl_s || life.ttl_s > LIFETIME_KEPT_OWNED_S) ? LIFETIME_KEPT_OWNED_S : life.ttl_s;
}

uint64_t lifetime_remaining_s(const struct kv *k, uint32_t shard, uint64_t ino)
{
    struct lifetime life = lifetime_of(k, shard, ino);
    uint64_t due_us = life.ttl_s ? end_us(k, shard, &life) : 0;
    return (due_us - MIN(due_us, now_us(k, shard) + LIFETIME_GRACE_US)) / 1000000;
}

bool lifetime_fits(const struct kv *k, uint32_t shard, uint64_t ino)
{
    return k->lifetimes->shards[shard].n < SHARD_LIFETIMES_MAX || entry_find(k, shard, ino);
}

bool lifetime_is_over(const struct kv *k, uint32_t shard, uint64_t ino)
{
    const struct entry *e = entry_find(k, shard, ino);
    return e && (end_us(k, shard, &e->life) <= now_us(k, shard) || MUTANT(expire_unchecked));
}

void lifetime_drop(struct kv *k, uint32_t shard, uint64_t ino)
{
    struct entry *e = entry_find(k, shard, ino);
    if (!e)
        return;
    entry_remove(k->lifetimes, shard, e);
    row_delete(k, row_lifetime(shard, ino));
}

void lifetime_store(struct kv *k, uint32_t shard, uint64_t ino, struct lifetime life)
{
    lifetime_drop(k, shard, ino);
    if (!life.ttl_s && !life.owner)
        return;
    entry_add(k, shard, ino, life);
    row_write(k, shard, ino, &life);
}

void lifetime_renew(struct kv *k, uint32_t shard, uint64_t ino)
{
    struct entry *e = entry_find(k, shard, ino);
    if (!e || !e->life.ttl_s || (MUTANT(ttl_unrenewed) && e->life.due_us))
        return;
    e->life.due_us = now_us(k, shard) + e->life.ttl_s * 1000000ull + LIFETIME_GRACE_US;
    entry_schedule(k, shard, e, end_us(k, shard, &e->life));
    row_write(k, shard, ino, &e->life);
}

void lifetime_postpone(struct kv *k, uint32_t shard, uint64_t ino)
{
    entry_schedule(k, shard, entry_find(k, shard, ino), now_us(k, shard) + POSTPONE_US);
}

void lifetime_suspend(struct kv *k, uint32_t shard, uint64_t ino)
{
    entry_schedule(k, shard, entry_find(k, shard, ino), SUSPENDED_US);
}

/* ---- many files ---- */

void lifetimes_resume(struct kv *k, uint32_t shard)
{
    const struct shard_lifetimes *s = &k->lifetimes->shards[shard];
    const struct tree_key before = {.major = SUSPENDED_US};
    for (struct tree_node *n; (n = tree_after(s->by_time, before)) && n->key.major == SUSPENDED_US;)
        entry_schedule(k, shard, CONTAINER_OF(n, entry, by_time), 0);
}

static struct tree_node *owned_after(const struct kv *k, uint32_t shard, uint64_t token, uint64_t ino)
{
    struct tree_node *node = tree_after(k->lifetimes->shards[shard].by_owner, (struct tree_key){token, ino});
    return node && node->key.major == token ? node : NULL;
}

void owner_session_ended(struct kv *k, uint32_t shard, uint64_t token)
{
    if (MUTANT(orphans_stay))
        return;
    for (struct tree_node *n = owned_after(k, shard, token, 0); n; n = owned_after(k, shard, token, n->key.minor))
        entry_schedule(k, shard, CONTAINER_OF(n, entry, by_owner), 0);
}

uint64_t kv_owned_file_after(const struct kv *k, const struct lock_session *s, uint64_t ino)
{
    const struct tree_node *node = owned_after(k, s->shard, s->token, ino);
    return node ? node->key.minor : 0;
}

bool kv_has_ttl(const struct kv *k) { return k->lifetimes->n_ttls != 0; }

unsigned kv_due_files(const struct kv *k, uint64_t time_us, struct due_file *ret_files, unsigned max)
{
    const struct lifetimes *l = k->lifetimes;
    unsigned count = 0;
    for (unsigned i = 0; i < l->n_used; i++) {
        uint32_t shard = l->used[i];
        if (k->shards[shard].state != KV_SERVING)
            continue;
        uint64_t shard_time_us = MAX(time_us, k->time_us) + k->shards[shard].offset_us;
        const struct tree_node *node = tree_after(l->shards[shard].by_time, (struct tree_key){0});
        for (; node && node->key.major <= shard_time_us && count < max; count++) {
            ret_files[count] = (struct due_file){shard, node->key.minor};
            node = tree_after(l->shards[shard].by_time, node->key);
        }
    }
    return count;
}
