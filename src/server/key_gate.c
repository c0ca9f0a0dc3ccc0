#include "server/key_gate.h"

#include <stdio.h>

#include "base/mutant.h"
#include "kv/txn/txn.h"

/* One message on its way through the gate. */
struct admission {
    struct key_gate *gate;
    struct conn *conn;
    const struct access_line *line;
    const struct msg *message;
    struct access_scope scope;
    struct quotas_target target;
};

void key_gate_init(struct key_gate *g, net_client_sender *send, void *arg)
{
    *g = (struct key_gate){.dirs = key_dirs_new(send, arg), .quotas = quotas_new(send, arg)};
}

void key_gate_release(struct key_gate *g)
{
    key_dirs_free(g->dirs);
    quotas_free(g->quotas);
    buf_release(&g->keys[0]);
    buf_release(&g->keys[1]);
}

/* ---- answers: each returns false, because the message goes no further ---- */

static bool answer(const struct admission *p, const struct kv_reply *reply)
{
    conn_send_msg(p->conn, &(struct msg){.kind = MSG_KV_REPLY,
                                         .id = p->message->id,
                                         .cluster = node_cluster(p->target.node),
                                         .kv_reply = *reply});
    return false;
}

static bool retry_later(const struct admission *p, enum rgkv_err err)
{
    return answer(p, &(struct kv_reply){.err = err});
}

static uint32_t forbidden_line(const struct admission *p)
{
    const struct kv_request *q = &p->message->kv_request.request;
    return p->message->kind == MSG_KV_REQUEST && q->op == KV_TXN ? access_refused_line(p->line, &p->scope, q) : 0;
}

/* Sends MSG_REFUSED, which covers only this copy of the request. A reply would claim that no copy was applied.
 * `txn_line` is the line of a transaction that is the reason, or 0. */
static bool refuse(const struct admission *p, enum rgkv_err err, uint32_t txn_line)
{
    const struct access_line *l = p->line;
    struct msg no = {.kind = MSG_REFUSED,
                     .id = p->message->id,
                     .cluster = node_cluster(p->target.node),
                     .refused.err = err};
    size_t at = txn_refusal_put_line(txn_line, no.refused.why, sizeof(no.refused.why));
    if (err == RGKV_QUOTA)
        snprintf(no.refused.why + at, sizeof(no.refused.why) - at,
                 "the key %s may fill /%.40s up to %llu bytes, and that is full", l->name, l->path,
                 (unsigned long long)l->max_bytes);
    else if (err == RGKV_NOT_PERMITTED && l->once && !access_is_token(l))
        snprintf(no.refused.why + at, sizeof(no.refused.why) - at,
                 "the key is an invite, which a mount must exchange first; " ACCESS_REUSABLE_ADVICE);
    else if (err == RGKV_NOT_PERMITTED && l->right == ACCESS_ADMIN)
        snprintf(no.refused.why + at, sizeof(no.refused.why) - at,
                 "the key %s may not do that: it needs the cluster secret", l->name);
    else if (err == RGKV_NOT_PERMITTED)
        snprintf(no.refused.why + at, sizeof(no.refused.why) - at,
                 "the key %s may not do that: its right is %s, below /%.40s", l->name,
                 l->right == ACCESS_WRITE ? "write" : "read", l->path);
    conn_send_msg(p->conn, &no);
    return false;
}

/* ---- the key's directory ---- */

static bool dir_is_gone(const struct admission *p)
{
    char room[ACCESS_NUMBER_BYTES];
    struct kv_request q = {.op = KV_STAT, .key = access_number_key(p->scope.dir, room)};
    struct kv_attr a;
    q.shard = kv_key_shard(q.key, p->target.group.nshards);
    return peek_stat(p->target.node, p->target.gid, &q, &a) == RGKV_NOT_FOUND;
}

/* A request by path looks for a new directory if the old one was removed. A request by number means the old one. */
static bool find_scope(struct admission *p, const struct kv_request *q)
{
    bool by_number = access_by_number(q);
    if (!p->line->path[0] || q->op == KV_TIME || access_names_sessions(q)) {
        p->scope.numbers = true;
        return true;
    }
    p->scope.dir = key_dirs_number(p->gate->dirs, p->line);
    p->scope.numbers = p->scope.dir != 0;
    if (p->scope.dir && (by_number || !dir_is_gone(p)))
        return true;
    return !(key_dirs_search(p->gate->dirs, p->line) || by_number) || retry_later(p, RGKV_BUSY);
}

/* A key for one directory may list that directory's snapshots. */
static bool find_scope_of_read(struct admission *p)
{
    const struct msg *m = p->message;
    if (m->ctrl_read.what != CTRL_READ_ALL_SNAPSHOTS || !p->line->path[0] || p->line->once)
        return true;
    p->scope.dir = key_dirs_number(p->gate->dirs, p->line);
    if (p->scope.dir == m->ctrl_read.number || !key_dirs_search(p->gate->dirs, p->line))
        return true;
    conn_send_msg(p->conn, &(struct msg){.kind = MSG_CTRL_TEXT,
                                         .id = m->id,
                                         .cluster = node_cluster(p->target.node),
                                         .ctrl_text.err = RGKV_BUSY});
    return false;
}

static bool lines_are_in_shard(const struct admission *p, const struct kv_request *q, uint32_t shard)
{
    struct kv_reply reply = {0};
    struct txn t;
    struct txn_line line;
    for (bool valid = txn_parse(q->data, &t); valid && txn_next(&t.lines, &line);) {
        if (line.shard == shard)
            continue;
        txn_result_reply(&(struct txn_result){RGKV_ELSEWHERE, line.number, shard}, &reply);
        return answer(p, &reply);
    }
    return true;
}

/* All files of a directory are in its shard. No copy of the request passes the gate of another shard, so this reply
 * needs no deduplication record. */
static bool is_in_shard(const struct admission *p, const struct kv_request *q)
{
    char room[ACCESS_NUMBER_BYTES];
    uint32_t shard =
        p->scope.dir ? kv_key_shard(access_number_key(p->scope.dir, room), p->target.group.nshards) : q->shard;
    if (q->op == KV_TXN)
        return !p->scope.dir || lines_are_in_shard(p, q, shard);
    if (shard == q->shard || q->op == KV_LOCK_LIST) /* Other shards list nothing. */
        return true;
    if (!(q->flags & KV_FOLLOWS_REDIRECTS))
        return refuse(p, RGKV_NOT_FOUND, forbidden_line(p));
    return answer(p,
                  &(struct kv_reply){.err = RGKV_ELSEWHERE, .has_attr = true, .attr = {.version = 1, .size = shard}});
}

/* ---- the key's limit ---- */

static bool reply_with_quota(const struct admission *p)
{
    uint64_t used = 0;
    struct buf data = {0};
    enum rgkv_err err = quotas_used(p->gate->quotas, &p->target, &used);
    buf_put_le64(&data, p->line->max_bytes);
    buf_put_le64(&data, used);
    answer(p, &(struct kv_reply){.err = err, .data = err ? BYTES_EMPTY : buf_bytes(&data)});
    buf_release(&data);
    return false;
}

/* True for a top-level directory whose counter exists, or is being filled. */
static bool has_counter(const struct admission *p)
{
    return p->scope.dir && peek_has_counter(p->target.node, p->target.gid, p->scope.dir);
}

/* Withholds the margin from a key whose quota has too little free space for the largest margin. A probe must still
 * detect another mount's volume, so it stays a probe, but gets a limit that leaves no space. */
static void withhold_margin(const struct admission *p, struct kv_request *q)
{
    if (!q->asks_margin || quotas_have_margin(p->gate->quotas, &p->target))
        return;
    if (q->op == KV_STAT)
        q->max_bytes = 1;
    else
        q->asks_margin = false;
}

static bool fits_quota(struct admission *p, struct kv_request *q, char room[static ACCESS_NUMBER_BYTES])
{
    const struct peek_group *g = &p->target.group;
    if (q->op == KV_PIN && q->within)
        q->max_bytes = p->line->max_bytes;
    if (!p->line->max_bytes || kv_op_is_lock(q->op) || kv_op_is_pin(q->op) || !g->serves ||
        kv_request_check(q, g->nshards))
        return true; /* In the last two cases the node refuses the request. */
    p->target.path = bytes_str(p->line->path);
    p->target.dir = p->scope.dir ? access_number_key(p->scope.dir, room) : p->target.path;
    p->target.max_bytes = p->line->max_bytes;
    bool for_statfs = q->op == KV_XATTR_GET && bytes_eq(q->xattr_name, bytes_str(USAGE_SPACE_XATTR));
    if (kv_op_reads(q->op) && !q->asks_margin && (!for_statfs || kv_is_local_read(q)))
        return true; /* A local read may be at a follower, and only a leader keeps accounts. */
    if (q->within && has_counter(p)) {
        q->max_bytes = p->line->max_bytes;
        quotas_bypass(p->gate->quotas, p->target.dir);
        return true;
    }
    if (for_statfs)
        return reply_with_quota(p);
    uint32_t txn_line = 0;
    enum rgkv_err err = kv_op_reads(q->op) ? RGKV_OK : quotas_charge(p->gate->quotas, &p->target, q, &txn_line);
    withhold_margin(p, q);
    return !err || (err == RGKV_BUSY ? retry_later(p, err) : refuse(p, err, txn_line));
}

/* ---- the gate ---- */

static bool is_allowed(const struct admission *p)
{
    const struct msg *m = p->message;
    if (access_allows(p->line, &p->scope, m))
        return true;
    bool unknown_number = m->kind == MSG_KV_REQUEST && !p->scope.numbers && p->line->right != ACCESS_ADMIN &&
                          bytes_starts(m->kv_request.request.key, bytes_str("/"));
    if (unknown_number && p->line->once) /* A running mount is about to exchange its invite. The file may well exist. */
        return retry_later(p, RGKV_BUSY);
    return refuse(p, unknown_number ? RGKV_NOT_FOUND : RGKV_NOT_PERMITTED, forbidden_line(p));
}

const struct msg *key_gate_admit(struct key_gate *g, struct conn *c, const struct access_line *l, const struct msg *m,
                                 struct node *n)
{
    struct admission p = {.gate = g,
                          .conn = c,
                          .line = l,
                          .message = m,
                          .scope = {.client = conn_client(c), .list = g->list},
                          .target.node = n};
    struct kv_request *q = &g->admitted.kv_request.request;
    char dir[ACCESS_NUMBER_BYTES];
    if (m->kind == MSG_CTRL_READ && !find_scope_of_read(&p))
        return NULL;
    if (m->kind != MSG_KV_REQUEST || l->once || l->right == ACCESS_ADMIN)
        return is_allowed(&p) ? m : NULL;
    memcpy(&g->admitted, m, msg_bytes(m));
    p.target.gid = m->kv_request.gid;
    bool any_role = kv_is_local_read(q) && !MUTANT(local_unconfined);
    if (!(any_role ? peek_replica : peek_group)(n, p.target.gid, q->shard, &p.target.group))
        return m; /* The node only answers with the address of the leader. */
    if (!find_scope(&p, q) || !is_allowed(&p) || !is_in_shard(&p, q))
        return NULL;
    access_narrow(l, &p.scope, q, g->keys);
    return fits_quota(&p, q, dir) ? &g->admitted : NULL;
}
