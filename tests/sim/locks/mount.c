/* One mount: the layer around the locker, and the faults that hit a mount. */
#include "tests/sim/locks/model.h"

#include <stdio.h>
#include <utlist.h>

#include "tests/sim/caching/caching.h"

#define CLOCK_OFFSET_US 77000000u /* The locker's clock differs from the engine's. */

static unsigned entity(const struct sim_mount *m) { return SIM_MACHINES_MAX + m->caller->index; }
uint64_t mount_clock_us(const struct sim_mount *m) { return m->sim->now_us + CLOCK_OFFSET_US; }
void mount_drain(struct sim_mount *m) { caller_drain(m->sim, m->caller); }

static struct locker *locker_for(const struct sim_mount *m)
{
    return locker_new(
        &(struct locker_options){.engine = m->caller->client, .host = "sim", .timeout_us = m->timeout_us});
}

struct sim_mount *mount_new(struct sim *s, uint64_t timeout_us)
{
    ASSERT(s->locks->n_mounts < MOUNTS_MAX);
    struct sim_mount *m = &s->locks->mounts[s->locks->n_mounts];
    *m = (struct sim_mount){.sim = s, .index = s->locks->n_mounts++, .timeout_us = timeout_us};
    m->caller = caller_add(s);
    m->caller->mount = m;
    if (s->caches)
        caching_give_cache(s, m->caller);
    sim_trace(s, "m%u is client %u", m->index, m->caller->index);
    m->locker = locker_for(m);
    m->caller->outage.until_us = s->now_us;
    for (unsigned i = 0; i < PROGRAMS; i++)
        m->programs[i] = (struct program){.mount = m, .index = i};
    return m;
}

static void request_free(struct sim_mount *m, struct request *r)
{
    DL_DELETE(m->requests, r);
    buf_release(&r->renewals);
    mem_free(r);
}

void mount_release(struct sim_mount *m)
{
    while (m->requests)
        request_free(m, m->requests);
    for (struct flush *f; (f = m->flushes);) {
        m->flushes = f->next;
        mem_free(f);
    }
    locker_free(m->locker);
}

void mount_renew(struct sim_mount *m)
{
    struct request *r, *next;
    DL_FOREACH_SAFE(m->requests, r, next)
        if (r->sent)
            request_free(m, r);
    locker_free(m->locker);
    caller_renew(m->sim, m->caller);
    m->locker = locker_for(m);
}

void mount_later(struct sim_mount *m, uint64_t delay_us, enum mounts_event what, unsigned number, unsigned step)
{
    sim_at(m->sim, delay_us,
           (struct sim_event){.kind = SIM_LOCKS, .who = entity(m), .replica = what, .from = number, .boot = step});
}

/* ---- requests ---- */

static struct request *request_new(struct sim_mount *m, enum request_kind kind, struct program *p)
{
    struct request *r = mem_alloc(sizeof(*r));
    *r = (struct request){.kind = kind, .program = p, .stamp = locker_stamp(m->locker), .began_us = m->sim->now_us};
    DL_APPEND(m->requests, r);
    return r;
}

static void request_end(struct sim_mount *m, struct request *r, enum rgkv_err err, const struct kv_reply *reply)
{
    if (r->write)
        writes_ended(r->write, err);
    if (r->kind == REQUEST_READ && err == RGKV_FENCED)
        sessions_check_loss(m, 1u << r->file->dir | 1u << r->name.dir, r->file, r->began_us, "a read is FENCED");
    if (r->program)
        program_request_ended(r->program, r, err, reply);
    request_free(m, r);
}

static void submit(struct sim_mount *m, struct request *r, const struct kv_request *q, uint64_t timeout_us)
{
    uint64_t now_us = m->sim->now_us;
    struct client_request request = {.kind = CLIENT_KV, .tag = r, .kv = q};
    request.deadline_us = timeout_us ? now_us + timeout_us : 0;
    r->sent = true;
    client_submit(m->caller->client, &request, now_us);
    if (m->freeze_us)
        mount_later(m, 1, EVENT_FREEZE, 0, 0);
}

static struct request *submit_fenced(struct sim_mount *m, struct request *r, struct kv_request *q)
{
    enum rgkv_err err = locker_fence(m->locker, r->stamp, q->ino, q);
    if (err) {
        request_end(m, r, err, NULL);
        return NULL;
    }
    r->has_fence = q->fence.len;
    submit(m, r, q, m->timeout_us);
    return r;
}

static void address_by_number(struct kv_request *q, const struct file *f)
{
    q->flags = KV_IF_INO | (q->op == KV_GET ? KV_MUST_EXIST : 0);
    q->ino = f->ino;
}

struct request *mount_look_up(struct sim_mount *m, struct program *p, struct name name)
{
    char key[PATH_BYTES];
    struct request *r = request_new(m, REQUEST_LOOKUP, p);
    r->name = name;
    return submit_fenced(m, r, &(struct kv_request){.op = KV_STAT, .key = name_path(m->sim->locks, name, false, key)});
}

struct request *mount_read(struct sim_mount *m, struct program *p)
{
    char key[PATH_BYTES];
    struct request *r = request_new(m, REQUEST_READ, p);
    struct kv_request q = {.op = KV_GET,
                           .key = name_path(m->sim->locks, p->name, false, key),
                           .length = DATA_BYTES_MAX};
    r->name = p->name;
    r->file = p->file;
    r->cache_drops = p->file->caches[m->index].drops;
    address_by_number(&q, p->file);
    return submit_fenced(m, r, &q);
}

static struct request *write_send(struct sim_mount *m, struct request *r)
{
    static const enum kv_op ops[] = {
        [WRITE_SLOT] = KV_PATCH,    [WRITE_NEIGHBOUR] = KV_PUT,     [WRITE_PUBLISH] = KV_RENAME,
        [WRITE_MKDIR] = KV_MKDIR,   [WRITE_RENAME_DIR] = KV_RENAME, [WRITE_CREATE] = KV_PUT,
        [WRITE_RENAME] = KV_RENAME, [WRITE_LINK] = KV_HARD_LINK,    [WRITE_REMOVE] = KV_DELETE};
    const struct sim_locks *l = m->sim->locks;
    const struct change *c = &r->write->change;
    bool is_neighbour = c->kind == WRITE_NEIGHBOUR || c->kind == WRITE_PUBLISH;
    char from[PATH_BYTES], to[PATH_BYTES];
    uint8_t data[POSITIONS * SLOT_BYTES] = {0};
    struct kv_range slot = {c->position * SLOT_BYTES, SLOT_BYTES};
    struct kv_request q = {.op = ops[c->kind], .mode = 0755, .now_ns = write_time_ns(r->write)};
    q.key = name_path(l, c->kind == WRITE_SLOT ? r->name : c->to, is_neighbour, to);
    if (c->kind == WRITE_RENAME_DIR) {
        q.key = dir_path(l, c->to, from);
        q.key2 = dir_path(l, (struct name){.dir = c->to.dir, .dir_renames = c->to.dir_renames + 1}, to);
    } else if (q.op == KV_RENAME || q.op == KV_HARD_LINK) {
        q.key2 = q.key;
        q.key = name_path(l, c->from, is_neighbour, from);
    } else if (q.op == KV_MKDIR) {
        q.key = dir_path(l, (struct name){.dir = c->to.dir}, to);
    } else if (q.op == KV_PUT) {
        q.flags = c->kind == WRITE_CREATE ? KV_CREATE_ONLY : 0;
        q.data = bytes_of(data, sizeof(data));
    } else if (q.op == KV_PATCH) {
        address_by_number(&q, r->write->file);
        q.data = bytes_of(&r->write->serial, SLOT_BYTES);
        q.n_ranges = 1;
        q.ranges = &slot;
    }
    return submit_fenced(m, r, &q);
}

struct request *mount_write(struct sim_mount *m, struct program *p, struct write *w)
{
    struct request *r = request_new(m, REQUEST_WRITE, p);
    r->write = w;
    r->name = p->name;
    return write_send(m, r);
}

void mount_buffer(struct sim_mount *m, struct write *w, struct name name, uint64_t delay_us)
{
    struct request *r = request_new(m, REQUEST_WRITE, NULL);
    r->write = w;
    r->name = name;
    w->is_buffered = true;
    mount_later(m, delay_us, EVENT_BUFFER, (unsigned)w->serial, 0);
}

void mount_send_buffers(struct sim_mount *m)
{
    struct request *r, *next;
    DL_FOREACH_SAFE(m->requests, r, next)
        if (!r->sent)
            write_send(m, r);
}

void mount_end_locks_of(struct sim_mount *m, const struct sim_mount *other)
{
    struct buf data = {0};
    sim_trace(m->sim, "m%u: an operator ends the locks of m%u", m->index, other->index);
    lock_target_put(&data, &(struct lock_target){.client = client_id(other->caller->client)});
    for (uint32_t shard = 0; shard < m->sim->nshards; shard++)
        submit(m, request_new(m, REQUEST_END, NULL),
               &(struct kv_request){.op = KV_LOCK_END, .shard = shard, .data = buf_bytes(&data)}, 2 * SECOND_US);
    buf_release(&data);
}

/* ---- the locker's effects ---- */

/* A mount addresses directories by number, so it knows their shards also after they were renamed. */
static uint32_t shard_of_name(const struct sim *s, struct name name, bool is_neighbour)
{
    char path[PATH_BYTES];
    name.dir_renames = 0;
    return kv_key_shard(name_path(s->locks, name, is_neighbour, path), s->nshards);
}

static bool flush_awaits(const struct flush *f, const struct request *r)
{
    const struct write *w = r->write;
    if (r->kind == REQUEST_READ)
        return r->has_fence && r->file->ino == f->ino && flush_awaits_call(&f->scope, r->stamp, true);
    if (!w || !r->sent || w->serial > f->serial || r->stamp > f->scope.stamp)
        return false;
    const struct change *c = &w->change;
    const struct sim *s = w->mount->sim;
    bool is_neighbour = c->kind == WRITE_NEIGHBOUR || c->kind == WRITE_PUBLISH;
    bool has_source = c->kind == WRITE_PUBLISH || c->kind == WRITE_RENAME || c->kind == WRITE_LINK;
    bool of_holder = w->file && w->file->ino == f->ino;
    uint32_t shard = shard_of_name(s, c->to, is_neighbour);
    bool in_shard = shard == f->scope.shard || (c->kind == WRITE_SLOT && of_holder) ||
                    (has_source && shard_of_name(s, c->from, is_neighbour) == f->scope.shard);
    if (!w->is_buffered)
        return flush_awaits_call(&f->scope, r->stamp, in_shard);
    bool is_down = locker_group_is_down(w->mount->locker, shard);
    return flush_awaits_writes(&f->scope, (struct buffered_writes){in_shard, of_holder, is_down});
}

static void flush_begin(struct sim_mount *m, const struct locker_effect *e)
{
    struct flush *f = mem_alloc(sizeof(*f));
    struct request *r, *next;
    uint64_t ino = e->ino;
    *f = (struct flush){.id = e->id, .ino = ino, .scope = e->scope, .serial = m->sim->locks->n_writes};
    LL_APPEND(m->flushes, f);
    DL_FOREACH_SAFE(m->requests, r, next)
        if (!r->sent && (r->write->change.kind != WRITE_SLOT || r->write->file->ino == ino))
            write_send(m, r);
    DL_FOREACH(m->requests, r)
        if (flush_awaits(f, r) && r->write && r->write->change.kind == WRITE_RENAME)
            locker_flush_awaits_rename(m->locker, f->id, mount_clock_us(m));
}

static bool flush_is_over(const struct sim_mount *m, const struct flush *f)
{
    const struct request *r;
    DL_FOREACH(m->requests, r)
        if (flush_awaits(f, r))
            return false;
    return true;
}

static bool flush_end(struct sim_mount *m)
{
    struct flush *f = m->flushes;
    while (f && !flush_is_over(m, f))
        f = f->next;
    if (!f)
        return false;
    LL_DELETE(m->flushes, f);
    locker_flushed(m->locker, f->id, mount_clock_us(m));
    mem_free(f);
    return true;
}

static uint64_t oldest_stamp(const struct sim_mount *m)
{
    const struct request *r;
    DL_FOREACH(m->requests, r)
        if (r->kind != REQUEST_LOCKER && r->kind != REQUEST_END)
            return r->stamp;
    return locker_stamp(m->locker);
}

static void submit_for_locker(struct sim_mount *m, const struct locker_effect *e)
{
    struct request *r = request_new(m, REQUEST_LOCKER, NULL);
    r->locker_id = e->id;
    if (e->request->op == KV_LOCK_RENEW)
        buf_put(&r->renewals, e->request->data);
    else
        sim_trace(m->sim, "m%u: submits request %llu, operation %u", m->index, (unsigned long long)e->id,
                  e->request->op);
    submit(m, r, e->request, e->timeout_us);
}

static void locker_effect(struct sim_mount *m, const struct locker_effect *e)
{
    const struct file *f;
    switch (e->kind) {
    case LOCKER_DONE:
        program_call_ended(e->tag, &e->result);
        break;
    case LOCKER_SUBMIT:
        submit_for_locker(m, e);
        break;
    case LOCKER_FLUSH:
        flush_begin(m, e);
        break;
    case LOCKER_LOST:
        f = file_of(m->sim->locks, e->ino);
        sim_trace(m->sim, "m%u: has lost a lock on %llx", m->index, (unsigned long long)e->ino);
        sessions_check_loss(m, 1u << f->dir, f, m->sim->now_us, "a lock is reported as lost");
        m->sim->counts.lock_losses++;
        break;
    case LOCKER_DRAIN:
        locker_drained(m->locker, oldest_stamp(m));
        break;
    }
}

static void tick_later(struct sim_mount *m)
{
    uint64_t deadline_us = locker_deadline_us(m->locker), now_us = m->sim->now_us;
    if (deadline_us == UINT64_MAX)
        return;
    uint64_t at_us = MAX(deadline_us, mount_clock_us(m) + 500) - CLOCK_OFFSET_US;
    if (m->tick_at_us > now_us && m->tick_at_us <= at_us)
        return;
    m->tick_at_us = at_us;
    mount_later(m, at_us - now_us, EVENT_TICK, 0, 0);
}

bool mount_take_effects(struct sim_mount *m)
{
    struct locker_effect e;
    bool any = flush_end(m);
    for (; locker_next(m->locker, &e); any = true)
        locker_effect(m, &e);
    tick_later(m);
    return any;
}

/* ---- inputs ---- */

static void interrupt_calls(struct sim_mount *m, enum interrupt moment)
{
    for (struct program *p = m->programs; p < m->programs + PROGRAMS; p++)
        if (p->call.active && p->call.interrupt == moment)
            program_interrupt(p);
}

static void locker_request_ended(struct sim_mount *m, const struct request *r, const struct client_effect *e)
{
    if (r->renewals.len && !e->err)
        sessions_renewed(m, r, e->reply->data);
    if (!r->renewals.len)
        sim_trace(m->sim, "m%u: request %llu: %s", m->index, (unsigned long long)r->locker_id, rgkv_err_name(e->err));
    locker_replied(m->locker, r->locker_id, e, mount_clock_us(m));
    interrupt_calls(m, INTERRUPT_AFTER_STATUS);
}

void mount_effect(struct sim_mount *m, const struct client_effect *e)
{
    struct request *r = e->tag;
    if (e->kind == CLIENT_NOTICE) {
        interrupt_calls(m, INTERRUPT_BEFORE_STATUS);
        locker_notice(m->locker, e->statuses, mount_clock_us(m));
        interrupt_calls(m, INTERRUPT_AFTER_STATUS);
        return;
    }
    if (r->kind == REQUEST_LOCKER)
        locker_request_ended(m, r, e);
    if (r->has_fence)
        locker_fenced_done(m->locker, e, mount_clock_us(m));
    request_end(m, r, e->err, e->reply);
}

static void buffer_send(struct sim_mount *m, uint64_t serial)
{
    struct request *r;
    DL_FOREACH(m->requests, r)
        if (!r->sent && r->write->serial == serial)
            break;
    if (r)
        write_send(m, r);
}

void mount_event(struct sim_mount *m, const struct sim_event *e)
{
    if (e->replica == EVENT_BUFFER)
        buffer_send(m, e->from);
    else if (e->replica == EVENT_FREEZE && m->freeze_us)
        mount_freeze(m, m->freeze_us);
    else if (e->replica == EVENT_TICK && m->sim->now_us >= m->tick_at_us)
        locker_tick(m->locker, mount_clock_us(m));
    mount_drain(m);
}

/* ---- faults ---- */

void mount_freeze(struct sim_mount *m, uint64_t us)
{
    m->freeze_us = 0;
    outage_freeze(m->sim, m->caller, us);
}

bool mount_is_running(const struct sim_mount *m) { return outage_is_running(m->sim, m->caller); }

bool mount_is_healthy_since(const struct sim_mount *m, uint64_t us)
{
    return outage_is_over_since(m->caller, us) && m->sim->locks->healed_us <= us;
}
