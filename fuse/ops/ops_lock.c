/* fcntl(2) and flock(2) locks. All node ids of a file share its locks. Most results are immediate, and need no call. */
#include <fcntl.h>
#include <sys/file.h>

#include "fuse/call/park.h"
#include "fuse/control/control.h"
#include "fuse/lock/driver.h"
#include "fuse/lock/file.h"
#include "fuse/lock/flush.h"
#include "fuse/lock/refresh.h"
#include "fuse/open/attr.h"
#include "fuse/open/siblings.h"
#include "fuse/ops/ops.h"

struct request {
    fuse_req_t req;
    fuse_ino_t ino;
    struct handle *h; /* NULL: a control file. */
    enum lock_call_kind kind;
    struct lock want;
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
    if (r->h) {
        handle_ref(r->h);
        c->call.release = request_release;
        call_node(&c->call, r->h->node);
    }
    return &c->call;
}

static struct lock_file file_of(fuse_ino_t ino, const struct handle *h)
{
    return h ? lock_file_of(h->node) : (struct lock_file){.id = ino, .local = true};
}

/* After the request another program may read what this one wrote under its lock. */
static bool lets_others_in(const struct request *r)
{
    if (!r->h || r->kind == LOCK_CALL_TEST)
        return false;
    const struct mount *m = r->h->m;
    return unlocks(r) || ((m->dirty || m->mapped) && locker_downgrades(m->locker, lock_file_of(r->h->node), &r->want));
}

/* ---- replies ---- */

static void reply_conflict(fuse_req_t req, const struct lock *held)
{
    struct flock answer = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    if (held->range.type != LOCK_NONE) {
        answer.l_type = held->range.type == LOCK_EXCLUSIVE ? F_WRLCK : F_RDLCK;
        answer.l_start = (off_t)held->range.first;
        answer.l_len = held->range.last >= LOCK_BYTE_LAST ? 0 : (off_t)(held->range.last - held->range.first + 1);
        answer.l_pid = (pid_t)held->pid;
    }
    fuse_reply_lock(req, &answer);
}

/* The program must not work on old data, so it does not keep the lock if the kernel's cache could not be dropped. */
static void refreshed(struct call *c, enum rgkv_err err, const char *why)
{
    const struct request *r = request_of(c);
    if (err) {
        struct lock_call undo = {.kind = LOCK_CALL_TRY, .file = lock_file_of(c->node), .want = r->want};
        struct lock_result result;
        undo.want.range.type = LOCK_NONE;
        struct lock_wait *w = lock_driver_call(c->m, &undo, &result);
        ASSERT(!w);
    }
    call_reply_err(c, err, why);
}

/* `c` is NULL if the request has no call yet. */
static void reply_success(const struct request *r, struct call *c, const struct lock_result *result)
{
    struct kernel_checks *checks = NULL;
    if (r->h && acquires(r))
        checks = refresh_after_lock(r->h, fuse_req_ctx(r->req)->pid, result->from_cluster);
    if (checks) {
        kernel_checks_await(checks, c ? c : request_begin(r), refreshed);
        return;
    }
    if (r->kind == LOCK_CALL_TEST)
        reply_conflict(r->req, &result->conflict);
    else
        fuse_reply_err(r->req, 0);
    if (c)
        call_end(c);
}

/* NULL: the error is the ordinary result of a conflict or a signal. */
static const char *sentence_of(int err)
{
    switch (err) {
    case EIO:
        return rgkv_err_sentence(RGKV_FENCED);
    case ENOLCK:
        return "there are too many locks";
    case EACCES:
        return "the key of this mount does not allow this lock";
    case EHOSTDOWN:
        return "the cluster did not answer in time; no lock was taken";
    case ESTALE:
        return "the file was removed or replaced elsewhere, and no mount has a lock on it; open it again";
    default:
        return NULL;
    }
}

static void decide(const struct request *r, struct call *c);

static bool no_removal_runs(const struct mount *m, const struct inode *n) { return !n->writeback_blocks; }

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
    if (err != ESTALE || rc->repeated || (!c->node->orphan && !c->node->writeback_blocks))
        return false;
    rc->repeated = true;
    park(c, c->node, no_removal_runs, removal_ended);
    return true;
}

/* After EINTR the kernel restarts the call if the signal's handler has SA_RESTART. */
static void decided(struct call *c, const struct lock_result *result)
{
    const struct request *r = request_of(c);
    if (repeats_after_removal(c, result->err))
        return;
    if (result->err) {
        if (sentence_of(result->err))
            call_record(c, result->err, sentence_of(result->err));
        call_reply_errno(c, result->err);
    } else {
        reply_success(r, c, result);
    }
}

/* ---- the decision ---- */

static enum rgkv_err address(const struct request *r, struct key *room, struct lock_call *ret_q)
{
    *ret_q = (struct lock_call){.kind = r->kind, .file = file_of(r->ino, r->h), .want = r->want};
    if (!r->h || unlocks(r))
        return RGKV_OK;
    enum rgkv_err err = lock_file_address(r->h->m, r->h->node, room, ret_q);
    if (ret_q->file.local)
        lock_driver_note_local(r->h->m, r->h->node);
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
    } else if (c || (result.err && result.err != EAGAIN))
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
    return r->h && !r->h->node->ino && !unlocks(r) && lock_file_is_shared(r->h->m, r->h->node);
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
    return r->h && handle_is_dirty(r->h) && !r->h->commit.failed && !handle_updates(r->h) && lets_others_in(r);
}

/* With -o commit=close the program's short writes are buffered, too, and are due when it gives up a lock. */
static bool sends_writes(const struct request *r)
{
    return r->h && r->h->m->options->commit == COMMIT_CLOSE && r->h->m->dirty && lets_others_in(r);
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

static struct request request_new(fuse_req_t req, fuse_ino_t ino, const struct fuse_file_info *fi,
                                  enum lock_call_kind kind)
{
    return (struct request){.req = req,
                            .ino = ino,
                            .h = control_is(ino) ? NULL : handle_of(fi),
                            .kind = kind,
                            .want = {.owner = fi->lock_owner, .handle = fi->fh}};
}

static void serve_range(struct request r, const struct flock *l)
{
    r.want.range.type = l->l_type == F_WRLCK ? LOCK_EXCLUSIVE : l->l_type == F_RDLCK ? LOCK_SHARED : LOCK_NONE;
    r.want.range.first = (uint64_t)l->l_start;
    r.want.range.last = l->l_len ? (uint64_t)l->l_start + (uint64_t)l->l_len - 1 : LOCK_BYTE_LAST;
    r.want.pid = (uint32_t)l->l_pid;
    serve(&r);
}

void fs_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    bool waits = sleep && lock->l_type != F_UNLCK;
    serve_range(request_new(req, ino, fi, waits ? LOCK_CALL_WAIT : LOCK_CALL_TRY), lock);
}

void fs_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock)
{
    serve_range(request_new(req, ino, fi, LOCK_CALL_TEST), lock);
}

void fs_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    enum lock_type type = op & LOCK_EX ? LOCK_EXCLUSIVE : op & LOCK_SH ? LOCK_SHARED : LOCK_NONE;
    struct request r = request_new(req, ino, fi, op & LOCK_NB || type == LOCK_NONE ? LOCK_CALL_TRY : LOCK_CALL_WAIT);
    r.want.range = (struct lock_range){LOCK_FLOCK, LOCK_FLOCK, type};
    r.want.pid = (uint32_t)fuse_req_ctx(req)->pid;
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

void lock_released(struct mount *m, fuse_ino_t ino, const struct fuse_file_info *fi)
{
    const struct handle *h = control_is(ino) ? NULL : handle_of(fi);
    if (!h || h->node->locks.used)
        locker_released(m->locker, file_of(ino, h), fi->fh, mount_boot_us());
}
