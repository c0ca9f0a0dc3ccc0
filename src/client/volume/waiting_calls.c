/* The life of a call. Waiting calls are run again in passes, oldest first, and never from within another call. */
#include <utlist.h>

#include "base/mutant.h"
#include "client/volume/calls.h"

#define SPACE_RETRY_US 200000u

static const struct {
    call_function *run;
    bool changes, has_dir2;
} operations[] = {
    [VOLUME_LOOKUP] = {call_lookup},
    [VOLUME_GETATTR] = {call_getattr},
    [VOLUME_SETATTR] = {call_setattr, true},
    [VOLUME_CREATE] = {call_create, true},
    [VOLUME_TMPFILE] = {call_tmpfile, true},
    [VOLUME_LINK] = {call_link, true, true},
    [VOLUME_UNLINK] = {call_unlink, true},
    [VOLUME_RMDIR] = {call_unlink, true},
    [VOLUME_RENAME] = {call_rename, true, true},
    [VOLUME_READLINK] = {call_readlink},
    [VOLUME_READDIR] = {call_readdir},
    [VOLUME_READ] = {call_read},
    [VOLUME_WRITE] = {call_write, true},
    [VOLUME_FALLOCATE] = {call_fallocate, true},
    [VOLUME_SEEK_DATA] = {call_seek},
    [VOLUME_SEEK_HOLE] = {call_seek},
    [VOLUME_GETXATTR] = {call_getxattr},
    [VOLUME_LISTXATTR] = {call_listxattr},
    [VOLUME_SETXATTR] = {call_change_xattr, true},
    [VOLUME_REMOVEXATTR] = {call_change_xattr, true},
    [VOLUME_SYNC] = {call_sync},
    [VOLUME_MARK] = {call_mark, true},
    [VOLUME_CLONE] = {call_clone, true},
};

enum volume_state volume_state_at(const struct volume *v, uint64_t now_us)
{
    switch (volume_lease_state(v->lease)) {
    case VOLUME_LEASE_TAKING:
        return VOLUME_TAKING;
    case VOLUME_LEASE_OWNED:
        return volume_lease_is_confirmed(v->lease, now_us) ? VOLUME_OWNED : VOLUME_UNCONFIRMED;
    case VOLUME_LEASE_RELEASING:
        return v->reported;
    case VOLUME_LEASE_RELEASED:
        return VOLUME_RELEASED;
    case VOLUME_LEASE_REFUSED:
        return VOLUME_REFUSED;
    case VOLUME_LEASE_LOST:
        break;
    }
    return VOLUME_LOST;
}

/* ---- references ---- */

static void refer(struct file *f)
{
    if (f)
        f->calls++;
}

static void unrefer(struct memory *m, struct file *f)
{
    if (f && !--f->calls)
        file_review(m, f);
}

static struct file *find_held(const struct memory *m, uint64_t ino)
{
    struct file *f = file_find(m, ino);
    return f && (f->holds || f->opens || f == m->root) ? f : NULL;
}

static bool opens_handle(const struct call *c)
{
    return c->args.op == VOLUME_LOOKUP && bytes_eq(c->args.name, bytes_str("."));
}

static enum rgkv_err find_files(struct volume *v, struct call *c)
{
    if (c->file)
        return RGKV_OK;
    struct file *f = find_held(&v->memory, c->args.ino);
    enum rgkv_err err = !f && opens_handle(c) ? need_file(v, c, &f) : RGKV_OK;
    if (err)
        return err;
    struct file *dir2 = operations[c->args.op].has_dir2 ? find_held(&v->memory, c->args.dir2) : NULL;
    if (!f || (!dir2 && operations[c->args.op].has_dir2))
        return RGKV_STALE;
    refer(c->file = f);
    refer(c->dir2 = dir2);
    return RGKV_OK;
}

static void call_release(struct volume *v, struct call *c)
{
    unrefer(&v->memory, c->file);
    unrefer(&v->memory, c->dir2);
    unrefer(&v->memory, c->found);
    unrefer(&v->memory, c->by_number);
    buf_release(&c->answer);
    buf_release(&c->copies);
}

/* ---- one run ---- */

static void end(struct call *c, enum rgkv_err err)
{
    c->stage = CALL_ENDED;
    if (!err)
        return;
    c->result = (struct volume_result){.err = err};
    c->serial = 0;
}

static bool is_durable(const struct volume *v, const struct call *c)
{
    return operations[c->args.op].changes && !call_writes_back(c) && (v->commit_each || c->args.flags & VOLUME_DURABLE);
}

static void run(struct volume *v, struct call *c)
{
    enum rgkv_err err = find_files(v, c);
    if (!err)
        err = need_attrs(v, c, c->file);
    if (!err && c->dir2)
        err = need_attrs(v, c, c->dir2);
    if (!err)
        err = operations[c->args.op].run(v, c);
    if (err == RGKV_PENDING)
        return;
    if (err && call_writes_back(c)) {
        write_back_failed(v, err);
        err = RGKV_FENCED;
    }
    refer(c->found);
    end(c, err);
    if (!is_durable(v, c) || MUTANT(durable_early))
        c->serial = 0;
    if (c->serial)
        queue_flush(v->queue, c->serial);
}

static bool is_safe(const struct volume *v, const struct call *c)
{
    return c->stage == CALL_ENDED && (!c->serial || c->serial <= queue_stored(v->queue));
}

static bool may_run(const struct volume *v, const struct call *c, enum volume_state state)
{
    return c->stage == CALL_OPEN && (state == VOLUME_OWNED || (MUTANT(unconfirmed_serves) && v->queue)) &&
           !write_back_delays(v, c) && !(c->space_deadline_us && v->space_retry_us);
}

/* True: the result may be given. */
static bool advance(struct volume *v, struct call *c)
{
    enum volume_state state = volume_state_at(v, v->now_us);
    if (is_safe(v, c))
        return true;
    if (state >= VOLUME_REFUSED)
        end(c, RGKV_FENCED);
    else if (c->stage == CALL_OPEN && v->stopping && !call_writes_back(c))
        end(c, RGKV_STOPPED);
    else if (may_run(v, c, state))
        run(v, c);
    return is_safe(v, c);
}

static struct volume_result take_result(struct call *c)
{
    if (c->found && !c->result.err)
        c->found->holds++;
    return c->result;
}

/* ---- waiting ---- */

static struct call *start_waiting(struct volume *v, const struct call *on_stack)
{
    struct call *c = mem_alloc(sizeof *c);
    *c = *on_stack;
    c->waits = true;
    if (c->stage == CALL_ENDED)
        c->args.data = BYTES_EMPTY;
    buf_put(&c->copies, c->args.name);
    buf_put_u8(&c->copies, 0);
    buf_put(&c->copies, c->args.name2);
    buf_put_u8(&c->copies, 0);
    buf_put(&c->copies, c->args.data);
    struct reader r = reader_of(buf_bytes(&c->copies));
    c->args.name = read_bytes(&r, c->args.name.len);
    read_u8(&r);
    c->args.name2 = read_bytes(&r, c->args.name2.len);
    read_u8(&r);
    c->args.data = r.rest;
    DL_APPEND(v->calls, c);
    v->n_calls++;
    if (c->stage == CALL_CHECKING)
        v->checked = c;
    return c;
}

static void stop_waiting(struct volume *v, struct call *c)
{
    v->cursor = v->cursor == c ? c->next : v->cursor;
    v->checked = v->checked == c ? NULL : v->checked;
    DL_DELETE(v->calls, c);
    v->n_calls--;
}

/* The kernel may forget the file as soon as it has the result. */
static bool try_accept(struct volume *v, struct call *c)
{
    if (!write_back_may_accept(v, c) || find_files(v, c))
        return false;
    write_back_accept(v, c);
    return true;
}

static void call_free(struct volume *v, struct call *c)
{
    if (c)
        call_release(v, c);
    mem_free(c);
}

bool calls_begin(struct volume *v, const struct volume_call *args, void *tag, struct volume_result *ret_r)
{
    struct call c = {.args = *args, .tag = tag};
    if ((size_t)args->op >= ARRAY_LEN(operations) || !operations[args->op].run)
        end(&c, RGKV_INVALID);
    if (!advance(v, &c)) {
        *ret_r = (struct volume_result){0};
        return try_accept(v, start_waiting(v, &c));
    }
    *ret_r = take_result(&c);
    call_release(v, &c);
    return true;
}

/* A cancelled call that was applied has changed what the kernel keeps. */
static bool hand_over(struct volume *v, struct call *c, struct volume_effect *ret_e)
{
    stop_waiting(v, c);
    if (c->accepted)
        write_back_remove(v, c);
    if (c->accepted || (c->cancelled && c->result.err)) {
        call_free(v, c);
        return false;
    }
    v->handed = c;
    if (c->cancelled)
        *ret_e = (struct volume_effect){.kind = VOLUME_APPLIED, .call = &c->args};
    else
        *ret_e = (struct volume_effect){.kind = VOLUME_DONE, .tag = c->tag, .result = take_result(c)};
    return true;
}

bool calls_next(struct volume *v, struct volume_effect *ret_e)
{
    call_free(v, v->handed);
    v->handed = NULL;
    while (v->cursor || v->woken) {
        if (!v->cursor) {
            v->cursor = v->calls;
            v->woken = v->write_back.blocked = false;
            v->memory.pass++;
            continue;
        }
        struct call *c = v->cursor;
        v->cursor = c->next;
        bool ended = advance(v, c);
        if (c->stage == CALL_CHECKING)
            v->checked = c;
        v->write_back.blocked |= !ended && c->accepted;
        if (ended && hand_over(v, c, ret_e))
            return true;
        if (!ended && try_accept(v, c)) {
            *ret_e = (struct volume_effect){.kind = VOLUME_DONE, .tag = c->tag};
            return true;
        }
    }
    return false;
}

/* Lets the call wait for space outside the queue, so that deletions can overtake it (V13). False: the call must not
 * wait. */
static bool wait_for_space(struct volume *v, struct call *c)
{
    const uint64_t timeout_us = c->args.timeout_us ? c->args.timeout_us : UINT64_MAX;
    if (!c->space_deadline_us) {
        c->space_deadline_us = v->now_us + MIN(SPACE_WAIT_US, timeout_us - timeout_us / 8);
        c->first_refusal_us = c->last_refusal_us = v->now_us;
    }
    /* Count the wait only up to the previous refusal. This reply may have been delayed, so all that is known is that
     * the leader judged this attempt after that refusal. */
    if (c->last_refusal_us - c->first_refusal_us >= v->space_wait_us || c->cancelled ||
        v->now_us >= c->space_deadline_us)
        return false;
    c->last_refusal_us = v->now_us;
    c->stage = CALL_OPEN;
    c->serial = 0;
    if (!v->space_retry_us)
        v->space_retry_us = v->now_us + SPACE_RETRY_US;
    return true;
}

/* No change and no eviction has happened since the call's last run, so this one takes the same way. */
void calls_checked(struct volume *v, enum rgkv_err err)
{
    struct call *c = v->checked;
    v->checked = NULL;
    if (!c || c->stage != CALL_CHECKING || (err == RGKV_NO_SPACE && wait_for_space(v, c)))
        return;
    c->stage = CALL_ADMITTED;
    if (err)
        end(c, err);
    else
        run(v, c);
    ASSERT(c->stage == CALL_ENDED);
}

enum volume_cancelled calls_cancel(struct volume *v, void *tag, struct volume_result *ret_r)
{
    struct call *c = v->calls;
    while (c && (c->tag != tag || c->cancelled || c->accepted))
        c = c->next;
    *ret_r = (struct volume_result){.err = RGKV_CANCELLED};
    if (!c)
        return VOLUME_NOT_DONE;
    if (c->stage == CALL_CHECKING) {
        c->cancelled = true;
        return VOLUME_UNDECIDED;
    }
    if (call_writes_back(c) && !find_files(v, c)) {
        write_back_accept(v, c);
        *ret_r = (struct volume_result){0};
        return VOLUME_NOT_SAFE;
    }
    bool applied = c->stage == CALL_ENDED && !c->result.err;
    if (applied)
        *ret_r = take_result(c);
    stop_waiting(v, c);
    call_free(v, c);
    return applied ? VOLUME_NOT_SAFE : VOLUME_NOT_DONE;
}

void calls_release(struct volume *v)
{
    call_free(v, v->handed);
    for (struct call *c; (c = v->calls);) {
        stop_waiting(v, c);
        call_free(v, c);
    }
}
