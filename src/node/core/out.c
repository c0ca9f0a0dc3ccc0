#include "node/internal.h"

#include <stdarg.h>
#include <stdio.h>

struct out_buf {
    char addr[ADDR_BYTES_MAX]; /* "": the destination is `conn`. */
    uint64_t conn;
    struct buf frames;
};

/* One buffer of frames for each destination of a turn: many messages become one write. */

static uint64_t destination_hash(const char *addr, uint64_t conn)
{
    return addr ? hash64(bytes_str(addr)) : hash64(bytes_of(&conn, sizeof(conn)));
}

static bool destination_is(const struct out_buf *b, const char *addr, uint64_t conn)
{
    return addr ? strcmp(b->addr, addr) == 0 : b->addr[0] == 0 && b->conn == conn;
}

static void slots_rebuild(struct out *o)
{
    o->slots_cap = MAX(64u, o->cap * 2);
    o->slots = mem_realloc(o->slots, o->slots_cap * sizeof(*o->slots));
    memset(o->slots, 0, o->slots_cap * sizeof(*o->slots));
    for (unsigned i = 0; i < o->n; i++) {
        const struct out_buf *b = &o->bufs[i];
        uint64_t at = destination_hash(b->addr[0] ? b->addr : NULL, b->conn) % o->slots_cap;
        while (o->slots[at])
            at = (at + 1) % o->slots_cap;
        o->slots[at] = i + 1;
    }
}

static void bufs_grow(struct out *o)
{
    unsigned cap = MAX(16u, o->cap * 2);
    o->bufs = mem_realloc(o->bufs, cap * sizeof(*o->bufs));
    memset(o->bufs + o->cap, 0, (cap - o->cap) * sizeof(*o->bufs));
    o->cap = cap;
    slots_rebuild(o);
}

static struct buf *out_to(struct out *o, const char *addr, uint64_t conn)
{
    if (o->n == o->cap)
        bufs_grow(o);
    uint64_t at = destination_hash(addr, conn) % o->slots_cap;
    for (; o->slots[at]; at = (at + 1) % o->slots_cap) {
        struct out_buf *b = &o->bufs[o->slots[at] - 1];
        if (destination_is(b, addr, conn))
            return &b->frames;
    }
    struct out_buf *b = &o->bufs[o->n++];
    o->slots[at] = o->n;
    buf_clear(&b->frames);
    memset(b->addr, 0, sizeof(b->addr));
    if (addr)
        strncpy(b->addr, addr, sizeof(b->addr) - 1);
    b->conn = conn;
    return &b->frames;
}

struct buf *out_to_addr(struct out *o, const char *addr)
{
    ASSERT(addr[0] != 0);
    return out_to(o, addr, 0);
}

/* The replies to a connection come in runs. */
struct buf *out_to_conn(struct out *o, uint64_t conn)
{
    struct out_buf *newest = o->n ? &o->bufs[o->n - 1] : NULL;
    return newest && destination_is(newest, NULL, conn) ? &newest->frames : out_to(o, NULL, conn);
}

static const char *out_text(struct out *o, const char *text)
{
    ARRAY_RESERVE_ONE(o->texts, o->n_texts, o->texts_cap);
    return o->texts[o->n_texts++] = mem_strdup(text);
}

void out_effect(struct out *o, const struct node_effect *e)
{
    ARRAY_RESERVE_ONE(o->effects, o->n_effects, o->effects_cap);
    struct node_effect *to = &o->effects[o->n_effects++];
    *to = *e;
    if (e->why)
        to->why = out_text(o, e->why);
}

/* The next frames for nodes, or for connections. */
static bool next_frames(struct out *o, unsigned *given, bool nodes, struct node_effect *ret_e)
{
    while (*given < o->n) {
        struct out_buf *b = &o->bufs[(*given)++];
        if (b->frames.len == 0 || (b->addr[0] != 0) != nodes)
            continue;
        *ret_e = (struct node_effect){
            .kind = b->addr[0] ? NODE_SEND : NODE_REPLY,
            .addr = b->addr,
            .conn = b->conn,
            .frames = buf_bytes(&b->frames),
        };
        return true;
    }
    return false;
}

/* What other nodes' disks wait for comes first, for that takes longest, then the own disk's work. */
bool out_next(struct out *o, struct node_effect *ret_e)
{
    if (next_frames(o, &o->sent, true, ret_e))
        return true;
    if (o->effects_given == o->n_effects)
        return next_frames(o, &o->given, false, ret_e);
    *ret_e = o->effects[o->effects_given++];
    return true;
}

#define KEPT_BUFS 16u          /* the first destinations of a turn keep large buffers, for they come every turn */
#define KEPT_BYTES 65536u

static void forget_large(struct buf *b, unsigned place)
{
    if (b->cap > (place < KEPT_BUFS ? FRAME_BULK_BYTES_MAX : KEPT_BYTES))
        buf_release(b);
}

void out_turn(struct out *o)
{
    if (o->given == o->n && o->n) {
        for (unsigned i = 0; i < o->n; i++)
            forget_large(&o->bufs[i].frames, i);
        o->n = o->given = o->sent = 0;
        memset(o->slots, 0, o->slots_cap * sizeof(*o->slots));
    }
    if (o->effects_given == o->n_effects) {
        o->n_effects = o->effects_given = 0;
        for (unsigned i = 0; i < o->n_texts; i++)
            mem_free(o->texts[i]);
        o->n_texts = 0;
    }
}

/* What would have been the outside's. */
static void effect_release(struct node_effect *e)
{
    if (e->kind == NODE_COMMIT)
        wal_batch_release(&e->batch);
    buf_release(&e->from);
    buf_release(&e->to);
    buf_release(&e->sink.rows);
}

void out_release(struct out *o)
{
    for (; o->effects_given < o->n_effects; o->effects_given++)
        effect_release(&o->effects[o->effects_given]);
    for (unsigned i = 0; i < o->cap; i++)
        buf_release(&o->bufs[i].frames);
    for (unsigned i = 0; i < o->n_texts; i++)
        mem_free(o->texts[i]);
    mem_free(o->texts);
    mem_free(o->bufs);
    mem_free(o->slots);
    mem_free(o->effects);
    mem_free(o->full);
    *o = (struct out){0};
}

/* ---- back-pressure ---- */

void out_set_full(struct out *o, uint64_t conn, bool full)
{
    for (unsigned i = 0; i < o->n_full; i++)
        if (o->full[i] == conn)
            o->full[i] = o->full[--o->n_full];
    if (!full)
        return;
    ARRAY_RESERVE_ONE(o->full, o->n_full, o->full_cap);
    o->full[o->n_full++] = conn;
}

bool out_is_full(const struct out *o, uint64_t conn)
{
    for (unsigned i = 0; i < o->n_full; i++)
        if (o->full[i] == conn)
            return true;
    return false;
}

bool out_must_wait(const struct out *o, uint64_t conn) { return o->replied_bytes >= TURN_BYTES_MAX || out_is_full(o, conn); }

/* ---- messages and effects of the node ---- */

static void say(struct node *n, enum node_effect_kind kind, const char *format, va_list args)
{
    char text[512];
    vsnprintf(text, sizeof(text), format, args);
    out_effect(&n->out, &(struct node_effect){.kind = kind, .why = text, .needs_recovery = n->needs_recovery});
}

void node_event(struct node *n, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say(n, NODE_EVENT, format, args);
    va_end(args);
}

void node_fail(struct node *n, const char *format, ...)
{
    if (n->failed)
        return;
    n->failed = true;
    va_list args;
    va_start(args, format);
    say(n, NODE_FAILED, format, args);
    va_end(args);
}

void node_send(struct node *n, const char *addr, struct msg *m)
{
    m->cluster = n->manifest.cluster;
    msg_encode(m, out_to_addr(&n->out, addr));
}

#define RECALL_BYTES_MAX (sizeof(struct read_recall) + KEY_COMPONENT_BYTES_MAX)
static_assert(1 + sizeof(struct recalls_head) + (STREAM_RECALLS_MAX + 2) * RECALL_BYTES_MAX <= DATA_BYTES_MAX,
              "the open recalls of a stream, with the RECALL_ALL that ends them, fit into a reply or a MSG_RECALL");

/* Each kind of reply is bounded where it is made. A client cannot decode a longer one, and would ask again for ever. */
static void refuse_if_too_long(struct node *n, struct kv_reply *reply)
{
    if (reply->data.len <= DATA_BYTES_MAX)
        return;
    node_event(n, "a reply has %zu bytes, and clients take %u: its request fails", reply->data.len, DATA_BYTES_MAX);
    *reply = (struct kv_reply){.err = RGKV_TOO_LARGE};
}

void node_encode_reply(struct node *n, uint64_t request_id, struct msg *m, struct buf *out)
{
    if (m->kind == MSG_KV_REPLY)
        refuse_if_too_long(n, &m->kv_reply);
    m->id = request_id;
    m->cluster = n->manifest.cluster;
    metrics_count_reply(n, m);
    msg_encode(m, out);
}

void node_note_reply(struct node *n, uint64_t conn, uint64_t request_id)
{
    uint64_t took_us;
    if (stopwatch_stop(&n->metrics.stopwatch, conn, request_id, n->now_us, &took_us))
        demand_note_wait(n, took_us);
}

void node_reply(struct node *n, uint64_t conn, uint64_t request_id, struct msg *m)
{
    if (conn == 0)
        return;
    node_note_reply(n, conn, request_id);
    struct buf *to = out_to_conn(&n->out, conn);
    size_t before = to->len;
    if (before > CONN_OUT_BYTES_MAX)
        return; /* the outside ends a connection that asks for so much at once */
    node_encode_reply(n, request_id, m, to);
    n->out.replied_bytes += to->len - before;
}

void node_save_manifest(struct node *n)
{
    n->manifest_dirty = true;
    if (n->manifest_saving)
        return;
    n->manifest_saving = true;
    n->manifest_dirty = false;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_SAVE_MANIFEST, .manifest = &n->manifest});
}

void node_report_soon(struct node *n) { n->report_due = true; }
