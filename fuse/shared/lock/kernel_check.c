/* The steps of a check:
 *
 *     mappings    the kernel writes the dirty pages that other node ids of the file have
 *     buffers     this mount's visible writes to the file are committed
 *     compare     KV_STAT, which the cache answers for a file that does not change
 *     fetch       of a changed file the beginning, for its pins, or the last byte, which raises the kernel's size
 *     invalidate
 *
 * The first two are only for readers with pages of their own version. A check that fails drops the pages anyway. */
#include "fuse/shared/lock/kernel_check.h"

#include "client/cache/caching.h"
#include "fuse/core/call/later.h"
#include "fuse/shared/lock/lanes.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/siblings.h"

#define CHECK_PATIENCE_MS 2000u /* The file's group may be another one than that of the lock, and may be dead. */

struct kernel_checks {
    struct mount *m;
    unsigned running;
    uint64_t cluster_locks; /* The mount's count at the beginning. */
    bool is_complete;       /* They cover all files of the mount that such a lock concerns. */
    struct needed_lanes needed;
    struct call *call;
    call_then *then;
};

struct check {
    struct call call; /* node: the file */
    struct kernel_checks *checks;
    struct handle *h;
    enum file_tie tie;
    bool from_cluster;
    uint64_t offset; /* Of the fetched bytes. */
    struct later *limit;
};

static bool has_same_id(const struct handle *a, const struct handle *b) { return a->node_id == b->node_id; }

static bool has_own_pages(const struct handle *h) { return h->version.paged || version_has_foreign_pages(h); }

static void drop_pages(const struct handle *h)
{
    notifier_drop_pages(lane_notifier(h->m, h->node), h->node_id);
    for (struct handle *other = h->node->handles; other; other = other->node_next)
        other->fresh.pages_dropped |= has_same_id(other, h);
}

void kernel_write_pages(const struct handle *h)
{
    for (const struct handle *other = h->node->handles; other; other = other->node_next)
        if (has_same_id(other, h) && other->fresh.prev && !other->fresh.pages_dropped) {
            drop_pages(h);
            return;
        }
}

bool kernel_write_other_pages(const struct inode *n, uint64_t id)
{
    bool any = false;
    for (const struct handle *h = n->handles; h && handle_may_write(h); h = h->node_next)
        if (handle_is_rdwr(h) && h->fresh.prev && !h->released && h->node_id != id) {
            kernel_write_pages(h);
            any = true;
        }
    return any;
}

/* ---- the comparison ---- */

static bool changed_only_here(const struct lineage *l, uint64_t from, uint64_t to)
{
    return lineage_outdates(l, from) && to <= l->to && l->replaced <= from;
}

/* From Linux 6.6 on a direct write drops the pages that it changes. */
static bool misses_writes(const struct handle *h)
{
    return !h->fresh.buffered && h->node->locks.has_pages && !linux_is_at_least("6.6");
}

/* A lineage also has the appends of other mounts, so it does not count for the program that got a lock from there. */
static bool is_outdated(const struct handle *h, const struct kv_attr *a, enum file_tie tie, bool from_cluster)
{
    const struct file_state *seen = &h->fresh.seen;
    if (a->version < seen->version)
        return false;
    if (a->version == seen->version)
        return (h->fresh.buffered && a->ctime_ns != seen->ctime_ns) || (tie != TIE_NONE && a->size > seen->size);
    if (!version_is_shared(h) || !changed_only_here(&h->node->lineage, seen->version, a->version))
        return true;
    return tie == TIE_OWN && (from_cluster || misses_writes(h));
}

static bool any_is_outdated(const struct check *c, const struct kv_attr *a)
{
    for (const struct handle *h = c->call.node->handles; h; h = h->node_next)
        if (has_same_id(h, c->h) && (h == c->h || h->fresh.prev) && is_outdated(h, a, c->tie, c->from_cluster))
            return true;
    return false;
}

/* ---- the end ---- */

static void checks_finish(struct kernel_checks *checks)
{
    struct kernel_checks over = *checks;
    mem_free(checks);
    if (over.is_complete)
        over.m->shared->refresh.checked_at = MAX(over.m->shared->refresh.checked_at, over.cluster_locks);
    lanes_send(over.m, &over.needed, over.call, over.then);
}

static void checks_release(struct kernel_checks *checks)
{
    if (!--checks->running)
        checks_finish(checks);
}

static void check_end(struct check *c)
{
    struct kernel_checks *checks = c->checks;
    for (struct handle *h = c->call.node->handles; h; h = h->node_next)
        if (has_same_id(h, c->h))
            h->fresh.checked_at = MAX(h->fresh.checked_at, checks->cluster_locks);
    if (c->limit)
        later_forget(c->limit);
    handle_unref(c->h);
    call_end(&c->call);
    checks_release(checks);
}

/* Without pages nothing can block, and no helper process is needed. */
static void invalidate(const struct handle *h)
{
    if (h->node->locks.has_pages)
        drop_pages(h);
    else
        (void)fuse_lowlevel_notify_inval_inode(h->m->fuse, h->node_id, -1, 0);
}

/* The next request for a page then fetches the newest version. The lock may go on before the pages are dropped. */
static void check_fail(struct check *c, enum rgkv_err err)
{
    struct handle *h = c->h;
    bool is_gone = err == RGKV_NOT_FOUND; /* Its readers keep their version. */
    if (h->m->notifier && (!is_gone || h->fresh.buffered)) {
        (void)fuse_lowlevel_notify_inval_inode(h->m->fuse, h->node_id, -1, 0);
        invalidate(h);
    }
    for (struct handle *other = h->node->handles; other && !is_gone; other = other->node_next)
        if (other == h || (has_same_id(other, h) && other->fresh.prev)) {
            other->fresh.locked_at = h->m->shared->refresh.locks;
            other->fresh.pages_at = 0;
        }
    check_end(c);
}

bool kernel_uses_size(const struct handle *h) { return (h->flags & O_ACCMODE) != O_WRONLY || h->flags & O_APPEND; }

/* True if the mount must raise the kernel's size of the file. sendfile and a mapping end at that size, and an append
 * takes its position from it, all without asking the mount. Lowering the size needs no action here, because a short
 * reply to a page read lowers it. */
static bool must_raise_size(const struct check *c, const struct kv_attr *a)
{
    const struct handle *h = c->h;
    bool writes_here = h->node->dirty || changed_only_here(&h->node->lineage, h->fresh.seen.version, a->version);
    return c->tie != TIE_NONE && kernel_uses_size(h) && !(writes_here && version_is_shared(h)) &&
           a->size > MIN(h->fresh.seen.size, *inode_kernel_size(h->node, h->node_id));
}

/* `data` begins at c->offset. */
static void bring_up_to_date(struct check *c, const struct kv_attr *a, struct bytes data)
{
    struct handle *h = c->h;
    if (has_own_pages(h))
        (void)version_move_pages(h, a, c->offset ? BYTES_EMPTY : data);
    if (must_raise_size(c, a) && data.len && c->offset + data.len == a->size) {
        drop_pages(h); /* A reader would otherwise get the zeros behind the old end, in the last page. */
        notifier_store_last_byte(lane_notifier(h->m, h->node), h->node_id, a->size, data.data[data.len - 1]);
        drop_pages(h);
        *inode_kernel_size(h->node, h->node_id) = a->size;
    } else {
        invalidate(h);
    }
    struct file_state seen = file_state_of(a);
    if (c->tie == TIE_NONE) /* The size is raised at a lock of the file's own program. */
        seen.size = MIN(seen.size, h->fresh.seen.size);
    for (struct handle *other = h->node->handles; other; other = other->node_next)
        if (has_same_id(other, h))
            other->fresh.seen = seen;
}

/* ---- the steps ---- */

/* True if the check goes on. Another check may have done its work meanwhile. */
static bool finds_change(struct check *c, const struct client_effect *e)
{
    if (e->err || !c->call.m->notifier) {
        check_fail(c, e->err);
        return false;
    }
    attr_seen(c->call.m, c->call.node, &e->reply->attr);
    if (any_is_outdated(c, &e->reply->attr))
        return true;
    check_end(c);
    return false;
}

static void fetched(struct call *call, const struct client_effect *e)
{
    struct check *c = (struct check *)call;
    if (!finds_change(c, e))
        return;
    bring_up_to_date(c, &e->reply->attr, e->reply->data);
    check_end(c);
}

static void compared(struct call *call, const struct client_effect *e)
{
    struct check *c = (struct check *)call;
    if (!finds_change(c, e))
        return;
    const struct kv_attr *a = &e->reply->attr;
    bool needs_head = has_own_pages(c->h) && a->size <= PIN_HEAD_BYTES_MAX;
    if (!needs_head && !must_raise_size(c, a)) {
        bring_up_to_date(c, a, BYTES_EMPTY);
        check_end(c);
        return;
    }
    c->offset = needs_head ? 0 : a->size - 1;
    struct kv_request q = {.op = KV_GET, .offset = c->offset, .length = PIN_HEAD_BYTES_MAX};
    call_ask_node(call, call->node, &q, fetched);
}

static struct handle *visible_writer(const struct call *c)
{
    for (struct handle *h = c->node->dirty; h; h = h->dirty.node_next) {
        bool sent = handle_committing(h) && h->commit.batch.since_us <= c->started_us;
        bool due = handle_has_pending(h) && handle_is_visible(h) && h->pending.since_us <= c->started_us;
        if (!h->commit.failed && (sent || due))
            return h;
    }
    return NULL;
}

static void commit_buffers(struct call *call, enum rgkv_err err, const char *why)
{
    struct check *c = (struct check *)call;
    struct handle *writer = has_own_pages(c->h) ? visible_writer(call) : NULL;
    if (err == RGKV_CANCELLED)
        check_fail(c, err);
    else if (writer)
        commit_settle(writer, call, commit_buffers);
    else
        call_ask_node(call, call->node, &(struct kv_request){.op = KV_STAT}, compared);
}

static void lose_patience(struct call *call)
{
    ((struct check *)call)->limit = NULL;
    call_cancel(call);
}

static void mappings_written(struct call *call, enum rgkv_err err, const char *why)
{
    struct check *c = (struct check *)call;
    if (err || !call_cluster_answers(call)) {
        check_fail(c, err);
        return;
    }
    c->limit = later(call, CHECK_PATIENCE_MS, lose_patience);
    commit_buffers(call, RGKV_OK, "");
}

static void write_mappings(struct check *c)
{
    struct needed_lanes needed = {0};
    bool any = has_own_pages(c->h) && kernel_write_other_pages(c->call.node, c->h->node_id);
    if (any && c->tie == TIE_OWN)
        lanes_need(&needed, shard_of_node(c->call.m, c->call.node));
    if (any)
        lanes_send(c->call.m, &needed, &c->call, mappings_written);
    else
        mappings_written(&c->call, RGKV_OK, "");
}

/* ---- the beginning ---- */

/* A program may have thousands of open files. A read lease proves that the mount knows such a file's newest version. */
static bool is_idle_and_leased(const struct handle *h)
{
    const struct inode *n = h->node;
    return !n->locks.has_pages && !n->dirty && !h->fresh.buffered &&
           client_attr_leased_until_us(net_client_engine(h->m->client), n->ino, n->last.version) > mount_boot_us();
}

/* Without a lock from the cluster only this mount's changes count, and it knows them. */
bool kernel_check_is_due(const struct handle *h, enum file_tie tie, bool from_cluster)
{
    const struct refresh_state *s = &h->m->shared->refresh;
    if (h->fresh.checking_at == s->locks || h->node->orphan || !h->node->ino)
        return false;
    if (h->fresh.checked_at != s->cluster_locks && !is_idle_and_leased(h))
        return true;
    bool may_await_writes = tie == TIE_OWN || handle_may_write(h->node->handles);
    return tie != TIE_NONE &&
           ((may_await_writes && has_own_pages(h)) || is_outdated(h, &h->node->last, tie, from_cluster));
}

/* A busy notifier may still have an invalidation of this file. Of two nodes with one inode number, inode_of_file finds
 * the one with that id. */
bool kernel_check_is_settled(const struct handle *h)
{
    return h->node->id == h->node->ino && is_idle_and_leased(h) && !has_own_pages(h) &&
           !is_outdated(h, &h->node->last, TIE_OWN, true) && !notifier_is_busy(h->m->notifier);
}

/* The checks count as one more until kernel_checks_await. */
static struct kernel_checks *checks_new(struct mount *m)
{
    struct kernel_checks *checks = mem_alloc(sizeof *checks);
    *checks = (struct kernel_checks){.m = m, .running = 1, .cluster_locks = m->shared->refresh.cluster_locks};
    return checks;
}

void kernel_check(struct kernel_checks **checks, struct handle *h, enum file_tie tie, bool from_cluster)
{
    struct mount *m = h->m;
    bool own = tie == TIE_OWN, is_due = kernel_check_is_due(h, tie, from_cluster);
    if (!is_due && !(own && notifier_is_busy(m->notifier)))
        return;
    *checks = *checks ? *checks : checks_new(m);
    if (own)
        lanes_need(&(*checks)->needed, shard_of_node(m, h->node));
    if (!is_due)
        return;
    for (struct handle *other = h->node->handles; other; other = other->node_next)
        if (has_same_id(other, h)) {
            other->fresh.checking_at = m->shared->refresh.locks;
            if (other->version.paged)
                other->fresh.pages_at = m->shared->refresh.locks;
        }
    (*checks)->running++;
    struct check *c = call_begin(m, NULL, "refresh", sizeof *c);
    c->checks = *checks;
    c->h = handle_ref(h);
    c->tie = tie;
    c->from_cluster = from_cluster;
    call_node(&c->call, h->node);
    write_mappings(c);
}

struct kernel_checks *kernel_checks_end(struct kernel_checks *checks, struct mount *m)
{
    if (!checks && !notifier_has_work(m->notifier)) {
        m->shared->refresh.checked_at = m->shared->refresh.cluster_locks;
        return NULL;
    }
    checks = checks ? checks : checks_new(m);
    checks->is_complete = true;
    return checks;
}

void kernel_checks_await(struct kernel_checks *checks, struct call *c, call_then *then)
{
    checks->call = c;
    checks->then = then;
    checks_release(checks);
}
