/* Joins the lease, the queue, memory and the calls. */
#include "base/mutant.h"
#include "client/volume/calls.h"
#include "kv/space_refusal.h"
#include "rows/rows.h"

/* A request's id modulo SENDERS says whose it is. */
enum sender { SENT_BY_LEASE, SENT_BY_QUEUE, SENT_BY_LOADS, SENDERS };

struct volume *volume_new(struct client *engine, const struct volume_options *o, uint64_t now_us)
{
    const struct volume_lease_options lease = {.name = bytes_str(o->name),
                                               .host = bytes_str(o->host),
                                               .wait_us = o->wait_us,
                                               .evict = o->evict,
                                               .mode = o->mode,
                                               .uid = o->uid,
                                               .gid = o->gid,
                                               .creates_private = o->creates_private,
                                               .must_exist = o->must_exist,
                                               .for_rollback = o->for_rollback};
    struct volume *v = mem_zalloc(sizeof *v);
    v->engine = engine;
    v->lease = volume_lease_new(engine, &lease);
    v->memory.limit_bytes = o->cache_bytes;
    v->now_us = now_us;
    v->clock_offset_ns = (uint64_t)o->now_ns - now_us * 1000;
    v->commit_each = o->commit_each;
    v->for_rollback = o->for_rollback;
    return v;
}

void volume_free(struct volume *v)
{
    if (!v)
        return;
    calls_release(v);
    loads_release(v);
    memory_release(&v->memory);
    if (v->queue)
        queue_free(v->queue);
    volume_lease_free(v->lease);
    buf_release(&v->out);
    mem_free(v->out_block);
    mem_free(v);
}

void volume_set_cache(struct volume *v, uint64_t cache_bytes) { v->memory.limit_bytes = cache_bytes; }
bool volume_is_for_rollback(const struct volume *v) { return v->for_rollback; }

uint64_t volume_root(const struct volume *v) { return volume_lease_grant(v->lease).dir; }

struct volume_status volume_status(const struct volume *v, uint64_t now_us)
{
    enum volume_state state = volume_state_at(v, now_us);
    uint64_t unqueued = v->write_back.n_calls + v->write_back.n_lost;
    return (struct volume_status){.state = state,
                                  .err = state == VOLUME_LOST      ? RGKV_DISOWNED
                                         : state == VOLUME_REFUSED ? volume_lease_obstacle(v->lease)
                                                                   : RGKV_OK,
                                  .why = volume_lease_why(v->lease),
                                  .root = volume_root(v),
                                  .token = volume_lease_grant(v->lease).token,
                                  .confirmed_us = volume_lease_confirmed_us(v->lease),
                                  .queued = v->queue ? queue_newest(v->queue) + unqueued : 0,
                                  .stored = v->queue ? queue_stored(v->queue) : 0,
                                  .memory_bytes = v->memory.bytes,
                                  .files = HASH_COUNT(v->memory.files),
                                  .waiting_calls = v->n_calls};
}

void volume_stop(struct volume *v) { v->stopping = v->woken = true; }
void volume_retry_release(struct volume *v, bool retries) { volume_lease_retry_release(v->lease, retries); }

static bool is_sending(const struct volume *v)
{
    return v->queue && volume_lease_state(v->lease) == VOLUME_LEASE_OWNED;
}

static void run_chores(struct volume *v)
{
    if (v->memory.chores && is_sending(v) && !v->write_back.n_calls)
        chores_run(v);
}

/* ---- calls ---- */

/* Chores go first, so that a removed file has freed its space before the next write. */
bool volume_call(struct volume *v, const struct volume_call *c, void *tag, uint64_t now_us, struct volume_result *ret_r)
{
    v->now_us = now_us;
    run_chores(v);
    return calls_begin(v, c, tag, ret_r);
}

enum volume_cancelled volume_cancel(struct volume *v, void *tag, struct volume_result *ret_r)
{
    return calls_cancel(v, tag, ret_r);
}

void volume_hold(struct volume *v, uint64_t ino)
{
    struct file *f = file_find(&v->memory, ino);
    if (f)
        f->holds++;
}

void volume_forget(struct volume *v, uint64_t ino, uint64_t count)
{
    struct file *f = file_find(&v->memory, ino);
    if (!f)
        return;
    f->holds -= MIN(count, f->holds);
    file_review(&v->memory, f);
}

void volume_open(struct volume *v, uint64_t ino)
{
    struct file *f = file_find(&v->memory, ino);
    if (f)
        f->opens++;
}

void volume_close(struct volume *v, uint64_t ino)
{
    struct file *f = file_find(&v->memory, ino);
    if (!f || !f->opens || --f->opens)
        return;
    if (!f->calls)
        blocks_drop(&v->memory, f);
    file_unpark(&v->memory, f);
    file_review(&v->memory, f);
}

void volume_writer_closed(struct volume *v, uint64_t ino)
{
    struct file *f = file_find(&v->memory, ino);
    if (!f || !file_is_regular(f))
        return;
    f->close_due = true;
    file_add_chore(&v->memory, f);
}

bool volume_peek(const struct volume *v, uint64_t ino, struct volume_stat *ret_s)
{
    const struct file *f = file_find(&v->memory, ino);
    if (!f || !file_has_stat(f))
        return false;
    *ret_s = f->stat;
    return true;
}

bool volume_allocation_is_exact(const struct volume *v, const struct volume_stat *s)
{
    const struct file *f = file_find(&v->memory, s->ino);
    return f && !f->contents.holes_guessed && f->stat.allocated_bytes == s->allocated_bytes;
}

bool volume_peek_held(const struct volume *v, uint64_t dir, struct bytes name, struct volume_stat *ret_s)
{
    const struct file *parent = file_find(&v->memory, dir);
    const struct name *n = parent ? name_first_from(parent, name) : NULL;
    return n && bytes_eq(name_text(n), name) && n->file && n->file->holds && volume_peek(v, n->file->stat.ino, ret_s);
}

bool volume_peek_xattr(const struct volume *v, uint64_t ino, struct bytes name, struct bytes *ret_value)
{
    const struct file *f = file_find(&v->memory, ino);
    struct xattr x;
    if (!f || !xattr_find(file_xattr_rows(f), name, &x))
        return false;
    *ret_value = x.value;
    return true;
}

void volume_each_held(const struct volume *v, void (*visit)(void *arg, const struct volume_stat *file), void *arg)
{
    for (const struct file *f = v->memory.files; f; f = f->hh.next)
        if (f->holds || f->opens || f == v->memory.root)
            visit(arg, &f->stat);
}

/* ---- effects ---- */

static bool next_state(struct volume *v, struct volume_effect *ret_e)
{
    enum volume_state state = volume_state_at(v, v->now_us);
    if (state == v->reported)
        return false;
    v->reported = state;
    v->woken = true;
    *ret_e = (struct volume_effect){.kind = VOLUME_CHANGED, .state = state};
    return true;
}

static bool send_effect(struct volume_effect *ret_e, enum sender sender, uint64_t id, const struct kv_request *q)
{
    *ret_e = (struct volume_effect){.kind = VOLUME_SEND, .id = id * SENDERS + sender, .request = *q};
    return true;
}

static bool next_of_lease(struct volume *v, struct volume_effect *ret_e)
{
    struct volume_lease_request r;
    if (!volume_lease_next(v->lease, v->now_us, (int64_t)(v->clock_offset_ns + v->now_us * 1000), &r))
        return false;
    send_effect(ret_e, SENT_BY_LEASE, r.id, &r.kv);
    ret_e->timeout_us = r.timeout_us;
    return true;
}

static bool next_of_store(struct volume *v, struct volume_effect *ret_e)
{
    struct queue_request r;
    if (!is_sending(v))
        return false;
    if (loads_next(v, &r.id, &r.kv))
        return send_effect(ret_e, SENT_BY_LOADS, r.id, &r.kv);
    return queue_next(v->queue, v->now_us, &r) && send_effect(ret_e, SENT_BY_QUEUE, r.id, &r.kv);
}

/* A call that the store is checking runs once more, and must find its names. */
static bool next_eviction(struct volume *v, struct volume_effect *ret_e)
{
    const struct name *n = v->checked ? NULL : memory_evict(&v->memory, v->calls != NULL);
    if (n)
        *ret_e = (struct volume_effect){.kind = VOLUME_EVICT,
                                        .ino = n->file->stat.ino,
                                        .dir = n->dir->stat.ino,
                                        .name = name_text(n)};
    return n != NULL;
}

bool volume_flush_deletions(struct volume *v, uint64_t now_us)
{
    v->now_us = now_us;
    run_chores(v);
    if (!is_sending(v) || queue_newest_deletion(v->queue) <= queue_stored(v->queue))
        return true;
    queue_flush(v->queue, queue_newest_deletion(v->queue));
    return false;
}

static void drain(struct volume *v)
{
    if (is_sending(v))
        queue_flush(v->queue, queue_newest(v->queue));
    if (!v->queue || (queue_is_idle(v->queue) && !v->calls) || MUTANT(release_early))
        volume_lease_release(v->lease);
}

/* The engine's maps of extents count against the size of the volume's cache. */
static void count_maps(struct volume *v)
{
    struct memory *m = &v->memory;
    m->bytes -= m->map_bytes;
    m->map_bytes = client_maps_bytes(v->engine);
    m->bytes += m->map_bytes;
}

bool volume_next(struct volume *v, uint64_t now_us, struct volume_effect *ret_e)
{
    v->now_us = now_us;
    count_maps(v);
    write_back_watch_queue(v, volume_lease_is_confirmed(v->lease, now_us));
    run_chores(v);
    if (v->space_retry_us && now_us >= v->space_retry_us) {
        v->space_retry_us = 0;
        v->woken = true;
    }
    if (v->evicts_first && next_eviction(v, ret_e))
        return true;
    v->evicts_first = false;
    if (next_state(v, ret_e) || calls_next(v, ret_e))
        return true;
    run_chores(v); /* The last call may have held a removed file. */
    if (v->stopping && volume_lease_state(v->lease) <= VOLUME_LEASE_OWNED)
        drain(v);
    if (is_sending(v) && (v->loads || !queue_is_idle(v->queue)))
        volume_lease_hurry(v->lease);
    return next_of_lease(v, ret_e) || next_state(v, ret_e) || next_of_store(v, ret_e) || next_eviction(v, ret_e);
}

uint64_t volume_deadline_us(const struct volume *v)
{
    uint64_t queue_us = is_sending(v) ? MIN(queue_deadline_us(v->queue), write_back_deadline_us(v)) : UINT64_MAX;
    uint64_t retry_us = v->space_retry_us ? v->space_retry_us : UINT64_MAX;
    return MIN(volume_lease_deadline_us(v->lease), MIN(queue_us, retry_us));
}

/* ---- replies ---- */

static void begin_owning(struct volume *v)
{
    struct volume_grant grant = volume_lease_grant(v->lease);
    v->queue = queue_new(grant.dir, grant.token);
    v->memory.root = file_new(&v->memory, &(struct volume_stat){.ino = grant.dir, .mode = S_IFDIR, .links = 1});
}

static void lose(struct volume *v, enum rgkv_err err)
{
    struct buf why = {0};
    if (err == RGKV_QUOTA)
        buf_printf(&why, "the write-back of mapped files has exceeded its limit and the overdraft of %u MiB",
                   OVERDRAFT_BYTES >> 20);
    else if (err == RGKV_NO_SPACE)
        buf_printf(&why, "its changes have found no space on the cluster's disks for %u s",
                   QUEUE_NO_SPACE_US / 1000000);
    else
        buf_printf(&why, "the store has refused its changes: %s", rgkv_err_sentence(err));
    (err == RGKV_NO_SPACE || err == RGKV_DAMAGED ? volume_lease_abandon : volume_lease_lose)(v->lease,
                                                                                             buf_string(&why));
    buf_release(&why);
}

/* A renewal can overtake the reply to a batch that has ended the token, and only that reply has the reason. */
static void lease_replied(struct volume *v, uint64_t id, const struct client_effect *done)
{
    const struct client_effect unconfirmed = {.err = RGKV_UNKNOWN, .why = ""};
    bool awaits_reason = done->err == RGKV_DISOWNED && v->queue && queue_is_overdrawn(v->queue);
    volume_lease_replied(v->lease, id, awaits_reason ? &unconfirmed : done, v->now_us);
    if (!v->queue || done->err || done->request->op != KV_VOLUME_RENEW)
        return;
    uint64_t disk_bytes;
    queue_forget_room(v->queue, batch_renewal_outdates(done->reply));
    if (batch_renewal_disk_bytes(done->reply, &disk_bytes))
        queue_set_disk_room(v->queue, disk_bytes);
}

static void batch_replied(struct volume *v, uint64_t id, const struct client_effect *done)
{
    enum rgkv_err err;
    if (done->reply && done->err == RGKV_NO_SPACE)
        v->space_wait_us = space_refusal_wait_us(done->reply);
    queue_replied(v->queue, id, done, v->now_us);
    volume_lease_note_stored(v->lease, queue_stored_batch(v->queue));
    if (queue_failure(v->queue))
        lose(v, queue_failure(v->queue));
    if (queue_failure(v->queue) || !queue_checked(v->queue, &err))
        return;
    calls_checked(v, err);
    v->evicts_first = true;
}

void volume_replied(struct volume *v, uint64_t id, const struct client_effect *done, uint64_t now_us)
{
    v->now_us = now_us;
    v->woken = true;
    if (id % SENDERS == SENT_BY_LEASE)
        lease_replied(v, id / SENDERS, done);
    else if (id % SENDERS == SENT_BY_LOADS)
        loads_replied(v, id / SENDERS, done);
    else if (v->queue)
        batch_replied(v, id / SENDERS, done);
    if (!v->queue && volume_lease_state(v->lease) == VOLUME_LEASE_OWNED)
        begin_owning(v);
    if (!v->queue)
        return;
    loads_report_edits(v);
    memory_settle(&v->memory, MUTANT(settled_early) ? queue_newest(v->queue) : loads_settled_serial(v));
}

void volume_archive(struct archive *a, struct volume *v)
{
    archive_check(a, !v->calls && !v->stopping, "the volume is busy");
    if (archive_is_loading(a) && !v->queue)
        v->queue = queue_new(0, 0);
    if (!archive_check(a, v->queue != NULL, "the volume is not taken yet"))
        return;
    ARCHIVE_PART(a, 1, volume_lease_archive, v->lease);
    ARCHIVE_PART(a, 2, queue_archive, v->queue);
    ARCHIVE_PART(a, 3, memory_archive, &v->memory, queue_newest(v->queue));
    archive_check(a, v->memory.root != NULL, "the volume has no root");
}
