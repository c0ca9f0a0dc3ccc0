/* A read is answered here exactly as kv/fs/read.c would answer it, or not at all. Every lease that the answer rests on
 * is valid at one moment, which is the read's place in the order of all operations (P43). */
#include "client/cache/cache_internal.h"

/* The entry, if a valid lease covers its attributes. */
static struct cache_entry *usable(struct cache *k, uint64_t ino, uint64_t now_us)
{
    struct cache_entry *e = entry_find(k, ino);
    if (entry_until_us(k, e) <= now_us || !e->attr.type)
        return NULL;
    entry_touch(k, e);
    return e;
}

/* Returns the time that a buffered creation gives its directory, or 0 for any other change. */
static int64_t creation_time_ns(const struct kv_request *q)
{
    if (!(q->flags & KV_CREATE_ONLY))
        return 0;
    return q->op == KV_PUT ? q->parent_ns : q->op == KV_APPEND ? q->now_ns : 0;
}

/* Returns a directory whose lease is suspended only by changes of its names, if the read does not depend on those
 * changes. *ret_ns is the time of the newest buffered creation among them. */
static struct cache_entry *usable_beside_changes(struct cache *k, const struct kv_request *q, uint64_t ino,
                                                 uint64_t now_us, int64_t *ret_ns)
{
    struct cache_entry *e = entry_find(k, ino);
    const bool is_stat = q->op == KV_STAT && q->hints.foresees_creations;
    if (!(is_stat || q->op == KV_XATTR_GET) || !entry_is_leased(e) || e->attr.type != KV_DIR ||
        e->stream->until_us <= now_us || !own_changes_spare(k, ino, BYTES_EMPTY))
        return NULL;
    for (const struct cache_ticket *t = k->changes; t && is_stat; t = t->next) {
        if (!ticket_suspends(t, ino))
            continue;
        if (creation_time_ns(t->change) <= MAX(e->attr.ctime_ns, 0)) /* The directory's final time is unknown. */
            return NULL;
        *ret_ns = MAX(*ret_ns, creation_time_ns(t->change));
    }
    return e;
}

static void reply_attr(const struct cache_entry *e, struct kv_reply *r)
{
    r->attr = e->attr;
    r->attr.xattrs = false;
    r->has_attr = true;
}

static bool has_version(const struct kv_attr *a, const struct kv_request *q)
{
    return q->flags & KV_IF_INO ? kv_attr_continues(a, q->version) : q->version == a->version;
}

static bool answer_get(struct cache *k, const struct cache_entry *e, const struct kv_request *q, struct buf *data,
                       struct kv_reply *r)
{
    uint64_t offset = MIN(q->offset, e->attr.size), len = MIN(MIN(q->length, DATA_BYTES_MAX), e->attr.size - offset);
    if (q->flags & KV_IF_VERSION && !has_version(&e->attr, q))
        return false;
    if (e->attr.type == KV_DIR) {
        r->err = RGKV_IS_DIR;
        return true;
    }
    reply_attr(e, r);
    r->more = offset + len < e->attr.size;
    return pages_read(k, e, offset, len, data);
}

struct list_page {
    struct cache *k;
    uint64_t now_us, names_left;
    struct buf *data;
    bool more;
};

static bool list_name(struct name_node *node, void *arg)
{
    const struct cached_name *n = CONTAINER_OF(node, cached_name, in_order);
    struct list_page *p = arg;
    p->more = p->names_left-- == 0;
    const struct cache_entry *child = p->more ? NULL : usable(p->k, n->ino, p->now_us);
    if (!child)
        return false;
    struct kv_dirent d = {.name = cached_name_text(n), .attr = child->attr};
    size_t before = p->data->len;
    d.attr.indexed = false;
    kv_dirent_append(p->data, &d);
    p->more = p->data->len > LIST_BYTES_MAX;
    p->data->len = p->more ? before : p->data->len;
    return !p->more;
}

static bool answer_list(struct cache *k, const struct cache_entry *e, const struct kv_request *q, uint64_t now_us,
                        struct buf *data, struct kv_reply *r)
{
    uint64_t names_max = q->list.names_max ? MIN(q->list.names_max, LIST_ENTRIES_MAX) : LIST_ENTRIES_MAX;
    struct list_page page = {.k = k, .now_us = now_us, .names_left = names_max, .data = data};
    if (!e->dir.complete)
        return false;
    bool ended = name_tree_each(e->dir.order, q->list_after, list_name, &page);
    r->more = page.more;
    return ended || page.more;
}

static bool answer_xattr(const struct cache_entry *e, const struct kv_request *q, struct buf *data, struct kv_reply *r)
{
    const struct cached_xattr *x = entry_xattr(e, q->op == KV_XATTR_GET ? q->xattr_name : BYTES_EMPTY);
    if (x) {
        r->err = x->err;
        buf_put(data, bytes_of(x->bytes + x->name_len, x->value_len));
    } else if (q->op == KV_XATTR_GET) {
        r->err = RGKV_NO_DATA;
    }
    return x || !e->attr.xattrs;
}

static bool answer(struct cache *k, const struct kv_request *q, uint64_t now_us, struct buf *data, struct kv_reply *r)
{
    struct resolved found = cache_resolve(k, q);
    if (found.until_us <= now_us)
        return false;
    if (!found.ino) {
        r->err = RGKV_NOT_FOUND;
        return !(q->flags & (KV_IF_VERSION | KV_IF_INO)); /* A removed file's old versions are still there. */
    }
    int64_t created_ns = 0;
    struct cache_entry *e = usable(k, found.ino, now_us);
    e = e ? e : usable_beside_changes(k, q, found.ino, now_us, &created_ns);
    if (!e)
        return false;
    e->stream->used_us = now_us;
    if (q->op == KV_GET) {
        batches_note_hit(k, e, now_us);
        return answer_get(k, e, q, data, r);
    }
    if (q->op == KV_LIST)
        return answer_list(k, e, q, now_us, data, r);
    if (q->op != KV_STAT)
        return answer_xattr(e, q, data, r);
    reply_attr(e, r);
    if (created_ns) /* Another client may have seen the creation, so the old times would be stale. */
        r->attr.mtime_ns = r->attr.ctime_ns = created_ns;
    return true;
}

bool cache_answer(struct cache *k, const struct kv_request *q, uint64_t now_us, struct buf *data,
                  struct kv_reply *ret_r)
{
    if (!k->options.bytes_max || !cache_knows_read(q))
        return false;
    *ret_r = (struct kv_reply){0};
    bool hit = answer(k, q, now_us, data, ret_r);
    k->stats.hits += hit;
    k->stats.misses += !hit;
    ret_r->data = buf_bytes(data);
    return hit;
}
