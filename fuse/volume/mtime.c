/* FUSE can flush dirty pages only by invalidating them, so this is done only for files that may be mapped writable. */
#include "fuse/volume/mtime.h"

#include "fuse/core/call/later.h"
#include "fuse/core/call/notifier.h"
#include "fuse/volume/setid.h"

/* The caller holds the inode lock, and a dentry invalidation in the first lane may wait for that lock. */
#define PAGES_LANE 0u

/* A notification cannot be cancelled, so it has its own call. */
struct page_wait {
    struct call call;
    uint64_t setattr; /* The id of the waiting call, which may have ended. */
};

/* False for a truncation, during which the kernel writes back no page. */
static bool needs_pages(const struct volume_mount *vm, const struct volume_call *c)
{
    struct volume_stat file;
    return c->set & KV_SET_MTIME && !(c->set & VOLUME_SET_SIZE) && writers_may_map(vm->writers, c->ino) &&
           volume_peek(vm->volume, c->ino, &file) && file.size && !vm->m->stopping;
}

static void cancelled(struct call *call) { call_reply_err(call, RGKV_CANCELLED, NULL); }

static void timed_out(struct call *call)
{
    ((struct request *)call)->timeout = NULL;
    call_reply_err(call, RGKV_UNREACHABLE, "mapped pages were not accepted within timeout=; nothing was applied");
}

static void pages_sent(struct call *wait, enum rgkv_err err, const char *why)
{
    struct request *r = (struct request *)call_find(wait->m, ((struct page_wait *)wait)->setattr);
    call_end(wait);
    if (!r)
        return;
    struct volume_call c = r->asked;
    c.now_ns = mount_wall_ns(); /* The ctime must not lie before that of the pages. */
    if (r->timeout)
        later_forget(r->timeout);
    r->timeout = NULL;
    if (err)
        call_reply_err(&r->call, err, why);
    else
        request_run(r, &c, r->succeeded);
}

void mtime_run_setattr(struct request *r, const struct volume_call *c, request_done *succeeded)
{
    struct mount *m = r->call.m;
    if (!needs_pages(r->vm, c)) {
        request_run(r, c, succeeded);
        return;
    }
    r->asked = *c;
    r->succeeded = succeeded;
    r->call.cancel = cancelled;
    if (m->options->timeout_us)
        r->timeout = later(&r->call, (unsigned)(m->options->timeout_us / 1000), timed_out);
    struct notifier *lane = notifier_lane(m->notifier, PAGES_LANE);
    struct page_wait *w = call_begin(m, NULL, "invalidate", sizeof *w);
    w->setattr = r->call.id;
    notifier_drop_pages(lane, c->ino);
    notifier_send(lane, &w->call, pages_sent);
}
