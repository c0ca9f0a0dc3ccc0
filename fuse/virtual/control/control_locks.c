/* /.ctrl/locks. A read lists the locks, group by group. A write of `end MOUNT` has three steps:
 *
 *     list, to find the mount ──▶ KV_LOCK_END at each shard ──▶ list, until its locks are gone
 *
 * All shards get the request, because the list lacks idle sessions. The last step is for locks in the root, which stay
 * until all shards have barred their epoch (kv/lock/fence.h). */
#include <inttypes.h>

#include "fuse/core/call/later.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/lock_text.h"

#define GROUP_US 3000000u /* A group that is silent for so long is skipped. */
#define LIST_AGAIN_MS 50u

struct locks_call {
    struct call call;
    struct lock_scan scan;
    void (*scanned)(struct locks_call *c);
    uint64_t silent[GROUPS_MAX]; /* Groups that did not answer. */
    unsigned n_silent;
    struct {
        struct buf *text; /* The open file's. */
        bool json;
        size_t size;
        uint64_t offset;
    } read;
    struct {
        struct control_write *write;
        struct buf name;
        uint64_t client;
        uint32_t shard; /* The next one. */
        struct later *pause;
    } end;
};

static struct locks_call *locks_call_of(struct call *call) { return CONTAINER_OF(call, locks_call, call); }

static void release(struct call *call)
{
    struct locks_call *c = locks_call_of(call);
    lock_scan_release(&c->scan);
    buf_release(&c->end.name);
    if (c->end.pause)
        later_forget(c->end.pause);
    control_write_release(c->end.write);
}

/* ---- groups that do not answer ---- */

static uint64_t holder_of(const struct locks_call *c, uint32_t shard)
{
    return client_view(net_client_engine(c->call.m->client))->shards[shard].holder;
}

static bool is_silent(const struct locks_call *c, uint32_t shard)
{
    for (unsigned i = 0; i < c->n_silent; i++)
        if (c->silent[i] == holder_of(c, shard))
            return true;
    return false;
}

/* False: the request failed for another reason. */
static bool note_silent(struct locks_call *c, uint32_t shard, enum rgkv_err err)
{
    int number = rgkv_err_errno(err);
    if ((number != EHOSTDOWN && number != ETIMEDOUT) || c->call.aborted || c->call.interrupted)
        return false;
    if (!is_silent(c, shard) && c->n_silent < GROUPS_MAX)
        c->silent[c->n_silent++] = holder_of(c, shard);
    return true;
}

static void refuse_for_silence(struct locks_call *c, enum rgkv_err err, const char *consequence)
{
    struct buf why = {0};
    buf_printf(&why, "group %" PRIu64 " does not answer: %s", c->silent[0], consequence);
    call_refuse(&c->call, err, buf_string(&why));
    buf_release(&why);
}

/* Each request has its own time, since a cluster may have thousands of shards. */
static void send_request(struct locks_call *c, struct kv_request *q, call_done *done)
{
    q->now_ns = mount_wall_ns();
    c->call.since_us = mount_now_us(c->call.m);
    call_ask_within(&c->call, &(struct client_request){.kind = CLIENT_KV, .kv = q}, GROUP_US, done);
}

/* ---- the list ---- */

static void skip_silent_shards(struct locks_call *c)
{
    struct lock_scan *s = &c->scan;
    while (s->next.shard < s->nshards && (s->done[s->next.shard] || is_silent(c, s->next.shard)))
        s->next = (struct lock_cursor){.shard = s->next.shard + 1};
}

/* The nodes can confine the list to a directory by its number, which follows renames. But for an invited key they
 * choose the directory themselves, and show whole keys. */
static bool confined_by_number(const struct mount *m)
{
    return *m->options->prefix && !net_client_has_own_key(m->client);
}

static void finish_scan(struct locks_call *c)
{
    const struct mount *m = c->call.m;
    if (*m->options->prefix && !confined_by_number(m))
        lock_text_keep_below(&c->scan.entries, bytes_str(m->options->prefix));
    c->scanned(c);
}

static void page_replied(struct call *call, const struct client_effect *e);

static void request_page(struct locks_call *c)
{
    const struct mount *m = c->call.m;
    struct kv_request q = {.op = KV_LOCK_LIST, .within = confined_by_number(m) ? m->inodes.root->ino : 0};
    struct buf data = {0};
    skip_silent_shards(c);
    if (!lock_scan_request(&c->scan, &q.shard, &data)) {
        finish_scan(c);
        return;
    }
    q.data = buf_bytes(&data);
    q.flags = KV_LIFETIMES;
    send_request(c, &q, page_replied);
    buf_release(&data);
}

static void page_replied(struct call *call, const struct client_effect *e)
{
    struct locks_call *c = locks_call_of(call);
    if (e->err == RGKV_NO_GROUP)
        finish_scan(c);
    else if (e->err && !note_silent(c, c->scan.next.shard, e->err))
        call_refuse(&c->call, e->err, e->why);
    else if (!e->err && !lock_scan_reply(&c->scan, e->reply->data))
        call_refuse(&c->call, RGKV_PROTOCOL, "a node sent a malformed list of locks");
    else
        request_page(c);
}

static void start_scan(struct locks_call *c, void (*scanned)(struct locks_call *c))
{
    lock_scan_release(&c->scan);
    lock_scan_init(&c->scan, c->call.m->nshards);
    c->scanned = scanned;
    request_page(c);
}

/* ---- read ---- */

static void serve(struct locks_call *c)
{
    struct bytes text = buf_bytes(c->read.text), rest = bytes_from(text, MIN(c->read.offset, text.len));
    call_reply_data(&c->call, bytes_first(rest, MIN(c->read.size, rest.len)));
}

static void serve_list(struct locks_call *c)
{
    struct buf notes = {0};
    for (unsigned i = 0; i < c->n_silent; i++)
        buf_printf(&notes, LOCK_NOTE_INCOMPLETE "group %" PRIu64 " does not answer\n", c->silent[i]);
    if (c->call.m->options->locks_local)
        buf_printf(&notes, "local: this mount has the option locks=local, so its own locks are not listed\n");
    buf_clear(c->read.text);
    (c->read.json ? lock_json_print : lock_text_print)(buf_bytes(&c->scan.entries), c->call.m->nshards,
                                                       buf_bytes(&notes), c->read.text);
    buf_release(&notes);
    serve(c);
}

void control_locks_read(struct mount *m, fuse_req_t req, bool json, struct buf *text, size_t size, off_t off)
{
    struct locks_call *c = call_begin(m, req, "ctrl-read", sizeof *c);
    c->call.release = release;
    call_path(&c->call, bytes_str(CONTROL_DIR "/locks"));
    c->read.text = text;
    c->read.json = json;
    c->read.size = size;
    c->read.offset = (uint64_t)off;
    if (off && text->len)
        serve(c);
    else
        start_scan(c, serve_list);
}

/* ---- end MOUNT ---- */

/* A mount that is alive may have taken new locks since. */
static bool has_old_locks(const struct locks_call *c)
{
    struct lock_entry e;
    uint64_t elapsed_us = mount_now_us(c->call.m) - c->call.started_us;
    for (struct reader r = reader_of(buf_bytes(&c->scan.entries)); lock_entry_next(&r, &e);)
        if (e.client == c->end.client &&
            (e.kind == LOCK_ENTRY_HOLDINGS || (e.kind == LOCK_ENTRY_HELD && e.age_us > elapsed_us)))
            return true;
    return false;
}

static void check_gone(struct locks_call *c);

static void list_again(struct call *call)
{
    struct locks_call *c = locks_call_of(call);
    c->end.pause = NULL;
    call->cancel = NULL;
    start_scan(c, check_gone);
}

static void give_up(struct call *call)
{
    call_refuse(call, RGKV_UNKNOWN, "the mount has lost its locks, but some have not passed on yet");
}

static void check_gone(struct locks_call *c)
{
    uint64_t timeout_us = c->call.m->options->timeout_us;
    if (c->n_silent) {
        refuse_for_silence(c, RGKV_UNKNOWN, "the mount may still have locks there and in the root; others are ended");
    } else if (!has_old_locks(c)) {
        control_write_done(c->end.write, &c->call);
    } else if (timeout_us && mount_now_us(c->call.m) - c->call.started_us > timeout_us) {
        give_up(&c->call);
    } else {
        c->call.cancel = give_up;
        c->end.pause = later(&c->call, LIST_AGAIN_MS, list_again);
    }
}

static void end_replied(struct call *call, const struct client_effect *e);

static void end_next_shard(struct locks_call *c)
{
    struct buf data = {0};
    while (c->end.shard < c->call.m->nshards && is_silent(c, c->end.shard))
        c->end.shard++;
    if (c->end.shard == c->call.m->nshards) {
        start_scan(c, check_gone);
        return;
    }
    lock_target_put(&data, &(struct lock_target){.client = c->end.client});
    send_request(c, &(struct kv_request){.op = KV_LOCK_END, .shard = c->end.shard, .data = buf_bytes(&data)},
                 end_replied);
    buf_release(&data);
}

static void end_replied(struct call *call, const struct client_effect *e)
{
    struct locks_call *c = locks_call_of(call);
    if (e->err && !note_silent(c, c->end.shard, e->err)) {
        call_refuse(&c->call, e->err == RGKV_CANCELLED && c->end.shard ? RGKV_UNKNOWN : e->err, e->why);
        return;
    }
    c->end.shard++;
    end_next_shard(c);
}

/* An incomplete list cannot show that a mount is unknown, or that a host has only one. */
static void find_mount(struct locks_call *c)
{
    struct buf why = {0};
    struct bytes name = buf_bytes(&c->end.name);
    enum rgkv_err err = lock_text_find_mount(buf_bytes(&c->scan.entries), name, &c->end.client, &why);
    if (c->n_silent && (err || !lock_text_is_id(name, c->end.client)))
        refuse_for_silence(c, RGKV_UNREACHABLE, "only the id of a listed mount is accepted; nothing was ended");
    else if (err)
        call_refuse(&c->call, err, buf_string(&why));
    else
        end_next_shard(c);
    buf_release(&why);
}

void control_locks_write(struct control_write *w, struct bytes text)
{
    struct locks_call *c = control_write_begin(w, sizeof *c);
    struct buf why = {0};
    c->call.release = release;
    c->end.write = w;
    enum rgkv_err err = lock_text_parse_end(text, &c->end.name, &why);
    if (err)
        call_refuse(&c->call, err, buf_string(&why));
    else
        start_scan(c, find_mount);
    buf_release(&why);
}
