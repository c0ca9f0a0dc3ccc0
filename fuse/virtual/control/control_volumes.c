/* /.ctrl/volumes. A read lists the top-level directories, group by group. A write of `end NAME` takes a volume from its
 * owner. */
#include "base/quote.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/reasons.h"
#include "fuse/virtual/control/volume_text.h"

/* ---- read ---- */

struct read_call {
    struct call call;
    struct volume_list list;
    struct buf *text; /* The open file's. */
    bool json;
    size_t size;
    uint64_t offset;
};

static struct read_call *read_call_of(struct call *call) { return CONTAINER_OF(call, read_call, call); }
static void read_release(struct call *call) { volume_list_release(&read_call_of(call)->list); }

static void serve(struct read_call *c)
{
    struct bytes text = buf_bytes(c->text), rest = bytes_from(text, MIN(c->offset, text.len));
    call_reply_data(&c->call, bytes_first(rest, MIN(c->size, rest.len)));
}

static void serve_list(struct read_call *c)
{
    buf_clear(c->text);
    (c->json ? volume_json_print : volume_text_print)(&c->list, c->text);
    serve(c);
}

static void own_directory_replied(struct call *call, const struct client_effect *e)
{
    struct read_call *c = read_call_of(call);
    if (e->err && e->err != RGKV_NOT_FOUND) {
        call_refuse(call, e->err, e->why);
        return;
    }
    if (!e->err)
        buf_put(&c->list.entries, e->reply->data);
    serve_list(c);
}

static void request_own_directory(struct call *call)
{
    struct key root;
    enum rgkv_err err = tree_key(call->m->inodes.root, &root);
    if (err)
        call_refuse(call, err, NULL);
    else
        call_ask(call, &(struct kv_request){.op = KV_VOLUME_STAT, .key = key_bytes_of(&root)}, own_directory_replied);
}

static bool is_silence(const struct call *call, enum rgkv_err err)
{
    int number = call_errno(call->m, rgkv_err_errno(err));
    return (number == EHOSTDOWN || number == ETIMEDOUT) && !call->aborted && !call->interrupted;
}

static void request_page(struct read_call *c);

/* A credential for one directory may not list the root. It sees the top-level directory that it is in. */
static void page_replied(struct call *call, const struct client_effect *e)
{
    struct read_call *c = read_call_of(call);
    if (e->err == RGKV_NOT_PERMITTED && *call->m->options->prefix) {
        request_own_directory(call);
    } else if (e->err == RGKV_NO_GROUP || is_silence(call, e->err)) {
        volume_list_skip_group(&c->list, client_view(net_client_engine(call->m->client)));
        request_page(c);
    } else if (e->err) {
        call_refuse(call, e->err, e->why);
    } else if (!volume_list_reply(&c->list, e->reply->data)) {
        call_refuse(call, RGKV_PROTOCOL, "a node sent a malformed list of directories");
    } else {
        request_page(c);
    }
}

/* Each request has its own time, since a cluster may have a thousand groups. */
static void request_page(struct read_call *c)
{
    struct kv_request q;
    c->call.since_us = mount_now_us(c->call.m);
    if (volume_list_request(&c->list, &q))
        call_ask_within(&c->call, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, VOLUME_LIST_GROUP_US,
                        page_replied);
    else
        serve_list(c);
}

void control_volumes_read(struct mount *m, fuse_req_t req, bool json, struct buf *text, size_t size, off_t off)
{
    struct read_call *c = call_begin(m, req, "ctrl-read", sizeof *c);
    c->call.release = read_release;
    call_path(&c->call, bytes_str(CONTROL_DIR "/volumes"));
    c->text = text;
    c->json = json;
    c->size = size;
    c->offset = (uint64_t)off;
    if (off && text->len) {
        serve(c);
    } else {
        volume_list_init(&c->list, m->nshards);
        request_page(c);
    }
}

/* ---- end NAME ---- */

struct end_call {
    struct call call;
    struct buf name;
    struct control_write *write;
};

static struct end_call *end_call_of(struct call *call) { return CONTAINER_OF(call, end_call, call); }

static void end_release(struct call *call)
{
    buf_release(&end_call_of(call)->name);
    control_write_release(end_call_of(call)->write);
}

static void refuse_name(struct end_call *c, const char *predicate)
{
    struct buf why = {0};
    quote_name(&why, buf_bytes(&c->name));
    buf_printf(&why, " %s: rgkvfs volume list shows the directories and their owners", predicate);
    reasons_refuse(c->write->reasons, &c->call, RGKV_NOT_FOUND, buf_string(&why));
    buf_release(&why);
}

static void end_replied(struct call *call, const struct client_effect *e)
{
    struct end_call *c = end_call_of(call);
    if (e->err == RGKV_NO_DATA)
        refuse_name(c, "has no owner");
    else if (e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR)
        refuse_name(c, "is no top-level directory");
    else if (e->err)
        reasons_refuse(c->write->reasons, call, e->err, e->why);
    else
        control_write_done(c->write, call);
}

/* The request has no fence: a lost lock of this mount must not stand in the way of an operator. */
static void send_end(struct end_call *c)
{
    struct kv_request q = {.op = KV_VOLUME_END, .key = buf_bytes(&c->name), .now_ns = mount_wall_ns()};
    call_ask_any(&c->call, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, end_replied);
}

void control_volumes_write(struct control_write *w, struct bytes text)
{
    struct end_call *c = control_write_begin(w, sizeof *c);
    struct buf why = {0};
    c->call.release = end_release;
    c->write = w;
    enum rgkv_err err = volume_text_parse_end(text, &c->name, &why);
    if (err)
        reasons_refuse(w->reasons, &c->call, err, buf_string(&why));
    else
        send_end(c);
    buf_release(&why);
}
