/* Identifies the peer of a connection, and encrypts what is sent.
 *
 *     accepted ──of our user──────────────────────────▶ CLEAR
 *         │
 *     FIRST_BYTE ──a frame, by root──────────────────▶ CLEAR
 *         ├────────a frame, by anybody else──────────▶ CLEAR, refused: each question is answered by a sentence
 *         └────────TLS──▶ HANDSHAKE ──the cluster's key──▶ SEALED
 *                             └──────a key of its own──▶ SEALED, pending ──conn_admit──▶ SEALED, or refused
 *     connected ──by our user, or we have no key─────▶ CLEAR
 *         └───────else──▶ HANDSHAKE ──────────────────▶ SEALED
 *
 * A handshake costs a third of a millisecond: a few go on in each turn of the loop, the others are read in the next one. */
#include "net/conn_internal.h"

#include <stdio.h>
#include <utlist.h>

#define SEALED_BYTES FRAME_SCRATCH_BYTES
#define STEPS_MAX 4u

void conns_guard(struct conns *s, const struct conns_handshake *door, void *arg)
{
    s->door = door;
    s->door_arg = arg;
    if (!s->sealed)
        s->sealed = mem_alloc(SEALED_BYTES);
}

void door_release(struct conns *s)
{
    ASSERT(s->n_strangers == 0);
    owners_release(&s->owners);
    mem_free(s->sealed);
}

/* A mount with a key of its own learns the cluster's new key when it connects again. */
static bool begins_anew(const struct conn *c, const struct tls_identity *i)
{
    return conn_key(c) ? tls_identity_renews(i) != NULL : c->tls && !tls_identity_knows(i, tls_peer_cluster(c->tls));
}

void conns_rekeyed(struct conns *s, const struct tls_identity *i)
{
    for (struct conn *c = s->by_id; c; c = c->hh.next)
        if (begins_anew(c, i))
            conn_close(c, NULL);
}

/* ---- strangers ---- */

static void known(struct conn *c)
{
    if (!c->stranger)
        return;
    c->stranger = false;
    c->set->n_strangers--;
    DL_DELETE(c->set->strangers, c);
}

void door_end(struct conn *c) { known(c); }

static void is_stranger(struct conn *c)
{
    struct conns *s = c->set;
    c->stranger = true;
    s->n_strangers++;
    DL_APPEND(s->strangers, c);
    if (s->n_strangers > CONN_STRANGERS_MAX)
        conn_refuse(s->strangers, &s->counters.strangers,
                    "too many connections are not authenticated yet, and this is the oldest");
}

bool door_hears(struct conn *c, size_t n)
{
    if (!c->stranger || (c->stranger_bytes += n) <= CONN_STRANGER_BYTES)
        return true;
    conn_refuse(c, &c->set->counters.strangers, "it sent too much data before authenticating");
    return false;
}

/* ---- the beginning ---- */

static void go_clear(struct conn *c)
{
    c->stage = CONN_CLEAR;
    conn_ready(c);
}

static void go_sealed(struct conn *c, struct tls_identity *i, enum tls_side side)
{
    c->stage = CONN_HANDSHAKE;
    c->tls = tls_new(i, side);
    conn_dirty(c);
}

static void begin_accepted(struct conn *c)
{
    c->by = c->set->door->strict ? OWNER_UNKNOWN : owner_of_client(&c->set->owners, &c->tcp);
    if (c->by == OWNER_SAME) {
        go_clear(c);
        return;
    }
    c->stage = CONN_FIRST_BYTE;
    is_stranger(c);
}

void conn_choose_way(struct conn *c, enum conn_way way) { c->way = way; }

static void begin_own(struct conn *c)
{
    struct conns *s = c->set;
    struct tls_identity *i = NULL;
    c->vouched = c->way == CONN_WAY_KNOWN && !s->door->strict && owner_of_server(&s->owners, &c->tcp) == OWNER_SAME;
    if (c->vouched || c->way == CONN_WAY_CLEAR)
        go_clear(c);
    else if (!s->door->identity(s->door_arg, &i))
        conn_close(c, NULL);
    else if (i)
        go_sealed(c, i, TLS_CONNECTS);
    else
        go_clear(c);
}

void door_begin(struct conn *c)
{
    if (!c->set->door)
        go_clear(c);
    else if (c->own)
        begin_own(c);
    else
        begin_accepted(c);
}

/* ---- in ---- */

uint8_t *door_room(struct conn *c, size_t *ret_len)
{
    bool later = c->stage != CONN_SEALED && c->set->steps >= STEPS_MAX;
    *ret_len = later ? 0 : SEALED_BYTES;
    return c->set->sealed;
}

static void trouble(struct conn *c, enum conn_trouble what)
{
    if (c->own && c->events && c->events->trouble)
        c->events->trouble(c->owner, c, what);
}

/* The last words of a handshake say what was wrong: the peer may know what to do. */
static void lost(struct conn *c, enum rgkv_err err)
{
    struct buf *last = tls_out(c->tls);
    uv_buf_t words = uv_buf_init((char *)last->data, (unsigned)last->len);
    if (last->len && !c->writing_now)
        (void)uv_try_write((uv_stream_t *)&c->tcp, &words, 1);
    if (err == RGKV_NOT_PERMITTED)
        trouble(c, CONN_OTHER_KEY);
    const char *why = err == RGKV_NOT_PERMITTED ? "it has another cluster's key"
                      : c->connected            ? "its data was changed on the way"
                                                : "it ended the handshake: its key may be of another cluster";
    conn_refuse(c, err == RGKV_PROTOCOL && c->connected ? &c->set->counters.bad_frames : &c->set->counters.unproven,
                c->own && err == RGKV_NOT_PERMITTED ? NULL : why);
}

const uint8_t *conn_key(const struct conn *c) { return c->tls ? tls_peer_key(c->tls) : NULL; }
uint64_t conn_node(const struct conn *c) { return c->tls ? tls_peer_id(c->tls) : 0; }
const uint8_t *conn_successor(const struct conn *c) { return c->tls ? tls_successor(c->tls) : NULL; }

static void greeted_by_key(struct conn *c)
{
    c->stage = CONN_SEALED;
    c->pending = conn_key(c) != NULL;
    if (!c->pending) {
        known(c);
        conn_ready(c);
    } else if (c->set->door->ask) {
        c->set->door->ask(c->set->door_arg, c);
    } else {
        conn_admit(c, false);
    }
}

/* Not more than a stranger may say (door_hears). */
static enum rgkv_err hold(struct conn *c)
{
    uint8_t some[1024];
    size_t n;
    enum rgkv_err err;
    while (!(err = tls_read(c->tls, some, sizeof(some), &n)) && n)
        buf_put(&c->early, bytes_of(some, n));
    return err;
}

/* A record may hold many frames, and a frame may come in many records. */
static enum rgkv_err unseal(struct conn *c)
{
    enum rgkv_err err = RGKV_OK;
    size_t n = 1;
    while (!err && n && !c->closing) {
        size_t room;
        uint8_t *to = conn_room(c, &room);
        err = tls_read(c->tls, to, room, &n);
        if (!err && n)
            conn_filled(c, n);
    }
    return err;
}

static void take_records(struct conn *c, struct bytes in)
{
    enum rgkv_err err = tls_take(c->tls, in);
    c->set->steps += c->stage == CONN_HANDSHAKE;
    if (!err && c->stage == CONN_HANDSHAKE && tls_ready(c->tls))
        greeted_by_key(c);
    if (!err && c->stage == CONN_SEALED && !c->closing)
        err = c->pending ? hold(c) : unseal(c);
    if (c->closing)
        return;
    if (err)
        lost(c, err);
    else if (tls_out(c->tls)->len)
        conn_dirty(c);
}

/* Into the place of frames, which had nothing yet: there is room for all of it. */
static void take_clear(struct conn *c, struct bytes in)
{
    size_t room;
    uint8_t *to = conn_room(c, &room);
    ASSERT(in.len <= room);
    memcpy(to, in.data, in.len);
    conn_filled(c, in.len);
}

void conn_admit(struct conn *c, bool admitted)
{
    struct buf early = c->early;
    if (!c->pending || c->closing)
        return;
    c->pending = false;
    c->early = (struct buf){0};
    c->unwelcome = !admitted;
    if (admitted) {
        known(c);
        conn_ready(c);
    } else {
        c->connected = true;
    }
    if (early.len && !c->closing)
        take_clear(c, buf_bytes(&early));
    buf_release(&early);
}

static void take_first(struct conn *c, struct bytes in)
{
    struct tls_identity *i = NULL;
    if (in.data[0] == TLS_FIRST_BYTE) {
        bool have = c->set->door->identity(c->set->door_arg, &i);
        ASSERT(have && i);
        go_sealed(c, i, TLS_ACCEPTS);
        take_records(c, in);
        return;
    }
    c->unwelcome = c->by != OWNER_ROOT && !c->set->door->open;
    if (c->unwelcome) {
        c->stage = CONN_CLEAR;
        c->connected = true;
    } else {
        known(c);
        go_clear(c);
    }
    if (!c->closing)
        take_clear(c, in);
}

void door_read(struct conn *c, size_t n)
{
    struct bytes in = bytes_of(c->set->sealed, n);
    bool clear = c->own && !c->heard && in.data[0] == 'R'; /* a frame */
    c->heard = true;
    if (!door_hears(c, n))
        return;
    if (c->stage == CONN_FIRST_BYTE) {
        take_first(c, in);
    } else if (clear) {
        trouble(c, CONN_SPEAKS_CLEAR);
        conn_close(c, NULL);
    } else {
        take_records(c, in);
    }
}

/* ---- what is said first ---- */

/* Older mounts wait for a greeting before they ask, and show the sentence that they are answered. */
static void tell_refused(struct conn *c, const struct msg *m)
{
    struct msg answer = {.kind = m->kind == MSG_HELLO ? MSG_HELLO : MSG_REFUSED, .id = m->id};
    if (answer.kind == MSG_REFUSED) {
        answer.refused.err = RGKV_NOT_PERMITTED;
        snprintf(answer.refused.why, sizeof(answer.refused.why), "%s",
                 conn_key(c) ? "this cluster does not know the key: it was removed or renewed, or is a used invite. An "
                               "administrator gives a new one: "
                               "echo \"NAME write\" > .ctrl/invite"
                             : "this cluster wants a key: copy the key file of one of its nodes (/etc/rgkvfs/key), or "
                               "give -o key=FILE");
        c->set->counters.unproven++;
    }
    conn_send_msg(c, &answer);
}

/* A tunnel of our own user, say, to a node that greets without a name. */
static void wants_key(struct conn *c)
{
    trouble(c, CONN_WANTS_KEY);
    conn_close(c, NULL);
}

bool door_admits(struct conn *c, const struct msg *m)
{
    if (c->unwelcome)
        tell_refused(c, m);
    else if (m->kind == MSG_HELLO && c->vouched && !m->hello.node)
        wants_key(c);
    else if (m->kind == MSG_HELLO && c->tls && m->hello.node && m->hello.node != tls_peer_id(c->tls))
        conn_refuse(c, &c->set->counters.unproven, "its node id does not match its key");
    else
        return true;
    return false;
}
