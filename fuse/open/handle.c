#include "fuse/open/handle.h"

#include <fcntl.h>
#include <utlist.h>

#include "fuse/open/ahead.h"
#include "fuse/open/commit.h"
#include "fuse/open/retain.h"
#include "fuse/open/writeback.h"
#include "fuse/caller/proc.h"
#include "fuse/open/multipart.h"

#define IDLE_LOOK_MS 200u

/* ---- the life of a handle ---- */

struct handle *handle_new(struct mount *m, struct inode *n, const struct fuse_file_info *fi, const struct fuse_ctx *who)
{
    struct handle *h = mem_zalloc(sizeof *h);
    h->m = m;
    h->node = inode_ref(n);
    h->number = n->id;
    h->flags = fi->flags;
    h->pin.roams = (fi->flags & O_ACCMODE) != O_RDONLY;
    h->opener = who->pid;
    h->uid = who->uid;
    h->gid = who->gid;
    if (h->pin.roams)
        DL_PREPEND2(n->handles, h, node_prev, node_next);
    else
        DL_APPEND2(n->handles, h, node_prev, node_next);
    return h;
}

struct handle *handle_of(const struct fuse_file_info *fi) { return (struct handle *)(uintptr_t)fi->fh; }

bool handle_staged(const struct handle *h) { return h->commit || !stage_empty(&h->stage); }

bool handle_held_back(const struct handle *h) { return handles_leaving(h->node) && !stage_empty(&h->stage); }

static void unlist(struct handle *h)
{
    DL_DELETE(h->m->staged, h);
    DL_DELETE2(h->node->staged, h, staged_prev, staged_next);
}

void handle_list(struct handle *h)
{
    bool listed = handle_staged(h);
    if (listed && !h->listed) {
        DL_APPEND(h->m->staged, h);
        DL_APPEND2(h->node->staged, h, staged_prev, staged_next);
    }
    if (!listed && h->listed)
        unlist(h);
    h->listed = listed;
    if (!h->m->staged)
        uv_timer_stop(h->m->idle);
    else if (!uv_is_active((uv_handle_t *)h->m->idle))
        uv_timer_start(h->m->idle, commit_idle, IDLE_LOOK_MS, IDLE_LOOK_MS);
}

static void handle_collect(struct handle *h)
{
    handle_list(h);
    if (!h->released || h->commit || handle_held_back(h) || h->waiting || h->queued || h->held)
        return;
    struct mount *m = h->m;
    if (h->listed)
        unlist(h);
    DL_DELETE2(h->node->handles, h, node_prev, node_next);
    if (!h->node->handles)
        h->node->opened = 0;
    inode_unref(&m->inodes, h->node);
    spill_abandon(h->spill);
    stage_release(&h->stage);
    stage_release(&h->flying);
    pin_release(&h->pin);
    keep_release(h);
    pin_release(&h->opened);
    ahead_release(h);
    mem_free(h);
}

static bool updates(const struct handle *h) { return (h->flags & O_ACCMODE) == O_RDWR; }

bool handle_updates(const struct handle *h) { return updates(h) && !h->created && !(h->flags & O_TRUNC); }

struct handle *handle_hold(struct handle *h)
{
    h->held++;
    return h;
}

void handle_let_go(struct handle *h)
{
    ASSERT(h->held > 0);
    h->held--;
    handle_collect(h);
}

void handle_released(struct handle *h)
{
    h->released = true;
    if (h->failed)
        stage_release(&h->stage); /* the caller was told, or the error log: nothing more is sent */
    if (!h->commit && !stage_empty(&h->stage))
        commit_start(h);
    else
        handle_collect(h);
}

/* ---- staging ---- */

uint64_t handle_size(const struct handle *h, uint64_t base)
{
    if (h->commit)
        base = stage_size(&h->flying, h->flying_spill ? spill_size(h->flying_spill) : base);
    return stage_size(&h->stage, h->spill ? spill_size(h->spill) : base);
}

uint32_t handle_mode(const struct handle *h, const struct call *c) { return c->clears_suid ? kv_mode_cleared(h->mode) : h->mode; }

void handle_touch(struct handle *h, const struct call *c)
{
    const struct fuse_ctx *who = fuse_req_ctx(c->req);
    if (h->writer != who->pid || !h->writer_process)
        h->writer_process = task_process(who->pid);
    h->writer = who->pid;
    h->staged_ns = mount_wall_ns();
    h->touched_us = mount_now_us(h->m);
    h->staged_us = h->staged_us ? h->staged_us : h->touched_us;
    h->clear_suid |= c->clears_suid;
    h->mode = handle_mode(h, c);
    h->failed = RGKV_OK;
    handle_list(h);
}

/* dash opens the file of `command >file` itself, and the command has it from dash. */
static bool has_inherited(const struct handle *h, long process, long from)
{
    return process_parent(process) == from && task_closing((int)process) == PROC_CLOSES && /* not in execve(2) */
           process_has_open(process, h->m->device, h->node->st_ino, h->flags & O_ACCMODE) == PROC_OPEN_YES;
}

bool handle_staged_by(const struct handle *h, int user)
{
    if (user == proc_user(h->writer, h->number))
        return true;
    long process = h->writer_process ? task_process(user) : 0;
    return process && (process == h->writer_process || has_inherited(h, process, h->writer_process));
}

bool handle_written_by(const struct handle *h, int user)
{
    if (user == proc_user(h->opener, h->number) || handle_staged_by(h, user))
        return true;
    long process = task_process(user);
    return process && process == task_process(h->opener);
}

void handle_mark(struct handle *h, const void *who)
{
    h->marker = who;
    h->stage_mark = stage_mark(&h->stage);
    h->stage_marked = true;
}

void handle_take_back(struct handle *h, const void *who)
{
    if (!h->stage_marked || (who && who != h->marker))
        return; /* it was sent, and commit_failed has done it */
    stage_undo(&h->stage, &h->stage_mark);
    h->stage_marked = false;
    if (stage_empty(&h->stage))
        h->staged_us = 0;
    handle_list(h);
}

void handle_begin_value(struct handle *h)
{
    bool begins = h->empty && !h->commit && stage_empty(&h->stage);
    h->empty = false;
    if (begins)
        stage_create(&h->stage, false);
}

void handle_cleared(struct handle *h)
{
    spill_abandon(h->spill);
    h->spill = NULL;
}

bool handle_only_creates(const struct handle *h)
{
    return !h->commit && h->stage.whole && h->stage.fresh && !h->stage.written;
}

static void changed_in_store(struct handle *h)
{
    h->empty = h->created = false;
    h->failed = RGKV_OK;
    pin_drop(&h->pin);
    handle_list(h);
}

void handle_appended(struct handle *h)
{
    if (handle_only_creates(h))
        stage_release(&h->stage);
    changed_in_store(h);
}

void handle_stored(struct handle *h)
{
    stage_release(&h->stage);
    changed_in_store(h);
}

enum rgkv_err handle_take_failure(struct handle *h)
{
    enum rgkv_err err = h->reported ? RGKV_OK : h->failed;
    h->reported = true;
    return err;
}
