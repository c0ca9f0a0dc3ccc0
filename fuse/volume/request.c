#include "fuse/volume/request.h"

#include "fuse/core/call/interrupt.h"
#include "fuse/core/call/later.h"
#include "fuse/volume/caches.h"

static void stop_timeout(struct request *r)
{
    if (r->timeout)
        later_forget(r->timeout);
    r->timeout = NULL;
}

static void release(struct call *call)
{
    struct request *r = (struct request *)call;
    stop_timeout(r);
    buf_release(&r->names);
}

struct request *request_begin(fuse_req_t req, const char *op)
{
    struct volume_mount *vm = volume_mount_of(req);
    struct request *r = call_begin(vm->m, req, op, sizeof *r);
    r->vm = vm;
    r->call.release = release;
    r->call.ignores_handlers = true;
    return r;
}

/* The mount knows no paths. The volume's name also leads to the group that the call waits for. */
static void name_volume(struct request *r)
{
    call_path(&r->call, bytes_str(r->call.m->options->volume));
    r->call.path_kind = PATH_PUBLIC;
}

void request_reply_ok(struct request *r, const struct volume_result *result) { call_reply_errno(&r->call, 0); }

void request_reply_data(struct request *r, const struct volume_result *result)
{
    call_reply_data(&r->call, result->data);
}

static bool changes_names(enum volume_op op)
{
    return op == VOLUME_CREATE || op == VOLUME_LINK || op == VOLUME_UNLINK || op == VOLUME_RMDIR || op == VOLUME_RENAME;
}

/* After EINTR the kernel detaches what is mounted below the name. A killed caller sees no error, so another will do. */
static bool must_avoid_eintr(const struct request *r)
{
    return r->failure.err == RGKV_CANCELLED && changes_names(r->asked.op) && interrupt_was_fatal(&r->call);
}

static void reply_failure(struct call *call)
{
    const struct request *r = (struct request *)call;
    if (call->m->volume_loss)
        call_refuse_errno(call, EIO, call->m->volume_loss);
    else if (must_avoid_eintr(r))
        call_reply_errno(call, ECANCELED);
    else
        call_reply_err(call, r->failure.err, r->failure.why);
}

/* The kernel has copied the bytes of a write into its pages already, and would go on showing them. */
static void fail(struct request *r, enum rgkv_err err, const char *why)
{
    r->failure.err = err;
    r->failure.why = why;
    r->call.cancel = NULL;
    stop_timeout(r);
    name_volume(r);
    if (r->asked.op == VOLUME_WRITE)
        caches_drop_range(&r->call, r->asked.ino, r->asked.offset, r->size, reply_failure);
    else
        reply_failure(&r->call);
}

void request_reply_error(struct request *r, const struct volume_result *result) { fail(r, result->err, NULL); }

void request_resume(struct request *r, const struct volume_result *result)
{
    r->call.cancel = NULL;
    if (!result->err)
        r->succeeded(r, result);
    else if (r->failed)
        r->failed(r, result);
    else
        request_reply_error(r, result);
}

/* ---- calls that end before their result ---- */

static bool holds_file(enum volume_op op) { return op == VOLUME_CREATE || op == VOLUME_TMPFILE || op == VOLUME_LINK; }

/* The kernel takes an error to mean that nothing has changed, so it must drop what it knows of an applied change. */
static void abandon(struct request *r, enum rgkv_err err, const char *why)
{
    struct volume_result result = {0};
    enum volume_cancelled outcome = volume_cancel(r->vm->volume, r, &result);
    bool changes = r->asked.op != VOLUME_SYNC;
    if (outcome == VOLUME_NOT_SAFE && r->asked.flags & VOLUME_WRITE_BACK) {
        request_resume(r, &result);
        return;
    }
    if (outcome == VOLUME_NOT_SAFE && result.has_file && holds_file(r->asked.op))
        volume_forget(r->vm->volume, result.file.ino, 1);
    if (outcome == VOLUME_NOT_SAFE && changes)
        caches_drop_changed(r->vm, &r->asked);
    if (changes ? outcome != VOLUME_NOT_DONE : err != RGKV_CANCELLED)
        fail(r, RGKV_UNKNOWN, "the store has not confirmed the change, which stays in the queue");
    else
        fail(r, err, why);
}

static void cancelled(struct call *call) { abandon((struct request *)call, RGKV_CANCELLED, NULL); }

static void timed_out(struct call *call)
{
    struct request *r = (struct request *)call;
    r->timeout = NULL;
    abandon(r, RGKV_UNREACHABLE, "the volume's group has not replied within timeout=; nothing was applied");
}

/* ---- running ---- */

static void keep_names(struct request *r)
{
    struct volume_call *c = &r->asked;
    buf_put(&r->names, c->name);
    buf_put(&r->names, c->name2);
    c->name = bytes_first(buf_bytes(&r->names), c->name.len);
    c->name2 = bytes_from(buf_bytes(&r->names), c->name.len);
}

static void await_result(struct request *r)
{
    uint64_t timeout_us = r->call.m->options->timeout_us;
    keep_names(r);
    name_volume(r);
    r->call.cancel = cancelled;
    if (timeout_us && !r->timeout && !(r->asked.flags & VOLUME_WRITE_BACK))
        r->timeout = later(&r->call, (unsigned)(timeout_us / 1000), timed_out);
}

void request_run(struct request *r, const struct volume_call *c, request_done *succeeded)
{
    const struct options *o = r->call.m->options;
    struct volume_result result;
    r->succeeded = succeeded;
    r->asked = *c;
    r->asked.now_ns = c->now_ns ? c->now_ns : mount_wall_ns();
    r->asked.timeout_us = o->timeout_us;
    if (o->commit == COMMIT_WRITE || (o->dirsync && changes_names(c->op)))
        r->asked.flags |= VOLUME_DURABLE;
    bool done = volume_call(r->vm->volume, &r->asked, r, mount_boot_us(), &result);
    r->asked.data = BYTES_EMPTY;
    if (done)
        request_resume(r, &result);
    else
        await_result(r);
}
