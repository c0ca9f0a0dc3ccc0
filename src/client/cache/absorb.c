/* Facts enter the cache only if nothing can have overtaken them (P44). Another client's change would have been
 * recalled, so the facts must carry the number of the newest recall that was seen. An own change is not recalled, so
 * none may have been in flight for that key since the request began.
 *
 * An own change suspends the leases that it is likely to touch, and its reply updates them (P46). A lease that it
 * touches unexpectedly is recalled like any other. If several own changes of a file overlap in time, their order is
 * unknown, and the lease ends. Patches are one exception, because their replies show the order. Changes of different
 * names in a directory are the other, because their order does not matter (P166). */
#include "base/mutant.h"
#include "client/cache/cache_internal.h"
#include "kv/rights.h"

#define STREAMED_BYTES_MIN (256u << 10)

/* ---- the start of a request ---- */

static bool changes_files(enum kv_op op) { return kv_op_is_on(op, KV_ON_FILE) && !kv_op_reads(op); }

static void suspend(struct cache *k, struct cache_ticket *t, uint64_t key)
{
    if (!key || ticket_suspends(t, key))
        return;
    struct suspension *s = &k->suspensions[suspension_slot(key)];
    ASSERT(t->lease.n_suspended < SUSPENDED_KEYS_MAX);
    t->lease.suspended[t->lease.n_suspended++] = key;
    s->n_in_flight++;
    s->changed = t->began;
    losses_add(k, entry_find(k, key));
    if (k->options.kernel)
        read_recall_put(&k->suspended, &(struct read_recall){.kind = RECALL_KEY, .key = key});
}

/* Suspends the leases of the key's file and, unless the request only reads that file, of its directory. Returns the
 * name that the request changes, or zeros if that name is uncertain: a path may resolve differently at the leader, and
 * KV_IF_INO without KV_HERE may follow a renamed file. */
static struct changed_name suspend_key(struct cache *k, struct cache_ticket *t, const struct kv_request *q,
                                       struct bytes key, bool is_source)
{
    const struct resolved found = cache_resolve_key(k, key);
    struct changed_name changed;
    suspend(k, t, is_source ? 0 : found.parent);
    suspend(k, t, found.ino);
    const bool may_follow_number = q->flags & KV_IF_INO && !(q->flags & KV_HERE);
    const bool is_certain = !is_source && !may_follow_number && names_child(key, &changed.dir, &changed.name);
    return is_certain ? changed : (struct changed_name){0};
}

void cache_begin(struct cache *k, const struct kv_request *q, struct cache_ticket *ret_t)
{
    *ret_t = (struct cache_ticket){.reads = cache_knows_read(q) || cache_lists_root(q)};
    if (!k->options.bytes_max || !(ret_t->reads || (changes_files(q->op) && q->key.len)))
        return;
    ret_t->began = ++k->time;
    if (ret_t->reads)
        return;
    if (q->flags & KV_IF_INO)
        suspend(k, ret_t, q->ino);
    if (!kv_by_number(q))
        ret_t->names[0] = suspend_key(k, ret_t, q, q->key, false);
    if (kv_has_key2(q))
        ret_t->names[1] = suspend_key(k, ret_t, q, q->key2, q->flags & KV_CLONE);
    /* P166 does not cover two directories: one of the names may be an ancestor of the other directory. */
    if (kv_has_key2(q) && ret_t->names[0].dir != ret_t->names[1].dir)
        ret_t->names[0].dir = ret_t->names[1].dir = 0;
    if (ret_t->lease.n_suspended) {
        ret_t->change = q;
        DL_APPEND(k->changes, ret_t);
    }
}

/* ---- its reply ---- */

struct intake {
    struct cache *k;
    const struct cache_ticket *ticket;
    const struct kv_request *q;
    const struct kv_reply *reply;
    struct cache_stream *stream;
    uint32_t shard;                 /* Of the next fact. */
    bool newest;                    /* No recall is newer than the facts, and none is missing. */
    bool named[SUSPENDED_KEYS_MAX]; /* A fact about that suspended key was taken. */
    uint64_t last_inode;            /* The key of the last FACT_ATTR, if that was taken. */
};

/* True if the reply is that of a patch of the entry's file, and names the versions before and after it. */
static bool is_ordered_patch(const struct intake *in, const struct cache_entry *e)
{
    const struct kv_reply *r = in->reply;
    return in->q->op == KV_PATCH && !r->err && r->base_before && r->attr.ino == e->key && e->attr.type == KV_FILE;
}

/* True if all own changes in flight that suspend `dir` change only names in it, and no other change touches the same
 * name as this change. Of two changes that conflict, the first to end sees the other here, and ends the lease. */
static bool commutes(const struct intake *in, uint64_t dir)
{
    const struct cache_ticket *t = in->ticket;
    ARRAY_FOR_EACH(const struct changed_name, changed, t->names, ARRAY_LEN(t->names))
        if (changed->dir == dir && !own_changes_spare(in->k, dir, changed->name))
            return false;
    return ticket_changes_name_in(t, dir);
}

static bool may_take(struct intake *in, uint64_t key)
{
    const struct cache_ticket *t = in->ticket;
    const struct suspension *s = &in->k->suspensions[suspension_slot(key)];
    for (unsigned i = 0; i < t->lease.n_suspended; i++) {
        if (t->lease.suspended[i] != key)
            continue;
        const struct cache_entry *e = entry_find(in->k, key);
        bool held = entry_is_leased(e) && e->stream == in->stream && e->shard == in->shard;
        bool alone = s->n_in_flight == 1 && s->changed == t->began;
        in->named[i] = alone ? held || in->newest : held && (is_ordered_patch(in, e) || commutes(in, key));
        return in->named[i];
    }
    return in->newest && s->n_in_flight == 0 && (s->changed < t->began || MUTANT(ownlate));
}

/* Stores a fact's attributes in the entry. Replies to concurrent own patches can arrive out of order. A reply that is
 * older than the entry is ignored. If an earlier reply is still missing, entry_set_attr() drops the cached pages. */
static void take_attr(struct intake *in, struct cache_entry *e, const struct kv_attr *a)
{
    const struct kv_reply *r = in->reply;
    bool patched = in->q->op == KV_PATCH && !r->err && r->attr.ino == e->key && e->attr.type;
    if (patched && e->attr.version > a->version)
        return;
    if (patched && e->attr.version < a->version && r->base_before <= e->attr.version)
        entry_patch(in->k, e, in->q, a);
    else
        entry_set_attr(in->k, e, a);
}

/* A page extends the listing only if it begins where the known part ends, or earlier. */
static void take_page(struct intake *in, struct cached_dir *dir, const struct fact *f)
{
    struct bytes after = in->q->op == KV_LIST ? in->q->list_after : BYTES_EMPTY;
    if (bytes_cmp(after, buf_bytes(&dir->listed_to)) > 0)
        return;
    dir->complete |= f->kind == FACT_LAST_PAGE;
    if (bytes_cmp(f->name, buf_bytes(&dir->listed_to)) > 0)
        buf_set(&dir->listed_to, f->name);
    batches_note_listing(dir);
}

static void take_fact(struct intake *in, const struct fact *f)
{
    if (f->kind == FACT_SHARD) {
        in->shard = (uint32_t)f->key;
        return;
    }
    if (f->kind == FACT_VALUE || f->kind == FACT_ACL) {
        struct cache_entry *e = f->key && f->key == in->last_inode ? entry_find(in->k, f->key) : NULL;
        if (e && f->kind == FACT_VALUE)
            batches_take_value(in->k, in->q, e, f->value);
        else if (e)
            entry_set_xattr(in->k, e, bytes_str(ACL_ACCESS_XATTR), RGKV_OK, f->value);
        return;
    }
    bool taken = may_take(in, f->key);
    if (f->kind == FACT_ATTR)
        in->last_inode = taken ? f->key : 0;
    if (f->kind == FACT_GONE)
        entry_unlease(in->k, entry_find(in->k, f->key));
    if (!taken || f->kind == FACT_GONE || f->kind == FACT_UNCHANGED)
        return;
    struct cache_entry *e = entry_lease(in->k, f->key, in->stream, in->shard);
    const bool is_of_parent = e->attr.type && ticket_changes_name_in(in->ticket, f->key);
    if (f->kind == FACT_ATTR && is_of_parent) /* The directory's cached ACL stays valid. */
        entry_set_dir_times(e, &f->attr);
    else if (f->kind == FACT_ATTR)
        take_attr(in, e, &f->attr);
    else if (f->kind == FACT_NAME)
        entry_set_name(in->k, e, f->name, f->ino);
    else
        take_page(in, &e->dir, f);
}

/* The bytes of a version never change, so any reply that names the cached version may add them. But large local reads
 * of a file that does not fit into the cache are not kept: they would be evicted before the next pass. */
static void take_contents(struct intake *in)
{
    const struct kv_request *q = in->q;
    const struct kv_reply *r = in->reply;
    struct cache_entry *e = r->err || !r->has_attr ? NULL : entry_find(in->k, r->attr.ino);
    if (!e || e->attr.version != r->attr.version)
        return;
    if (kv_is_local_read(q) && e->attr.size > in->k->options.bytes_max && r->data.len >= STREAMED_BYTES_MIN)
        return;
    e->is_prefetched = false; /* The batch of a KV_GET may include its own file. */
    if (q->op == KV_GET && !(q->flags & KV_EXTENT))
        pages_store(in->k, e, q->offset, r->data, false);
    else if (q->op == KV_PUT || q->op == KV_SYMLINK)
        pages_store(in->k, e, 0, q->data, false);
}

static void take_xattr(struct intake *in)
{
    const struct kv_request *q = in->q;
    enum rgkv_err err = in->reply->err;
    if ((q->op != KV_XATTR_GET && q->op != KV_XATTR_LIST) || (err && err != RGKV_NO_DATA))
        return;
    if (in->last_inode && cache_resolve(in->k, q).ino == in->last_inode)
        entry_set_xattr(in->k, entry_find(in->k, in->last_inode), q->op == KV_XATTR_GET ? q->xattr_name : BYTES_EMPTY,
                        err, in->reply->data);
}

static void take_facts(struct intake *in)
{
    struct reader r = reader_of(in->reply->facts);
    struct facts_head head;
    facts_head_read(&r, &head);
    in->stream = cache_stream_find(in->k, head.gid);
    if (!r.ok || !in->stream || in->stream->state != STREAM_IS_ACTIVE || in->stream->id != head.stream)
        return;
    in->newest = head.number == in->stream->seen || MUTANT(nonumber);
    while (r.ok && r.rest.len) {
        struct fact f;
        fact_read(&r, &f);
        if (r.ok)
            take_fact(in, &f);
    }
    take_xattr(in);
}

void cache_finish(struct cache *k, struct cache_ticket *t, const struct kv_request *q, enum rgkv_err err,
                  const struct kv_reply *reply)
{
    struct intake in = {.k = k, .ticket = t, .q = q, .reply = reply, .shard = q->shard};
    if (!t->began)
        return;
    if (t->change)
        DL_DELETE(k->changes, t);
    batches_finish(k, t);
    if (reply)
        take_facts(&in);
    for (unsigned i = 0; i < t->lease.n_suspended; i++) {
        struct suspension *s = &k->suspensions[suspension_slot(t->lease.suspended[i])];
        if (!in.named[i])
            entry_unlease(k, entry_find(k, t->lease.suspended[i]));
        s->n_in_flight--;
        s->changed = ++k->time;
    }
    if (reply)
        take_contents(&in);
    /* The change may still be applied, and the leader would not recall what it has suspended. */
    if (err == RGKV_UNKNOWN && t->lease.n_suspended && !MUTANT(giveup))
        cache_streams_abandon(k);
    entries_evict(k);
}
