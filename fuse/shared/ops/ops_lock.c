/* fcntl(2) and flock(2) locks. All node ids of a file share its locks. Most results are immediate, and need no call. */
#include "fuse/core/call/park.h"
#include "fuse/core/call/sleep.h"
#include "fuse/shared/lock/driver.h"
#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/flush.h"
#include "fuse/shared/lock/map_unlock.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/lock/report.h"
#include "fuse/shared/lock/sqlite.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/lmdb.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/shared/ops/ops.h"

/* QEMU announces its use of an image by shared locks on single bytes, and tests the bytes of conflicting uses. */
#define QEMU_BYTE_READS 100
#define QEMU_BYTE_BARS_READERS 200

#define LMDB_POLL_MS 20

struct request {
    fuse_req_t req;
    struct handle *h;
    enum lock_call_kind kind;
    struct lock want;
    bool opens_lmdb; /* See open/lmdb.h. */
};

struct request_call {
    struct call call;
    struct request r;
    bool repeated; /* The file was gone at the first decision. */
};

static const struct request *request_of(const struct call *c) { return &((const struct request_call *)c)->r; }
static bool unlocks(const struct request *r) { return r->kind != LOCK_CALL_TEST && r->want.range.type == LOCK_NONE; }
static bool acquires(const struct request *r) { return r->kind != LOCK_CALL_TEST && r->want.range.type != LOCK_NONE; }

static void request_release(struct call *c) { handle_unref(request_of(c)->h); }

static struct call *request_begin(const struct request *r)
{
    struct request_call *c = call_begin(mount_of(r->req), r->req, unlocks(r) ? "unlock" : "lock", sizeof *c);
    c->r = *r;
    handle_ref(r->h);
    c->call.release = request_release;
    call_node(&c->call, r->h->node);
    return &c->call;
}

/* After the request another program may read what this one wrote under its lock. */
static bool lets_others_in(const struct request *r)
{
    if (r->kind == LOCK_CALL_TEST)
        return false;
    const struct mount *m = r->h->m;
    return unlocks(r) || ((m->shared->dirty || m->shared->mapped) &&
                          locker_downgrades(m->locker, lock_file_of(r->h->node), &r->want));
}

/* ---- replies ---- */

/* Returns EAGAIN if LMDB was granted only a shared lock, so that LMDB does not initialize the lock file. */
static int errno_after_grant(const struct request *r)
{
    struct lock_range range = r->want.range;
    struct lock_file file = lock_file_of(r->h->node);
    return r->opens_lmdb && !locker_holds_exclusive(r->h->m->locker, file, range.first, range.last) ? EAGAIN : 0;
}

static void undo_grant(struct call *c)
{
    struct lock_call undo = {.kind = LOCK_CALL_TRY, .file = lock_file_of(c->node), .want = request_of(c)->want};
    struct lock_result result;
    undo.want.range.type = LOCK_NONE;
    struct lock_wait *w = lock_driver_call(c->m, &undo, &result);
    ASSERT(!w);
}

static bool needs_lmdb_check(const struct request *r)
{
    return r->kind == LOCK_CALL_WAIT && lmdb_needs_check(r->h, r->want.range);
}

static void lmdb_size_found(struct call *c, const struct client_effect *e)
{
    if (!e->err)
        attr_seen(c->m, c->node, &e->reply->attr);
    if (e->err && e->err != RGKV_NOT_FOUND) {
        undo_grant(c);
        call_reply_err(c, e->err, e->why);
    } else if (lmdb_check_fails(request_of(c)->h)) {
        undo_grant(c);
        call_record(c, EAGAIN, "another mount was creating this LMDB environment; open it again");
        call_reply_errno(c, EAGAIN);
    } else {
        call_reply_errno(c, 0);
    }
}

/* The program must not work on old data, so it does not keep the lock if the kernel's cache could not be dropped. */
static void refreshed(struct call *c, enum rgkv_err err, const char *why)
{
    const struct request *r = request_of(c);
    if (err) {
        undo_grant(c);
        call_reply_err(c, err, why);
    } else if (needs_lmdb_check(r)) {
        c->since_us = mount_now_us(c->m); /* Restart the time-out: the wait may have used it up. */
        call_ask_node(c, c->node, &(struct kv_request){.op = KV_STAT}, lmdb_size_found);
    } else {
        call_reply_errno(c, errno_after_grant(r));
    }
}

/* `c` is NULL if the request has no call yet. */
static void reply_success(const struct request *r, struct call *c, const struct lock_result *result)
{
    struct kernel_checks *checks = NULL;
    if (acquires(r)) {
        struct lock_range granted = r->want.range;
        if (errno_after_grant(r))
            granted.type = LOCK_SHARED;
        lmdb_note_grant(r->h, granted, result->from_cluster);
        checks = refresh_after_lock(r->h, fuse_req_ctx(r->req)->pid, result->from_cluster);
    }
    if (checks) {
        kernel_checks_await(checks, c ? c : request_begin(r), refreshed);
        return;
    }
    if (needs_lmdb_check(r)) {
        refreshed(c ? c : request_begin(r), RGKV_OK, "");
        return;
    }
    if (r->kind == LOCK_CALL_TEST) {
        sqlite_note_test(r->h, r->want.range, result->conflict.range);
        lock_reply_conflict(r->req, &result->conflict);
    } else {
        fuse_reply_err(r->req, errno_after_grant(r));
    }
    if (c)
        call_end(c);
}

static void decide(const struct request *r, struct call *c);

static bool no_removal_runs(const struct call *c, const struct inode *n) { return !n->writeback_blocks; }

static void removal_ended(struct call *c, enum rgkv_err err, const char *why)
{
    if (err)
        call_reply_err(c, err, why);
    else
        decide(request_of(c), c);
}

/* A removal by this mount may have overtaken the request. The file can then be locked when that removal has ended. */
static bool repeats_after_removal(struct call *c, int err)
{
    struct request_call *rc = (struct request_call *)c;
    if (err != ESTALE || rc->repeated || (!inode_removed_here(c->node) && !c->node->writeback_blocks))
        return false;
    rc->repeated = true;
    park(c, c->node, no_removal_runs, removal_ended);
    return true;
}

/* A lock in another mount's volume cannot exclude the owner, so even a shared one is refused: SQLite would read half a
 * transaction under it (V3). But `qemu-img -U` expects concurrent writers, so its one lock and its one lock test may
 * succeed. */
static bool excludes_no_writer(const struct request *r)
{
    struct lock_range range = r->want.range;
    if (range.first != range.last || handle_may_write(r->h))
        return false;
    return range.first == (r->kind == LOCK_CALL_TEST ? QEMU_BYTE_BARS_READERS : QEMU_BYTE_READS);
}

/* Makes an F_SETLK wait if it is LMDB's. */
static bool becomes_lmdb_open(struct request *r)
{
    r->opens_lmdb = lmdb_is_init_lock(r->h->node, r->want.range);
    if (r->opens_lmdb)
        r->kind = LOCK_CALL_WAIT;
    return r->opens_lmdb;
}

static bool needs_size_poll(const struct request *r, int err)
{
    return err == EAGAIN && r->kind == LOCK_CALL_TRY && lmdb_may_be_in_creation(r->h, r->want.range);
}

static void poll_size(struct call *c, enum rgkv_err err, const char *why);

static void size_polled(struct call *c, const struct client_effect *e)
{
    struct request *r = &((struct request_call *)c)->r;
    if (!e->err)
        attr_seen(c->m, c->node, &e->reply->attr);
    if (!e->err && becomes_lmdb_open(r)) {
        decide(r, c);
    } else if (e->err || c->node->last.size || mount_now_us(c->m) - c->started_us >= LOCK_TRY_US) {
        call_reply_errno(c, EAGAIN);
    } else {
        call_sleep(c, LMDB_POLL_MS, poll_size);
    }
}

static void poll_size(struct call *c, enum rgkv_err err, const char *why)
{
    if (err)
        call_reply_errno(c, EAGAIN);
    else
        call_ask_node(c, c->node, &(struct kv_request){.op = KV_STAT}, size_polled);
}

/* After EINTR the kernel restarts the call if the signal's handler has SA_RESTART. */
static void decided(struct call *c, const struct lock_result *result)
{
    const struct request *r = request_of(c);
    if (repeats_after_removal(c, result->err))
        return;
    if (result->err == EROFS && excludes_no_writer(r))
        reply_success(r, c, &(struct lock_result){.conflict.range.type = LOCK_NONE});
    else if (needs_size_poll(r, result->err))
        poll_size(c, RGKV_OK, "");
    else if (result->err)
        lock_reply_outcome(c, result);
    else
        reply_success(r, c, result);
}

/* ---- the decision ---- */

static enum rgkv_err address(const struct request *r, struct key *room, struct lock_call *ret_q)
{
    *ret_q = (struct lock_call){.kind = r->kind, .file = lock_file_of(r->h->node), .want = r->want};
    if (unlocks(r))
        return RGKV_OK;
    map_lock_give_up(r->h->m, r->h->node);
    enum rgkv_err err = lock_file_address(r->h->m, r->h->node, room, ret_q);
    if (r->opens_lmdb)
        ret_q->mapped = ret_q->shared_fallback = true;
    return err;
}

/* `c` is NULL if the request has no call yet. */
static void decide(const struct request *r, struct call *c)
{
    struct mount *m = mount_of(r->req);
    struct key room;
    struct lock_call q;
    struct lock_result result;
    enum rgkv_err err = address(r, &room, &q);
    if (err) {
        call_reply_err(c ? c : request_begin(r), err, NULL);
        return;
    }
    if (lets_others_in(r))
        lock_flush_note_holder(r->h, fuse_req_ctx(r->req)->pid);
    struct lock_wait *w = lock_driver_call(m, &q, &result);
    if (w) {
        c = c ? c : request_begin(r);
        c->by_design = r->kind == LOCK_CALL_WAIT;
        lock_driver_wait(w, c, decided);
    } else if (c || (result.err && result.err != EAGAIN) || needs_size_poll(r, result.err))
        decided(c ? c : request_begin(r), &result);
    else if (result.err)
        fuse_reply_err(r->req, result.err);
    else
        reply_success(r, NULL, &result);
}

/* ---- commits that come first ---- */

/* Two mounts that create the same file learn only from the store which inode number it has. */
static bool needs_number(const struct request *r)
{
    return !r->h->node->ino && !unlocks(r) && lock_file_is_shared(r->h->m, r->h->node);
}

static void number_found(struct call *c, const struct client_effect *e)
{
    if (!e->err && e->reply->attr.type == KV_FILE)
        attr_seen(c->m, c->node, &e->reply->attr);
    if (!needs_number(request_of(c)))
        decide(request_of(c), c);
    else if (e->err && e->err != RGKV_NOT_FOUND)
        call_reply_err(c, e->err, e->why);
    else
        call_reply_err(c, RGKV_STALE, "the new file could not be stored, or was removed elsewhere");
}

/* A creation that has lost the race against another mount ends without a number, and with STALE if its value was too
 * large to become a patch. */
static void stored(struct call *c, enum rgkv_err err, const char *why)
{
    struct handle *creator = handle_creating(c->node);
    if (!err && creator && !handle_committing(creator))
        commit_creation_soon(creator); /* Opens no hold, which would delay other opens of the lock file. */
    if (err == RGKV_CANCELLED || (err && err != RGKV_STALE && needs_number(request_of(c))))
        call_reply_err(c, err, why);
    else if (!needs_number(request_of(c)))
        decide(request_of(c), c);
    else if (handles_unsettled(c->node))
        handles_settle(c->node, c, stored);
    else
        call_ask_node(c, c->node, &(struct kv_request){.op = KV_STAT}, number_found);
}

/* A new value is hidden until it is complete. An unlock or a downgrade completes it. */
static bool publishes(const struct request *r)
{
    return handle_is_dirty(r->h) && !r->h->commit.failed && !handle_updates(r->h) && lets_others_in(r);
}

/* With -o commit=close the program's short writes are buffered, too, and are due when it gives up a lock. */
static bool sends_writes(const struct request *r)
{
    return r->h->m->options->commit == COMMIT_CLOSE && r->h->m->shared->dirty && lets_others_in(r);
}

/* The writer learns of a failure from its next write, fsync or close. */
static void published(struct call *c, enum rgkv_err err, const char *why)
{
    const struct request *r = request_of(c);
    struct handle *h = err != RGKV_CANCELLED && sends_writes(r) ? handle_of_holder(r->h, c) : NULL;
    if (h)
        commit_await(h, c, published);
    else
        decide(r, c);
}

static void serve(const struct request *r)
{
    if (lets_others_in(r) && !handle_updates(r->h))
        commit_publish(r->h);
    if (publishes(r))
        commit_await(r->h, request_begin(r), published);
    else if (sends_writes(r))
        published(request_begin(r), RGKV_OK, "");
    else if (needs_number(r))
        stored(request_begin(r), RGKV_OK, "");
    else
        decide(r, NULL);
}

/* ---- the kernel's requests ---- */

void fs_lock(fuse_req_t req, const struct fuse_file_info *fi, enum lock_call_kind kind, struct lock want)
{
    struct request r = {.req = req, .h = handle_of(fi), .kind = kind, .want = want};
    if (kind == LOCK_CALL_TRY && sqlite_must_retry(r.h, want.range)) {
        fuse_reply_err(req, EAGAIN);
        return;
    }
    if (kind == LOCK_CALL_TRY && lock_file_is_shared(r.h->m, r.h->node)) {
        lmdb_note_try(r.h, want.range);
        (void)becomes_lmdb_open(&r);
    }
    serve(&r);
}

/* The close may also end a flock or an OFD lock, but the kernel's release of the file names no thread. */
void lock_closed(struct handle *h, uint64_t owner, int tid)
{
    if (!h->node->locks.used)
        return;
    enum lock_health health = lock_file_health(h->m, h->node);
    if (health == LOCK_LEASED || health == LOCK_LOCAL)
        lock_flush_note_holder(h, tid);
    locker_closed(h->m->locker, lock_file_of(h->node), owner, mount_boot_us());
}

void lock_released(const struct handle *h)
{
    if (h->node->locks.used)
        locker_released(h->m->locker, lock_file_of(h->node), h->fh, mount_boot_us());
}
