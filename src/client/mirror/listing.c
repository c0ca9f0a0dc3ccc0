/* Merges the source's and the target's listing of a directory, page by page. A *difference* is a name that may need
 * work: a directory, a hard link, or a file that may have changed. It is encoded as one byte that says which sides have
 * the name, followed by a kv_dirent for each such side.
 *
 * The survey records the differences of a directory while its cache has room. A recording stays valid for the later
 * passes, because these passes change only names that are differences. */
#include "client/mirror/tasks.h"
#include "kv/usage/names.h"

#define PAGE_NAMES 1024u

enum { HAS_SOURCE = 1, HAS_TARGET = 2 };

struct recording {
    uint64_t dirs[2]; /* Inode numbers of source and target. 0: that side has no such directory. */
    struct buf differences;
    UT_hash_handle hh;
};

/* ---- recordings ---- */

static struct recording recording_of(const struct task *t)
{
    return (struct recording){.dirs = {is_dir(&t->source) ? t->source.ino : 0, is_dir(&t->target) ? t->target.ino : 0}};
}

static void record(struct task *t, struct bytes differences)
{
    struct listing *l = &t->listing;
    struct mirror *m = t->m;
    if (l->records && m->cached_bytes + differences.len + sizeof(struct recording) <= m->cache_bytes) {
        buf_put(&l->recorded, differences);
        m->cached_bytes += differences.len;
        return;
    }
    m->cached_bytes -= l->recorded.len;
    buf_release(&l->recorded);
    l->records = false;
}

static void keep_recording(struct task *t)
{
    struct recording *r = mem_alloc(sizeof *r);
    *r = recording_of(t);
    r->differences = t->listing.recorded;
    t->listing.recorded = (struct buf){0};
    t->m->cached_bytes += sizeof *r;
    HASH_ADD(hh, t->m->recordings, dirs, sizeof r->dirs, r);
}

void recordings_free(struct mirror *m)
{
    struct recording *r = m->recordings;
    HASH_CLEAR(hh, m->recordings);
    for (struct recording *next; r; r = next) {
        next = r->hh.next;
        buf_release(&r->differences);
        mem_free(r);
    }
    m->cached_bytes = 0;
}

/* ---- pages ---- */

static bool page_take(struct page *p, const struct task *t)
{
    struct reader r = reader_of(buf_bytes(&t->reply.data));
    buf_clear(&p->entries);
    p->used_bytes = 0;
    p->more = t->reply.more;
    for (struct kv_dirent d; kv_dirent_next(&r, &d);) {
        if (bytes_cmp(d.name, buf_bytes(&p->last_name)) <= 0)
            return false;
        buf_set(&p->last_name, d.name);
        if (d.attr.ino) /* An entry without an inode only says where the next page begins. */
            kv_dirent_append(&p->entries, &d);
    }
    return r.ok && (t->reply.data.len || !p->more);
}

static bool page_needs_more(const struct page *p) { return p->more && p->used_bytes == p->entries.len; }

/* Decodes the first unused entry into *ret_d, and returns its encoding. Returns empty bytes at the end of the page. */
static struct bytes page_peek(const struct page *p, struct kv_dirent *ret_d)
{
    struct bytes rest = bytes_from(buf_bytes(&p->entries), p->used_bytes);
    struct reader r = reader_of(rest);
    return kv_dirent_next(&r, ret_d) ? bytes_first(rest, rest.len - r.rest.len) : BYTES_EMPTY;
}

static struct kv_request page_request(const struct page *p)
{
    return (struct kv_request){.op = KV_LIST, .list_after = buf_bytes(&p->last_name), .list = {PAGE_NAMES}};
}

/* Leaves out the bytes of a file with hard links: count() in survey.c adds them once for all its names. */
static void count_name(struct mirror_cost *cost, const struct kv_attr *a)
{
    cost->files++;
    cost->usage_bytes += USAGE_NAME_BYTES + (has_several_names(a) ? 0 : kv_attr_allocated(a));
}

static bool is_off_the_way(const struct task *t, struct bytes name)
{
    struct bytes rest = t->way;
    return rest.len && !bytes_eq(name, bytes_take_field(&rest, '/'));
}

/* False: a page is used up, or both listings have ended. */
static bool merge_one(struct task *t)
{
    struct listing *l = &t->listing;
    struct kv_dirent s, d;
    struct bytes source = page_peek(&l->source, &s), target = page_peek(&l->target, &d);
    if (page_needs_more(&l->source) || page_needs_more(&l->target) || (!source.len && !target.len))
        return false;
    int order = !source.len ? 1 : !target.len ? -1 : bytes_cmp(s.name, d.name);
    source.len = order > 0 ? 0 : source.len;
    target.len = order < 0 ? 0 : target.len;
    l->source.used_bytes += source.len;
    l->target.used_bytes += target.len;
    if (is_off_the_way(t, source.len ? s.name : d.name))
        return true;
    if (t->m->status.surveys && source.len)
        count_name(&t->m->status.cost, &s.attr);
    if (!order && is_unchanged(&s.attr, &d.attr) && !is_dir(&s.attr) && !has_several_names(&s.attr))
        return true;
    buf_put_u8(&l->found, (source.len ? HAS_SOURCE : 0) | (target.len ? HAS_TARGET : 0));
    buf_put(&l->found, source);
    buf_put(&l->found, target);
    return true;
}

/* ---- steps ---- */

static step go_on;

static void take_page(struct task *t)
{
    if (page_take(t->reads_source ? &t->listing.source : &t->listing.target, t))
        go_on(t);
    else
        task_fail(t, RGKV_PROTOCOL);
}

static void visit_next(struct task *t)
{
    struct reader r = reader_of(t->listing.rest);
    struct kv_dirent source = {0}, target = {0};
    uint8_t sides = read_u8(&r);
    bool ok = (!(sides & HAS_SOURCE) || kv_dirent_next(&r, &source)) &&
              (!(sides & HAS_TARGET) || kv_dirent_next(&r, &target));
    ASSERT(ok);
    t->listing.rest = r.rest;
    struct task *child = task_new(t->m, t, sides & HAS_SOURCE ? source.name : target.name, t->m->visit);
    child->source = source.attr;
    child->target = target.attr;
    child->way = t->way;
    (void)bytes_take_field(&child->way, '/');
    go_on(t);
}

static void go_on(struct task *t)
{
    struct listing *l = &t->listing;
    if (!l->rest.len) {
        buf_clear(&l->found);
        while (merge_one(t))
            continue;
        l->rest = buf_bytes(&l->found);
        record(t, l->rest);
    }
    if (l->rest.len) {
        task_park(t, visit_next);
    } else if (page_needs_more(&l->source)) {
        task_read_source(t, page_request(&l->source), take_page);
    } else if (page_needs_more(&l->target)) {
        task_read_target(t, page_request(&l->target), take_page);
    } else {
        if (l->records)
            keep_recording(t);
        listing_release(l);
        task_join(t, l->then);
    }
}

void task_descend(struct task *t, step *then)
{
    const struct recording key = recording_of(t);
    const struct recording *r;
    HASH_FIND(hh, t->m->recordings, key.dirs, sizeof key.dirs, r);
    t->listing = (struct listing){.source.more = !r && key.dirs[0],
                                  .target.more = !r && key.dirs[1],
                                  .rest = r ? buf_bytes(&r->differences) : BYTES_EMPTY,
                                  .records = !r && t->m->status.surveys,
                                  .then = then};
    go_on(t);
}
