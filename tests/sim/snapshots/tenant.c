/* The tenant has one request in flight, without a deadline. Its changes may fail in any way: the checks do not predict
 * the tree, but compare each snapshot with a full copy that is made at the snapshot's barrier (copies.c). */
#include "tests/sim/snapshots/tenant.h"

#include <stdio.h>

#include "ctrl/snapshot/schedule.h"
#include "kv/snapshot/fs_snapshot.h"
#include "kv/usage/names.h"

#define PAUSE_US 60000u
#define WAIT_US 120000000u
#define CHANGES_MAX 12u
#define LARGE_BYTES 70000u /* A rollback clones such a file. */

static void submit(struct sim *s, struct client_request r, tenant_then *then)
{
    struct tenant *t = tenant_of(s);
    t->then = then;
    client_submit(t->caller->client, &r, s->now_us);
}

void tenant_ask(struct sim *s, struct kv_request q, tenant_then *then)
{
    q.now_ns = ++tenant_of(s)->clock_ns;
    submit(s, (struct client_request){.kind = CLIENT_KV, .kv = &q}, then);
}

static void done(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    tenant_then *then = t->then;
    if (s->failed)
        return;
    if (e->tag) {
        rollback_replied(s, e);
        return;
    }
    const char *op = kv_op_name(e->op);
    sim_trace(s, "tenant: %s: %s %s", op ? op : "controller", rgkv_err_name(e->err), e->why);
    t->then = NULL;
    then(s, e);
}

/* The event belongs to the tenant's caller, because an event of a machine is deferred while that machine is paused. */
void tenant_later(struct sim *s, uint64_t delay_us)
{
    unsigned who = SIM_MACHINES_MAX + tenant_of(s)->caller->index;
    sim_at(s, delay_us, (struct sim_event){.kind = SIM_SNAPSHOTS, .who = who, .replica = ACTOR_TENANT});
}

void tenant_pause(struct sim *s, const struct client_effect *unused)
{
    struct tenant *t = tenant_of(s);
    uint64_t delay_us = 1 + (t->changes ? 0 : tenant_draw(t, PAUSE_US));
    t->due_us = s->now_us + delay_us;
    tenant_later(s, delay_us);
}

/* ---- the directory ---- */

static void made(struct sim *s, const struct client_effect *e)
{
    if (!e->err)
        tenant_of(s)->ino = e->reply->attr.ino;
    tenant_pause(s, e);
}

static void renamed(struct sim *s, const struct client_effect *e)
{
    tenant_of(s)->at ^= !e->err;
    tenant_pause(s, e);
}

/* The last four paths are for directories, and the others for files. One draw in 12 ignores that, to mix the types. */
static void draw_path(struct tenant *t, bool of_directory, char path[static 32])
{
    static const char *const below[] = {"a", "b", "c", "d/a", "d/b", "e/a", "d/e/a", "d", "e", "d/e", "e/d"};
    unsigned i = !tenant_draw(t, 12) ? tenant_draw(t, 11) : of_directory ? 7 + tenant_draw(t, 4) : tenant_draw(t, 7);
    snprintf(path, 32, "%s/%s", t->names[t->at], below[i]);
}

static void change(struct sim *s)
{
    static const enum kv_op ops[] = {KV_PUT,   KV_MKDIR,   KV_APPEND,    KV_PUT,       KV_RENAME,       KV_DELETE,
                                     KV_RMDIR, KV_SYMLINK, KV_HARD_LINK, KV_XATTR_SET, KV_XATTR_REMOVE, KV_SETATTR};
    static uint8_t data[LARGE_BYTES];
    struct tenant *t = tenant_of(s);
    char path[32], other[32];
    struct kv_request q = {.op = ops[tenant_draw(t, ARRAY_LEN(ops))]};
    bool of_directory = q.op == KV_MKDIR || q.op == KV_RMDIR || (q.op == KV_RENAME && !tenant_draw(t, 3));
    draw_path(t, of_directory, path);
    draw_path(t, of_directory, other);
    q.key = bytes_str(path);
    size_t len = q.op == KV_PUT && !tenant_draw(t, 12) ? LARGE_BYTES : 1 + tenant_draw(t, 200);
    memset(data, 'a' + (int)tenant_draw(t, 26), len);
    if (q.op == KV_PUT || q.op == KV_APPEND || q.op == KV_SYMLINK || q.op == KV_XATTR_SET)
        q.data = bytes_of(data, len);
    if (q.op == KV_RENAME || q.op == KV_HARD_LINK)
        q.key2 = bytes_str(other);
    if (q.op == KV_XATTR_SET || q.op == KV_XATTR_REMOVE)
        q.xattr_name = bytes_str(tenant_draw(t, 2) ? "user.a" : "user.b");
    q.set = q.op == KV_SETATTR ? KV_SET_MODE | KV_SET_UID : 0;
    q.mode = q.op == KV_SYMLINK ? 0777 : 0700 + tenant_draw(t, 0100);
    q.uid = tenant_draw(t, 3);
    t->changes--;
    tenant_ask(s, q, tenant_pause);
}

static void switch_schedule(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    const char *value = tenant_draw(t, 4) ? USAGE_SNAPSHOTS_OFF : USAGE_SNAPSHOTS_ON;
    const struct kv_request q = {.op = KV_XATTR_SET,
                                 .key = bytes_str(t->names[t->at]),
                                 .xattr_name = bytes_str(USAGE_SNAPSHOTS_XATTR),
                                 .data = bytes_str(value)};
    tenant_ask(s, q, tenant_pause);
}

static void set_schedule(struct sim *s)
{
    struct ctrl_command c = {.op = CTRL_SNAPSHOT_SCHEDULE};
    enum rgkv_err err = fs_schedule_parse(bytes_str("every 1s keep 3"), &c.snapshot.schedule, &(struct buf){0});
    ASSERT(!err);
    submit(s, (struct client_request){.kind = CLIENT_ADMIN, .admin = &c}, tenant_pause);
}

/* ---- the list ---- */

uint64_t tenant_id_of(const struct tenant *t, unsigned name)
{
    for (const struct fs_snapshot *l = t->listed; l < t->listed + t->n_listed; l++)
        if (l->scope.ino && l->name[1] == (char)('0' + name))
            return l->id;
    return 0;
}

static void listed(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    struct reader r = reader_of(e->text);
    t->n_listed = 0;
    for (struct fs_snapshot_entry entry; t->n_listed < TENANT_LISTED_MAX && fs_snapshot_list_next(&r, &entry);) {
        const struct fs_snapshot_scope *scope = &entry.snapshot.scope;
        if (scope->ino && (scope->ino != t->ino || scope->shard != t->shard))
            sim_fail(s, "snapshot %lu has a scope that nobody has asked for", entry.snapshot.id);
        t->listed[t->n_listed++] = entry.snapshot;
    }
    if (e->err || !r.ok || r.rest.len)
        sim_fail(s, "the list of all snapshots cannot be read, or is too long: %s", rgkv_err_name(e->err));
    for (unsigned i = 0; i < TENANT_SNAPSHOTS; i++)
        if (t->exists[i] != (tenant_id_of(t, i) != 0))
            sim_fail(s, "the tenant's snapshot s%u %s", i, t->exists[i] ? "is not listed" : "is listed, but is gone");
    t->listed_then(s, e);
}

static void list(struct sim *s, tenant_then *then)
{
    tenant_of(s)->listed_then = then;
    submit(s, (struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_ALL_SNAPSHOTS}, listed);
}

/* ---- takes and drops ---- */

static void command(struct sim *s, enum ctrl_op op, tenant_then *then)
{
    struct tenant *t = tenant_of(s);
    struct ctrl_command c = {.op = op, .snapshot.scope = {.ino = t->ino, .shard = t->shard}};
    snprintf(c.snapshot.name, sizeof(c.snapshot.name), "s%u", t->name);
    snprintf(c.snapshot.scope.directory, sizeof(c.snapshot.scope.directory), "%s", t->names[t->at]);
    submit(s, (struct client_request){.kind = CLIENT_ADMIN, .admin = &c}, then);
}

static void taken(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    if (e->err && e->err != RGKV_NO_SPACE && e->err != RGKV_FULL && e->err != RGKV_NO_GROUP)
        sim_fail(s, "the take of the tenant's snapshot ends with %s: %s", rgkv_err_name(e->err), e->why);
    t->exists[t->name] = !e->err;
    s->counts.scoped_snapshots += !e->err;
    if (e->err)
        tenant_pause(s, e);
    else
        list(s, t->listed_then);
}

static void dropped(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    if (e->err && e->err != RGKV_NO_SPACE)
        sim_fail(s, "the drop of the tenant's snapshot ends with %s: %s", rgkv_err_name(e->err), e->why);
    if (!e->err) {
        t->dropped = tenant_id_of(t, t->name);
        t->exists[t->name] = false;
    }
    if (e->err || !t->listed_then)
        tenant_pause(s, e);
    else
        command(s, CTRL_SNAPSHOT_TAKE, taken);
}

/* If `then` is NULL, an existing snapshot is only dropped. tenant_end() relies on that. */
void tenant_take(struct sim *s, unsigned name, tenant_then *then)
{
    struct tenant *t = tenant_of(s);
    t->name = name;
    t->listed_then = then;
    command(s, t->exists[name] ? CTRL_SNAPSHOT_DROP : CTRL_SNAPSHOT_TAKE, t->exists[name] ? dropped : taken);
}

/* ---- reads ---- */

static void other_shard_read(struct sim *s, const struct client_effect *e)
{
    if (e->err != RGKV_STALE)
        sim_fail(s, "shard %u has the tenant's snapshot: %s", e->shard, rgkv_err_name(e->err));
    tenant_pause(s, e);
}

static bool is_own(const struct tenant *t, uint64_t id)
{
    for (unsigned i = 0; i < TENANT_SNAPSHOTS; i++)
        if (t->exists[i] && tenant_id_of(t, i) == id)
            return true;
    return false;
}

/* A group drops a snapshot a moment after the controller. So the read of a dropped snapshot may give STALE, or still
 * the unchanged content. */
static void directory_read(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    const struct shard_copy *copy = copies_find(s, t->reading, t->shard);
    bool own = is_own(t, t->reading), has = copy && copy->directory.name[0] && !copy->is_left_out;
    if (e->err == RGKV_STALE ? own : e->err != (has ? RGKV_OK : RGKV_NOT_FOUND))
        sim_fail(s, "the tenant's directory in snapshot %lu gives %s", t->reading, rgkv_err_name(e->err));
    if (e->err != RGKV_STALE)
        copies_compare(s, t->reading, t->shard);
    s->counts.dropped_reads += e->err == RGKV_STALE;
    const struct kv_request other = {.op = KV_LIST, .fs_snapshot = t->reading, .shard = (t->shard + 1) % s->nshards};
    if (own && other.shard != t->shard)
        tenant_ask(s, other, other_shard_read);
    else
        tenant_pause(s, e);
}

static void read_directory(struct sim *s, uint64_t id)
{
    struct tenant *t = tenant_of(s);
    const struct shard_copy *copy = copies_find(s, id, t->shard);
    const char *name = copy && copy->directory.name[0] ? copy->directory.name : t->names[0];
    t->reading = id;
    tenant_ask(s, (struct kv_request){.op = KV_LIST, .key = bytes_str(name), .fs_snapshot = id, .shard = t->shard},
               directory_read);
}

static void read_any(struct sim *s, const struct client_effect *e)
{
    struct tenant *t = tenant_of(s);
    unsigned i = tenant_draw(t, t->n_listed + 1);
    uint64_t id = i < t->n_listed ? t->listed[i].id : t->dropped;
    if (id)
        read_directory(s, id);
    else
        tenant_pause(s, e);
}

/* ---- steps ---- */

static void begin_something(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    struct kv_request q = {.key = bytes_str(t->neighbour), .mode = 0644};
    unsigned choice = tenant_draw(t, 20);
    if (choice < 6) {
        t->changes = 1 + tenant_draw(t, CHANGES_MAX);
        change(s);
    } else if (choice < 8) {
        tenant_take(s, 1 + tenant_draw(t, TENANT_SNAPSHOTS - 1), tenant_pause);
    } else if (choice < 9) {
        set_schedule(s);
    } else if (choice < 11) {
        switch_schedule(s);
    } else if (choice < 12) {
        q = (struct kv_request){.op = KV_RENAME,
                                .key = bytes_str(t->names[t->at]),
                                .key2 = bytes_str(t->names[!t->at])};
        tenant_ask(s, q, renamed);
    } else if (choice < 13 && t->has_neighbours) {
        q.op = tenant_draw(t, 3) ? KV_DELETE : KV_PUT;
        tenant_ask(s, q, tenant_pause);
    } else if (choice < 17) {
        list(s, read_any);
    } else {
        rollback_begin(s);
    }
}

static void step(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    if (t->rollback.undo)
        rollback_go_on(s);
    else if (t->changes)
        change(s);
    else if (t->until_us ? s->now_us >= t->until_us : t->caller->idle)
        t->is_idle = true;
    else if (!t->ino)
        tenant_ask(s, (struct kv_request){.op = KV_MKDIR, .key = bytes_str(t->names[0]), .mode = 0755}, made);
    else
        begin_something(s);
}

void tenant_event(struct sim *s, const struct sim_event *e)
{
    struct tenant *t = tenant_of(s);
    if (t->rollback.volume) {
        rollback_pump(s);
    } else if (e->at_us == t->due_us) {
        t->due_us = 0;
        step(s);
    }
    caller_drain(s, t->caller);
}

/* ---- a run ---- */

static void name_in_shard(const struct sim *s, const char *stem, uint32_t shard, char name[static FILE_NAME_BYTES])
{
    unsigned n = 0;
    do
        snprintf(name, FILE_NAME_BYTES, "%s%u", stem, n++);
    while (kv_key_shard(bytes_str(name), s->nshards) != shard);
}

void tenant_begin(struct sim *s, uint32_t shard, bool has_neighbours)
{
    struct tenant *t = s->snapshots->tenant = mem_alloc(sizeof *t);
    *t = (struct tenant){.prng = sim_stream(s, "tenant", 0),
                         .caller = caller_add(s),
                         .shard = shard,
                         .has_neighbours = has_neighbours};
    t->caller->on_done = done;
    name_in_shard(s, "cam", shard, t->names[0]);
    name_in_shard(s, "moved", tenant_draw(t, s->nshards), t->names[1]);
    name_in_shard(s, "beside", shard, t->neighbour);
    tenant_pause(s, NULL);
}

static bool is_idle(struct sim *s) { return tenant_of(s)->is_idle; }

static void await(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    t->is_idle = false;
    caller_drain(s, t->caller);
    if (!s->failed && !sim_until(s, t->until_us + WAIT_US, is_idle) && !is_idle(s))
        sim_fail(s, "the tenant does not finish its %s", t->rollback.undo ? "rollback" : "request");
}

void tenant_run(struct sim *s, uint64_t us)
{
    struct tenant *t = tenant_of(s);
    t->until_us = s->now_us + us;
    if (t->is_idle)
        tenant_pause(s, NULL);
    await(s);
}

void tenant_end(struct sim *s)
{
    struct tenant *t = tenant_of(s);
    t->until_us = s->now_us;
    for (unsigned i = 0; i < TENANT_SNAPSHOTS && !s->failed; i++) {
        if (!t->exists[i])
            continue;
        read_directory(s, tenant_id_of(t, i));
        await(s);
        tenant_take(s, i, NULL);
        await(s);
    }
}

void tenant_free(struct tenant *t)
{
    if (t)
        rollback_release(&t->rollback);
    mem_free(t);
}
