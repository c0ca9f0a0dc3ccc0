#include "fuse/open/version.h"

#include <fcntl.h>

#include "fuse/caller/proc.h"
#include "fuse/open/attr.h"
#include "fuse/open/lineage.h"

#define ASIDE_US 1000000u /* between an ESTALE and the lookup and the open that follow it */

/* ---- what is seen through an open file ---- */

bool version_replaced(const struct inode *n, const struct pin *p, const struct kv_attr *a)
{
    if (a->version == p->version)
        return false;
    return a->version > p->version ? lineage_base(&n->lineage, a->base) > p->version
                                   : lineage_base(&n->lineage, p->base) > a->version;
}

static const struct pin *opened(const struct handle *h) { return h->opened.set ? &h->opened : &h->pin; }

/* A value that others see when it is whole. */
static bool makes_value(const struct handle *h)
{
    const struct stage *s = h->commit ? &h->flying : &h->stage;
    return !h->failed && (s->whole || s->spilled) && !handle_updates(h) &&
           !(s->fresh && (h->flags & O_ACCMODE) == O_RDWR);
}

static bool reads_old(const struct handle *h, const struct kv_attr *a)
{
    return !h->pin.roams && opened(h)->set && version_replaced(h->node, opened(h), a);
}

/* Cheap, for a file may be open many times. */
static bool has_old_readers(const struct inode *n, const struct kv_attr *a)
{
    return n->opened && (lineage_base(&n->lineage, a->base) > n->opened || a->version < n->opened);
}

void version_opened(struct inode *n, const struct kv_attr *a)
{
    n->opened = n->opened ? MIN(n->opened, a->version) : a->version;
}

static bool changes_in_place(const struct handle *h)
{
    return h->pin.roams && !makes_value(h) && ((h->flags & O_ACCMODE) == O_RDWR || !(h->flags & O_TRUNC));
}

/* ---- numbers ---- */

static bool is_open(const struct handle *h, uint64_t number) { return !h->released && h->number == number; }

static const struct handle *live_one(const struct inode *n)
{
    const struct handle *h;
    for (h = n->handles; h && h->pin.roams && (h->released || !changes_in_place(h)); h = h->node_next)
        ;
    return h && h->pin.roams ? h : NULL;
}

/* Only a writer that may also read uses the kernel's pages. */
static bool is_live(const struct inode *n, uint64_t number)
{
    const struct handle *h;
    for (h = n->handles;
         h && h->pin.roams && !(is_open(h, number) && changes_in_place(h) && (h->flags & O_ACCMODE) == O_RDWR);
         h = h->node_next)
        ;
    return h && h->pin.roams;
}

static const struct handle *reader_through(const struct inode *n, uint64_t number)
{
    const struct handle *h;
    for (h = n->handles; h && !(is_open(h, number) && !h->pin.roams); h = h->node_next)
        ;
    return h;
}

/* Do all open files with this number show the version that the thread is to see? */
static bool suits(const struct inode *n, uint64_t number, const struct kv_attr *a, int tid)
{
    const struct handle *h;
    for (h = n->staged; h; h = h->staged_next)
        if (is_open(h, number) && makes_value(h) && !handle_written_by(h, tid))
            return false;
    for (h = has_old_readers(n, a) && !is_live(n, number) ? n->handles : NULL; h; h = h->node_next)
        if (is_open(h, number) && reads_old(h, a))
            return false;
    return true;
}

static const struct handle *own_value(const struct inode *n, int tid)
{
    const struct handle *h;
    for (h = n->staged; h && !(!h->released && makes_value(h) && handle_written_by(h, tid)); h = h->staged_next)
        ;
    return h;
}

/* ---- threads that were answered ESTALE ----
 *
 * One that cannot be seen may be any that looks this file up next: all of them are given numbers of their own for a while. */

static int aside_user(const struct call *c, const struct inode *n) { return proc_user(call_thread(c), n->id); }

static struct aside *aside_of(const struct call *c, const struct inode *n)
{
    return &c->m->aside[(unsigned)aside_user(c, n) % ASIDE_SLOTS];
}

static bool looks_aside(const struct call *c, const struct inode *n)
{
    const struct aside *s = aside_of(c, n);
    return s->user == aside_user(c, n) && mount_now_us(c->m) - s->at_us < ASIDE_US;
}

static bool is_own_number(const struct call *c)
{
    const struct handle *h;
    for (h = c->node->handles; h && h->number != c->asked; h = h->node_next)
        ;
    return !h && c->asked != c->node->id;
}

static bool is_aside(const struct call *c) { return looks_aside(c, c->node) && (call_thread(c) || is_own_number(c)); }

static uint64_t choose(struct call *c, struct inode *n, const struct kv_attr *a)
{
    int tid = call_thread(c);
    const struct handle *own = own_value(n, tid), *live = live_one(n);
    if (looks_aside(c, n))
        return inode_side(&c->m->inodes, n);
    if (own)
        return own->number;
    if (live && suits(n, live->number, a, tid))
        return live->number;
    if (suits(n, n->id, a, tid))
        return n->id;
    for (const struct side *s = n->sides; s; s = s->next)
        if (suits(n, s->id, a, tid))
            return s->id;
    return inode_side(&c->m->inodes, n);
}

uint64_t version_number(struct call *c, struct inode *n, const struct kv_attr *a)
{
    bool one = c->m->options->cache_s > 0 || n->type != KV_FILE || n->orphan || (!n->handles && !looks_aside(c, n));
    uint64_t number = one ? n->id : choose(c, n, a);
    if (number != n->id)
        inode_answer_side(&c->m->inodes, n, number);
    return number;
}

static bool fits(const struct call *c, int flags, const struct kv_attr *a)
{
    if (flags & O_TRUNC)
        return !reader_through(c->node, c->asked);
    return suits(c->node, c->asked, a, call_thread(c)) &&
           (a->size == *inode_kernel_size(c->node, c->asked) || (flags & O_ACCMODE) != O_RDONLY || live_one(c->node));
}

/* The kernel ends a copy at the size that it has. An empty store into its cache raises that size, and a short page lowers it. */
static void raise_kernel_size(const struct call *c, uint64_t size)
{
    struct fuse_bufvec nothing = FUSE_BUFVEC_INIT(0);
    uint64_t *kernel_size = inode_kernel_size(c->node, c->asked);
    if (size > *kernel_size && !fuse_lowlevel_notify_store(c->m->fuse, c->asked, (off_t)size, &nothing, 0))
        *kernel_size = size;
}

bool version_fits(const struct call *c, int flags, const struct kv_attr *a)
{
    if (c->m->options->cache_s > 0 || c->node->orphan)
        return true;
    bool again = is_aside(c), ok = again || fits(c, flags, a);
    if (again && !(flags & O_TRUNC))
        raise_kernel_size(c, a->size);
    if (!ok)
        *aside_of(c, c->node) = (struct aside){.user = aside_user(c, c->node), .at_us = mount_now_us(c->m)};
    else if (call_thread(c))
        *aside_of(c, c->node) = (struct aside){0};
    return ok;
}

/* ---- fstat ---- */

void version_renew(struct handle *h)
{
    if (h->paged)
        return;
    h->pin.renew = true;
    pin_release(&h->opened);
}

/* It has pages of its version, or is in the middle of reading it. */
static bool holds(const struct handle *h) { return h->paged || (!h->pin.ended && !h->pin.renew); }

static const struct pin *being_read(const struct handle *h) { return h->paged ? opened(h) : &h->pin; }

static bool shows_old(const struct handle *h, const struct kv_attr *a)
{
    return !h->pin.roams && being_read(h)->set && version_replaced(h->node, being_read(h), a);
}

/* Does the calling thread's program have an open file that leaves the old version? The kernel does not say which file fstat(2) was called on. A
 * file of which nothing was read yet moves to the newest version here; one that was read to its end is told the end first. */
static bool is_beyond(const struct call *c, const struct kv_attr *a)
{
    bool any = false;
    for (struct handle *h = c->node->handles; h; h = h->node_next) {
        if (!is_open(h, c->asked) || h->pin.roams || !handle_written_by(h, call_user(c)))
            continue;
        bool rests = pin_rests(&h->pin, mount_now_us(c->m));
        if (rests && !h->pin.served)
            version_renew(h);
        any |= rests || !holds(h) || !shows_old(h, a);
    }
    return any;
}

static const struct handle *old_reader(const struct inode *n, uint64_t number, const struct kv_attr *a,
                                       bool (*counts)(const struct handle *))
{
    const struct handle *h;
    for (h = n->handles; h && !(is_open(h, number) && counts(h) && shows_old(h, a)); h = h->node_next)
        ;
    return h;
}

static bool has_pages(const struct handle *h) { return h->paged; }

bool version_has_foreign_pages(const struct handle *self)
{
    const struct handle *h;
    for (h = self->node->handles; h && !(h != self && is_open(h, self->number) && h->paged); h = h->node_next)
        ;
    return h;
}

bool version_caller_writes(const struct call *c)
{
    const struct handle *h;
    for (h = c->node->handles; h && h->pin.roams && !(is_open(h, c->asked) && handle_written_by(h, call_user(c)));
         h = h->node_next)
        ;
    return h && h->pin.roams;
}

void version_shown(const struct call *c, const struct kv_attr *a, struct stat *st)
{
    const struct inode *n = c->node;
    if (c->m->options->cache_s > 0 || own_value(n, call_user(c)) || is_live(n, c->asked) || !has_old_readers(n, a))
        return;
    const struct handle *h = old_reader(n, c->asked, a, has_pages);
    if (!h && !is_beyond(c, a))
        h = old_reader(n, c->asked, a, holds);
    if (!h)
        return;
    st->st_size = (off_t)being_read(h)->size;
    st->st_blocks = (blkcnt_t)((being_read(h)->size + 511) / 512);
    st->st_mtim = timespec_of_ns(being_read(h)->mtime_ns);
    st->st_ctim = timespec_of_ns(being_read(h)->ctime_ns);
}

/* ---- reads ---- */

void version_keep(struct handle *h)
{
    if (h->opened.set || !h->pin.set || h->pin.roams || h->m->options->cache_s > 0)
        return;
    pin_release(&h->opened);
    h->opened = h->pin;
    h->pin = (struct pin){.next = h->pin.next};
}

static void go_back(struct handle *h)
{
    uint64_t next = h->pin.next;
    pin_release(&h->pin);
    h->pin = h->opened;
    h->pin.next = next;
    h->opened = (struct pin){0};
}

bool version_stays(struct handle *h, bool of_map)
{
    if ((!of_map && !h->paged) || h->pin.roams || h->m->options->cache_s > 0 || is_live(h->node, h->number))
        return false;
    if (h->opened.set)
        go_back(h);
    h->paged = true;
    return true;
}
