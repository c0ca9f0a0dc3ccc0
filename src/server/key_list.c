#include "server/key_list.h"

#include <stdio.h>

#include "auth/access.h"
#include "base/mutant.h"
#include "loop/clock.h"
#include "auth/key_dir.h"
#include "server/key_gate.h"

#define EXCHANGE_ROUNDS_MAX 8u
#define REQUEST_TIMEOUT_US 3000000u /* a later sweep or request retries */
#define POLL_MS 250u                /* It limits how long a removed credential keeps its access. */
#define LOCAL_READS_US 1000000u     /* An older list admits no local read (V14). */

struct key_list {
    struct key_list_options options;
    struct net_client *client; /* created for the first read */
    struct access_list list;
    uint64_t version;       /* of that list */
    uint64_t bound_version; /* The directories of all keys in this version were searched. */
    struct key_gate gate;
    bool reading, read_again; /* read_again: a mount connected during the current read */
    bool renews;              /* the cluster's key is being renewed to `renewed` */
    uint8_t renewed[ED25519_BYTES];
    bool has_mounts;  /* a mount with a key of its own is connected */
    uint64_t read_us; /* time of the start, of the last read, or of the last sweep without such a mount */
    uint64_t sent_us; /* The start of the newest read. */
    uint64_t true_us; /* The start of the last read that has succeeded. `list` is at least so new. */
    uv_timer_t poll;  /* It runs while a mount with a key of its own is connected. */
    bool closing;
};

/* The exchange of an invite for a new key. access.h describes the requests. */
struct exchange {
    struct key_list *k;
    uint8_t old_key[ED25519_BYTES], new_key[ED25519_BYTES];
    uint64_t conn, request, cluster;
    uint64_t now_s;
    unsigned rounds;  /* Reads of the list. */
    struct buf text;  /* The new list. */
    uint64_t version; /* Version of the list that it replaces. */
    struct key_dir dir;
};

static void submit(void *arg, const struct kv_request *q, net_client_done *done, void *done_arg)
{
    struct key_list *k = arg;
    net_client_submit(k->client, &(struct client_request){.kind = CLIENT_KV, .kv = q}, REQUEST_TIMEOUT_US, done,
                      done_arg);
}

struct key_list *key_list_new(const struct key_list_options *o)
{
    struct key_list *k = mem_zalloc(sizeof(*k));
    key_gate_init(&k->gate, submit, k);
    uv_timer_init(o->loop, &k->poll);
    k->poll.data = k;
    k->options = *o;
    k->read_us = clock_now_us();
    k->options.client.key = o->client.key ? mem_strdup(o->client.key) : NULL;
    return k;
}

void key_list_close(struct key_list *k)
{
    k->closing = true;
    uv_close((uv_handle_t *)&k->poll, NULL);
    if (k->client)
        net_client_close(k->client, NULL, NULL);
    k->client = NULL;
}

void key_list_free(struct key_list *k)
{
    if (!k)
        return;
    access_release(&k->list);
    key_gate_release(&k->gate);
    mem_free((char *)(uintptr_t)k->options.client.key);
    mem_free(k);
}

void key_list_follow(struct key_list *k, const struct manifest *m)
{
    if (!m->n_controllers)
        return;
    k->options.client.n_controllers = m->n_controllers;
    memcpy(k->options.client.controllers, m->controllers, sizeof(m->controllers));
    if (k->client)
        net_client_set_hints(k->client, m->controllers, m->n_controllers);
}

/* ---- reading ---- */

static void admit_or_close(void *arg, struct conn *c)
{
    struct key_list *k = arg;
    const uint8_t *key = conn_key(c);
    if (!key)
        return;
    bool listed = access_by_key(&k->list, key) != NULL;
    if (conn_pending(c) && (listed || !k->read_again))
        conn_admit(c, listed);
    else if (!conn_pending(c) && !listed)
        conn_close(c, "its key was removed");
}

static void check_renewal(struct key_list *k)
{
    if (!k->renews || !k->list.has_cluster || memcmp(k->list.cluster, k->renewed, ED25519_BYTES) != 0)
        return;
    k->options.renewed(k->options.arg);
}

void key_list_renews(struct key_list *k, const uint8_t *public_key)
{
    k->renews = public_key != NULL;
    if (public_key)
        memcpy(k->renewed, public_key, ED25519_BYTES);
}

static void note_version(struct key_list *k, const struct kv_attr *list)
{
    if (list->version != k->version)
        key_dirs_list_changed(k->gate.dirs, &k->list);
    k->version = list->version;
    k->gate.list = list->ino;
}

static void read_list(struct key_list *k);

static void on_list(void *arg, const struct client_effect *e)
{
    struct key_list *k = arg;
    struct access_list list;
    struct buf why = {0};
    bool known = e->err == RGKV_NOT_FOUND || (e->reply && !e->err);
    struct bytes text = e->reply && !e->err ? e->reply->data : BYTES_EMPTY;
    k->reading = false;
    if (k->closing)
        return;
    if (known && !access_parse(text, &list, &why)) {
        if (MUTANT(removed_key_kept) && list.n < k->list.n)
            access_add(&list, &k->list.lines[0]);
        access_release(&k->list);
        k->list = list;
        note_version(k, e->err ? &(struct kv_attr){0} : &e->reply->attr);
        k->read_us = clock_now_us();
        k->true_us = k->sent_us;
        conns_each(k->options.conns, admit_or_close, k);
        check_renewal(k);
    }
    buf_release(&why);
    if (k->read_again)
        read_list(k);
}

static void read_list(struct key_list *k)
{
    struct kv_request q = access_get();
    k->read_again = k->reading;
    if (k->reading || (!k->client && net_client_new(k->options.loop, &k->options.client, &k->client)))
        return;
    k->reading = true;
    k->sent_us = clock_now_us();
    submit(k, &q, on_list, k);
}

static void on_poll(uv_timer_t *timer)
{
    struct key_list *k = timer->data;
    if (!k->reading && !MUTANT(keys_unpolled))
        read_list(k);
}

void key_list_authorize(struct key_list *k, struct conn *c)
{
    if (!uv_is_active((uv_handle_t *)&k->poll))
        uv_timer_start(&k->poll, on_poll, POLL_MS, POLL_MS);
    read_list(k);
}

static void note_own_key(void *arg, struct conn *c) { *(bool *)arg |= conn_key(c) != NULL; }

/* Looks up the directory numbers that the list lacks, as the list of an old release does, without waiting for each
 * key's first use. Only the leader of the list's group does that. Returns true if it must read the list first. */
static bool bind_keys(struct key_list *k, struct node *n)
{
    uint64_t version = peek_key_list(n);
    if (!version || version == k->bound_version)
        return false;
    if (version != k->version)
        return true;
    for (unsigned i = 0; i < k->list.n; i++)
        if (k->list.lines[i].path[0])
            (void)key_dirs_number(k->gate.dirs, &k->list.lines[i]);
    k->bound_version = version;
    return false;
}

void key_list_sweep(struct key_list *k, struct node *n)
{
    bool unbound = bind_keys(k, n);
    k->has_mounts = false;
    conns_each(k->options.conns, note_own_key, &k->has_mounts);
    if (!k->has_mounts) {
        k->read_us = clock_now_us();
        uv_timer_stop(&k->poll);
    }
    if ((k->renews || unbound) && !k->reading)
        read_list(k);
}

uint64_t key_list_age_us(const struct key_list *k) { return k->has_mounts ? clock_now_us() - k->read_us : 0; }

/* ---- the exchange ---- */

static void exchange_end(struct exchange *x, enum rgkv_err err, const char *why)
{
    struct conn *c = x->k->closing ? NULL : conns_find(x->k->options.conns, x->conn);
    struct msg m = {.kind = err ? MSG_REFUSED : MSG_KV_REPLY, .id = x->request, .cluster = x->cluster};
    if (err) {
        m.refused.err = err;
        snprintf(m.refused.why, sizeof(m.refused.why), "%s", why);
    }
    if (c)
        conn_send_msg(c, &m);
    buf_release(&x->text);
    mem_free(x);
}

static void on_get(void *arg, const struct client_effect *e);

/* Begins a round by reading the list. A retry does not repeat access_touch(), because the new version of the list would
 * make concurrent exchanges and revocations fail. Concurrent exchanges with different new keys can still overwrite each
 * other's directory. So the rounds are limited, and the mounts then try again after random pauses. */
static void exchange_read(struct exchange *x)
{
    struct kv_request q = access_get();
    if (x->rounds++ == EXCHANGE_ROUNDS_MAX)
        exchange_end(x, RGKV_BUSY, "the list of keys keeps changing");
    else
        submit(x->k, &q, on_get, x);
}

static void on_put(void *arg, const struct client_effect *e)
{
    struct exchange *x = arg;
    if (e->err == RGKV_VERSION)
        exchange_read(x);
    else
        exchange_end(x, e->err, e->why);
}

static void on_dir(void *arg, const struct client_effect *e);

/* The new key first inherits the invite's directory. That write changes the list's version, so the exchange takes a
 * second round. */
static void exchange_write(struct exchange *x)
{
    struct kv_request q = access_put(buf_bytes(&x->text), x->version);
    if (x->dir.err)
        exchange_end(x, x->dir.err, "the directory of the key cannot be looked up");
    else
        submit(x->k, &q, key_dir_next(&x->dir, &q) ? on_dir : on_put, x);
}

static void on_dir(void *arg, const struct client_effect *e)
{
    struct exchange *x = arg;
    key_dir_replied(&x->dir, e->err, e->reply);
    exchange_write(x);
}

static void on_get(void *arg, const struct client_effect *e)
{
    struct exchange *x = arg;
    struct access_list list = {0};
    if (e->err || !e->reply || access_parse(e->reply->data, &list, &x->text)) {
        exchange_end(x, e->err ? e->err : RGKV_INVALID, "the list of keys cannot be read");
        return;
    }
    const struct access_line *l = access_by_key(&list, x->old_key);
    x->version = e->reply->attr.version;
    x->dir = (struct key_dir){.step = KEY_DIR_DONE};
    if (l && l->path[0])
        key_dir_init(&x->dir, l, x->new_key);
    const char *why = access_exchange(&list, x->old_key, x->new_key, x->now_s);
    access_print(&list, &x->text);
    access_release(&list);
    if (why)
        exchange_end(x, RGKV_NOT_PERMITTED, why);
    else
        exchange_write(x);
}

static void on_touched(void *arg, const struct client_effect *e)
{
    struct exchange *x = arg;
    if (e->err || !e->reply) {
        exchange_end(x, e->err, e->why);
        return;
    }
    x->now_s = e->reply->shard_time_us / 1000000;
    exchange_read(x);
}

static void redeem(struct key_list *k, struct conn *c, const struct msg *m, uint64_t cluster)
{
    struct exchange *x = mem_zalloc(sizeof(*x));
    *x = (struct exchange){.k = k, .conn = conn_id(c), .request = m->id, .cluster = cluster};
    memcpy(x->old_key, conn_key(c), ED25519_BYTES);
    memcpy(x->new_key, m->kv_request.request.data.data, ED25519_BYTES);
    struct kv_request q = access_touch();
    submit(k, &q, on_touched, x);
}

static void refuse_exchange(struct conn *c, const struct msg *m, uint64_t cluster)
{
    struct msg reply = {.kind = MSG_REFUSED, .id = m->id, .cluster = cluster, .refused.err = RGKV_NOT_PERMITTED};
    snprintf(reply.refused.why, sizeof(reply.refused.why), "only the holder of an invite can exchange it");
    conn_send_msg(c, &reply);
}

/* ---- the gate ---- */

const char *key_list_name(const struct key_list *k, const struct conn *c)
{
    const struct access_line *l = conn_key(c) ? access_by_key(&k->list, conn_key(c)) : NULL;
    return l ? l->name : NULL;
}

/* A node that is cut off misses revocations. It ceases to lead, but could go on serving local reads. */
static bool needs_newer_list(const struct key_list *k, const struct msg *m)
{
    return m->kind == MSG_KV_REQUEST && kv_is_local_read(&m->kv_request.request) &&
           clock_now_us() - k->true_us > LOCAL_READS_US && !MUTANT(local_old_keys);
}

static void reply_busy(struct conn *c, const struct msg *m, uint64_t cluster)
{
    conn_send_msg(c, &(struct msg){.kind = MSG_KV_REPLY, .id = m->id, .cluster = cluster, .kv_reply.err = RGKV_BUSY});
}

const struct msg *key_list_admits(struct key_list *k, struct conn *c, const struct msg *m, struct node *n)
{
    const uint8_t *key = conn_key(c);
    const struct access_line *l = key ? access_by_key(&k->list, key) : NULL;
    if (!key && !access_is_exchange(m))
        return m;
    if (!key)
        refuse_exchange(c, m, node_cluster(n));
    else if (!l || (m->kind == MSG_HELLO && !access_allows(l, &(struct access_scope){0}, m)))
        conn_close(c, "its key was removed");
    else if (access_is_token(l) && m->kind == MSG_KV_REQUEST && k->options.serve_token)
        k->options.serve_token(k->client, k->options.conns, c, m);
    else if (access_redeems(l, m))
        redeem(k, c, m, node_cluster(n));
    else if (needs_newer_list(k, m))
        reply_busy(c, m, node_cluster(n));
    else
        return key_gate_admit(&k->gate, c, l, m, n);
    return NULL;
}
