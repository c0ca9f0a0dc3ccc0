/* Top-level directories that were renamed.
 *
 * A path is looked for in the shard that its first name hashes to, but what is below a directory stays in the shard where the directory was made. So a
 * directory that gets a top-level name of another shard leaves a pointer there:
 *
 *     shard of the name          pointer row of the name: it is in the shard of the contents
 *     shard of the contents      the directory's meta row, at the name; and the same pointer row, which says: it is here
 *
 * A client that asks the wrong one of the two shards is answered ELSEWHERE, with the other one. While a rename is between its steps both may say so, and
 * the client asks to and fro for some milliseconds. That outcome is recorded like every other one, so that no late copy of the request is executed there.
 *
 * A rename of a to b, where C is the shard of the contents:
 *
 *     RENAME   in C, intent.c         a is locked; all below it works
 *     LAND     in the shard of b      pointer b → C and the outcome, in one entry (target.c)
 *     SETTLE   in C                   a becomes b in one entry: never both, never neither. If a had a pointer, an intent to release it is opened
 *     RELEASE  in the shard of a      that pointer goes, and the name can be used again
 *
 * A pointer carries the number of the intent that made it, and RELEASE names it. So one that comes late removes no pointer that was made since. */
#include "base/mutant.h"
#include "kv/machine.h"

struct pointer {
    uint32_t shard;  /* of the contents */
    uint64_t number; /* of the intent there that made it */
};

/* ---- rows ---- */

void pointers_find(struct kv *k, uint32_t shard, struct scan *s)
{
    struct rowkey from = row_pointer(shard, BYTES_EMPTY), to = rowkey_end(from);
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    k->shards[shard].pointers = scan_next(s);
}

/* Most shards have none, and nothing is read there. */
static bool pointer_read(struct op *o, struct bytes name, struct pointer *ret_p)
{
    struct rowkey row = row_pointer(o->q->shard, name);
    if (!o->k->shards[o->q->shard].pointers || !overlay_get(o->rows, rowkey_bytes(&row), &o->k->row))
        return false;
    struct reader r = reader_of(buf_bytes(&o->k->row));
    ret_p->shard = read_le32(&r);
    ret_p->number = read_le64(&r);
    if (!r.ok || ret_p->shard >= o->k->nshards)
        o->rows->err = RGKV_DAMAGED;
    return r.ok;
}

static void pointer_write(struct op *o, struct bytes name, const struct pointer *p)
{
    struct rowkey row = row_pointer(o->q->shard, name);
    struct buf b = {.data = overlay_put(o->rows, rowkey_bytes(&row), POINTER_BYTES), .cap = POINTER_BYTES};
    buf_put_le32(&b, p->shard);
    buf_put_le64(&b, p->number);
    o->k->shards[o->q->shard].pointers = true;
}

static void pointer_delete(struct op *o, struct bytes name)
{
    struct rowkey row = row_pointer(o->q->shard, name);
    overlay_delete(o->rows, rowkey_bytes(&row));
}

/* ---- requests ---- */

static bool is_path(struct bytes key) { return key.len && key.data[0] != '/'; }

enum rgkv_err pointer_check(struct op *o, struct bytes key)
{
    struct pointer p = {.number = 1};
    bool plain = !o->k->shards[o->q->shard].pointers &&
                 !(o->q->flags & KV_NAME_REDIRECTED); /* most are: no row is read, no name hashed */
    if (o->q->within)
        return confine_route(o);
    if (plain || !is_path(key) || (o->q->flags & KV_IF_INO && place_is_here(o, o->q->ino)))
        return RGKV_OK;
    if (o->moved) /* by number: its history is still here */
        return op_by_number(o) ? RGKV_OK : op_sent_on(o, RGKV_NOT_FOUND);
    if (!pointer_read(o, key_top(key), &p))
        p.shard = o->q->flags & KV_NUMBER_REDIRECTED ? o->q->shard : kv_key_shard(key, o->k->nshards);
    if (p.shard == o->q->shard)
        return RGKV_OK;
    if (!(o->q->flags & KV_FOLLOWS_REDIRECTS))
        return RGKV_NOT_PERMITTED;
    o->attr = (struct kv_attr){.version = p.number, .size = p.shard};
    return RGKV_ELSEWHERE;
}

/* The hint may be out of date. The shard that it names then redirects the request. */
static bool has_usable_hint(const struct op *o)
{
    const struct kv_request *q = o->q;
    return q->op == KV_RENAME && q->flags & KV_FOLLOWS_REDIRECTS && q->key2_hint.known &&
           q->key2_hint.shard < o->k->nshards && q->key2_hint.shard != q->shard;
}

uint32_t pointer_shard(struct op *o, struct bytes key)
{
    struct pointer p;
    uint32_t own = kv_key_shard(key, o->k->nshards);
    if (!is_path(key))
        return own;
    if (pointer_read(o, key_top(key), &p))
        return p.shard;
    return own != o->q->shard && has_usable_hint(o) ? (uint32_t)o->q->key2_hint.shard : own;
}

/* ---- it comes ---- */

/* Only an empty directory that is here itself can go in the same entry. */
enum rgkv_err pointer_may_replace(struct op *o, const struct meta *old)
{
    bool here = kv_key_shard(o->at.key, o->k->nshards) == o->q->shard;
    if (old->attr.type != KV_DIR)
        return RGKV_NOT_DIR;
    return here && op_dir_empty(o, o->at.key, old) ? RGKV_OK : RGKV_NOT_EMPTY;
}

void pointer_make(struct op *o)
{
    const struct pointer p = {.shard = (uint32_t)o->q->intent.source, .number = o->q->intent.number};
    pointer_write(o, o->at.key, &p);
}

void pointer_arrive(struct op *o, struct bytes name, uint64_t number)
{
    const struct pointer p = {.shard = o->q->shard, .number = number};
    pointer_write(o, name, &p);
}

/* ---- it goes ---- */

void pointer_left(struct op *o, struct bytes place)
{
    struct pointer p;
    struct meta m;
    if (!o->k->shards[o->q->shard].pointers || memchr(place.data, '/', place.len) || !pointer_read(o, place, &p) ||
        p.shard != o->q->shard || op_find(o, place, &m))
        return;
    pointer_delete(o, place);
    intent_release(o, place, p.number);
}

/* A shard that was given up for ever (P19) begins empty, at revisions that others never reach. Pointers to it stay, and block their names: each is
 * removed when a request follows it. While an intent is about the name, its pointer may be on its way. */
#define GIVEN_UP (1ull << LIFE_SHIFT)

bool kv_redirect_dangles(const struct kv *k, const struct kv_request *q)
{
    return k->shards[q->shard].revision >= GIVEN_UP && is_path(q->key) &&
           kv_key_shard(q->key, k->nshards) != q->shard && !intent_is_about(k, q->shard, key_top(q->key));
}

static void release_older(struct op *o)
{
    intent_release(o, key_top(o->q->key), 0);
    o->shard->revision = o->revision;
    kv_shard_changed(o->k, o->q->shard);
}

void pointer_refused(struct op *o)
{
    struct pointer p;
    if (o->k->format >= FORMAT_INODES && (o->q->within || o->moved || pointer_read(o, key_top(o->q->key), &p)))
        return; /* no pointer is to blame */
    if (kv_redirect_dangles(o->k, o->q))
        release_older(o);
}

static bool is_meant(const struct pointer *p, const struct kv_request *q)
{
    const struct kv_intent_ref *i = &q->intent;
    return p->shard == i->source && (i->redirect ? p->number == i->redirect : p->number < i->number);
}

void pointer_release(struct kv *k, const struct kv_request *q)
{
    struct shard *s = &k->shards[q->shard];
    struct op o = {.k = k, .rows = &k->rows, .shard = s, .q = q, .revision = s->revision + 1};
    struct pointer p;
    bool found = pointer_read(&o, key_top(q->key), &p);
    if (!found && kv_redirect_dangles(k, q))
        release_older(&o);
    else if (found && p.shard != q->shard && (is_meant(&p, q) || MUTANT(pointer_any)))
        pointer_delete(&o, key_top(q->key));
}
