#include "fuse/shared/lock/flush.h"

#include <utlist.h>

#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/kernel_check.h"
#include "fuse/shared/lock/lanes.h"
#include "fuse/shared/lock/map_unlock.h"
#include "fuse/shared/open/siblings.h"

enum flush_step { FLUSH_PAGES, FLUSH_CALLS, FLUSH_BUFFERS };

struct lock_flush {
    struct call call;
    uint64_t id, ino;
    struct flush_scope scope;
    enum flush_step step;
    uint64_t last_call; /* Later calls are not waited for, */
    uint64_t until_us;  /* nor are batches that begin later. */
    bool awaits_rename; /* The locker knows of that. */
    struct lock_flush *prev, *next;
};

#define SEVERAL_GUARDS UINT64_MAX

/* ---- the scope ---- */

static bool is_of_file(const struct lock_flush *f, const struct inode *n) { return f->ino && n && n->ino == f->ino; }
static bool is_lock_shard(const struct lock_flush *f, uint32_t shard)
{
    return shard == ANY_SHARD || shard == f->scope.shard;
}

/* A call in the cluster's root has its name only in its path. */
static bool call_is_in_shard(const struct lock_flush *f, struct call *c)
{
    if (c->has_shard)
        return c->has_shard(c, f->scope.shard);
    if (c->node && inode_is_top(c->node) && c->path)
        return is_lock_shard(f, shard_of_key(c->m, bytes_str(c->path + 1)));
    return is_of_file(f, c->node) || is_lock_shard(f, shard_of_node(c->m, c->node));
}

/* A program of another pid namespace may be any holder. */
static bool may_be_of_holder(const struct lock_flush *f, const struct handle *h)
{
    if (!h->users.opener || (h->users.writer && !h->users.writer_process))
        return believe(CALLER_HOLDS_LOCK, ANSWER_UNKNOWN);
    return h->guard_ino && (!f->ino || h->guard_ino == f->ino || h->guard_ino == SEVERAL_GUARDS);
}

static struct buffered_writes writes_of(const struct lock_flush *f, const struct handle *h)
{
    uint32_t shard = shard_of_node(h->m, h->node);
    return (struct buffered_writes){.in_shard = is_of_file(f, h->node) || is_lock_shard(f, shard),
                                    .of_holder = may_be_of_holder(f, h),
                                    .is_blocked = h->commit.stall || locker_group_is_down(h->m->locker, shard)};
}

static bool awaits_handle(const struct lock_flush *f, const struct handle *h)
{
    return flush_awaits_writes(&f->scope, writes_of(f, h));
}

static bool awaits_despite_outage(const struct lock_flush *f, const struct handle *h)
{
    struct buffered_writes w = writes_of(f, h);
    w.is_blocked = true;
    return flush_awaits_writes(&f->scope, w);
}

struct holder {
    struct handle *locked;
    long process; /* It gives up the lock. 0: it is not known. */
};

static bool is_holder(const struct holder *holder, long process)
{
    return process > 0 && (process == holder->process || process == users_opener_process(&holder->locked->users));
}

static bool belongs_to(const struct holder *holder, struct handle *h)
{
    return (!holder->process && believe(CALLER_HOLDS_LOCK, ANSWER_UNKNOWN)) ||
           is_holder(holder, h->users.writer_process) || is_holder(holder, users_opener_process(&h->users));
}

static void note_guard(const struct holder *holder, struct handle *h)
{
    const struct inode *locked = holder->locked->node;
    if (h->node == locked || h->guard_ino == locked->ino || h->guard_ino == SEVERAL_GUARDS)
        return;
    if (belongs_to(holder, h) && shard_of_node(h->m, h->node) != shard_of_node(h->m, locked))
        h->guard_ino = h->guard_ino ? SEVERAL_GUARDS : locked->ino;
}

/* Records the current stamp in the handle's mapping, if the mapping is of the locked file or belongs to the holder. The
 * kernel may write the holder's changed pages only after the unlock, and the lock's fence must still cover them. */
static void stamp_pages(const struct holder *holder, struct handle *h)
{
    struct mapping *mapping = h->node->mapping;
    if (!mapping || mapping->next_stamp || (h->node != holder->locked->node && !belongs_to(holder, h)))
        return;
    mapping->next_stamp = locker_stamp(h->m->locker);
    mapping->stamp = mapping->stamp ? mapping->stamp : mapping->next_stamp;
}

static void include_values(struct mount *m, int tid)
{
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (handle_has_pending(h) && !handle_is_visible(h) && (tid ? handle_written_by(h, tid) : !h->users.writer))
            h->pending.published = true;
}

void lock_flush_note_holder(struct handle *locked, int tid)
{
    struct mount *m = locked->m;
    if (!m->shared->dirty && !m->shared->mapped)
        return;
    include_values(m, tid);
    const struct holder holder = {locked, task_process(tid)};
    for (struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        note_guard(&holder, h);
    for (struct handle *h = m->shared->mapped; h; h = h->mapped_next) {
        note_guard(&holder, h);
        stamp_pages(&holder, h);
    }
}

/* ---- the steps ---- */

static void await_calls(struct lock_flush *f)
{
    f->step = FLUSH_CALLS;
    f->last_call = f->call.m->last_call;
    f->until_us = mount_now_us(f->call.m);
}

/* Continues the flush after the kernel has written back all pages. From now on, only an unlock that happened during
 * this write-back can have left changed pages, so each mapping keeps only the stamp of such an unlock. */
static void pages_written(struct call *c, enum rgkv_err err, const char *why)
{
    for (const struct handle *h = err ? NULL : c->m->shared->mapped; h; h = h->mapped_next)
        if (h->node->mapping)
            h->node->mapping->stamp = h->node->mapping->next_stamp;
    if (!err)
        map_locks_end_hand_over(c->m, c->node);
    else if (!c->m->stopping)
        call_record(c, rgkv_err_errno(err), why);
    await_calls((struct lock_flush *)c);
}

/* True if the flush may be for a program's lock. False if it is only for the lock that the mount takes for a mapping
 * (map_lock.h), which guards no other file. */
static bool may_be_for_program(const struct mount *m, const struct inode *n)
{
    return m->shared->refresh.locks && (!n || n->locks.used);
}

/* A locked file without its delegation has no pages that may be written. One of them may also be locked by a read that
 * waits for the delegation, and so for this flush. */
static bool may_have_dirty_pages(const struct handle *h)
{
    enum lock_delegation delegation = lock_file_delegation(h->m, h->node);
    return !h->released && h->node->locks.has_pages && delegation != DELEGATION_MISSING &&
           delegation != DELEGATION_REFUSED;
}

static bool collect_file(const struct lock_flush *f, const struct handle *h, struct needed_lanes *needed)
{
    if (!may_have_dirty_pages(h) || !awaits_handle(f, h))
        return false;
    kernel_write_pages(h);
    if (awaits_despite_outage(f, h))
        lanes_need(needed, shard_of_node(h->m, h->node));
    return true;
}

/* The lock may stand for any mapped file, also for one whose pages came through another descriptor. False: there is
 * none. */
static bool collect_pages(const struct lock_flush *f, struct needed_lanes *needed)
{
    bool any = false;
    for (const struct handle *h = f->call.m->shared->mapped; h; h = h->mapped_next)
        any |= collect_file(f, h, needed);
    for (const struct handle *h = f->call.m->shared->refresh.paged; h && !h->fresh.buffered; h = h->fresh.next)
        if (handle_is_rdwr(h) && !h->may_be_mapped)
            any |= collect_file(f, h, needed);
    return any;
}

void lock_flush_begin(struct mount *m, struct lock_flush **list, const struct locker_effect *e)
{
    struct lock_flush *f = call_begin(m, NULL, "recall", sizeof *f);
    struct inode *n = e->ino ? inode_of_file(&m->inodes, e->ino) : NULL;
    f->id = e->id;
    f->ino = e->ino;
    f->scope = e->scope;
    DL_APPEND(*list, f);
    if (n)
        call_node(&f->call, n);
    struct needed_lanes needed = {0};
    if (m->stopping || !may_be_for_program(m, n) || !collect_pages(f, &needed)) {
        await_calls(f);
        return;
    }
    for (const struct handle *h = m->shared->mapped; h; h = h->mapped_next)
        if (h->node->mapping) {
            h->node->mapping->next_stamp = 0;
            h->node->mapping->lock.got_page = false;
        }
    lanes_send(m, &needed, &f->call, pages_written);
}

/* A read of the locked file carries the claim's token. If the claim ended first, the file could go to a shard that does
 * not know the token, and the read would fail. */
static bool depends_on_claim(const struct lock_flush *f, const struct call *c)
{
    return c->changes || (c->fenced && is_of_file(f, c->node));
}

/* The first call from `c` on that the flush waits for, or NULL. */
static struct call *awaited_call(const struct lock_flush *f, struct call *c)
{
    for (; c && c->id <= f->last_call; c = c->next)
        if (depends_on_claim(f, c) && flush_awaits_call(&f->scope, c->stamp, call_is_in_shard(f, c)))
            return c;
    return NULL;
}

static bool calls_are_over(const struct lock_flush *f) { return !awaited_call(f, f->call.m->calls); }

/* True if the locker has got an input. */
static bool report_rename(struct lock_flush *f)
{
    if (f->step != FLUSH_CALLS || f->awaits_rename)
        return false;
    for (struct call *c = f->call.m->calls; (c = awaited_call(f, c)); c = c->next)
        f->awaits_rename |= c->renames;
    if (f->awaits_rename)
        locker_flush_awaits_rename(f->call.m->locker, f->id, mount_boot_us());
    return f->awaits_rename;
}

static bool must_commit(const struct lock_flush *f, const struct handle *h)
{
    if (!handle_has_pending(h) || h->commit.failed || h->node->orphan || h->pending.since_us > f->until_us)
        return false;
    return is_of_file(f, h->node) || handle_is_visible(h);
}

/* The next write would send a failed value again, over the changes of the next holder. */
static bool must_discard(const struct lock_flush *f, const struct handle *h)
{
    return is_of_file(f, h->node) && h->commit.failed && !handle_committing(h) && handle_has_pending(h);
}

/* True if no commit is left to wait for. */
static bool commit_buffers(const struct lock_flush *f)
{
    bool over = true;
    for (struct handle *h = f->call.m->shared->dirty, *next; h; h = next) {
        next = h->dirty.next;
        if (!awaits_handle(f, h))
            continue;
        if (must_discard(f, h)) {
            commit_discard_value(h);
        } else if (must_commit(f, h)) {
            over = false;
            commit_soon(h);
        } else if (handle_committing(h) && h->commit.batch.since_us <= f->until_us)
            over = false;
    }
    return over;
}

static bool flush_is_over(struct lock_flush *f)
{
    if (f->step == FLUSH_PAGES)
        return false;
    if (f->step == FLUSH_CALLS && calls_are_over(f)) { /* Those calls may have filled buffers. */
        f->step = FLUSH_BUFFERS;
        f->until_us = mount_now_us(f->call.m);
    }
    return commit_buffers(f) && f->step == FLUSH_BUFFERS;
}

static void flush_free(struct lock_flush **list, struct lock_flush *f)
{
    DL_DELETE(*list, f);
    call_end(&f->call);
}

bool lock_flush_advance(struct lock_flush **list)
{
    bool any = false;
    for (struct lock_flush *f = *list, *next; f; f = next) {
        next = f->next;
        if (!flush_is_over(f)) {
            any |= report_rename(f);
            continue;
        }
        locker_flushed(f->call.m->locker, f->id, mount_boot_us());
        flush_free(list, f);
        any = true;
    }
    return any;
}

void lock_flush_forget(struct lock_flush **list)
{
    while (*list)
        flush_free(list, *list);
}

/* A file that is currently locked uses the current stamp, because the fence of that lock covers its pages. */
uint64_t lock_flush_pages_stamp(const struct mount *m, const struct inode *n)
{
    bool is_late = n->mapping && n->mapping->stamp && lock_file_health(m, n) != LOCK_LEASED;
    return is_late ? n->mapping->stamp : locker_stamp(m->locker);
}

uint64_t lock_flush_oldest_stamp(const struct mount *m)
{
    uint64_t oldest = locker_stamp(m->locker);
    for (const struct call *c = m->calls; c; c = c->next)
        if (!c->by_design)
            oldest = MIN(oldest, c->stamp);
    for (const struct handle *h = m->shared->dirty; h; h = h->dirty.next)
        if (handle_has_pending(h))
            oldest = MIN(oldest, h->pending.stamp);
    for (const struct handle *h = m->shared->mapped; h; h = h->mapped_next)
        oldest = MIN(oldest, lock_flush_pages_stamp(m, h->node));
    return oldest;
}
