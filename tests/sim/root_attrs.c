/* The attributes of the root (kv/root.h). A caller sets the root's mode, or makes or removes a name in it, and then
 * reads every shard as a new mount would. The mode is the one that was set last, no shard's count of changes goes back,
 * and the count of the name's shard has grown. */
#include <stdio.h>

#include "kv/root.h"
#include "tests/sim/files_model.h"

#define PAUSE_US 300000u

enum root_change { ROOT_MODE, ROOT_NAME };

struct root_attrs {
    struct sim_caller *caller;
    struct sim_op op;
    bool reading;
    uint32_t next_shard; /* The shard to read next. */
    struct kv_root read; /* The replies of this round. */

    enum root_change change;
    bool changed;                      /* The change succeeded. */
    uint32_t mode;                     /* The mode that was sent last. */
    bool mode_known;                   /* That request succeeded. */
    bool mode_in_doubt;                /* An earlier one has an unknown outcome and may still be applied. */
    unsigned names;                    /* Changes of names so far: an even one makes a name, the next one removes it. */
    char name[PATH_BYTES];             /* The name of the last such change. */
    uint64_t changes[SIM_NSHARDS_MAX]; /* The counts of the round before. */
};

static void step_later(struct sim *s, const struct root_attrs *r, uint64_t us)
{
    sim_at(s, prng_below(&s->streams.root_attrs, us) + 1,
           (struct sim_event){.kind = SIM_CALLER_OP,
                              .who = SIM_MACHINES_MAX + r->caller->index,
                              .replica = EVENT_ROOT});
}

struct root_attrs *root_attrs_new(struct sim *s, struct sim_caller *c)
{
    struct root_attrs *r = mem_zalloc(sizeof(*r));
    r->caller = c;
    kv_root_init(&r->read, s->nshards);
    step_later(s, r, PAUSE_US);
    return r;
}

void root_attrs_free(struct root_attrs *r)
{
    kv_root_release(&r->read);
    mem_free(r);
}

bool root_attrs_quiet(const struct root_attrs *r) { return !r->op.busy && !r->reading; }

static struct kv_request change_draw(struct sim *s, struct root_attrs *r)
{
    struct kv_request q = {.now_ns = (int64_t)s->now_us * 1000, .mode = 0755};
    r->change = prng_chance(&s->streams.root_attrs, 1, 3) ? ROOT_MODE : ROOT_NAME;
    if (r->change == ROOT_MODE) {
        q.set = KV_SET_MODE;
        q.mode = r->mode = (uint32_t)prng_below(&s->streams.root_attrs, 01000);
        kv_root_setattr(&r->read, &q);
        return q;
    }
    snprintf(r->name, sizeof(r->name), "root%u", r->names / 2);
    q.op = r->names++ % 2 ? KV_RMDIR : KV_MKDIR;
    q.key = bytes_str(r->name);
    return q;
}

void root_attrs_step(struct sim *s, struct root_attrs *r)
{
    if ((!r->reading && r->caller->idle) || !s->files->is_indexed) {
        step_later(s, r, PAUSE_US);
        return;
    }
    struct kv_request q = r->reading ? kv_root_request(r->next_shard) : change_draw(s, r);
    files_submit(s, r->caller, &r->op, &q);
}

static void change_ended(struct sim *s, struct root_attrs *r, enum rgkv_err err)
{
    if (err && !call_is_unknown(err) && !call_is_outage(err) && !(err == RGKV_NOT_FOUND && r->change == ROOT_NAME))
        sim_fail(s, "root: change %u was answered %s", r->change, rgkv_err_name(err));
    r->changed = err == RGKV_OK;
    if (r->change == ROOT_MODE) {
        r->mode_known = r->changed;
        r->mode_in_doubt |= call_is_unknown(err);
    }
    kv_root_release(&r->read);
    kv_root_init(&r->read, s->nshards);
    r->next_shard = 0;
    r->reading = true;
}

static void round_ended(struct sim *s, struct root_attrs *r)
{
    uint32_t mode = kv_root_attr(&r->read, &(struct kv_attr){0}).mode;
    if (r->mode_known && !r->mode_in_doubt && mode != r->mode)
        sim_fail(s, "root: its mode is %o, and %o was set", mode, r->mode);
    for (uint32_t shard = 0; shard < s->nshards; shard++) {
        bool grows = r->changed && r->change == ROOT_NAME && shard == kv_key_shard(bytes_str(r->name), s->nshards);
        if (r->read.shard_changes[shard] < r->changes[shard] + grows)
            sim_fail(s, "root: shard %u counts %llu changes of names, and counted %llu before", shard,
                     (unsigned long long)r->read.shard_changes[shard], (unsigned long long)r->changes[shard]);
        r->changes[shard] = r->read.shard_changes[shard];
    }
    s->counts.root_changes += r->changed;
    r->reading = false;
}

static void read_ended(struct sim *s, struct root_attrs *r, const struct client_effect *e)
{
    if (call_is_outage(e->err))
        return;
    if (e->err || !kv_root_add(&r->read, e->reply->data))
        sim_fail(s, "root: the read of shard %u is malformed or failed: %s", r->next_shard, rgkv_err_name(e->err));
    if (++r->next_shard == s->nshards)
        round_ended(s, r);
}

void root_attrs_done(struct sim *s, struct root_attrs *r, const struct client_effect *e)
{
    sim_trace(s, "root: %s %s", r->reading ? "read" : "change", rgkv_err_name(e->err));
    if (r->reading)
        read_ended(s, r, e);
    else
        change_ended(s, r, e->err);
    step_later(s, r, r->reading ? 1000 : PAUSE_US);
}
