/* Ends the waits of calls. call.h has the declarations. */
#include <utlist.h>

#include "fuse/core/call/call.h"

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

static bool any(struct call *c) { return true; }
void call_abort_all(struct mount *m) { calls_end(m, any, call_abort); }
