#include "fuse/shared/open/version.h"

#include "fuse/core/caller/record.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/lmdb.h"
#include "fuse/shared/open/replaced.h"

/* ---- the version that an open file shows ---- */

static bool reads_old(const struct handle *h, const struct kv_attr *a)
{
    return !handle_may_write(h) && version_of_pages(&h->version)->set &&
           pin_replaced(version_of_pages(&h->version), &h->node->lineage, a);
}

/* This check avoids a search, since a file may be open many times. */
bool version_has_old_readers(const struct inode *n, const struct kv_attr *a)
{
    return n->opened && (lineage_base(&n->lineage, kv_attr_origin(a)) > n->opened || a->version < n->opened);
}

void version_opened(struct handle *h, const struct kv_attr *a, struct bytes head)
{
    struct inode *n = h->node;
    pin_take(&h->version.pin, a, 0, head, mount_now_us(h->m));
    n->opened = n->opened ? MIN(n->opened, a->version) : a->version;
}

static bool changes_in_place(const struct handle *h)
{
    return handle_may_write(h) && !handle_hides_value(h) && (handle_is_rdwr(h) || !(h->flags & O_TRUNC));
}

/* ---- node ids ---- */

static bool is_open(const struct handle *h, uint64_t id) { return !h->released && h->node_id == id; }

static const struct handle *live_handle(const struct inode *n)
{
    const struct handle *h;
    for (h = n->handles; h && handle_may_write(h) && (h->released || !changes_in_place(h)); h = h->node_next)
        ;
    return h && handle_may_write(h) ? h : NULL;
}

/* Only a writer that may also read uses the kernel's pages. */
static bool is_live(const struct inode *n, uint64_t id)
{
    const struct handle *h;
    for (h = n->handles; h && handle_may_write(h) && !(is_open(h, id) && changes_in_place(h) && handle_is_rdwr(h));
         h = h->node_next)
        ;
    return h && handle_may_write(h);
}

static const struct handle *reader_through(const struct inode *n, uint64_t id)
{
    const struct handle *h;
    for (h = n->handles; h && !(is_open(h, id) && !handle_may_write(h)); h = h->node_next)
        ;
    return h;
}

/* Returns a handle with a hidden value that was opened through the node id `id`, or NULL. An `id` of 0 matches all. */
static const struct handle *value_writer(const struct inode *n, uint64_t id)
{
    const struct handle *h = n->dirty;
    while (h && !(is_open(h, id ? id : h->node_id) && handle_hides_value(h)))
        h = h->dirty.node_next;
    return h;
}

static bool has_old_reader(const struct inode *n, uint64_t id, const struct kv_attr *a)
{
    const struct handle *h = version_has_old_readers(n, a) && !is_live(n, id) ? n->handles : NULL;
    while (h && !(is_open(h, id) && reads_old(h, a)))
        h = h->node_next;
    return h;
}

/* True if all open files with this id show the stored version `a`. */
static bool suits(const struct inode *n, uint64_t id, const struct kv_attr *a)
{
    return !value_writer(n, id) && !has_old_reader(n, id, a);
}

/* ---- retries after ESTALE ----
 *
 * A thread of another pid namespace cannot be recognised, so for a while all such lookups of the file get aliases. */

static struct attempt attempt_of(const struct call *c, const struct inode *n)
{
    return (struct attempt){RETRY_OTHER_VERSION, proc_user(call_thread(c), n->id)};
}

/* Identifies an attempt by its directory and name, because the second attempt may find another file under that name. */
static struct attempt attempt_by_name(const struct call *c, const struct inode *n)
{
    const struct inode *dir = inode_parent(n);
    return dir ? (struct attempt){RETRY_OTHER_VERSION, call_thread(c), dir->id, inode_name(n)} : attempt_of(c, n);
}

static bool may_be_retry(const struct call *c, const struct inode *n)
{
    const uint64_t now_us = mount_now_us(c->m);
    return retry_of(attempt_of(c, n), now_us) || (!call_thread(c) && retry_of(attempt_by_name(c, n), now_us));
}

static bool is_unused_alias(const struct call *c)
{
    const struct handle *h;
    for (h = c->node->handles; h && h->node_id != c->node_id; h = h->node_next)
        ;
    return !h && c->node_id != c->node->id;
}

void version_expect_retry(const struct call *c, const struct inode *n)
{
    if (!version_is_kept(c->m))
        return;
    retry_begin(attempt_of(c, n), mount_now_us(c->m));
    if (!call_thread(c))
        retry_begin(attempt_by_name(c, n), mount_now_us(c->m));
}

bool version_is_retry(const struct call *c)
{
    return may_be_retry(c, c->node) && (call_thread(c) || is_unused_alias(c));
}

/* The reader whose node id a further LMDB process must share. NULL if the file has a writer (see "live" in version.h),
 * or if any reader has pages of an old version: that reader is no LMDB process, and must keep its version. */
static const struct handle *lmdb_reader(const struct call *c, const struct inode *n, const struct kv_attr *a)
{
    if (!n->handles || !lmdb_is_in_use(&c->m->inodes, n))
        return NULL;
    const struct handle *newest = NULL;
    for (const struct handle *h = n->handles; h; h = h->node_next) {
        if (h->released)
            continue;
        if (handle_may_write(h) || (h->version.paged && reads_old(h, a)))
            return NULL;
        newest = h;
    }
    return newest;
}

static uint64_t choose(struct call *c, struct inode *n, const struct kv_attr *a)
{
    const struct handle *writer = value_writer(n, 0), *live = live_handle(n), *reader = lmdb_reader(c, n, a);
    if (may_be_retry(c, n))
        return inode_alias_new(&c->m->inodes, n);
    if (reader)
        return reader->node_id;
    if (live && suits(n, live->node_id, a))
        return live->node_id;
    if (writer)
        return writer->node_id;
    if (suits(n, n->id, a))
        return n->id;
    for (const struct alias *s = n->aliases; s; s = s->next)
        if (suits(n, s->id, a))
            return s->id;
    return inode_alias_new(&c->m->inodes, n);
}

bool version_is_kept(const struct mount *m) { return m->options->cache_s == 0 && !m->options->reexport; }

/* Prepares an alias for the second attempt of an open that has missed its file, so that no other program can make that
 * attempt fail, too. If the file is live, an open without O_TRUNC shares the file's id instead, because the pages and
 * leases of the other programs belong to that id. version_fits accepts such an attempt. */
static void prepare_after_miss(const struct call *c, const struct inode *n)
{
    struct retry *retry = replaced_retry(c, inode_parent(n), inode_name(n));
    if (!retry || retry->use == RETRY_USES_NAME)
        return;
    const struct handle *live = live_handle(n);
    bool shares_id = retry->use == RETRY_OPENS && live && handle_is_rdwr(live) && !n->has_hold && !value_writer(n, 0);
    if (n->type == KV_FILE && !shares_id)
        version_expect_retry(c, n);
}

uint64_t version_node_id(struct call *c, struct inode *n, const struct kv_attr *a)
{
    prepare_after_miss(c, n);
    bool one =
        !version_is_kept(c->m) || n->type != KV_FILE || inode_removed_here(n) || (!n->handles && !may_be_retry(c, n));
    uint64_t id = one ? n->id : choose(c, n, a);
    if (id != n->id)
        inode_alias_lookup(&c->m->inodes, n, id);
    return id;
}

static bool fits(const struct call *c, int flags, const struct kv_attr *a)
{
    if (flags & O_TRUNC)
        return !reader_through(c->node, c->node_id) && !value_writer(c->node, c->node_id);
    if ((flags & O_ACCMODE) == O_WRONLY)
        return !has_old_reader(c->node, c->node_id, a);
    const struct handle *reader = lmdb_reader(c, c->node, a);
    if (reader && reader->node_id == c->node_id)
        return true;
    return suits(c->node, c->node_id, a) && (a->size == *inode_kernel_size(c->node, c->node_id) ||
                                             (flags & O_ACCMODE) != O_RDONLY || live_handle(c->node));
}

bool version_fits(const struct call *c, int flags, const struct kv_attr *a)
{
    if (!version_is_kept(c->m) || inode_removed_here(c->node))
        return true;
    bool follows_miss = !(flags & O_TRUNC) && retry_has_found(call_thread(c), c->node->id, mount_now_us(c->m));
    bool ok = version_is_retry(c) || follows_miss || fits(c, flags, a);
    if (ok)
        retry_cancel(RETRY_OTHER_VERSION, call_thread(c));
    else
        version_expect_retry(c, c->node);
    return ok;
}

/* ---- open files of one node id ---- */

void version_renew(struct handle *h)
{
    if (h->version.paged)
        return;
    h->version.pin.renew = true;
    if (!version_has_foreign_pages(h))
        pin_release(&h->version.opened);
}

bool version_has_foreign_pages(const struct handle *self)
{
    const struct handle *h;
    for (h = self->node->handles; h && !(h != self && is_open(h, self->node_id) && h->version.paged); h = h->node_next)
        ;
    return h;
}

bool version_has_other_readers(const struct handle *self)
{
    for (const struct handle *h = self->node->handles; h; h = h->node_next)
        if (h != self && is_open(h, self->node_id) && !handle_may_write(h))
            return true;
    return false;
}

bool version_is_shared(const struct handle *h)
{
    return h->fresh.buffered || handle_may_write(h) || is_live(h->node, h->node_id);
}

bool version_is_live(const struct inode *n, uint64_t id) { return is_live(n, id) || value_writer(n, id); }

/* ---- reads ---- */

static bool keeps_version(const struct handle *h) { return !handle_may_write(h) && version_is_kept(h->m); }

void version_save(struct handle *h)
{
    if (h->version.opened.set || !h->version.pin.set || !keeps_version(h))
        return;
    pin_release(&h->version.opened);
    h->version.opened = h->version.pin;
    h->version.opened.renew = false;
    h->version.pin = (struct pin){.next = h->version.pin.next};
}

static void restore_opened(struct handle *h)
{
    uint64_t next = h->version.pin.next;
    pin_release(&h->version.pin);
    h->version.pin = h->version.opened;
    h->version.pin.next = next;
    h->version.opened = (struct pin){0};
}

static void move_pin(struct pin *p, const struct inode *n, const struct kv_attr *a, struct bytes head)
{
    if (p->set && p->version > a->version)
        return;
    if (p->set && !pin_replaced(p, &n->lineage, a))
        pin_continue(p, a, 0, head);
    else
        pin_take(p, a, 0, head, 0);
}

bool version_move_pages(struct handle *self, const struct kv_attr *a, struct bytes head)
{
    struct inode *n = self->node;
    bool outdates_pages = false;
    for (struct handle *h = n->handles; h; h = h->node_next) {
        struct read_version *v = &h->version;
        if (!is_open(h, self->node_id) || !keeps_version(h))
            continue;
        outdates_pages |= v->paged && version_of_pages(v)->version < a->version;
        if (v->paged || h == self) {
            pin_release(&v->opened);
            move_pin(&v->pin, n, a, head);
        } else if (version_of_pages(v)->set && pin_replaced(version_of_pages(v), &n->lineage, a)) {
            move_pin(&v->opened, n, a, head);
        }
        held_update(h);
    }
    return outdates_pages;
}

bool version_pin_pages(struct handle *h, bool of_page)
{
    if ((!of_page && !h->version.paged) || !keeps_version(h) || is_live(h->node, h->node_id))
        return false;
    if (h->version.opened.set)
        restore_opened(h);
    h->version.paged = true;
    return true;
}
