/* What the caller is told: done with an answer, surely not done, or unknown (P28); and the sentence for a person. */
#include "base/mutant.h"
#include "client/engine.h"

#define SILENT_US 1500000u /* A mount asks each group for its time once a second. */
#define OVERSLEPT_US 10000000u /* A process that misses a deadline by this much has not been running. */

static void count_outcome(struct client *c, enum rgkv_err err, bool answered)
{
    c->stats.inflight--;
    if (answered)
        c->stats.done++;
    else if (err == RGKV_UNKNOWN)
        c->stats.unknown++;
    else
        c->stats.refused++;
}

void outcome_finish(struct client *c, struct request *r, enum rgkv_err err, char *why)
{
    const struct kv_reply *reply = r->answered ? &r->reply : NULL;
    ASSERT(request_has_outcome(r) && r->state != REQUEST_DONE);
    if (r->purpose == PURPOSE_RENEWAL)
        cache_renewed(c->cache, &r->kv, reply, c->now_us);
    else if (r->purpose == PURPOSE_HOLD_NOTICE)
        holds_notice_ended(c, r, err);
    else
        cache_finish(c->cache, &r->cache, &r->kv, err, reply);
    if (r->kv.hold && r->copies)
        holds_note_request(c, r);
    if (reply && r->kv.op == KV_PATCH)
        maps_follow_patch(c, &r->kv, reply);
    r->reply.facts = BYTES_EMPTY; /* They were borrowed from the message. */
    r->err = err;
    r->why = why;
    request_unlink(c, r);
    group_probe_over(c, r);
    session_leave(c, r);
    request_move(c, r, REQUEST_DONE, &c->done);
    if (r->purpose == PURPOSE_CALLER && !request_is_watch_poll(r))
        count_outcome(c, err, r->answered);
}

static void keep_data(struct request *r, struct bytes data)
{
    if (!data.len)
        return;
    r->data = memcpy(mem_alloc(data.len), data.data, data.len);
    r->data_len = data.len;
}

void outcome_answer_kv(struct client *c, struct request *r, const struct kv_reply *reply)
{
    if (r->extents.began_us) /* The extent read was slow or has failed, and a node has answered instead. */
        local_record_loss(&c->extents.record, r->extents.began_us, c->now_us);
    keep_data(r, reply->data);
    r->reply = *reply;
    r->reply.data = bytes_of(r->data, r->data_len);
    r->answered = true;
    outcome_finish(c, r, reply->err, NULL);
}

bool outcome_from_cache(struct client *c, struct request *r)
{
    struct buf data = {0};
    struct kv_reply reply;
    if (r->kv.hints.is_held || r->kv.asks_margin || !cache_answer(c->cache, &r->kv, c->now_us, &data, &reply)) {
        buf_release(&data);
        return false;
    }
    r->reply = reply;
    r->data = data.data;
    r->answered = r->cached = true;
    outcome_finish(c, r, reply.err, NULL);
    return true;
}

void outcome_answer_admin(struct client *c, struct request *r, const struct ctrl_result *result)
{
    r->result = *result;
    r->answered = true;
    outcome_finish(c, r, result->err, result->why[0] ? mem_strdup(result->why) : NULL);
}

void outcome_answer_text(struct client *c, struct request *r, const struct msg_ctrl_text *text)
{
    keep_data(r, text->text);
    r->answered = true;
    outcome_finish(c, r, text->err, NULL);
}

void outcome_answer_view(struct client *c, struct request *r)
{
    r->answered = true;
    outcome_finish(c, r, RGKV_OK, NULL);
}

/* ---- sentences ---- */

static uint64_t meant_gid(const struct client *c, const struct request *r)
{
    const struct ctrl_shard *s = r->kind == CLIENT_KV && r->started ? route_shard(c, r->kv.shard) : NULL;
    return r->gid ? r->gid : s ? s->holder : 0;
}

static void say_addresses(const struct client *c, struct buf *b, uint64_t gid)
{
    const struct group *g = group_known(c, gid);
    for (unsigned i = 0; g && i < g->n; i++)
        buf_printf(b, "%s%s", i ? " " : " at any of ", g->addrs[i]);
}

/* The request's own group answers, but waits for another. Its replies do not say for which. */
static void say_silent_groups(const struct client *c, const struct request *r, struct buf *b)
{
    char name[32];
    for (unsigned i = 0; i < c->view.n_groups; i++) {
        uint64_t gid = c->view.groups[i].gid;
        if (gid == meant_gid(c, r) || !ctrl_view_is_holder(&c->view, gid) || client_group_heard(c, gid, SILENT_US))
            continue;
        buf_printf(b, "; %s does not answer", ctrl_group_name(gid, name));
        say_addresses(c, b, gid);
    }
}

/* A shard replies MOVING also for a file that is reserved, or held by its writer (P154). */
static void say_moving(const struct client *c, const struct request *r, struct buf *b)
{
    const struct ctrl_shard *s = route_shard(c, r->kv.shard);
    if (r->kind != CLIENT_KV || !s || s->target || !s->active) {
        buf_printf(b, "shard %u was still moving to another group", r->kv.shard);
        return;
    }
    buf_printf(b, "an unfinished write, transaction or rename held the file");
    say_silent_groups(c, r, b);
}

static void say_held_back(const struct client *c, const struct request *r, struct buf *b)
{
    buf_printf(b, "other changes held its files, or the group of one of them did not answer");
    say_silent_groups(c, r, b);
}

static void say_unreachable(const struct client *c, const struct request *r, struct buf *b)
{
    uint64_t gid = meant_gid(c, r);
    char name[32];
    buf_printf(b, "%s", ctrl_group_name(gid, name));
    if (r->trouble == RGKV_BUSY) {
        buf_printf(b, " had too many requests in flight");
    } else {
        buf_printf(b, " could not be reached");
        say_addresses(c, b, gid);
    }
    if (r->trouble == RGKV_WRONG_CLUSTER)
        buf_printf(b, ": the node that answers there belongs to another cluster");
}

static void say_not_done(const struct client *c, const struct request *r, struct buf *b)
{
    if (r->trouble == RGKV_NO_GROUP && !c->view.n_groups)
        buf_printf(b, "no group stores files yet: .ctrl/status has the command that adds one");
    else if (r->trouble == RGKV_NO_GROUP)
        buf_printf(b, "no group holds shard %u yet", r->kv.shard);
    else if (r->trouble == RGKV_MOVING)
        say_moving(c, r, b);
    else if (r->trouble == RGKV_ABORTED || (r->trouble == RGKV_BUSY && r->kind == CLIENT_KV && r->kv.op == KV_TXN))
        say_held_back(c, r, b);
    else if (r->trouble == RGKV_ELSEWHERE)
        buf_printf(b, "its top-level directory is being renamed");
    else if (r->trouble == RGKV_SESSION_EXPIRED)
        buf_printf(b, "the session of this client expired");
    else
        say_unreachable(c, r, b);
    if (request_mutates(r))
        buf_printf(b, "; nothing was applied");
}

static void say_unknown(const struct client *c, const struct request *r, struct buf *b)
{
    char name[32];
    if (r->trouble == RGKV_SESSION_EXPIRED) {
        buf_printf(b, "the outcome is no longer recorded; this happens after an hour asleep or disconnected");
    } else if (c->now_us - MIN(c->now_us, r->deadline_us) > OVERSLEPT_US) {
        buf_printf(b, "the time-out ended while this client was asleep or stopped");
    } else if (r->trouble == RGKV_PENDING && client_group_heard(c, meant_gid(c, r), SILENT_US)) {
        buf_printf(b, "the change was still waiting for another shard");
        say_silent_groups(c, r, b);
    } else {
        buf_printf(b, "%s did not answer in time", ctrl_group_name(meant_gid(c, r), name));
        say_addresses(c, b, meant_gid(c, r));
    }
    if (request_mutates(r))
        buf_printf(b, "; the change may or may not be applied");
}

/* ---- without an answer ---- */

/* A change that was sent and not answered is unknown; a read is never half done. */
void outcome_give_up(struct client *c, struct request *r)
{
    struct buf b = {0};
    bool not_done = request_surely_not_done(r) || MUTANT(silence_is_not_done);
    if (c->is_below_floor)
        buf_printf(&b, BELOW_FLOOR_SENTENCE);
    else if (not_done)
        say_not_done(c, r, &b);
    else
        say_unknown(c, r, &b);
    enum rgkv_err err = !not_done && request_mutates(r) ? RGKV_UNKNOWN : r->trouble == RGKV_NO_GROUP ? RGKV_NO_GROUP : RGKV_UNREACHABLE;
    outcome_finish(c, r, err, buf_string(&b));
}

void outcome_cancel(struct client *c, struct request *r)
{
    struct buf b = {0};
    bool maybe = request_mutates(r) && !request_surely_not_done(r);
    buf_printf(&b, "interrupted");
    if (request_mutates(r))
        buf_printf(&b, maybe ? "; the change may or may not be applied" : "; nothing was applied");
    outcome_finish(c, r, maybe ? RGKV_UNKNOWN : RGKV_CANCELLED, buf_string(&b));
}
