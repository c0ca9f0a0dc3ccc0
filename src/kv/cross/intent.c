/* Intents: the open renames to other shards (source.c), and the locks that they hold.
 *
 * An intent row (rows.h) is named by the revision of its command.
 * All open intents are in memory, too, for every change must look whether it is locked out: kv->intents, from the rows. */
#include "base/mutant.h"
#include "kv/cross/cross.h"
#include "kv/lock/fence.h"

#define INTENT_HEAD_BYTES 42u
#define INTENT_RELEASES (1u << 31) /* among the flags of the row */
#define INTENT_HAS_FENCE (1u << 30)

/* ---- in memory ---- */

static struct intent *intent_add(struct kv *k, uint32_t shard, uint64_t number, uint32_t target)
{
    ARRAY_RESERVE_ONE(k->intents, k->n_intents, k->intents_room);
    struct intent *i = &k->intents[k->n_intents++];
    *i = (struct intent){.head = {.shard = shard, .number = number, .target = target}};
    return i;
}

static void intent_keys(struct intent *i, struct bytes key, struct bytes key2, struct bytes fence)
{
    buf_put(&i->keys, key);
    buf_put(&i->keys, key2);
    buf_put(&i->keys, fence);
    struct reader r = reader_of(buf_bytes(&i->keys));
    i->head.key = read_bytes(&r, key.len);
    i->head.key2 = read_bytes(&r, key2.len);
    i->head.fence = r.rest;
}

static void intent_forget(struct kv *k, unsigned at)
{
    buf_release(&k->intents[at].keys);
    k->intents[at] = k->intents[--k->n_intents];
}

void intents_forget_shard(struct kv *k, uint32_t shard)
{
    for (unsigned i = 0; i < k->n_intents;)
        if (k->intents[i].head.shard == shard)
            intent_forget(k, i);
        else
            i++;
}

void intents_release(struct kv *k)
{
    while (k->n_intents)
        intent_forget(k, 0);
    mem_free(k->intents);
}

/* ---- rows ---- */

static struct bytes fence_read(struct reader *r, uint32_t flags)
{
    return flags & INTENT_HAS_FENCE ? read_bytes(r, read_le32(r)) : BYTES_EMPTY;
}

bool intent_row_shaped(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes in)
{
    struct reader r = reader_of(in);
    read_bytes(&r, 32);
    uint32_t target = read_le32(&r);
    uint32_t flags = read_le32(&r);
    struct fence fence;
    if (flags & INTENT_HAS_FENCE && (format < FORMAT_LOCKS || !fence_parse(fence_read(&r, flags), &fence)))
        return false;
    struct bytes key = read_bytes(&r, read_le16(&r));
    bool sound = r.ok && target < nshards && kv_key_check(key) == RGKV_OK && kv_key_check(r.rest) == RGKV_OK;
    return sound && (kv_key_shard(key, nshards) == shard || !memchr(key.data, '/', key.len));
}

static void intent_store(struct kv *k, const struct kv_intent *i)
{
    struct rowkey row = row_intent(i->shard, i->number);
    size_t len = INTENT_HEAD_BYTES + i->key.len + i->key2.len + (i->fence.len ? sizeof(uint32_t) + i->fence.len : 0);
    struct buf b = {.data = overlay_put(&k->rows, rowkey_bytes(&row), len), .cap = len}; /* never grows */
    if (MUTANT(intent_unlogged))
        overlay_delete(&k->rows, rowkey_bytes(&row));
    if (MUTANT(intent_unlogged))
        return;
    buf_put_le64(&b, i->client);
    buf_put_le64(&b, i->seq);
    buf_put_le64(&b, i->floor);
    buf_put_le64(&b, (uint64_t)i->now_ns);
    buf_put_le32(&b, i->target);
    buf_put_le32(&b, i->flags | (i->releases ? INTENT_RELEASES : 0) | (i->fence.len ? INTENT_HAS_FENCE : 0));
    if (i->fence.len)
        buf_put_le32(&b, (uint32_t)i->fence.len);
    buf_put(&b, i->fence);
    buf_put_le16(&b, (uint16_t)i->key.len);
    buf_put(&b, i->key);
    buf_put(&b, i->key2);
}

static void intent_load(struct kv *k, uint32_t shard, uint64_t number, struct bytes in)
{
    struct reader r = reader_of(in);
    struct kv_intent h;
    h.client = read_le64(&r);
    h.seq = read_le64(&r);
    h.floor = read_le64(&r);
    h.now_ns = (int64_t)read_le64(&r);
    h.target = read_le32(&r);
    h.flags = read_le32(&r);
    struct bytes fence = fence_read(&r, h.flags);
    struct bytes key = read_bytes(&r, read_le16(&r));
    struct intent *i = intent_add(k, shard, number, h.target);
    i->head.client = h.client;
    i->head.seq = h.seq;
    i->head.floor = h.floor;
    i->head.now_ns = h.now_ns;
    i->head.flags = h.flags & ~(INTENT_RELEASES | INTENT_HAS_FENCE);
    i->head.releases = h.flags & INTENT_RELEASES;
    intent_keys(i, key, r.rest, fence);
}

void intents_find(struct kv *k, uint32_t shard, struct scan *s)
{
    struct rowkey from = row_intents(shard), to = rowkey_end(from);
    intents_forget_shard(k, shard);
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(s)) {
        struct reader r = reader_of(bytes_from(s->key, 3));
        uint64_t number = read_be64(&r);
        if (r.ok && intent_row_shaped(k->format, shard, k->nshards, s->value))
            intent_load(k, shard, number, s->value);
        else
            k->rows.err = RGKV_DAMAGED;
    }
}

/* ---- locks ---- */

/* Its key is a dentry key: a rename above does not change it. Before FORMAT_DIR_PREFIXES it does. */
static bool locks_out(const struct kv_intent *i, const struct op *o)
{
    struct bytes key = o->at.key, key2 = o->at2.key;
    if (i->releases)
        return false;
    if (bytes_eq(i->key, key))
        return true;
    if (!kv_has_key2(o->q))
        return false;
    return bytes_eq(i->key, key2) || (o->k->format < FORMAT_DIR_PREFIXES && (key_below(i->key, key) || key_below(i->key, key2)));
}

static bool has_open(const struct kv *k, const struct kv_request *q, uint64_t seq_from, uint64_t n_seqs)
{
    for (unsigned n = 0; n < k->n_intents; n++) {
        const struct kv_intent *i = &k->intents[n].head;
        if (i->shard == q->shard && i->client == q->client && i->seq - seq_from < n_seqs && !i->releases)
            return true;
    }
    return false;
}

/* Whatever it asks for: its outcome is recorded once. */
bool intent_is(const struct kv *k, const struct kv_request *q) { return has_open(k, q, q->seq, 1); }
bool intent_precedes(const struct kv *k, const struct kv_request *q) { return has_open(k, q, 0, q->seq); }

bool intent_locks_out(struct op *o)
{
    if (MUTANT(intent_unlocked))
        return false;
    for (unsigned n = 0; n < o->k->n_intents; n++)
        if (o->k->intents[n].head.shard == o->q->shard && locks_out(&o->k->intents[n].head, o))
            return true;
    return o->q->flags & KV_IF_INO && !MUTANT(number_unlocked) && intent_locks_file(o, o->q->ino);
}

/* intent_open gives every locked file a index row. */
bool intent_locks_file(struct op *o, uint64_t ino)
{
    uint8_t room[KEY_BYTES_MAX];
    if (o->k->format < FORMAT_INODES || !o->k->n_intents)
        return false;
    struct kv_shard_hint moved = o->moved;
    struct bytes dentry = dentry_of_ino(o, ino, room);
    o->moved = moved; /* the intents of other shards must not change an outcome */
    return intent_locks(o->k, o->q->shard, dentry);
}

bool intent_locks(const struct kv *k, uint32_t shard, struct bytes key)
{
    for (unsigned n = 0; n < k->n_intents; n++) {
        const struct kv_intent *i = &k->intents[n].head;
        if (i->shard == shard && !i->releases && bytes_eq(i->key, key))
            return true;
    }
    return false;
}

bool intent_is_about(const struct kv *k, uint32_t shard, struct bytes name)
{
    for (unsigned n = 0; n < k->n_intents; n++)
        if (k->intents[n].head.shard == shard && bytes_eq(k->intents[n].head.key2, name))
            return true;
    return false;
}

/* ---- begin and end ---- */

unsigned intents_of(const struct kv *k, uint32_t shard)
{
    unsigned n = 0;
    for (unsigned i = 0; i < k->n_intents; i++)
        n += k->intents[i].head.shard == shard;
    return n;
}

void intent_begin(struct op *o, uint32_t target)
{
    struct kv *k = o->k;
    const struct kv_request *q = o->q;
    struct intent *i = intent_add(k, q->shard, o->revision, target);
    intent_keys(i, o->at.key, q->key2, q->fence);
    i->head.client = q->client;
    i->head.seq = q->seq;
    i->head.floor = dedup_floor(k, q); /* the session may be gone when the outcome is recorded: its number must fit the window then, too */
    i->head.now_ns = q->now_ns;
    i->head.flags = q->flags & (KV_CREATE_ONLY | KV_FOLLOWS_REDIRECTS);
    intent_store(k, &i->head);
}

void intent_release(struct op *o, struct bytes name, uint64_t number)
{
    struct intent *i = intent_add(o->k, o->q->shard, o->revision, kv_key_shard(name, o->k->nshards));
    intent_keys(i, name, name, BYTES_EMPTY);
    i->head.seq = number;
    i->head.releases = true;
    intent_store(o->k, &i->head);
}

struct intent *intent_find(struct kv *k, uint32_t shard, uint64_t number)
{
    for (unsigned n = 0; n < k->n_intents; n++)
        if (k->intents[n].head.shard == shard && k->intents[n].head.number == number)
            return &k->intents[n];
    return NULL;
}

/* It is not open any more. What its keys are in is the caller's now. */
struct intent intent_take(struct kv *k, struct intent *i)
{
    struct intent taken = *i;
    row_delete(k, row_intent(i->head.shard, i->head.number));
    i->keys = (struct buf){0};
    intent_forget(k, (unsigned)(i - k->intents));
    return taken;
}

const struct kv_intent *kv_intent_at(const struct kv *k, unsigned i) { return i < k->n_intents ? &k->intents[i].head : NULL; }
