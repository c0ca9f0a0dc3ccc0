/* Ends the waits of calls. call.h has the declarations. */
#include <utlist.h>

#include "fuse/core/call/call.h"

#define TIMEOUT_GRACE_US 300000u /* Lets a commit with its own timeout fail first, with a more exact error. */

/* The group that holds the shard of the call's path. 0: no group does, the shard is moving, or the call has no key. */
static uint64_t asked_group(const struct call *c)
{
    const struct client *client = net_client_engine(c->m->client);
    const struct ctrl_view *v = client_view(client);
    const char *key = c->path ? c->path + 1 : "";
    if (!v || !*key || text_starts(key, CONTROL_DIR "/"))
        return 0;
    const struct ctrl_shard *s = &v->shards[client_key_shard(client, bytes_str(key))];
    return s->target ? 0 : s->holder;
}

bool call_cluster_answers(const struct call *c)
{
    uint64_t gid = asked_group(c);
    return gid && client_group_health(net_client_engine(c->m->client), gid) == CLIENT_GROUP_OK;
}

void call_cancel(struct call *c)
{
    if (c->ticket)
        net_client_cancel(c->m->client, c->ticket); /* completes CANCELLED */
    else if (c->cancel)
        c->cancel(c);
}

void call_give_up(struct call *c)
{
    c->given_up = true;
    call_cancel(c);
}

struct call *call_find(const struct mount *m, uint64_t id)
{
    struct call *c;
    DL_SEARCH_SCALAR(m->calls, c, id, id);
    return c;
}

void call_abort(struct call *c)
{
    c->aborted = true;
    call_cancel(c);
}

void calls_end(struct mount *m, bool (*judge)(struct call *c), void (*end)(struct call *c))
{
    struct buf ids = {0};
    for (struct call *c = m->calls; c; c = c->next)
        if (judge(c))
            buf_put(&ids, bytes_of(&c->id, sizeof c->id));
    for (size_t at = 0; at < ids.len; at += sizeof(uint64_t)) {
        uint64_t id;
        memcpy(&id, ids.data + at, sizeof id);
        struct call *c = call_find(m, id);
        if (c)
            end(c);
    }
    buf_release(&ids);
}

/* True if the call has waited for buffered writes for longer than the mount's timeout. It gets extra time while the
 * group answers, because the writes may be waiting until the space of deleted data is reclaimed. */
static bool is_overdue(struct call *c)
{
    uint64_t timeout_us = c->m->options->timeout_us, waited_us = mount_now_us(c->m) - c->since_us;
    if (!c->req || !c->awaits_writes || !c->cancel || c->ticket || c->by_design || !timeout_us)
        return false;
    return waited_us >= timeout_us + TIMEOUT_GRACE_US + (call_cluster_answers(c) ? SPACE_WAIT_US : 0);
}

static void time_out(struct call *c)
{
    c->timed_out = true;
    call_cancel(c);
}

void calls_time_out(struct mount *m) { calls_end(m, is_overdue, time_out); }

static bool any(struct call *c) { return true; }
void call_abort_all(struct mount *m) { calls_end(m, any, call_abort); }
