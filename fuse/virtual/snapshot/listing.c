/* A directory of a snapshot is read whole, and its node caches the names while it is open. They never change, so an
 * offset is the place in their order, and stays valid when the names are read again. */

#include "base/array.h"
#include "kv/mode.h"
#include "fuse/virtual/snapshot/internal.h"

#define ATTRS_MAX 16384u /* Of one listing. */

/* ---- scans ---- */

static void scan_request(struct snap_scan *s);

/* Visits the files of a page, and moves `after` to its last entry. False: the page is malformed. */
static bool page_visit(struct snap_scan *s, uint32_t shard, struct bytes names, struct buf *after)
{
    struct reader page = reader_of(names);
    for (struct kv_dirent d; kv_dirent_next(&page, &d);) {
        if (d.attr.ino)
            s->visit(s, shard, &d);
        if (after)
            buf_set(after, d.name);
    }
    return page.ok;
}

/* The page of the requested shard. False: it is malformed, or would be requested again for ever. */
static bool take_page(struct snap_scan *s, struct bytes names, bool more)
{
    if (!page_visit(s, s->shard, names, &s->after) || (more && !names.len))
        return false;
    if (!more) {
        buf_clear(&s->after);
        s->shard_done[snap_is_cluster_root(s->call.node) ? s->shard : 0] = true;
    }
    return true;
}

/* Other shards count only if the reply has all their names. */
static bool take_parts(struct snap_scan *s, struct bytes parts)
{
    struct reader all = reader_of(parts);
    struct kv_part p;
    bool sound = kv_part_next(&all, &p) && p.shard == s->shard && take_page(s, p.names, p.more);
    while (sound && kv_part_next(&all, &p))
        if (p.shard < s->call.call.m->nshards && !s->shard_done[p.shard] && !p.more) {
            s->shard_done[p.shard] = true;
            sound = page_visit(s, p.shard, p.names, NULL);
        }
    return sound && all.ok;
}

static bool lists_group(const struct snap_scan *s) { return snap_is_cluster_root(s->call.node) && !s->after.len; }

static void scan_replied(struct call *call, const struct client_effect *e)
{
    struct snap_scan *s = (struct snap_scan *)call;
    if (snap_failed(&s->call, e))
        return;
    call->since_us = mount_now_us(call->m); /* A large directory may take longer than the timeout. */
    if (!snap_is_cluster_root(s->call.node))
        s->shard = e->shard;
    if (lists_group(s) ? take_parts(s, e->reply->data) : take_page(s, e->reply->data, e->reply->more))
        scan_request(s);
    else
        call_reply_err(call, RGKV_PROTOCOL, "the list of names from the cluster is malformed");
}

static void scan_request_root(struct snap_scan *s)
{
    const char *only = s->call.name;
    struct kv_request q = {.op = KV_LIST,
                           .fs_snapshot = s->call.node->key.snapshot,
                           .flags = (lists_group(s) ? KV_ALL_SHARDS : 0) | (*only ? KV_ONLY_NAME : 0),
                           .shard = s->shard,
                           .list_after = *only ? bytes_str(only) : buf_bytes(&s->after)};
    snap_send(&s->call, &q, scan_replied);
}

static void scan_request(struct snap_scan *s)
{
    bool root = snap_is_cluster_root(s->call.node);
    while (root && s->shard < s->call.call.m->nshards && s->shard_done[s->shard])
        s->shard++;
    if (root ? s->shard == s->call.call.m->nshards : s->shard_done[0])
        s->end(s);
    else if (root)
        scan_request_root(s);
    else
        snap_ask(&s->call, (struct kv_request){.op = KV_LIST, .list_after = buf_bytes(&s->after)}, scan_replied);
}

void snap_scan_release(struct call *call)
{
    struct snap_scan *s = (struct snap_scan *)call;
    mem_free(s->shard_done);
    buf_release(&s->after);
}

void snap_scan_start(struct snap_scan *s)
{
    s->shard_done = mem_zalloc(snap_is_cluster_root(s->call.node) ? s->call.call.m->nshards : 1);
    scan_request(s);
}

/* ---- listings ---- */

void snap_listing_add(struct snap_listing *l, struct bytes name, struct snap_entry e)
{
    e.name_at = l->names.len;
    ARRAY_RESERVE_ONE(l->entries, l->n, l->room);
    l->entries[l->n++] = e;
    buf_put(&l->names, name);
    buf_put_u8(&l->names, 0);
}

const struct kv_attr *snap_listing_attr(const struct snap_listing *l, const char *name)
{
    size_t low = 0, high = l->attrs.len / sizeof(struct kv_attr);
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        const int order = strcmp((const char *)l->names.data + l->entries[middle].name_at, name);
        if (!order)
            return (const struct kv_attr *)l->attrs.data + middle;
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return NULL;
}

/* False: the entry does not fit. */
static bool put_entry(fuse_req_t req, struct buf *page, const char *name, const struct snap_entry *e)
{
    const struct stat st = {.st_mode = e->mode, .st_ino = e->st_ino};
    size_t room = page->cap - page->len;
    size_t bytes = virtual_add_direntry(req, (char *)page->data + page->len, room, name, &st, (off_t)e->offset);
    page->len += bytes <= room ? bytes : 0;
    return bytes <= room;
}

void snap_listing_reply(struct snap_call *c, size_t size, off_t off)
{
    const struct snap_node *n = c->node;
    const struct snap_listing *l = &n->listing;
    uint64_t above = n->parent ? snap_node_st_ino(n->parent) : c->call.m->inodes.root->st_ino;
    const struct snap_entry dots[] = {{1, snap_node_st_ino(n), .mode = S_IFDIR}, {2, above, .mode = S_IFDIR}};
    struct buf page = {.data = mem_alloc(size), .cap = size};
    bool room = true;
    for (off_t i = off; i < (off_t)DIR_OFFSET_START && room; i++)
        room = put_entry(c->call.req, &page, i ? ".." : ".", &dots[i]);
    for (unsigned i = ARRAY_SEARCH(l->entries, l->n, offset, (uint64_t)off + 1); i < l->n && room; i++) {
        const char *name = (const char *)l->names.data + l->entries[i].name_at;
        if (!snap_names_manifest(n, bytes_str(name)) || snap_manifest_admits(&c->call))
            room = put_entry(c->call.req, &page, name, &l->entries[i]);
    }
    snap_listing_used(&snapshots_of(c->call.m)->nodes, c->node);
    call_reply_data(&c->call, buf_bytes(&page));
    mem_free(page.data);
}

struct readdir_call {
    struct snap_scan scan;
    struct snap_listing listing;
    size_t size;
    off_t off;
};

static void readdir_release(struct call *call)
{
    snap_scan_release(call);
    snap_listing_release(&((struct readdir_call *)call)->listing);
}

static void readdir_visit(struct snap_scan *s, uint32_t shard, const struct kv_dirent *d)
{
    if (snap_omits(s->call.node, d->name) || snap_names_manifest(s->call.node, d->name))
        return;
    struct snap_listing *l = &((struct readdir_call *)s)->listing;
    if (l->n < ATTRS_MAX && !snap_is_cluster_root(s->call.node)) /* The root's entries are sorted later. */
        buf_put(&l->attrs, bytes_of(&d->attr, sizeof d->attr));
    l->attrs_shard = shard;
    snap_listing_add(l, d->name,
                     (struct snap_entry){.st_ino = snap_st_ino(s->call.node->key.snapshot, &d->attr),
                                         .mode = mode_shown(&d->attr) & S_IFMT});
}

static int by_name(const void *a, const void *b, void *names)
{
    return strcmp((const char *)names + ((const struct snap_entry *)a)->name_at,
                  (const char *)names + ((const struct snap_entry *)b)->name_at);
}

static void readdir_end(struct snap_scan *s)
{
    struct readdir_call *c = (struct readdir_call *)s;
    struct snap_listing *l = &s->call.node->listing;
    struct kv_attr a;
    if (snap_find_manifest(&s->call, &a))
        snap_listing_add(&c->listing, bytes_str(MANIFEST_NAME),
                         (struct snap_entry){.st_ino = snap_st_ino(s->call.node->key.snapshot, &a), .mode = S_IFREG});
    snap_listing_release(l);
    *l = c->listing;
    c->listing = (struct snap_listing){0};
    if (l->n && snap_is_cluster_root(s->call.node))
        qsort_r(l->entries, l->n, sizeof(*l->entries), by_name, l->names.data);
    for (unsigned i = 0; i < l->n; i++)
        l->entries[i].offset = DIR_OFFSET_START + 1 + i;
    l->complete = true;
    snap_listing_reply(&s->call, c->size, c->off);
}

void snap_readdir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off)
{
    struct readdir_call *c = snap_begin(req, id, NULL, "readdir", sizeof(*c));
    if (!c)
        return;
    if (c->scan.call.node->listing.complete) {
        snap_listing_reply(&c->scan.call, size, off);
        return;
    }
    c->size = size;
    c->off = off;
    c->scan.call.call.release = readdir_release;
    c->scan.visit = readdir_visit;
    c->scan.end = readdir_end;
    snap_scan_start(&c->scan);
}
