/* Renames of top-level directories. Each caller has one directory with a few files, and renames it among its own names.
 * The names hash to different shards, so the contents are mostly in another shard than the name.
 *
 * No other caller uses these names, so the model is exact. During a rename the shard of the contents must list the
 * directory exactly once, under the old name or the new one. After a rename with an unknown outcome, a write to the old
 * name decides the outcome for good, as in values.c.
 *
 *     mkdir, stat ──▶ add a file ──▶ rename, while listing ──▶ (unknown outcome: probe) ──▶ list the files
 *       ▲               ▲                                                                     │
 *       └── remove ─────┴────────────── use the old name and free it again ◀──────────────────┘ */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <stdlib.h>

#define SLOT_STEP 1001u
#define SLOT_LISTING 1002u
#define FILES_MAX 6u

enum step {
    STEP_MAKE,
    STEP_STAT,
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
    sim_at(s, prng_below(&s->streams.top_dirs, us) + 1,
           (struct sim_event){.kind = SIM_CALLER_OP, .who = entity(c), .replica = slot});
}

static void step_later(struct sim *s, struct sim_caller *c, uint64_t us) { later(s, c, SLOT_STEP, us); }

void top_dirs_init(struct sim *s, struct sim_caller *c)
{
    c->top_dir.works = true;
    step_later(s, c, 2000000);
}

bool top_dirs_event(const struct sim_event *e) { return e->replica == SLOT_STEP || e->replica == SLOT_LISTING; }
bool top_dirs_quiet(const struct sim_caller *c)
{
    return !c->top_dir.works || (!c->top_dir.op.busy && !c->top_dir.listing.busy && c->top_dir.step <= STEP_FILL);
}

/* ---- requests ---- */

static void name_of(const struct sim_caller *c, unsigned name, char to[32])
{
    static const char letters[SIM_TOP_DIR_NAMES + 1] = "wxyz";
    snprintf(to, 32, "%c%u", letters[name], c->index);
}

static void submit(struct sim *s, struct sim_caller *c, struct sim_op *o, struct kv_request *q, uint64_t deadline_us)
{
    o->busy = o->of_top_dirs = true;
    q->key = bytes_str(o->key);
    q->mode = 0755;
    struct client_request r = {.kind = CLIENT_KV, .deadline_us = deadline_us, .tag = o, .kv = q};
    o->id = client_submit(c->client, &r, s->now_us);
}

static void submit_name(struct sim *s, struct sim_caller *c, enum kv_op op, unsigned name)
{
    name_of(c, name, c->top_dir.op.key);
    submit(s, c, &c->top_dir.op, &(struct kv_request){.op = op, .set = op == KV_SETATTR ? KV_SET_MODE : 0}, 0);
}

static void submit_file(struct sim *s, struct sim_caller *c, enum kv_op op, unsigned file)
{
    char dir[32];
    name_of(c, c->top_dir.at, dir);
    snprintf(c->top_dir.op.key, sizeof c->top_dir.op.key, "%.20s/f%u", dir, file);
    submit(s, c, &c->top_dir.op, &(struct kv_request){.op = op}, 0);
}

static void submit_rename(struct sim *s, struct sim_caller *c)
{
    struct sim_top_dir *t = &c->top_dir;
    char to[32];
    t->to = t->back
                ? t->old
                : (t->at + 1 + (unsigned)prng_below(&s->streams.top_dirs, SIM_TOP_DIR_NAMES - 1)) % SIM_TOP_DIR_NAMES;
    t->back = false;
    name_of(c, t->at, t->op.key);
    name_of(c, t->to, to);
    uint64_t deadline =
        prng_chance(&s->streams.top_dirs, 1, 2) ? s->now_us + prng_between(&s->streams.top_dirs, 2000, 1500000) : 0;
    submit(s, c, &t->op, &(struct kv_request){.op = KV_RENAME, .key2 = bytes_str(to)}, deadline);
    later(s, c, SLOT_LISTING, 5000);
}

/* Lists the top-level names in the shard of the contents. */
static void submit_listing(struct sim *s, struct sim_caller *c)
{
    struct kv_request q = {.op = KV_LIST, .shard = c->top_dir.content_shard};
    if (!c->top_dir.op.busy || c->top_dir.listing.busy || c->top_dir.step != STEP_RENAME)
        return;
    c->top_dir.listing.key[0] = 0;
    submit(s, c, &c->top_dir.listing, &q, 0);
}

/* ---- replies ---- */

static unsigned times_listed(const struct sim_caller *c, struct bytes page)
{
    struct reader r = reader_of(page);
    struct kv_dirent d;
    unsigned n = 0;
    while (kv_dirent_next(&r, &d))
        for (unsigned i = 0; i < SIM_TOP_DIR_NAMES; i++) {
            char name[32];
            name_of(c, i, name);
            n += bytes_eq(d.name, bytes_str(name));
        }
    return n;
}

static void root_listed(struct sim *s, struct sim_caller *c, const struct client_effect *e)
{
    unsigned n = e->err ? 1 : times_listed(c, e->reply->data);
    if (n != 1)
        sim_fail(s, "caller %u: its directory is listed %u times while it is renamed", c->index, n);
    later(s, c, SLOT_LISTING, 10000);
}

static void files_listed(struct sim *s, struct sim_caller *c, const struct client_effect *e)
{
    struct reader r = reader_of(e->err ? BYTES_EMPTY : e->reply->data);
    struct kv_dirent d;
    unsigned n = 0;
    if (e->err && e->err != RGKV_NOT_FOUND)
        return; /* The step is repeated. */
    while (kv_dirent_next(&r, &d))
        n++;
    if (e->err || n != c->top_dir.files)
        sim_fail(s, "caller %u: %s holds %u files, it must be %u: %s", c->index, c->top_dir.op.key, n, c->top_dir.files,
                 rgkv_err_name(e->err));
    c->top_dir.step = STEP_OLD_IS_FREE;
}

static void rename_succeeded(struct sim *s, struct sim_caller *c)
{
    struct sim_top_dir *t = &c->top_dir;
    t->old = t->at;
    t->at = t->to;
    t->back =
        prng_chance(&s->streams.top_dirs, 1, 3); /* An immediate rename back races with the removal of the redirect. */
    t->step = t->back ? STEP_RENAME : STEP_LIST;
    s->counts.top_dir_renames++;
}

/* The probe rules out a late copy of the rename only if its session floor is above the rename. So it waits for the
 * caller's older requests (see values.c). */
static void fence(struct sim_caller *c)
{
    c->top_dir.step = STEP_PROBE;
    c->top_dir.fence_id = 0;
    for (unsigned i = 0; i < SIM_OPS_MAX; i++)
        if (c->ops[i].busy)
            c->top_dir.fence_id = MAX(c->top_dir.fence_id, c->ops[i].id);
    for (unsigned i = 0; i < SIM_VALUE_OPS; i++)
        if (c->values.ops[i].busy)
            c->top_dir.fence_id = MAX(c->top_dir.fence_id, c->values.ops[i].id);
}

static bool fence_passed(const struct sim_caller *c)
{
    bool passed = true;
    for (unsigned i = 0; i < SIM_OPS_MAX; i++)
        passed &= !c->ops[i].busy || c->ops[i].id > c->top_dir.fence_id;
    for (unsigned i = 0; i < SIM_VALUE_OPS; i++)
        passed &= !c->values.ops[i].busy || c->values.ops[i].id > c->top_dir.fence_id;
    return passed;
}

static void rename_ended(struct sim *s, struct sim_caller *c, enum rgkv_err err)
{
    if (err == RGKV_NOT_FOUND)
        sim_fail(s, "caller %u: %s, which it wants to rename, is not there", c->index, c->top_dir.op.key);
    if (err == RGKV_OK)
        rename_succeeded(s, c);
    else if (err == RGKV_CROSS_SHARD)
        sim_fail(s, "caller %u: the rename of %s to another shard is refused", c->index, c->top_dir.op.key);
    else
        fence(c);
}

/* The old name must be free. If its redirect were never removed, the next request would wait until the run fails. */
static void old_name_seen(struct sim *s, struct sim_caller *c, enum rgkv_err err)
{
    if (err == RGKV_OK)
        sim_fail(s, "caller %u: %s is there though it was renamed", c->index, c->top_dir.op.key);
    if (err == RGKV_NOT_FOUND)
        c->top_dir.step = prng_chance(&s->streams.top_dirs, 1, 2)   ? STEP_USE_OLD
                          : prng_chance(&s->streams.top_dirs, 1, 6) ? STEP_EMPTY
                                                                    : STEP_FILL;
}

static bool is_there(enum rgkv_err err) { return err == RGKV_OK || err == RGKV_EXISTS; }
static bool is_gone(enum rgkv_err err) { return err == RGKV_OK || err == RGKV_NOT_FOUND; }

static void ended(struct sim *s, struct sim_caller *c, const struct client_effect *e)
{
    struct sim_top_dir *t = &c->top_dir;
    enum rgkv_err err = e->err;
    switch ((enum step)t->step) {
    case STEP_MAKE:
        t->step = is_there(err) ? STEP_STAT : STEP_MAKE;
        break;
    case STEP_STAT:
        if (err == RGKV_NOT_FOUND)
            sim_fail(s, "caller %u: %s was made, and is not there", c->index, t->op.key);
        if (err)
            break;
        t->content_shard = kv_key_shard(bytes_str(t->op.key), s->nshards);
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
            rename_succeeded(s, c);
        else if (err == RGKV_OK)
            t->step = STEP_RENAME;
        break;
    case STEP_LIST:
        files_listed(s, c, e);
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

void top_dirs_done(struct sim *s, struct sim_caller *c, struct sim_op *o, const struct client_effect *e)
{
    sim_trace(s, "caller %u: step %u of its directory: %s %s", c->index, c->top_dir.step, o->key,
              rgkv_err_name(e->err));
    if (o == &c->top_dir.listing) {
        root_listed(s, c, e);
        return;
    }
    ended(s, c, e);
    step_later(s, c, c->top_dir.step <= STEP_FILL ? 200000 : 20000);
}

/* ---- the next step ---- */

void top_dirs_step(struct sim *s, struct sim_caller *c, const struct sim_event *e)
{
    struct sim_top_dir *t = &c->top_dir;
    if (e->replica == SLOT_LISTING) {
        submit_listing(s, c);
        return;
    }
    if (t->step <= STEP_FILL && c->idle)
        return;
    if ((t->step == STEP_PROBE && !fence_passed(c)) || t->listing.busy) {
        step_later(s, c, 20000);
        return;
    }
    if (t->step == STEP_FILL && t->files == FILES_MAX)
        t->step = STEP_RENAME;
    switch ((enum step)t->step) {
    case STEP_MAKE:
        submit_name(s, c, KV_MKDIR, t->at);
        break;
    case STEP_STAT:
        submit_name(s, c, KV_STAT, t->at);
        break;
    case STEP_FILL:
        submit_file(s, c, KV_PUT, t->files);
        break;
    case STEP_RENAME:
        submit_rename(s, c);
        break;
    case STEP_PROBE:
        submit_name(s, c, KV_SETATTR, t->at);
        break;
    case STEP_LIST:
        submit_name(s, c, KV_LIST, t->at);
        break;
    case STEP_OLD_IS_FREE:
        submit_name(s, c, KV_STAT, t->old);
        break;
    case STEP_USE_OLD:
        submit_name(s, c, KV_MKDIR, t->old);
        break;
    case STEP_FREE_OLD:
        submit_name(s, c, KV_RMDIR, t->old);
        break;
    case STEP_EMPTY:
        submit_file(s, c, KV_DELETE, t->files - 1);
        break;
    case STEP_REMOVE:
        submit_name(s, c, KV_RMDIR, t->at);
        break;
    }
}
