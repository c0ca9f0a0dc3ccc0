/* The clients without a volume mount. The intruder sends all kinds of changes, which succeed only between two owners.
 * The observer reads files, with a cache where the run has caches, and asks who the owner is. */
#include <stdio.h>

#include "kv/txn/txn.h"
#include "kv/volume/protocol.h"
#include "tests/sim/caching/caching.h"
#include "tests/sim/volumes/model.h"

#define TIMEOUT_US 500000u
#define OBSERVED_BYTES 300u
#define BORDER_FILE VOLUME_NAME "/f" /* It never has a second name, which would keep the volume from being taken. */
#define OUTSIDE_FILE "outside"

static struct bytes path_of(unsigned name)
{
    static const char *const paths[MODEL_NAMES] = {VOLUME_NAME "/a", VOLUME_NAME "/b", VOLUME_NAME "/c",
                                                   VOLUME_NAME "/d", VOLUME_NAME "/e", BORDER_FILE};
    return bytes_str(paths[name]);
}

static void begin(struct sim *s, struct other_client *o, const struct kv_request *q)
{
    o->tenure = s->volumes->tenure;
    o->floor = s->volumes->floor;
    call_begin(s, o->caller, &o->call, q, TIMEOUT_US);
}

/* ---- the intruder ---- */

static void put_txn(struct sim *s, struct buf *out)
{
    const struct bytes keys[] = {bytes_str(BORDER_FILE), bytes_str(OUTSIDE_FILE)};
    txn_caller_put(out, &(struct txn_caller){0});
    for (uint32_t i = 0, n = 1 + volumes_draw(s->volumes, 2); i < n; i++) {
        struct txn_line line = {.verb = TXN_PUT, .number = i + 1, .key = keys[i], .data = bytes_str("txn")};
        line.shard = kv_key_shard(line.key, s->nshards);
        txn_line_put(out, &line);
    }
}

static void cross_border(struct sim_volumes *z, struct kv_request *q)
{
    bool leaves = volumes_draw(z, 2);
    q->key = bytes_str(leaves ? BORDER_FILE : OUTSIDE_FILE);
    q->key2 = bytes_str(leaves ? OUTSIDE_FILE : BORDER_FILE);
}

/* A number reaches a file at any depth. */
static void use_number(struct sim_volumes *z, struct kv_request *q)
{
    const struct model_file *f = &z->store->files[volumes_draw(z, model_count(z->store, 0))];
    q->flags |= KV_IF_INO | (q->op == KV_PUT || q->op == KV_APPEND ? KV_MUST_EXIST : 0);
    q->ino = f->stat.ino;
}

static void intruder_step(struct sim *s, struct other_client *o)
{
    static const enum kv_op ops[] = {KV_PUT,    KV_APPEND, KV_PATCH,    KV_SETATTR,   KV_XATTR_SET, KV_XATTR_REMOVE,
                                     KV_DELETE, KV_MKDIR,  KV_RMDIR,    KV_SYMLINK,   KV_RENAME,    KV_RENAME,
                                     KV_RENAME, KV_TXN,    KV_EXCHANGE, KV_HARD_LINK, KV_TXN};
    static const struct kv_range range = {1, 4};
    struct sim_volumes *z = s->volumes;
    struct buf txn = {0};
    struct kv_request q = {.op = ops[volumes_draw(z, ARRAY_LEN(ops))], .mode = 0777, .now_ns = ++z->clock_ns};
    q.key = path_of(volumes_draw(z, OWNER_NAMES));
    q.flags = volumes_draw(z, 2) ? KV_KNOWS_VOLUMES : 0;
    if (q.op <= KV_PATCH || q.op == KV_SYMLINK || q.op == KV_XATTR_SET)
        q.data = bytes_str("mine");
    q.n_ranges = q.op == KV_PATCH;
    q.ranges = &range;
    q.set = q.op == KV_SETATTR ? KV_SET_MTIME : 0;
    if (kv_has_key2(&q))
        q.key2 = path_of(volumes_draw(z, OWNER_NAMES));
    if (q.op == KV_XATTR_SET || q.op == KV_XATTR_REMOVE)
        q.xattr_name = bytes_str(model_xattr_name(0));
    if (q.op == KV_RENAME && volumes_draw(z, 3))
        cross_border(z, &q);
    if (q.op != KV_HARD_LINK && kv_op_info(q.op)->ino != KV_INO_NO && volumes_draw(z, 2))
        use_number(z, &q);
    if (q.op == KV_TXN) {
        put_txn(s, &txn);
        q = (struct kv_request){.op = KV_TXN, .shard = z->shard, .data = buf_bytes(&txn), .now_ns = q.now_ns};
    }
    begin(s, o, &q);
    buf_release(&txn);
}

static void intruder_answered(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct sim_volumes *z = s->volumes;
    sim_trace(s, "volume: the intruder's %s: %s", kv_op_name(e->op), rgkv_err_name(e->err));
    bool is_idle_rename = kv_op_renames(e->op) && bytes_eq(e->request->key, e->request->key2);
    if (z->intruder.tenure != z->tenure || !z->owner)
        return;
    s->counts.foreign_refusals += e->err == RGKV_OWNED || e->err == RGKV_NOT_PERMITTED;
    if (!e->err && !is_idle_rename)
        sim_fail(s, "volume: another client's %s succeeds while the volume is owned", kv_op_name(e->op));
}

/* ---- the observer ---- */

struct kv_request observer_request(unsigned name)
{
    return (struct kv_request){.op = KV_GET, .key = path_of(name), .length = OBSERVED_BYTES};
}

uint64_t observer_hash(const struct kv_reply *r)
{
    const uint64_t fields[] = {r->attr.ino, r->attr.size, r->attr.mode, (uint64_t)r->attr.ctime_ns};
    if (r->err)
        return r->err == RGKV_NOT_FOUND || r->err == RGKV_IS_DIR ? r->err : 0;
    return hash64_seeded(r->data, hash64(bytes_of(fields, sizeof fields)));
}

static void check_file(struct sim *s, const struct other_client *o, const struct kv_reply *r)
{
    struct sim_volumes *z = s->volumes;
    uint64_t hash = observer_hash(r);
    unsigned at = o->floor;
    if (!hash)
        return;
    while (at < z->n_snapshots && z->snapshots[at].hashes[o->name] && z->snapshots[at].hashes[o->name] != hash)
        at++;
    if (at == z->n_snapshots)
        sim_fail(s, "volume: another client reads %s as it has not been since the last sync or read: %s, ctime %ld",
                 model_name(o->name), rgkv_err_name(r->err), r->attr.ctime_ns);
    z->floor = MAX(z->floor, at);
    s->counts.foreign_reads++;
}

static void check_entries(struct sim *s, struct bytes entries)
{
    struct sim_volumes *z = s->volumes;
    struct reader r = reader_of(entries);
    for (struct volume_entry e; volume_entry_next(&r, &e);)
        if (e.ino == z->dir && e.token != z->owner->token)
            sim_fail(s, "volume: operators see the token %lu, not %lu", e.token, z->owner->token);
}

static void observer_answered(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct sim_volumes *z = s->volumes;
    struct reader parts = reader_of(buf_bytes(&call->data));
    if (e->op == KV_GET && e->reply)
        check_file(s, &z->observer, e->reply);
    if (e->err || z->observer.tenure != z->tenure || !z->owner)
        return;
    if (e->op == KV_VOLUME_STAT)
        check_entries(s, parts.rest);
    for (struct volume_part p; e->op == KV_VOLUME_LIST && volume_part_next(&parts, &p);)
        check_entries(s, p.entries);
}

static void observer_step(struct sim *s, struct other_client *o)
{
    struct kv_request q = observer_request(o->name = volumes_draw(s->volumes, MODEL_NAMES));
    if (!volumes_draw(s->volumes, 16))
        q = (struct kv_request){.op = KV_VOLUME_STAT, .key = q.key};
    else if (!volumes_draw(s->volumes, 16))
        q = (struct kv_request){.op = KV_VOLUME_LIST, .shard = s->volumes->shard};
    begin(s, o, &q);
}

/* ---- all of them ---- */

void operator_take_away(struct volume_mount *m)
{
    struct other_client *o = &m->sim->volumes->admin;
    struct kv_request q = {.op = KV_VOLUME_END, .key = bytes_str(VOLUME_NAME), .flags = KV_IF_VERSION};
    q.version = m->token;
    if (!o->call.busy)
        begin(m->sim, o, &q);
}

void others_begin(struct sim *s)
{
    struct sim_volumes *z = s->volumes;
    z->intruder = (struct other_client){{.ended = intruder_answered}, call_caller_new(s, NULL)};
    z->observer = (struct other_client){{.ended = observer_answered}, call_caller_new(s, NULL)};
    z->admin.caller = call_caller_new(s, NULL);
    if (s->caches)
        caching_give_cache(s, z->observer.caller);
    volumes_later(s, z->admin.caller, EVENT_OTHERS, 0);
}

void others_step(struct sim *s)
{
    struct sim_volumes *z = s->volumes;
    bool acts = z->last_token && !z->paused;
    if (acts && !z->intruder.call.busy && !volumes_draw(z, 3))
        intruder_step(s, &z->intruder);
    if (acts && !z->observer.call.busy)
        observer_step(s, &z->observer);
    volumes_later(s, z->admin.caller, EVENT_OTHERS, 1 + volumes_draw(z, 40000));
}
