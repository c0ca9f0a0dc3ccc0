/* Each caller has a top-level directory of its own, with some files in it, that it renames from one of its names to another. The names are in different
 * shards, so the directory's contents are mostly not where its name is. Nobody else touches them, so what is there is known exactly: while a rename is
 * under way the shard of the contents lists the directory once, under the old name or the new one; after one whose outcome is unknown a change of
 * the old name tells it for ever, as in values.c.
 *
 *     make, where is it? ─▶ a file more ─▶ rename, with looks beside ──▶ (unknown: probe) ─▶ list ─▶ the old name is free: it is used, and free again
 *       ▲                     ▲                                                                            │
 *       └── removed ──────────┴────────────────────────────────────────────────────────────────────────────┘ */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <stdlib.h>

#define SLOT_TOPS 1001u
#define SLOT_LOOK 1002u
#define FILES_MAX 6u

enum step {
    STEP_MAKE,
    STEP_WHERE,
    STEP_FILL,
    STEP_RENAME,
    STEP_PROBE,
    STEP_LIST,
    STEP_OLD_IS_FREE,
    STEP_USE_OLD,
    STEP_FREE_OLD,
    STEP_EMPTY,
    STEP_REMOVE
};

static unsigned entity(const struct sim_caller *c) { return SIM_MACHINES_MAX + c->index; }

static void later(struct sim *s, struct sim_caller *c, uint32_t slot, uint64_t us)
{
    sim_at(s, prng_below(&s->prng, us) + 1,
           (struct sim_event){.kind = SIM_CALLER_OP, .who = entity(c), .replica = slot});
}

static void step_later(struct sim *s, struct sim_caller *c, uint64_t us) { later(s, c, SLOT_TOPS, us); }

void tops_init(struct sim *s, struct sim_caller *c)
{
    c->tops.works = true;
    step_later(s, c, 2000000);
}

bool tops_event(const struct sim_event *e) { return e->replica == SLOT_TOPS || e->replica == SLOT_LOOK; }
bool tops_quiet(const struct sim_caller *c)
{
    return !c->tops.works || (!c->tops.op.busy && !c->tops.look.busy && c->tops.step <= STEP_FILL);
}

/* ---- asking ---- */

static void name_of(const struct sim_caller *c, unsigned name, char to[32])
{
    snprintf(to, 32, "%c%u", "wxyz"[name], c -> index);
}

static void ask(struct sim *s, struct sim_caller *c, struct sim_op *o, struct kv_request *q, uint64_t deadline_us)
{
    o->busy = o->of_tops = true;
    q->key = bytes_str(o->key);
    q->mode = 0755;
    struct client_request r = {.kind = CLIENT_KV, .deadline_us = deadline_us, .tag = o, .kv = q};
    o->id = client_submit(c->client, &r, s->now_us);
}

static void ask_name(struct sim *s, struct sim_caller *c, enum kv_op op, unsigned name)
{
    name_of(c, name, c->tops.op.key);
    ask(s, c, &c->tops.op, &(struct kv_request){.op = op, .set = op == KV_SETATTR ? KV_SET_MODE : 0}, 0);
}

static void ask_file(struct sim *s, struct sim_caller *c, enum kv_op op, unsigned file)
{
    char dir[32];
    name_of(c, c->tops.at, dir);
    snprintf(c->tops.op.key, sizeof c->tops.op.key, "%.20s/f%u", dir, file);
    ask(s, c, &c->tops.op, &(struct kv_request){.op = op}, 0);
}

static void ask_rename(struct sim *s, struct sim_caller *c)
{
    struct sim_tops *t = &c->tops;
    char to[32];
    t->to = t->back ? t->old : (t->at + 1 + (unsigned)prng_below(&s->prng, SIM_TOPS - 1)) % SIM_TOPS;
    t->back = false;
    name_of(c, t->at, t->op.key);
    name_of(c, t->to, to);
    uint64_t deadline = prng_chance(&s->prng, 1, 2) ? s->now_us + prng_between(&s->prng, 2000, 1500000) : 0;
    ask(s, c, &t->op, &(struct kv_request){.op = KV_RENAME, .key2 = bytes_str(to)}, deadline);
    later(s, c, SLOT_LOOK, 5000);
}

/* The names in the shard of the contents. */
static void ask_look(struct sim *s, struct sim_caller *c)
{
    struct kv_request q = {.op = KV_LIST, .shard = c->tops.home};
    if (!c->tops.op.busy || c->tops.look.busy || c->tops.step != STEP_RENAME)
        return;
    c->tops.look.key[0] = 0;
    ask(s, c, &c->tops.look, &q, 0);
}

/* ---- answers ---- */

static unsigned times_listed(const struct sim_caller *c, struct bytes page)
{
    struct reader r = reader_of(page);
    struct kv_dirent d;
    unsigned n = 0;
    while (kv_dirent_next(&r, &d))
        for (unsigned i = 0; i < SIM_TOPS; i++) {
            char name[32];
            name_of(c, i, name);
            n += bytes_eq(d.name, bytes_str(name));
        }
    return n;
}

static void looked(struct sim *s, struct sim_caller *c, const struct client_effect *e)
{
    unsigned n = e->err ? 1 : times_listed(c, e->reply->data);
    if (n != 1)
        sim_fail(s, "caller %u: its directory is listed %u times while it is renamed", c->index, n);
    later(s, c, SLOT_LOOK, 10000);
}

static void listed(struct sim *s, struct sim_caller *c, const struct client_effect *e)
{
    struct reader r = reader_of(e->err ? BYTES_EMPTY : e->reply->data);
    struct kv_dirent d;
    unsigned n = 0;
    if (e->err && e->err != RGKV_NOT_FOUND)
        return; /* once more */
    while (kv_dirent_next(&r, &d))
        n++;
    if (e->err || n != c->tops.files)
        sim_fail(s, "caller %u: %s holds %u files, it must be %u: %s", c->index, c->tops.op.key, n, c->tops.files,
                 rgkv_err_name(e->err));
    c->tops.step = STEP_OLD_IS_FREE;
}

static void has_gone(struct sim *s, struct sim_caller *c)
{
    struct sim_tops *t = &c->tops;
    t->old = t->at;
    t->at = t->to;
    t->back = prng_chance(&s->prng, 1, 3); /* at once: what is left of this rename is still under way */
    t->step = t->back ? STEP_RENAME : STEP_LIST;
    s->counts.tops++;
}

/* A later change refuses what comes late only once its floor has passed it: see values.c. */
static void fence(struct sim_caller *c)
{
    c->tops.step = STEP_PROBE;
    c->tops.fence_id = 0;
    for (unsigned i = 0; i < SIM_OPS_MAX; i++)
        if (c->ops[i].busy)
            c->tops.fence_id = MAX(c->tops.fence_id, c->ops[i].id);
    for (unsigned i = 0; i < SIM_VALUE_OPS; i++)
        if (c->values.ops[i].busy)
            c->tops.fence_id = MAX(c->tops.fence_id, c->values.ops[i].id);
}

static bool fence_passed(const struct sim_caller *c)
{
    bool passed = true;
    for (unsigned i = 0; i < SIM_OPS_MAX; i++)
        passed &= !c->ops[i].busy || c->ops[i].id > c->tops.fence_id;
    for (unsigned i = 0; i < SIM_VALUE_OPS; i++)
        passed &= !c->values.ops[i].busy || c->values.ops[i].id > c->tops.fence_id;
    return passed;
}

static void rename_ended(struct sim *s, struct sim_caller *c, enum rgkv_err err)
{
    if (err == RGKV_NOT_FOUND)
        sim_fail(s, "caller %u: %s, which it wants to rename, is not there", c->index, c->tops.op.key);
    if (err == RGKV_OK)
        has_gone(s, c);
    else if (err == RGKV_CROSS_SHARD)
        c->tops.step = STEP_FILL; /* the group does not have the format yet */
    else
        fence(c);
}

/* What must be free, and is used, and is free again: a wait for a pointer that does not go would end the run. */
static void old_name_seen(struct sim *s, struct sim_caller *c, enum rgkv_err err)
{
    if (err == RGKV_OK)
        sim_fail(s, "caller %u: %s is there though it was renamed", c->index, c->tops.op.key);
    if (err == RGKV_NOT_FOUND)
        c->tops.step = prng_chance(&s->prng, 1, 2)   ? STEP_USE_OLD
                       : prng_chance(&s->prng, 1, 6) ? STEP_EMPTY
                                                     : STEP_FILL;
}

static bool is_there(enum rgkv_err err) { return err == RGKV_OK || err == RGKV_EXISTS; }
static bool is_gone(enum rgkv_err err) { return err == RGKV_OK || err == RGKV_NOT_FOUND; }

static void ended(struct sim *s, struct sim_caller *c, const struct client_effect *e)
{
    struct sim_tops *t = &c->tops;
    enum rgkv_err err = e->err;
    switch ((enum step)t->step) {
    case STEP_MAKE:
        t->step = is_there(err) ? STEP_WHERE : STEP_MAKE;
        break;
    case STEP_WHERE:
        if (err == RGKV_NOT_FOUND)
            sim_fail(s, "caller %u: %s was made, and is not there", c->index, t->op.key);
        if (err)
            break;
        t->home = kv_key_shard(bytes_str(t->op.key), s->nshards);
        t->step = STEP_FILL;
        break;
    case STEP_FILL:
        t->files += err == RGKV_OK;
        t->step = err ? STEP_FILL : STEP_RENAME;
        break;
    case STEP_RENAME:
        rename_ended(s, c, err);
        break;
    case STEP_PROBE:
        if (err == RGKV_NOT_FOUND)
            has_gone(s, c);
        else if (err == RGKV_OK)
            t->step = STEP_RENAME;
        break;
    case STEP_LIST:
        listed(s, c, e);
        break;
    case STEP_OLD_IS_FREE:
        old_name_seen(s, c, err);
        break;
    case STEP_USE_OLD:
        t->step = is_there(err) ? STEP_FREE_OLD : STEP_USE_OLD;
        break;
    case STEP_FREE_OLD:
        t->step = is_gone(err) ? STEP_FILL : STEP_FREE_OLD;
        break;
    case STEP_EMPTY:
        t->files -= is_gone(err);
        t->step = t->files ? STEP_EMPTY : STEP_REMOVE;
        break;
    case STEP_REMOVE:
        if (err == RGKV_NOT_EMPTY)
            sim_fail(s, "caller %u: %s must be empty", c->index, t->op.key);
        t->step = is_gone(err) ? STEP_MAKE : STEP_REMOVE;
        break;
    }
}

void tops_done(struct sim *s, struct sim_caller *c, struct sim_op *o, const struct client_effect *e)
{
    sim_trace(s, "caller %u: step %u of its directory: %s %s", c->index, c->tops.step, o->key, rgkv_err_name(e->err));
    if (o == &c->tops.look) {
        looked(s, c, e);
        return;
    }
    ended(s, c, e);
    step_later(s, c, c->tops.step <= STEP_FILL ? 200000 : 20000);
}

/* ---- what comes next ---- */

void tops_step(struct sim *s, struct sim_caller *c, const struct sim_event *e)
{
    struct sim_tops *t = &c->tops;
    if (e->replica == SLOT_LOOK) {
        ask_look(s, c);
        return;
    }
    if (t->step <= STEP_FILL && c->idle)
        return;
    if ((t->step == STEP_PROBE && !fence_passed(c)) || t->look.busy) {
        step_later(s, c, 20000);
        return;
    }
    if (t->step == STEP_FILL && t->files == FILES_MAX)
        t->step = STEP_RENAME;
    switch ((enum step)t->step) {
    case STEP_MAKE:
        ask_name(s, c, KV_MKDIR, t->at);
        break;
    case STEP_WHERE:
        ask_name(s, c, KV_STAT, t->at);
        break;
    case STEP_FILL:
        ask_file(s, c, KV_PUT, t->files);
        break;
    case STEP_RENAME:
        ask_rename(s, c);
        break;
    case STEP_PROBE:
        ask_name(s, c, KV_SETATTR, t->at);
        break;
    case STEP_LIST:
        ask_name(s, c, KV_LIST, t->at);
        break;
    case STEP_OLD_IS_FREE:
        ask_name(s, c, KV_STAT, t->old);
        break;
    case STEP_USE_OLD:
        ask_name(s, c, KV_MKDIR, t->old);
        break;
    case STEP_FREE_OLD:
        ask_name(s, c, KV_RMDIR, t->old);
        break;
    case STEP_EMPTY:
        ask_file(s, c, KV_DELETE, t->files - 1);
        break;
    case STEP_REMOVE:
        ask_name(s, c, KV_RMDIR, t->at);
        break;
    }
}
