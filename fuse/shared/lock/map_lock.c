#include "fuse/shared/lock/map_lock.h"

#include "fuse/core/call/later.h"
#include "fuse/core/call/park.h"
#include "fuse/core/call/sleep.h"
#include "fuse/shared/lock/driver.h"
#include "fuse/shared/lock/lanes.h"
#include "fuse/shared/lock/map_unlock.h"

/* The locks of a dead mount pass on within this time. The kernel repeats a failed read of a page, which waits again. */
#define WAIT_MS 10000u
#define PAUSE_MS 125u
#define PAUSES_MAX 8u

static struct lock_file file_of(const struct inode *n) { return (struct lock_file){.id = n->ino}; }

/* True if the mount should lock the handle's file for a mapping. A file in the cluster's root is not locked, because
 * the lock would prevent its rename. With -o cache=S, pages also serve read(2), so a page read does not indicate a
 * mapping. */
static bool needs_lock(const struct handle *h)
{
    const struct inode *n = h->node, *dir = inode_parent(n);
    return n->ino && !n->locks.used && !inode_removed_here(n) && dir && !inode_is_top(dir) &&
           h->m->options->cache_s == 0 && !h->m->options->locks_local && !h->m->stopping;
}

/* Returns the lock for which the call works, or NULL if that lock was given up meanwhile. */
static struct map_lock *lock_of(const struct call *c)
{
    struct mapping *mapping = c->node->mapping;
    return mapping && mapping->lock.call == c ? &mapping->lock : NULL;
}

/* Ends the call, and leaves its lock in `state`. A grant may arrive after the lock was given up, and is then undone. */
static void finish(struct call *c, enum map_lock_state state)
{
    struct mount *m = c->m;
    struct map_lock *l = lock_of(c);
    struct later *limit = ((struct map_lock_call *)c)->limit;
    if (l) {
        l->state = state;
        l->call = NULL;
    }
    state = c->node->mapping ? c->node->mapping->lock.state : MAP_LOCK_FREE;
    if (state == MAP_LOCK_FREE || state == MAP_LOCK_WAIVED)
        map_unlock(m, c->node);
    if (limit)
        later_forget(limit);
    call_end(c);
    park_check(m);
}

/* ---- the search for a changed page ---- */

/* Searches for a changed page: makes the kernel drop one chunk of pages after another, until it writes a page back. The
 * kernel writes such pages one at a time, so a notification for the whole file could take minutes. */
static void probe(struct call *call, enum rgkv_err err, const char *why)
{
    struct map_lock_call *c = (struct map_lock_call *)call;
    const struct map_lock *l = lock_of(call);
    struct notifier *lane = lane_notifier(call->m, call->node);
    if (!l || l->changed || err || !lane) {
        finish(call, MAP_LOCK_HELD);
        return;
    }
    const struct page_sums *sums = &call->node->mapping->sums;
    unsigned n_chunks = page_sums_chunk_count(sums);
    bool pages_arrive = !n_chunks || n_chunks != c->n_chunks;
    if (!c->next_chunk && pages_arrive && c->pauses++ < PAUSES_MAX) { /* The program needs time to use them. */
        c->n_chunks = n_chunks;
        call_sleep(call, PAUSE_MS, probe);
        return;
    }
    if (c->next_chunk == c->n_chunks) {
        finish(call, MAP_LOCK_WAIVED);
        return;
    }
    notifier_drop_range(lane, c->node_id, page_sums_chunk_offset(sums, c->next_chunk++), SUM_CHUNK_BYTES);
    notifier_send(lane, call, probe);
}

/* ---- asking for the lock ---- */

static void ask(struct call *call, enum lock_call_kind kind, lock_then *then)
{
    const struct lock want = {.range = {LOCK_BYTE_LAST, LOCK_BYTE_LAST, LOCK_EXCLUSIVE},
                              .owner = MAP_LOCK_OWNER,
                              .pid = ((struct map_lock_call *)call)->pid};
    struct kv_request address = {.op = KV_LOCK};
    struct key room;
    struct lock_result r = {.err = ESTALE};
    struct lock_wait *w = NULL;
    if (!call->m->stopping && !tree_address(call->node, &room, &address)) {
        struct lock_call q = {.kind = kind, .file = file_of(call->node), .key = address.key, .want = want};
        w = lock_driver_call(call->m, &q, &r);
    }
    if (w)
        lock_driver_wait(w, call, then);
    else
        then(call, &r);
}

/* Handles the result of the last lock request. Page reads are refused only if the wait has timed out. After any other
 * error they are served without the lock; the checksums still keep a write-back from undoing a change. */
static void answered(struct call *call, const struct lock_result *r)
{
    struct map_lock_call *c = (struct map_lock_call *)call;
    struct mount *m = call->m;
    struct map_lock *l = lock_of(call);
    if (!l || r->err) {
        finish(call, l && l->pages_wait && r->err == EINTR ? MAP_LOCK_FREE : MAP_LOCK_WAIVED);
    } else if (l->changed) {
        finish(call, MAP_LOCK_HELD);
    } else {
        if (c->limit)
            later_forget(c->limit);
        c->limit = NULL;
        l->state = MAP_LOCK_HELD;
        call_sleep(call, PAUSE_MS, probe);
        park_check(m);
    }
}

/* Handles the result of the test for a conflicting lock, and waits only for the lock of another mount's mapping. A
 * program's lock on the whole file also covers the last byte, but is no reason to refuse a page. */
static void tested(struct call *call, const struct lock_result *r)
{
    struct lock_range conflict = r->conflict.range;
    if (!lock_of(call) || r->err)
        answered(call, r);
    else if (conflict.type != LOCK_NONE && conflict.first != LOCK_BYTE_LAST)
        finish(call, MAP_LOCK_WAIVED);
    else if (!((struct map_lock_call *)call)->limit)
        answered(call, &(struct lock_result){.err = EINTR});
    else
        ask(call, LOCK_CALL_WAIT, answered);
}

static void tried(struct call *call, const struct lock_result *r)
{
    if (lock_of(call) && r->err == EAGAIN)
        ask(call, LOCK_CALL_TEST, tested);
    else
        answered(call, r);
}

static void begin_asking(struct handle *h, struct map_lock *l)
{
    struct map_lock_call *c = call_begin(h->m, NULL, "lock", sizeof *c);
    call_node(&c->call, h->node);
    c->call.by_design = true;
    c->node_id = h->node_id;
    c->pid = (uint32_t)h->users.opener;
    c->limit = later(&c->call, WAIT_MS, map_lock_lose_patience);
    l->pages_wait = l->state == MAP_LOCK_FREE;
    l->state = MAP_LOCK_ASKING;
    l->call = &c->call;
    ask(&c->call, LOCK_CALL_TRY, tried);
}

void map_lock_await(struct handle *h, struct call *c, call_then *then)
{
    struct map_lock *l = &mapping_of(h->node)->lock;
    l->got_page = true;
    if (l->state == MAP_LOCK_FREE && needs_lock(h)) {
        l->changed = h->is_creator || h->flags & O_TRUNC;
        begin_asking(h, l);
    } else if (l->state == MAP_LOCK_FREE) {
        l->state = MAP_LOCK_WAIVED;
    }
    park(c, h->node, map_lock_is_decided, then);
}

bool map_lock_is_refused(const struct inode *n) { return n->mapping->lock.state == MAP_LOCK_FREE; }

void map_lock_note_change(struct handle *h)
{
    struct map_lock *l = h->node->mapping ? &h->node->mapping->lock : NULL;
    if (!l)
        return;
    l->changed = true;
    if (l->state == MAP_LOCK_WAIVED && needs_lock(h))
        begin_asking(h, l);
}
