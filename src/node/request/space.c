#include "node/request/space.h"

#include "kv/txn/steps.h"
#include "node/core/list_guard.h"
#include "node/internal.h"

/* An empty put that cannot create its file. */
static bool only_empties(const struct kv_request *q)
{
    return q->op == KV_PUT && !q->data.len && !(q->flags & (KV_UPLOADED | KV_CLONE)) &&
           (q->flags & KV_MUST_EXIST || kv_by_number(q) || (q->flags & KV_IF_VERSION && q->version));
}

static bool may_grow(const struct kv_request *q)
{
    struct txn_step step;
    if (q->op == KV_TXN)
        return txn_grows(q->data);
    if (q->op == KV_TXN_STEP) /* Only a PREPARE has lines, so a full disk never stops a FINISH. */
        return txn_step_parse(q->data, &step) && txn_grows(step.txn);
    return kv_op_info(q->op)->disk && (q->op != KV_RENAME_TARGET || q->n_ranges) && !only_empties(q);
}

/* True if the request's file is known to be shorter than `size`. The loop must not wait for the disk, so an uncached
 * file passes, and is cached afterwards. So does a missing one: the state machine gives the error or the redirect. */
static bool is_shorter(struct replica *r, const struct kv_request *q, uint64_t size)
{
    uint32_t address = KV_IF_INO | KV_HERE | KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED | KV_NUMBER_REDIRECTED;
    struct kv_request stat = {.op = KV_STAT, .shard = q->shard, .key = q->key, .ino = q->ino, .within = q->within};
    struct buf unused = {0}, misses = {0};
    struct kv_reply reply;
    stat.flags = (q->flags & (address | KV_NAMELESS)) | KV_MUST_EXIST;
    enum rgkv_err err = kv_read_now(r->kv, &stat, &unused, &reply, &misses);
    buf_release(&unused);
    buf_release(&misses);
    return !err && !reply.err && reply.attr.size < size;
}

/* Only nodes and administrators reach the list of keys (auth/access.c). Its attributes have a limit, and its text may
 * grow by the line of a renewal, which is shorter than that of any invite. */
static bool may_use_reserve(struct replica *r, const struct kv_request *q)
{
    if (list_guard_is_for_list(q))
        return q->op != KV_PUT || !is_shorter(r, q, q->data.len - MIN(q->data.len, KEY_LIST_RENEWAL_BYTES));
    if (kv_allocates(q)) /* A hole frees space. */
        return !(q->flags & KV_GROW) || !is_shorter(r, q, q->span.to);
    return q->op == KV_PATCH && q->flags & KV_TRUNCATE && !q->data.len && !is_shorter(r, q, q->new_size);
}

enum rgkv_err space_check(struct node *n, struct replica *r, const struct kv_request *q)
{
    if (q->op == KV_VOLUME_BATCH)
        return volume_space_check(n, r, q);
    if (!may_grow(q))
        return RGKV_OK;
    enum rgkv_err err = leadership_room(n, r);
    return !err || may_use_reserve(r, q) ? RGKV_OK : err;
}

enum rgkv_err space_refuse(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                           const struct kv_request *q, enum rgkv_err err)
{
    uint64_t bytes = q->op == KV_VOLUME_BATCH ? r->volume_space.growth.added_bytes : 0;
    if (err != RGKV_NO_SPACE || kv_format(r->kv) < FORMAT_HEALTH || !returning_is_expected(n, r, bytes))
        return err;
    trim_hurry(n, r);
    node_reply(n, conn, request_id, &(struct msg){.kind = MSG_KV_REPLY, .kv_reply = {.err = err, .more = true}});
    return RGKV_OK;
}
