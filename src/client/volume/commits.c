/* Changes on their way into the queue. */
#include <utlist.h>

#include "client/volume/calls.h"

static struct change_file describe(const struct file *f)
{
    return (struct change_file){f->stat.size, f->contents.holes_guessed || f->stat.allocated_bytes < f->stat.size};
}

/* The store has dropped a removed file unless it keeps it. Only the data of a regular file is missed then. */
static enum rgkv_err commit_to_dropped(struct volume *v, struct call *c)
{
    c->serial = queue_newest(v->queue);
    return file_is_regular(c->file) ? RGKV_STALE : RGKV_OK;
}

enum rgkv_err call_commit(struct volume *v, struct call *c, const struct change *change)
{
    if (c->stage == CALL_ADMITTED)
        return RGKV_OK;
    if (file_is_removed(c->file) && !c->file->kept)
        return commit_to_dropped(v, c);
    struct queue_offer offer = {.change = *change, .file = describe(c->file), .writes_back = call_writes_back(c)};
    offer.change.now_ns = c->args.now_ns;
    offer.must_check = change->kind == CHANGE_CLONE;
    if (offer.writes_back)
        offer.change.flags |= CHANGE_WRITES_BACK;
    if (!change_valid(&offer.change))
        return RGKV_INVALID;
    struct queue_ticket ticket = queue_offer(v->queue, &offer, v->now_us);
    if (ticket.verdict == QUEUE_WAIT)
        return RGKV_PENDING;
    if (c->args.flags & VOLUME_DURABLE && change->kind == CHANGE_WRITE)
        queue_note_sync(v->queue, change->ino, v->now_us);
    c->serial = ticket.serial;
    c->change = (struct change){.flags = change->flags, .ino = ticket.ino};
    if (ticket.verdict == QUEUE_ADDED)
        return RGKV_OK;
    c->stage = CALL_CHECKING;
    return RGKV_PENDING;
}

void call_stamp(struct volume *v, const struct call *c, struct file *f)
{
    f->stat.ctime_ns = c->args.now_ns;
    file_changed(&v->memory, f, c->serial);
}

void call_give_stat(struct call *c, const struct file *f)
{
    c->result.has_file = true;
    c->result.file = f->stat;
}

/* ---- chores: the changes that no call waits for ---- */

static bool offer_chore(struct volume *v, const struct file *f, enum change_kind kind)
{
    struct queue_offer offer = {.change = {.kind = kind, .ino = f->stat.ino, .now_ns = f->stat.ctime_ns}};
    return queue_offer(v->queue, &offer, v->now_us).verdict != QUEUE_WAIT;
}

/* False: the queue has no room. */
static bool do_chores_of(struct volume *v, struct file *f)
{
    if (f->close_due && !file_is_removed(f) && !offer_chore(v, f, CHANGE_CLOSE))
        return false;
    f->close_due = false;
    if (!f->kept || file_is_used(f))
        return true;
    if (!offer_chore(v, f, CHANGE_RELEASE))
        return false;
    f->kept = false;
    v->memory.n_kept--;
    return true;
}

void chores_run(struct volume *v)
{
    struct memory *m = &v->memory;
    for (struct file *f; (f = m->chores) && do_chores_of(v, f);) {
        DL_DELETE2(m->chores, f, prev_chore, next_chore);
        f->has_chore = false;
        file_review(m, f);
    }
}
