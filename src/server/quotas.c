#include "server/quotas.h"

#include <search.h>
#include <utlist.h>

#include "client/no_change.h"
#include "auth/access.h"
#include "loop/clock.h"
#include "auth/quota.h"
#include "node/space/evictions.h"

#define PAGE_NAMES 1000u

struct quotas {
    net_client_sender *send;
    void *arg;
    struct directory *directories;
};

struct directory {
    struct quotas *set;
    struct buf key;
    uint64_t gid, term, epoch; /* The account is valid for this leadership and this placement of the shard. */
    struct quota quota;
    struct directory *next;
};

struct quotas *quotas_new(net_client_sender *send, void *arg)
{
    struct quotas *s = mem_zalloc(sizeof(*s));
    s->send = send;
    s->arg = arg;
    return s;
}

void quotas_free(struct quotas *s)
{
    struct directory *d, *next;
    LL_FOREACH_SAFE(s->directories, d, next) {
        quota_release(&d->quota);
        buf_release(&d->key);
        mem_free(d);
    }
    mem_free(s);
}

static struct directory *directory_find(const struct quotas *s, struct bytes key)
{
    struct directory *d = s->directories;
    while (d && !bytes_eq(buf_bytes(&d->key), key))
        d = d->next;
    return d;
}

void quotas_bypass(struct quotas *s, struct bytes dir)
{
    struct directory *d = directory_find(s, dir);
    if (d)
        d->term = 0;
}

static struct directory *directory_of(struct quotas *s, const struct quotas_target *p)
{
    struct directory *d = directory_find(s, p->dir);
    if (!d) {
        d = mem_zalloc(sizeof(*d));
        d->set = s;
        buf_put(&d->key, p->dir);
        LL_PREPEND(s->directories, d);
    }
    if (d->gid == p->gid && d->term == p->group.term && d->epoch == p->group.epoch)
        return d;
    quota_forget(&d->quota);
    d->gid = p->gid;
    d->term = p->group.term;
    d->epoch = p->group.epoch;
    return d;
}

/* ---- a count lists one directory after the other ---- */

/* After an upgrade the number of an older directory finds nothing until the shard has indexed it. So a directory is
 * gone only if its path finds nothing, too. */
struct pending {
    struct buf key, path;
    struct pending *next;
};

struct count {
    struct directory *of;
    struct node *node;
    struct buf listed;    /* Key of the directory that is being listed. */
    struct buf path;      /* Its other key, if that is still to be tried. */
    struct buf after;     /* Last name of its previous page. */
    struct pending *left; /* Directories that are not listed yet. */
    void *seen;           /* Tree (tsearch) of the numbers of directories, and of files with several names. */
    uint64_t bytes;
};

static bool take_pending(struct count *c)
{
    struct pending *p = c->left;
    buf_release(&c->listed);
    buf_release(&c->path);
    buf_release(&c->after);
    if (!p)
        return false;
    c->listed = p->key;
    c->path = p->path;
    c->left = p->next;
    mem_free(p);
    return true;
}

static bool take_path(struct count *c)
{
    buf_release(&c->listed);
    c->listed = c->path;
    c->path = (struct buf){0};
    return c->listed.len;
}

/* No listing has the removed files that the credential's mounts have open. */
static uint64_t nameless_bytes(const struct count *c)
{
    uint64_t dir;
    struct bytes below;
    return key_number(buf_bytes(&c->of->key), &dir, &below) ? peek_nameless_bytes(c->node, c->of->gid, dir) : 0;
}

static void count_end(struct count *c, bool complete)
{
    uint64_t nameless = complete ? nameless_bytes(c) : 0;
    if (complete)
        quota_counted(&c->of->quota, c->bytes + nameless, clock_now_us());
    else
        quota_failed(&c->of->quota, clock_now_us());
    c->of->quota.freed |= nameless != 0; /* The account does not see the end of a pin. */
    while (take_pending(c))
        continue;
    tdestroy(c->seen, mem_free);
    mem_free(c);
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool mark_seen(struct count *c, uint64_t ino)
{
    if (tfind(&ino, &c->seen, compare_numbers))
        return false;
    uint64_t *copy = mem_alloc(sizeof(*copy));
    *copy = ino;
    const void *added = tsearch(copy, &c->seen, compare_numbers);
    ASSERT(added); /* like mem_alloc */
    return true;
}

static void add_pending(struct count *c, const struct kv_dirent *d)
{
    char number[ACCESS_NUMBER_BYTES];
    struct pending *p = mem_zalloc(sizeof(*p));
    struct buf *path = &p->path;
    buf_put(&p->key, access_number_key(d->attr.ino, number));
    buf_put(path, buf_bytes(&c->listed));
    buf_put_u8(path, '/');
    buf_put(path, d->name);
    LL_PREPEND(c->left, p);
}

static void count_add(struct count *c, const struct kv_dirent *d)
{
    bool is_dir = d->attr.type == KV_DIR;
    c->bytes += USAGE_NAME_BYTES;
    buf_set(&c->after, d->name);
    if ((is_dir || d->attr.links > 1) && !mark_seen(c, d->attr.ino))
        return;
    if (is_dir)
        add_pending(c, d);
    else
        c->bytes += d->attr.size;
}

static void request_page(struct count *c);

static void on_page(void *arg, const struct client_effect *e)
{
    struct count *c = arg;
    bool gone = e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR;
    struct reader r = reader_of(e->err ? BYTES_EMPTY : e->reply->data);
    struct kv_dirent d;
    quota_replied(&c->of->quota, clock_now_us());
    while (kv_dirent_next(&r, &d))
        count_add(c, &d);
    if (e->err && !gone)
        count_end(c, false);
    else if ((gone ? take_path(c) : e->reply->more) || take_pending(c))
        request_page(c);
    else
        count_end(c, true);
}

static void request_page(struct count *c)
{
    struct quotas *s = c->of->set;
    struct kv_request q = {.op = KV_LIST,
                           .key = buf_bytes(&c->listed),
                           .list_after = buf_bytes(&c->after),
                           .list.names_max = PAGE_NAMES};
    s->send(s->arg, &q, on_page, c);
}

static void on_barrier(void *arg, const struct client_effect *e)
{
    struct count *c = arg;
    quota_replied(&c->of->quota, clock_now_us());
    if (e->reply)
        request_page(c);
    else
        count_end(c, false);
}

/* A read does not wait for uncommitted entries, but a change does. So the count begins with a change that has no
 * effect. */
static void count_begin(struct directory *d, const struct quotas_target *p, bool urgent)
{
    struct count *c = mem_zalloc(sizeof(*c));
    struct kv_request barrier = client_no_change(p->dir);
    c->of = d;
    c->node = p->node;
    buf_put(&c->listed, p->dir);
    buf_put(&c->path, p->path);
    quota_begin(&d->quota, urgent, clock_now_us());
    if (p->group.applied < p->group.last_index)
        d->set->send(d->set->arg, &barrier, on_barrier, c);
    else
        request_page(c);
}

/* ---- requests ---- */

static bool stat_applied(void *arg, const struct kv_request *q, struct kv_attr *ret_a)
{
    const struct quotas_target *p = arg;
    return peek_stat(p->node, p->gid, q, ret_a) == RGKV_OK;
}

static void evict_upload(void *arg, uint32_t shard, uint64_t id)
{
    const struct quotas_target *p = arg;
    evictions_want(p->node, p->gid, shard, id);
}

enum rgkv_err quotas_charge(struct quotas *s, const struct quotas_target *p, const struct kv_request *r,
                            uint32_t *ret_line)
{
    struct quotas_target target = *p;
    struct directory *d = directory_of(s, p);
    struct quota_leader w = {.now_us = clock_now_us(),
                             .last_index = p->group.last_index,
                             .applied = p->group.applied,
                             .stat = stat_applied,
                             .evict = evict_upload,
                             .arg = &target};
    switch (quota_charge(&d->quota, p->max_bytes, r, &w)) {
    case QUOTA_FITS:
    case QUOTA_SEEMS_TO_FIT:
        return RGKV_OK;
    case QUOTA_OVER:
        if (r->op == KV_TXN)
            *ret_line = quota_refused_line(&d->quota, p->max_bytes, r, &w);
        return RGKV_QUOTA;
    case QUOTA_STALE:
        return RGKV_STALE;
    case QUOTA_COUNT:
        count_begin(d, p, true);
        break;
    case QUOTA_WAIT:
        break;
    }
    return RGKV_BUSY;
}

bool quotas_have_margin(struct quotas *s, const struct quotas_target *p)
{
    return quota_has_margin(&directory_of(s, p)->quota, p->max_bytes);
}

enum rgkv_err quotas_used(struct quotas *s, const struct quotas_target *p, uint64_t *ret_bytes)
{
    struct directory *d = directory_of(s, p);
    if (quota_stale(&d->quota, clock_now_us()))
        count_begin(d, p, !d->quota.known);
    if (!d->quota.known)
        return RGKV_BUSY;
    *ret_bytes = quota_used(&d->quota);
    return RGKV_OK;
}
