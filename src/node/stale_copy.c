#include "node/stale_copy.h"

#include <stdarg.h>
#include <stdio.h>

#include "node/core/list_guard.h"

struct stale_copy {
    struct kv *machines[REPLICAS_MAX]; /* Group i + 1 of the view is machines[i]. */
    unsigned n_machines;
    struct ctrl_view view;
    struct buf data, names, keys[2]; /* Of the last read. */
};

struct stale_copy *stale_copy_new(uint64_t cluster, uint32_t nshards)
{
    struct stale_copy *c = mem_zalloc(sizeof(*c));
    c->view = (struct ctrl_view){.cluster = cluster, .version = 1, .config_num = 1, .nshards = nshards};
    return c;
}

void stale_copy_free(struct stale_copy *c)
{
    for (unsigned i = 0; i < c->n_machines; i++)
        kv_free(c->machines[i]);
    ctrl_view_release(&c->view);
    buf_release(&c->data);
    buf_release(&c->names);
    buf_release(&c->keys[0]);
    buf_release(&c->keys[1]);
    mem_free(c);
}

/* ---- one replica ---- */

static enum rgkv_err explained(enum rgkv_err err, const char *what, struct buf *why)
{
    return err ? FAILURE(why, err, "%s: %s", what, rgkv_err_sentence(err)) : RGKV_OK;
}

enum rgkv_err stale_copy_position(struct table *t, const struct manifest_replica *desc, struct applied *ret_a,
                                  struct buf *why)
{
    struct applied a = {.config = desc->founding};
    struct buf row = {0};
    enum rgkv_err err = mark_read(t, NULL);
    if (!err)
        return FAILURE(why, RGKV_BUSY, "it was catching up, and is incomplete");
    if (err == RGKV_NOT_FOUND && !(err = kv_applied_row(t, &row)))
        err = applied_row_decode(buf_bytes(&row), &a.index, &a.term, &a.config);
    buf_release(&row);
    if (err && err != RGKV_NOT_FOUND)
        return explained(err, "its table cannot be read", why);
    *ret_a = a;
    return RGKV_OK;
}

/* Applies and finishes a single command. It ignores kv_waits(), because the save that kv_waits() asks for only
 * completes the record of a move, and nobody pulls that record from this copy. */
static enum rgkv_err apply(struct kv *k, const struct kv_command *command)
{
    struct kv_result result;
    if (command->kind == KV_FORMAT && command->epoch > FORMAT_NEWEST)
        return RGKV_RANGE;
    enum rgkv_err err = kv_apply(k, command, &result);
    return err ? err : kv_finish(k, BYTES_EMPTY);
}

static enum rgkv_err apply_entry(struct kv *k, const struct raft_entry *e, struct raft_config *config)
{
    struct arena arena = {0};
    struct kv_command command;
    if (e->kind != RAFT_COMMAND)
        return e->kind == RAFT_CONFIG ? raft_config_decode(blob_bytes(e->payload), config) : RGKV_OK;
    enum rgkv_err err = kv_command_decode(blob_bytes(e->payload), &arena, &command);
    if (!err)
        err = apply(k, &command);
    arena_release(&arena);
    return err;
}

/* Applies the whole log, as a recovery would. It does not stop at the commit index, because a follower learns that
 * index late and stores it later still, so the newest acknowledged changes lie beyond it. A log that does not continue
 * the table is older than the table (P23), and is ignored. */
static enum rgkv_err apply_log(struct kv *k, struct applied *a, const struct wal_recovered *log)
{
    const bool continues = log->compacted_index == a->index && log->compacted_term == a->term;
    enum rgkv_err err = RGKV_OK;
    for (unsigned i = 0; continues && !err && i < log->n_entries; i++)
        err = apply_entry(k, &log->entries[i], &a->config);
    return err;
}

enum rgkv_err stale_copy_add(struct stale_copy *c, const struct manifest_replica *desc, struct table *t,
                             const struct applied *a, const struct wal_recovered *log, struct buf *why)
{
    struct applied last = *a;
    struct kv *k = NULL;
    ASSERT(c->n_machines < ARRAY_LEN(c->machines) && !c->view.shards);
    enum rgkv_err err = explained(kv_open(t, desc->gid, c->view.nshards, &k), "its table cannot be read", why);
    if (!err)
        err = explained(apply_log(k, &last, log), "its log cannot be applied", why);
    /* A new member may replay its group's log from the start, and would show the shards as they were long ago. */
    if (!err && !raft_config_member(&last.config, desc->member))
        err = FAILURE(why, RGKV_BUSY, "it was catching up, or has been removed from its group");
    if (err)
        kv_free(k);
    else
        c->machines[c->n_machines++] = k;
    return err;
}

/* ---- the choice among the replicas ---- */

/* Ranks a copy of a shard: a newer copy ranks higher, and an incomplete one ranks 0. At the end of a move, the source
 * is frozen and the target is prepared. Both are complete, and rank equally until the target serves at the same
 * epoch. */
static uint64_t rank_of(const struct kv_shard_status *s)
{
    const bool is_whole = s->state == KV_SERVING || s->state == KV_FROZEN || s->state == KV_PREPARED;
    return is_whole ? 1 + 2 * s->epoch + (s->state == KV_SERVING) : 0;
}

/* Makes the state machine start or stop serving the shard, using the commands of a move. Returns true if it serves. */
static bool set_serving(struct kv *k, uint32_t shard, bool serves)
{
    struct kv_shard_status s;
    kv_shard_status(k, shard, &s);
    if (serves == (s.state == KV_SERVING))
        return serves;
    struct kv_command command = {serves ? KV_THAW : KV_FREEZE, .shard = shard, .epoch = MAX(s.epoch, s.copy_epoch) + 1};
    if (s.state == KV_PREPARED)
        command = (struct kv_command){KV_ACTIVATE, .shard = shard, .epoch = s.epoch};
    return !apply(k, &command) && serves;
}

/* Chooses the state machine with the newest copy of the shard, and returns its index, or n_machines if there is none.
 * The others stop serving the shard, because a listing of the root asks each state machine for all shards that it
 * serves. */
static unsigned choose_machine(struct stale_copy *c, uint32_t shard)
{
    unsigned best = c->n_machines;
    uint64_t best_rank = 0;
    for (unsigned i = 0; i < c->n_machines; i++) {
        struct kv_shard_status s;
        kv_shard_status(c->machines[i], shard, &s);
        if (rank_of(&s) > best_rank) {
            best = i;
            best_rank = rank_of(&s);
        }
    }
    bool is_served = false;
    for (unsigned i = 0; i < c->n_machines; i++)
        is_served |= set_serving(c->machines[i], shard, i == best);
    return is_served ? best : c->n_machines;
}

uint32_t stale_copy_finish(struct stale_copy *c, const char *addr)
{
    struct ctrl_view *v = &c->view;
    struct ctrl_member self = {.id = 1, .node = 1, .state = CTRL_MEMBER_IN};
    uint32_t n_present = 0;
    snprintf(self.addr, sizeof(self.addr), "%s", addr);
    v->controllers[v->n_controllers++] = self;
    v->n_groups = c->n_machines + 1;
    v->groups = mem_zalloc(v->n_groups * sizeof(*v->groups));
    for (unsigned i = 0; i < v->n_groups; i++)
        v->groups[i] = (struct ctrl_group){i + 1, 1, .in_config = true, .founded = true, .n = 1, .members = {self}};
    v->format = FORMAT_NEWEST;
    v->shards = mem_zalloc(v->nshards * sizeof(*v->shards));
    for (uint32_t shard = 0; shard < v->nshards; shard++) {
        const unsigned i = choose_machine(c, shard);
        v->shards[shard] = (struct ctrl_shard){.holder = i + 1, .epoch = 1, .active = true, .wanted = i + 1};
        if (i == c->n_machines)
            continue;
        n_present++;
        v->format = MAX(MIN(v->format, kv_format(c->machines[i])), FORMAT_FLOOR);
    }
    return n_present;
}

/* ---- requests ---- */

/* Makes `reply` a refusal. The client retries after most errors, so `err` must be one that it takes as final. */
PRINTF(3, 4) static void refuse(struct msg *reply, enum rgkv_err err, const char *format, ...)
{
    va_list args;
    reply->kind = MSG_REFUSED;
    reply->refused = (struct msg_refused){err};
    va_start(args, format);
    vsnprintf(reply->refused.why, sizeof(reply->refused.why), format, args);
    va_end(args);
}

static void read_shard(struct stale_copy *c, struct kv *k, struct kv_request q, struct msg *reply)
{
    buf_clear(&c->data);
    buf_clear(&c->names);
    buf_clear(&c->keys[0]);
    buf_clear(&c->keys[1]);
    list_guard_translate(&q, c->view.nshards, c->keys);
    reply->kind = MSG_KV_REPLY;
    if (kv_read(k, &q, &c->data, &reply->kv_reply))
        refuse(reply, RGKV_DAMAGED,
               "this machine's copy of the data is damaged, or its node has freed the data since the stale copy was "
               "opened");
    else if (reply->kv_reply.err == RGKV_MOVING)
        refuse(reply, RGKV_DAMAGED,
               kv_request_format(&q) > kv_format(k)
                   ? "the stale copy has an older data format than this request needs"
                   : "a transaction was changing this, and the stale copy does not know its outcome");
    else
        list_guard_filter(&q, c->view.nshards, &reply->kv_reply, &c->names);
}

static void serve_keys(struct stale_copy *c, const struct kv_request *q, struct msg *reply)
{
    if (!kv_op_does(q->op, KV_DOES_READ) || q->op == KV_WATCH_POLL)
        refuse(reply, RGKV_NOT_PERMITTED, "a stale copy can only be read, and never changes");
    else if (q->shard >= c->view.nshards)
        refuse(reply, RGKV_INVALID, "the stale copy has no shard %u", q->shard);
    else if (c->view.shards[q->shard].holder > c->n_machines)
        refuse(reply, RGKV_DAMAGED, "this machine has no copy of shard %u: read it on another machine", q->shard);
    else
        read_shard(c, c->machines[c->view.shards[q->shard].holder - 1], *q, reply);
}

bool stale_copy_serve(struct stale_copy *c, const struct msg *m, struct msg *ret_reply)
{
    ASSERT(c->view.shards);
    ret_reply->id = m->id;
    ret_reply->cluster = c->view.cluster;
    if (m->kind == MSG_KV_REQUEST) {
        serve_keys(c, &m->kv_request.request, ret_reply);
    } else if (m->kind == MSG_POLL) {
        ret_reply->kind = MSG_VIEW;
        ret_reply->view = m->poll.version == c->view.version
                              ? (struct msg_view){0}
                              : (struct msg_view){.changed = true, .fields = m->poll.fields, .view = c->view};
    } else if (m->kind == MSG_CTRL_READ || m->kind == MSG_ADMIN_REQUEST) {
        refuse(ret_reply, RGKV_NOT_PERMITTED, "a stale copy has only files: use an ordinary mount to ask the cluster");
    } else {
        return false;
    }
    return true;
}
