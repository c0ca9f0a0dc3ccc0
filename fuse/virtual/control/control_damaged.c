/* /.ctrl/damaged. A short list would pass for good news, so a read fails if any request fails. */
#include "client/damage_list/damage_list.h"
#include "fuse/core/call/root.h"
#include "fuse/virtual/control/control.h"

#define REQUEST_US 15000000u /* Outlasts an election. */

struct read_call {
    struct call call;
    struct damage_list *list;
    struct buf *text; /* The open file's. */
    size_t size;
    uint64_t offset;
};

static struct read_call *read_call_of(struct call *call) { return CONTAINER_OF(call, read_call, call); }
static void release(struct call *call) { damage_list_free(read_call_of(call)->list); }

static void serve(struct read_call *c)
{
    struct bytes text = buf_bytes(c->text), rest = bytes_from(text, MIN(c->offset, text.len));
    call_reply_data(&c->call, bytes_first(rest, MIN(c->size, rest.len)));
}

static void request_next(struct read_call *c);

static void replied(struct call *call, const struct client_effect *e)
{
    struct read_call *c = read_call_of(call);
    enum rgkv_err err = e->err ? e->err : damage_list_reply(c->list, e->reply ? e->reply->data : e->text);
    if (!err)
        request_next(c);
    else if (err == RGKV_NOT_PERMITTED)
        call_refuse(call, err, "the list of damaged files needs a credential for the whole cluster");
    else if (e->err)
        call_refuse(call, err, e->why);
    else if (err == RGKV_CONFLICT)
        call_refuse(call, err, "the directory of a damaged file was renamed during the search: read the list again");
    else
        call_refuse(call, err, "a node sent a malformed list of damaged files");
}

/* Each request has its own timeout, since a large shard takes thousands of requests. */
static void request_next(struct read_call *c)
{
    struct client_request q;
    c->call.since_us = mount_now_us(c->call.m);
    if (damage_list_request(c->list, &q)) {
        call_ask_within(&c->call, &q, REQUEST_US, replied);
        return;
    }
    buf_clear(c->text);
    damage_list_print(c->list, c->text);
    serve(c);
}

static void start_search(struct call *call)
{
    const struct mount *m = call->m;
    struct read_call *c = read_call_of(call);
    c->list = damage_list_new(m->nshards, *m->options->prefix ? m->inodes.root->ino : 0);
    request_next(c);
}

static bool has_nothing_to_lose(const struct mount *m)
{
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    return v && !v->n_groups;
}

void control_damaged_read(struct mount *m, fuse_req_t req, struct buf *text, size_t size, off_t off)
{
    struct read_call *c = call_begin(m, req, "ctrl-read", sizeof *c);
    c->call.release = release;
    c->text = text;
    c->size = size;
    c->offset = (uint64_t)off;
    call_path(&c->call, bytes_str(CONTROL_DIR "/damaged"));
    if ((off && text->len) || has_nothing_to_lose(m))
        serve(c);
    else if (*m->options->prefix)
        root_refresh(&c->call, start_search); /* The mount's directory may have been replaced. */
    else
        start_search(&c->call);
}
