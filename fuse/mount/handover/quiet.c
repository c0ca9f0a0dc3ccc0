#include "fuse/mount/handover/quiet.h"

#include <linux/fuse.h>

#include "client/lock/locker_archive.h"
#include "fuse/core/caller/reader.h"
#include "fuse/shared/inotify/inotify.h"
#include "fuse/shared/kernel/timeouts.h"
#include "fuse/shared/lock/driver.h"
#include "fuse/core/call/notifier.h"
#include "fuse/shared/open/handle.h"
#include "fuse/mount/route/virtual_trees.h"

static uint32_t opcode_of(struct bytes request) { return ((const struct fuse_in_header *)request.data)->opcode; }

static bool is_lock(uint32_t opcode) { return opcode == FUSE_SETLKW || opcode == FUSE_SETLK || opcode == FUSE_GETLK; }

void quiet_note_request(struct mount *m, uint64_t last_call, struct bytes request)
{
    const struct fuse_in_header *head = (const void *)request.data;
    const struct virtual_tree *read_tree = head->opcode == FUSE_READ ? virtual_tree_of(head->nodeid) : NULL;
    if (!is_lock(head->opcode) && !(read_tree && read_tree->repeats_reads))
        return;
    for (struct call *c = m->calls ? m->calls->prev : NULL; c && c->id > last_call; c = c == m->calls ? NULL : c->prev)
        if (c->id == last_call + 1 && c->req)
            buf_put(&c->request, request);
}

/* A lock call has had no effect while it waits for the locker. Nor has a read of a control file or a watch. */
static bool can_be_repeated(const struct call *c)
{
    return c->request.len && (!is_lock(opcode_of(buf_bytes(&c->request))) || lock_driver_is_waiting(c));
}

bool quiet_needs_requests(const struct mount *m)
{
    return notifier_is_busy(m->notifier) || timeouts_are_notifying(m) || inotify_is_replaying(m) ||
           readers_are_blocked() || m->shared->holds;
}

bool quiet_is_reached(const struct mount *m, struct buf *why)
{
    const struct call *c = m->calls;
    while (c && (can_be_repeated(c) || c->droppable || close_notice_is(c)))
        c = c->next;
    bool quiet = !c && !quiet_needs_requests(m) && locker_can_save(m->locker);
    if (c && why) {
        buf_printf(why, "a call still waits: %s ", c->op);
        errlog_put_text(why, c->path ? c->path : "");
    } else if (why && readers_are_blocked()) {
        buf_printf(why, "a read of /proc still waits for a program that hangs");
    } else if (!quiet && why) {
        buf_printf(why, inotify_is_replaying(m) ? "an inotify event is being reported" : "locks are being passed on");
    }
    return quiet;
}
