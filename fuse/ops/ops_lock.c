/* fcntl(2) and flock(2) locks among the processes of this mount. All node ids of a file share its locks. */
#include <fcntl.h>
#include <sys/file.h>

#include "fuse/control/control.h"
#include "fuse/open/handle.h"
#include "fuse/ops/ops.h"

struct lock_call {
    struct call call;
    struct lock_wait wait;
    struct handle *h; /* NULL: a control file */
};

/* A program that gets a lock must see what others wrote before they unlocked. */
static void granted(struct handle *h)
{
    if (h)
        version_renew(h);
}

/* No control file's id is an address. */
static uint64_t file_of(fuse_ino_t ino, const struct fuse_file_info *fi)
{
    return control_is(ino) ? ino : (uintptr_t)handle_of(fi)->node;
}

static enum lock_type type_of(int type)
{
    return type == F_WRLCK ? LOCK_EXCLUSIVE : type == F_RDLCK ? LOCK_SHARED : LOCK_NONE;
}

static struct lock lock_of(fuse_ino_t ino, const struct fuse_file_info *fi, const struct flock *l)
{
    return (struct lock){.file = file_of(ino, fi),
                         .kind = LOCK_RANGES,
                         .type = type_of(l->l_type),
                         .first = l->l_start,
                         .last = l->l_len ? l->l_start + l->l_len - 1 : LOCK_END,
                         .owner = fi->lock_owner,
                         .through = fi->fh,
                         .pid = l->l_pid};
}

/* An unlock may have ended the waits of other owners. */
static void reply_to_ended(struct mount *m)
{
    struct lock_wait *w;
    while ((w = locks_ended(&m->locks))) {
        struct lock_call *c = (struct lock_call *)((char *)w - offsetof(struct lock_call, wait));
        if (!w->err)
            granted(c->h);
        call_reply_errno(&c->call, w->err);
    }
}

/* The kernel restarts the call if the signal's handler has SA_RESTART. */
static void interrupted(struct call *call)
{
    locks_cancel(&call->m->locks, &((struct lock_call *)call)->wait);
    call_reply_errno(call, EINTR);
}

static void wait_for(fuse_req_t req, fuse_ino_t ino, const struct fuse_file_info *fi, const struct lock *want)
{
    struct mount *m = mount_of(req);
    struct lock_call *c = call_begin(m, req, "lock", sizeof *c);
    if (!control_is(ino)) {
        c->h = handle_of(fi);
        call_node(&c->call, c->h->node);
    }
    int err = locks_set(&m->locks, want, &c->wait);
    if (err != EINPROGRESS) {
        if (!err)
            granted(c->h);
        call_reply_errno(&c->call, err);
        return;
    }
    c->call.by_design = true;
    c->call.cancel = interrupted;
}

static void unlock_after_commit(struct call *call, enum rgkv_err err, const char *why)
{
    struct mount *m = call->m;
    call_reply_errno(call, locks_set(&m->locks, &((struct lock_call *)call)->wait.want, NULL));
    reply_to_ended(m);
}

/* A new value is hidden until it is complete. An unlock completes it, so it is committed first. */
static void publish(fuse_req_t req, struct handle *h, const struct lock *want)
{
    struct lock_call *c = call_begin(h->m, req, "unlock", sizeof *c);
    c->wait.want = *want;
    call_node(&c->call, h->node);
    commit_await(h, &c->call, unlock_after_commit);
}

static bool hides(const struct handle *h) { return handle_is_dirty(h) && !h->commit.failed && !handle_updates(h); }

/* Most locks are granted at once, so only a wait allocates a call. */
static void set(fuse_req_t req, fuse_ino_t ino, const struct fuse_file_info *fi, const struct lock *want, bool waits)
{
    struct mount *m = mount_of(req);
    if (want->type == LOCK_NONE && !control_is(ino) && hides(handle_of(fi))) {
        publish(req, handle_of(fi), want);
        return;
    }
    int err = locks_set(&m->locks, want, NULL);
    if (err == EAGAIN && waits)
        wait_for(req, ino, fi, want);
    else {
        if (!err && want->type != LOCK_NONE && !control_is(ino))
            granted(handle_of(fi));
        fuse_reply_err(req, err);
    }
    reply_to_ended(m);
}

void fs_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    struct lock want = lock_of(ino, fi, lock);
    set(req, ino, fi, &want, sleep);
}

void fs_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    struct lock want = {
        .file = file_of(ino, fi), .kind = LOCK_FILES, .last = LOCK_END, .owner = fi->lock_owner, .through = fi->fh};
    want.type = op & LOCK_EX ? LOCK_EXCLUSIVE : op & LOCK_SH ? LOCK_SHARED : LOCK_NONE;
    set(req, ino, fi, &want, !(op & LOCK_NB));
}

void fs_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock)
{
    struct lock want = lock_of(ino, fi, lock);
    const struct lock *held = locks_test(&mount_of(req)->locks, &want);
    struct flock answer = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    if (held) {
        answer.l_type = held->type == LOCK_EXCLUSIVE ? F_WRLCK : F_RDLCK;
        answer.l_start = held->first;
        answer.l_len = held->last == LOCK_END ? 0 : held->last - held->first + 1;
        answer.l_pid = held->pid;
    }
    fuse_reply_lock(req, &answer);
}

void lock_closed(struct handle *h, uint64_t owner)
{
    if (!h->m->locks.held)
        return;
    locks_closed(&h->m->locks, (uintptr_t)h->node, owner);
    reply_to_ended(h->m);
}

void lock_released(struct mount *m, fuse_ino_t ino, const struct fuse_file_info *fi)
{
    if (!m->locks.held)
        return;
    locks_released(&m->locks, file_of(ino, fi), fi->fh);
    reply_to_ended(m);
}
