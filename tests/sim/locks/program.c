/* The calls of a program, which has one open file and does one thing at a time. */
#include "tests/sim/locks/model.h"

#include <errno.h>
#include <stdio.h>

#define TRACE(p, format, ...) sim_trace((p)->mount->sim, "m%u.%u: " format, (p)->mount->index, (p)->index, __VA_ARGS__)

struct bytes dir_path(const struct sim_locks *l, struct name name, char to[PATH_BYTES])
{
    snprintf(to, PATH_BYTES, name.dir_renames ? "%.8s-%u" : "%.8s", l->dir_names[name.dir], name.dir_renames);
    return bytes_str(to);
}

struct bytes name_path(const struct sim_locks *l, struct name name, bool is_neighbour, char to[PATH_BYTES])
{
    size_t len = dir_path(l, name, to).len;
    snprintf(to + len, PATH_BYTES - len, "%c%c%u", name.dir == DIR_ROOT ? '.' : '/', is_neighbour ? 'n' : 'f',
             name.number);
    return bytes_str(to);
}

bool program_is_busy(const struct program *p) { return p->call.active || p->request; }

bool program_holds(const struct program *p)
{
    for (unsigned i = 0; i < POSITIONS; i++)
        if (p->holds[i].type)
            return true;
    return false;
}

/* ---- requests ---- */

void program_open(struct program *p, struct name name)
{
    ASSERT(!p->file && !program_is_busy(p));
    p->name = name;
    p->name.dir_renames = p->mount->sim->locks->dir_renames[name.dir];
    p->request = mount_look_up(p->mount, p, p->name);
}

static void opened(struct program *p, uint64_t ino)
{
    struct sim_locks *l = p->mount->sim->locks;
    char path[PATH_BYTES];
    p->file = file_of(l, ino);
    p->owner = ++l->owners;
    ASSERT(p->file);
    name_path(l, p->name, false, path);
    TRACE(p, "opens %s, %llx", path, (unsigned long long)ino);
}

void program_read(struct program *p)
{
    if (!p->file->caches[p->mount->index].valid) {
        p->request = mount_read(p->mount, p);
        return;
    }
    p->err = RGKV_OK;
    writes_check_read(p, p->file->caches[p->mount->index].serials);
    workload_step_later(p);
}

static void read_ended(struct program *p, const struct request *r, struct bytes data)
{
    __auto_type cache = &p->file->caches[p->mount->index];
    uint64_t serials[POSITIONS];
    ASSERT(data.len == sizeof(serials));
    memcpy(serials, data.data, sizeof(serials));
    writes_check_read(p, serials);
    if (cache->drops != r->cache_drops)
        return;
    cache->valid = true;
    memcpy(cache->serials, serials, sizeof(serials));
}

const struct write *program_write(struct program *p, struct change change, uint64_t delay_us)
{
    static const char *const kinds[] = {"slot",   "neighbour", "publish", "mkdir", "rename directory",
                                        "create", "rename",    "link",    "remove"};
    struct write *w = writes_accept(p, change);
    TRACE(p, "write %llu: %s %u, %u/%u to %u/%u%s", (unsigned long long)w->serial, kinds[change.kind], change.position,
          change.from.dir, change.from.number, change.to.dir, change.to.number, delay_us ? ", buffered" : "");
    if (delay_us) {
        mount_buffer(p->mount, w, p->name, delay_us);
        workload_step_later(p);
    } else {
        p->request = mount_write(p->mount, p, w);
    }
    return w;
}

void program_request_ended(struct program *p, const struct request *r, enum rgkv_err err, const struct kv_reply *reply)
{
    p->request = NULL;
    p->err = err;
    if (r->kind == REQUEST_LOOKUP && err == RGKV_NOT_FOUND) {
        program_write(p, (struct change){.kind = WRITE_CREATE, .to = p->name}, 0);
        return;
    }
    if (!err && (r->kind == REQUEST_LOOKUP || (r->write && r->write->change.kind == WRITE_CREATE)))
        opened(p, reply->attr.ino);
    if (!err && r->kind == REQUEST_READ)
        read_ended(p, r, reply->data);
    workload_step_later(p);
}

/* ---- locks ---- */

static struct lock_range range_of(struct span span)
{
    if (span.first == POSITION_FLOCK)
        return (struct lock_range){LOCK_FLOCK, LOCK_FLOCK, span.type};
    ASSERT(span.last < POSITION_FLOCK);
    uint64_t last = span.last == POSITION_FLOCK - 1 ? LOCK_BYTE_LAST : (span.last + 1) * SLOT_BYTES - 1;
    return (struct lock_range){span.first * SLOT_BYTES, last, span.type};
}

static struct lock_file file_id(const struct program *p) { return (struct lock_file){.id = p->file->ino}; }

void program_submit_call(struct program *p)
{
    struct sim_mount *m = p->mount;
    struct lock_result result;
    char key[PATH_BYTES];
    struct lock_call call = {
        .kind = p->call.kind,
        .file = file_id(p),
        .key = name_path(m->sim->locks, p->name, false, key),
        .mapped = p->mapped,
        .removed_here = p->file->remover == m,
        .want = {.range = range_of(p->call.span), .owner = p->owner, .handle = p->owner, .pid = p->index},
        .tag = p};
    p->call.id = locker_call(m->locker, &call, mount_clock_us(m), &result);
    if (!p->call.id)
        program_call_ended(p, &result);
}

void program_call(struct program *p, enum lock_call_kind kind, struct span span)
{
    static const char *const kinds[] = {"tries", "waits for", "tests", "maps"};
    struct sim_mount *m = p->mount;
    TRACE(p, "%s %u..%u of %llx, type %u%s", kinds[kind], span.first, span.last, (unsigned long long)p->file->ino,
          span.type, p->mapped ? ", mapped" : "");
    p->call = (struct call){
        .active = true, .kind = kind, .span = span, .began_us = m->sim->now_us, .n_renames = p->file->n_renames};
    /* flock(2) releases a lock of another type first. */
    if (span.first == POSITION_FLOCK && kind != LOCK_CALL_TEST && p->holds[POSITION_FLOCK].type != span.type)
        calls_unlock(p, (struct span){POSITION_FLOCK, POSITION_FLOCK, LOCK_NONE});
    program_submit_call(p);
}

void program_call_ended(struct program *p, const struct lock_result *r)
{
    __auto_type cache = &p->file->caches[p->mount->index];
    ASSERT(p->call.active);
    TRACE(p, "%s%s", r->err ? strerror(r->err) : "done", r->from_cluster ? ", from the cluster" : "");
    p->call.active = false;
    p->call_err = r->err;
    if (r->from_cluster) {
        cache->valid = false;
        cache->drops++;
    }
    calls_ended(p, r);
    workload_step_later(p);
}

void program_interrupt(struct program *p)
{
    p->call.interrupt = INTERRUPT_NEVER;
    if (!locker_cancel(p->mount->locker, p->call.id, mount_clock_us(p->mount)))
        return;
    TRACE(p, "%s", "is interrupted");
    p->call.active = false;
    p->call_err = EINTR;
    calls_ended(p, NULL);
    workload_step_later(p);
}

void program_exit(struct program *p)
{
    struct sim_mount *m = p->mount;
    if (p->call.active)
        program_interrupt(p);
    ASSERT(!p->call.active); /* No effect of the locker is pending between events. */
    if (p->request)
        p->request->program = NULL;
    p->request = NULL;
    if (p->file) {
        TRACE(p, "%s", "exits");
        calls_unlock(p, (struct span){0, POSITIONS - 1, LOCK_NONE});
        locker_closed(m->locker, file_id(p), p->owner, mount_clock_us(m));
        locker_released(m->locker, file_id(p), p->owner, mount_clock_us(m));
    }
    p->file = NULL;
    p->mapped = false;
    workload_step_later(p);
}
