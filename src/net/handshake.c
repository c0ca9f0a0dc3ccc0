/* Identifies the peer of a connection, and encrypts what is sent.
 *
 *     accepted
 *         │
 *     FIRST_BYTE ──a frame, by our user or by root───▶ CLEAR
 *         ├────────a frame, by anybody else──────────▶ CLEAR, rejected: each request gets a refusal
 *         └────────TLS──▶ HANDSHAKE ──the cluster's key──▶ ENCRYPTED
 *                             └──────a key of its own──▶ ENCRYPTED, pending ──conn_admit──▶ ENCRYPTED, or rejected
 *     connected ──we have no key─────────────────────▶ CLEAR
 *         ├───────to our user, without a credential──▶ CLEAR
 *         └───────else──▶ HANDSHAKE ──────────────────▶ ENCRYPTED
 *
 * A set with a local socket (local.h) believes the user only there. Its refusal of a HELLO over TCP names that socket,
 * and a peer on the same machine moves to it.
 *
 * A peer whose HELLO names a release before FLOOR_RELEASE is refused (P153). If the peer has connected to us, each of
 * its requests gets a refusal. If we have connected to the peer, we close the connection. Only an old node's
 * boot epochs are still received and answered, because they tell a node that a recovery has given it up (P34).
 * Otherwise the lost machines could return with another release than the survivor's, and form a second cluster.
 *
 * A handshake costs a third of a millisecond. So peers may begin only CONN_HANDSHAKES_MAX in each turn of the loop, and
 * the others wait for the next turn. A handshake that has begun never waits, and neither does an outgoing one. */
#include "net/conn_internal.h"

#include <stdio.h>
#include <utlist.h>

#include "loop/clock.h"
#include "net/local.h"

#define INPUT_BYTES FRAME_SCRATCH_BYTES

void conns_guard(struct conns *s, const struct conns_handshake *handshake, void *arg)
{
    s->handshake = handshake;
    s->handshake_arg = arg;
    if (!s->input)
        s->input = mem_alloc(INPUT_BYTES);
}

void handshake_release(struct conns *s)
{
    ASSERT(s->n_unauthenticated == 0);
    owners_release(&s->owners);
    mem_free(s->input);
}

/* A mount with a key of its own learns the cluster's new key when it connects again. */
static bool must_reconnect(const struct conn *c, const struct tls_identity *i)
{
    return conn_key(c) ? tls_identity_renews(i) != NULL : c->tls && !tls_identity_knows(i, tls_peer_cluster(c->tls));
}

void conns_rekeyed(struct conns *s, const struct tls_identity *i)
{
    for (struct conn *c = s->by_id; c; c = c->hh.next)
        if (must_reconnect(c, i))
            conn_close(c, NULL);
}

/* ---- unauthenticated connections ---- */

static void untrack(struct conn *c)
{
    if (!c->unauthenticated)
        return;
    c->unauthenticated = false;
    c->set->n_unauthenticated--;
    DL_DELETE(c->set->unauthenticated, c);
}

void handshake_end(struct conn *c) { untrack(c); }

static void track_unauthenticated(struct conn *c)
{
    struct conns *s = c->set;
    c->unauthenticated = true;
    s->n_unauthenticated++;
    DL_APPEND(s->unauthenticated, c);
    if (s->n_unauthenticated > CONN_UNAUTHENTICATED_MAX)
        conn_refuse(s->unauthenticated, &s->counters.strangers,
                    "too many connections are not authenticated yet, and this is the oldest");
}

bool handshake_charge(struct conn *c, size_t n)
{
    if (!c->unauthenticated || (c->unauthenticated_bytes += n) <= CONN_UNAUTHENTICATED_BYTES)
        return true;
    conn_refuse(c, &c->set->counters.strangers,
                c->rejected ? "it was refused, and keeps sending" : "it sent too much data before authenticating");
    return false;
}

/* ---- the beginning ---- */

static void start_clear(struct conn *c)
{
    c->stage = CONN_CLEAR;
    conn_ready(c);
}

static void start_tls(struct conn *c, struct tls_identity *i, enum tls_side side)
{
    c->stage = CONN_HANDSHAKE;
    c->tls = tls_new(i, side);
    if (!c->identity)
        c->identity = tls_identity_ref(i);
    conn_dirty(c);
}

static enum owner local_peer(struct conn *c, struct ucred *ret_peer)
{
    int fd = -1;
    (void)uv_fileno(&c->handle, &fd);
    return owner_of_local(fd, ret_peer);
}

static enum owner client_user(struct conn *c)
{
    struct ucred peer;
    if (!conn_is_local(c))
        return owner_of_client(&c->set->owners, &c->tcp);
    enum owner user = local_peer(c, &peer);
    snprintf(c->peer, sizeof(c->peer), "localhost: process %d", peer.pid);
    return user;
}

static enum owner server_user(struct conn *c, uid_t *ret_uid)
{
    struct ucred peer;
    if (!conn_is_local(c))
        return owner_of_server(&c->set->owners, &c->tcp, ret_uid);
    enum owner user = local_peer(c, &peer);
    *ret_uid = peer.uid;
    return user;
}

static bool is_privileged(enum owner user) { return user == OWNER_SAME || user == OWNER_ROOT; }
static bool believes_user(const struct conn *c) { return conn_is_local(c) || !c->set->handshake->local_addr; }

/* Our own user needs no key, but may present a credential, and then has only its rights. */
static void begin_accepted(struct conn *c)
{
    c->peer_user = client_user(c);
    c->stage = CONN_FIRST_BYTE;
    if (c->peer_user != OWNER_SAME || !believes_user(c))
        track_unauthenticated(c);
}

void conn_set_mode(struct conn *c, enum conn_mode mode) { c->mode = mode; }

static bool has_credential(const struct conns *s)
{
    return s->handshake->has_credential && s->handshake->has_credential(s->handshake_arg);
}

static bool trusts_user(const struct conns *s, uid_t user)
{
    return s->handshake->trusts_user && s->handshake->trusts_user(s->handshake_arg, user);
}

static bool needs_proof(const struct conn *c)
{
    const struct conns *s = c->set;
    return !conn_is_local(c) && s->handshake->needs_proof && s->handshake->needs_proof(s->handshake_arg, c->peer);
}

/* A node queues frames behind its HELLO. They are dropped, because a forwarder would pass them on in clear text. */
static void start_probe(struct conn *c)
{
    size_t hello_bytes = 0;
    if (c->out.len >= FRAME_HEADER_BYTES && frame_size(c->out.data, &hello_bytes) == RGKV_OK)
        c->out.len = hello_bytes;
    c->probing = true;
    start_clear(c);
}

/* Root's listener may be a forwarder to a node of our own user. */
static bool may_lead_to_own_user(const struct conn *c, enum owner listener)
{
    const struct conns *s = c->set;
    return listener == OWNER_ROOT && !conn_is_local(c) && s->handshake->misses_key &&
           s->handshake->misses_key(s->handshake_arg);
}

static void begin_outgoing(struct conn *c)
{
    struct conns *s = c->set;
    struct tls_identity *i = NULL;
    uid_t uid = 0;
    enum owner listener = c->mode == CONN_MODE_AUTO || conn_is_local(c) ? server_user(c, &uid) : OWNER_UNKNOWN;
    c->same_user = listener == OWNER_SAME || (listener == OWNER_OTHER && trusts_user(s, uid));
    bool keyless = c->same_user && !has_credential(s);
    if (keyless ? needs_proof(c) : may_lead_to_own_user(c, listener))
        start_probe(c);
    else if (keyless || c->mode == CONN_MODE_CLEAR)
        start_clear(c);
    else if (!s->handshake->identity(s->handshake_arg, &i))
        conn_close(c, NULL);
    else if (i)
        start_tls(c, i, TLS_CONNECTS);
    else
        start_clear(c);
}

static void begin_for_owner(struct conn *c)
{
    if (!c->own) {
        c->peer_user = client_user(c);
        track_unauthenticated(c);
    }
    start_clear(c);
}

void handshake_begin(struct conn *c)
{
    if (c->events->owner_authenticates)
        begin_for_owner(c);
    else if (!c->set->handshake)
        start_clear(c);
    else if (c->identity)
        start_tls(c, c->identity, TLS_CONNECTS);
    else if (c->own)
        begin_outgoing(c);
    else
        begin_accepted(c);
}

/* ---- in ---- */

/* A node sends its queued frames right behind the end of its handshake. They must not count as unauthenticated, so a
 * read stops at the limit. One more byte shows that the limit is exceeded. */
static size_t read_bytes_max(const struct conn *c)
{
    return c->unauthenticated ? MAX(CONN_UNAUTHENTICATED_BYTES - c->unauthenticated_bytes, 1u) : INPUT_BYTES;
}

uint8_t *handshake_buffer(struct conn *c, size_t *ret_len)
{
    bool later = c->stage == CONN_FIRST_BYTE && c->set->begun >= CONN_HANDSHAKES_MAX;
    *ret_len = later ? 0 : read_bytes_max(c);
    return c->set->input;
}

static void report_trouble(struct conn *c, enum conn_trouble what)
{
    if (c->own && c->events && c->events->trouble)
        c->events->trouble(c->owner, c, what);
}

/* The alert of a failed handshake is sent before the close, so that the peer can report the cause. */
static void close_on_tls_error(struct conn *c, enum rgkv_err err)
{
    struct buf *last = tls_out(c->tls);
    uv_buf_t alert = uv_buf_init((char *)last->data, (unsigned)last->len);
    if (last->len && !c->writing_now)
        (void)uv_try_write(&c->stream, &alert, 1);
    if (err == RGKV_NOT_PERMITTED)
        report_trouble(c, c->same_user ? CONN_LOCAL_OTHER_KEY : CONN_OTHER_KEY);
    const char *why = err == RGKV_NOT_PERMITTED ? "it has another cluster's key"
                      : c->connected            ? "its data was changed on the way"
                                                : "it ended the handshake: its key may be of another cluster";
    conn_refuse(c, err == RGKV_PROTOCOL && c->connected ? &c->set->counters.bad_frames : &c->set->counters.unproven,
                c->own && err == RGKV_NOT_PERMITTED ? NULL : why);
}

bool conn_is_encrypted(const struct conn *c) { return c->stage == CONN_ENCRYPTED; }
const uint8_t *conn_key(const struct conn *c) { return c->tls ? tls_peer_key(c->tls) : NULL; }
uint64_t conn_node(const struct conn *c) { return c->tls ? tls_peer_id(c->tls) : 0; }
const uint8_t *conn_successor(const struct conn *c) { return c->tls ? tls_successor(c->tls) : NULL; }

static void handshake_done(struct conn *c)
{
    c->stage = CONN_ENCRYPTED;
    c->pending = conn_key(c) != NULL;
    if (!c->pending) {
        untrack(c);
        conn_ready(c);
    } else if (c->set->handshake->authorize) {
        c->set->handshake->authorize(c->set->handshake_arg, c);
    } else {
        conn_admit(c, false);
    }
}

/* handshake_charge limits the size of this buffer. */
static enum rgkv_err buffer_early_data(struct conn *c)
{
    uint8_t some[1024];
    size_t n;
    enum rgkv_err err;
    while (!(err = tls_read(c->tls, some, sizeof(some), &n)) && n)
        buf_put(&c->early, bytes_of(some, n));
    return err;
}

/* A record may hold many frames, and a frame may come in many records. */
static enum rgkv_err decrypt_frames(struct conn *c)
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
    if (!err && c->stage == CONN_HANDSHAKE && tls_ready(c->tls))
        handshake_done(c);
    if (!err && c->stage == CONN_ENCRYPTED && !c->closing)
        err = c->pending ? buffer_early_data(c) : decrypt_frames(c);
    if (c->closing)
        return;
    if (err)
        close_on_tls_error(c, err);
    else if (tls_out(c->tls)->len)
        conn_dirty(c);
}

/* The frame buffer is still empty, so all of `in` fits. */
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
    c->rejected = admitted ? REJECTED_NO : REJECTED_KEY;
    if (admitted) {
        untrack(c);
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
        bool have = c->set->handshake->identity(c->set->handshake_arg, &i);
        ASSERT(have && i);
        if (!c->unauthenticated)
            track_unauthenticated(c);
        c->set->begun++;
        start_tls(c, i, TLS_ACCEPTS);
        take_records(c, in);
        return;
    }
    const bool needs_no_key = (is_privileged(c->peer_user) && believes_user(c)) || c->set->handshake->open;
    c->rejected = needs_no_key ? REJECTED_NO : REJECTED_KEY;
    if (c->rejected) {
        c->stage = CONN_CLEAR;
        c->connected = true;
    } else {
        untrack(c);
        start_clear(c);
    }
    if (!c->closing)
        take_clear(c, in);
}

void handshake_read(struct conn *c, size_t n)
{
    struct bytes in = bytes_of(c->set->input, n);
    bool clear = c->own && !c->received && in.data[0] == 'R'; /* a frame */
    c->received = true;
    if (!handshake_charge(c, n))
        return;
    if (c->stage == CONN_FIRST_BYTE) {
        take_first(c, in);
    } else if (clear) {
        report_trouble(c, c->same_user ? CONN_LOCAL_SPEAKS_CLEAR : CONN_SPEAKS_CLEAR);
        conn_close(c, NULL);
    } else {
        take_records(c, in);
    }
}

/* ---- the first messages ---- */

/* The cause of a refusal, for the peer's user and for our log. */
struct refusal {
    const char *to_peer, *to_log;
};

static struct refusal refusal_of(const struct conn *c)
{
    if (c->rejected == REJECTED_RELEASE)
        return (struct refusal){"this program is too old for the cluster: unmount, install the cluster's release of "
                                "rgkvfs, and mount again",
                                "its release is too old for this node: upgrade it as rgkv-upgrade(7) describes"};
    if (conn_key(c))
        return (
            struct refusal){"this cluster does not know the key: it was removed or renewed, or is a used invite. A new "
                            "one comes from rgkvfs invite, or rgkvfs connect --client --fresh",
                            "its key was removed or renewed, or is a used invite"};
    if (is_privileged(c->peer_user))
        return (struct refusal){"this cluster wants a key from a mount behind a forwarder: copy the key file of one of "
                                "its nodes (/etc/rgkvfs/key), or give -o key=FILE",
                                "it has shown no key, and is probably a forwarder"};
    return (
        struct refusal){"this cluster wants a key: copy the key file of one of its nodes (/etc/rgkvfs/key), or give "
                        "-o key=FILE",
                        "it has shown no key"};
}

/* A roll call does not wait for our HELLO, which then moves its sender to the local socket. A node with --http asks
 * itself in this way while it has no leader. */
static bool is_local_roll_call(const struct conn *c, const struct msg *m)
{
    return !c->tls && is_privileged(c->peer_user) && m->kind == MSG_CTRL_READ && m->ctrl_read.what == CTRL_READ_NODES &&
           m->ctrl_read.number == CTRL_READ_OWN_ACCOUNT;
}

/* A HELLO in clear text is no fault: its sender may move to the local socket, or come back with its key. */
static bool is_worth_logging(const struct conn *c, const struct msg *m)
{
    return m->kind == MSG_HELLO ? c->rejected == REJECTED_RELEASE : !is_local_roll_call(c, m);
}

static void log_refusal(struct conn *c, const struct msg *m)
{
    /* A node without our key sends more before it has read our HELLO. */
    c->mute |= m->kind == MSG_HELLO && m->hello.node && c->rejected == REJECTED_KEY;
    if (c->mute || !is_worth_logging(c, m))
        return;
    c->mute = true;
    line_limit_printf(&c->set->log, clock_now_us(), "refused %s: %s", c->peer, refusal_of(c).to_log);
}

/* Mounts wait for a HELLO before they send a request. They show the text of its refusal to the user. */
static void send_refusal(struct conn *c, const struct msg *m)
{
    struct msg answer = {.kind = m->kind == MSG_HELLO ? MSG_HELLO : MSG_REFUSED, .id = m->id};
    if (answer.kind == MSG_REFUSED) {
        answer.refused.err = RGKV_NOT_PERMITTED;
        snprintf(answer.refused.why, sizeof(answer.refused.why), "%s", refusal_of(c).to_peer);
        c->set->counters.unproven += c->rejected == REJECTED_KEY && !is_local_roll_call(c, m);
    } else if (c->set->handshake && !c->tls && !believes_user(c)) {
        snprintf(answer.hello.addr, sizeof(answer.hello.addr), "%s", c->set->handshake->local_addr);
    }
    log_refusal(c, m);
    conn_send_msg(c, &answer);
}

/* A peer that was trusted as our own user is judged again, by the user of its local socket. */
static bool move_to_local_socket(struct conn *c, const char *addr)
{
    uid_t uid;
    if (conn_is_local(c) || !c->events->moved || server_user(c, &uid) == OWNER_UNKNOWN)
        return false;
    int fd = local_connect(addr);
    if (fd >= 0)
        conn_move(c, fd, c->same_user || c->probing ? CONN_MODE_AUTO : CONN_MODE_CLEAR);
    return fd >= 0;
}

/* The HELLO of a refusal names no node. If our user listens at the address, the listener is a tunnel, and the node
 * needs our key. Without a key we stay, to get the text of the refusal. */
static bool admits_clear_hello(struct conn *c, const struct msg_hello *hello)
{
    if (!hello->node && move_to_local_socket(c, hello->addr))
        return false;
    if (!c->probing && (hello->node || !c->same_user))
        return true;
    report_trouble(c, CONN_WANTS_KEY);
    conn_close(c, NULL);
    return false;
}

/* True for the HELLO of a program that is too old to work with. On an outgoing connection, a HELLO without a node id is
 * exempt, because it belongs to a refusal and names no release. */
static bool is_below_floor(const struct conn *c, const struct msg *m)
{
    return m->kind == MSG_HELLO && (!c->own || m->hello.node) && strverscmp(m->hello.version, FLOOR_RELEASE) < 0;
}

static void leave_old_node(struct conn *c)
{
    report_trouble(c, CONN_OLD_RELEASE);
    conn_close(c, NULL);
}

static bool has_wrong_node_id(const struct conn *c, const struct msg *m)
{
    return m->kind == MSG_HELLO && c->tls && m->hello.node && m->hello.node != tls_peer_id(c->tls);
}

/* Refuses a peer that has connected to us and is too old. Only an authenticated peer is believed to be a node. */
static void reject_old_peer(struct conn *c, const struct msg *hello)
{
    c->node = hello->hello.node && !c->rejected && !has_wrong_node_id(c, hello);
    c->rejected = REJECTED_RELEASE;
}

bool handshake_admits(struct conn *c, const struct msg *m)
{
    const bool is_too_old = is_below_floor(c, m);
    if (is_too_old && !c->own)
        reject_old_peer(c, m);
    if (c->rejected == REJECTED_RELEASE && c->node && m->kind == MSG_BOOT_EPOCHS)
        c->events->message(c->owner, c, m);
    else if (c->rejected)
        send_refusal(c, m);
    else if (is_too_old)
        leave_old_node(c);
    else if (m->kind == MSG_HELLO && c->own && !c->tls && !c->greeted)
        return admits_clear_hello(c, &m->hello);
    else if (has_wrong_node_id(c, m))
        conn_refuse(c, &c->set->counters.unproven, "its node id does not match its key");
    else
        return true;
    return false;
}
