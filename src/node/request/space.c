#include "node/request/space.h"

#include "base/records_dir.h"
#include "kv/txn/steps.h"
#include "kv/usage/margin.h"
#include "node/core/list_guard.h"
#include "node/internal.h"

#define RECORD_BYTES_MAX 8192u /* Of a record, or of a transaction with one. */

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
    if (q->op == KV_UPLOAD_WRITE && !q->n_ranges && !(q->flags & KV_TRUNCATE)) /* It only renews the upload. */
        return false;
    return kv_op_info(q->op)->disk && (q->op != KV_RENAME_TARGET || q->n_ranges) && !only_empties(q);
}

/* Reads the attributes of the request's file from memory. False: the file is missing or not cached. */
static bool stat_cached(struct replica *r, const struct kv_request *q, struct kv_attr *ret_a)
{
    uint32_t address = KV_IF_INO | KV_HERE | KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED | KV_NUMBER_REDIRECTED;
    struct kv_request stat = {.op = KV_STAT, .shard = q->shard, .key = q->key, .ino = q->ino, .within = q->within};
    struct buf unused = {0}, misses = {0};
    struct kv_reply reply = {0};
    stat.large = q->large;
    stat.flags = (q->flags & (address | KV_NAMELESS)) | KV_MUST_EXIST;
    enum rgkv_err err = kv_read_now(r->kv, &stat, &unused, &reply, &misses);
    buf_release(&unused);
    buf_release(&misses);
    *ret_a = reply.attr;
    return !err && !reply.err;
}

/* True if the request's file is known to be shorter than `size`. The loop must not wait for the disk, so an uncached
 * file passes, and is cached afterwards. So does a missing one: the state machine gives the error or the redirect. */
static bool is_shorter(struct replica *r, const struct kv_request *q, uint64_t size)
{
    struct kv_attr a;
    return stat_cached(r, q, &a) && a.size < size;
}

/* True for a Patch inside a file without holes. An uncached or missing file passes, as in is_shorter(). */
static bool only_overwrites(struct replica *r, const struct kv_request *q)
{
    struct kv_attr a;
    uint64_t end = 0;
    if (q->op != KV_PATCH || !q->n_ranges || q->flags & KV_TRUNCATE)
        return false;
    for (unsigned i = 0; i < q->n_ranges; i++)
        end = MAX(end, q->ranges[i].offset + q->ranges[i].len);
    return !stat_cached(r, q, &a) || (end <= a.size && !a.hole_bytes);
}

/* True if a shared mount's write may use the reserve, as a volume's would (V12): it is acknowledged already, or it only
 * overwrites. A database rolls back by overwriting, and does not expect that to fail on a full disk. The
 * commit of an upload adds only a name, so it still passes for a while after pieces have used up the reserve. */
static bool write_fits_reserve(const struct node *n, struct replica *r, const struct kv_request *q)
{
    uint64_t room = member_disks_room(n, r, q->acknowledged ? MARK_ACCEPTED : MARK_RESERVE);
    if (q->acknowledged && q->flags & KV_UPLOADED)
        return room > DISK_SHARED_MARGIN_BYTES / 2;
    return room > DISK_SHARED_MARGIN_BYTES + q->data.len && (q->acknowledged || only_overwrites(r, q));
}

/* Only nodes and administrators reach the list of keys (auth/access.c). Its attributes and its lines have limits, and
 * a full cluster needs a token to connect a machine with more space. */
static bool may_use_reserve(struct replica *r, const struct kv_request *q)
{
    if (list_guard_is_for_list(q))
        return true;
    if (kv_allocates(q)) /* A hole frees space. */
        return !(q->flags & KV_GROW) || !is_shorter(r, q, q->span.to);
    return q->op == KV_PATCH && q->flags & KV_TRUNCATE && !q->data.len && !is_shorter(r, q, q->new_size);
}

static bool is_record(struct bytes key) { return bytes_starts(key, bytes_str(RECORDS_DIR "/")); }

/* The lines of other shards are checked when their PREPARE arrives. */
static bool adds_only_records(struct bytes txn, uint32_t shard)
{
    struct txn t;
    struct txn_line l;
    bool has_record = false;
    for (bool valid = txn_parse(txn, &t); valid && txn_next(&t.lines, &l);) {
        if (l.verb == TXN_PUT && is_record(l.key))
            has_record = true;
        else if (l.shard == shard && txn_verb_changes(l.verb))
            return false;
    }
    return has_record;
}

/* True for the changes that a directory in another group needs here: its redirect, and its record as a volume. */
static bool serves_other_group(const struct kv_request *q)
{
    struct txn_step step;
    if (q->data.len > RECORD_BYTES_MAX)
        return false;
    if (q->op == KV_TXN)
        return adds_only_records(q->data, q->shard);
    if (q->op == KV_TXN_STEP)
        return txn_step_parse(q->data, &step) && adds_only_records(step.txn, q->shard);
    if (q->op == KV_RENAME_TARGET)
        return q->target.type == KV_DIR;
    if (q->op == KV_MKDIR)
        return bytes_eq(q->key, bytes_str(RECORDS_DIR));
    return q->op == KV_PUT && is_record(q->key) && !(q->flags & (KV_UPLOADED | KV_CLONE | KV_IF_INO));
}

enum rgkv_err space_check(struct node *n, struct replica *r, const struct kv_request *q)
{
    if (q->op == KV_VOLUME_BATCH)
        return volume_space_check(n, r, q);
    if (!may_grow(q))
        return RGKV_OK;
    enum rgkv_err err = leadership_room(n, r);
    if (err == RGKV_NO_SPACE && n->view.n_groups > 1 && serves_other_group(q) &&
        member_disks_room(n, r, MARK_RESERVE) > DISK_RECORD_MARGIN_BYTES)
        return RGKV_OK;
    if (err == RGKV_NO_SPACE && write_fits_reserve(n, r, q))
        return RGKV_OK;
    return !err || may_use_reserve(r, q) ? RGKV_OK : err;
}

uint64_t space_margin(const struct node *n, const struct replica *r)
{
    return replica_disk_full(n, r) ? 0 : margin_of(member_disks_room(n, r, MARK_LOW_WATER));
}

enum rgkv_err space_refuse(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                           const struct kv_request *q, enum rgkv_err err)
{
    uint64_t bytes = q->op == KV_VOLUME_BATCH ? r->volume_space.growth.added_bytes : 0;
    if (err != RGKV_NO_SPACE)
        return err;
    if (!evictions_note_refusal(n, r, q, bytes) && !returning_is_expected(n, r, bytes))
        return err;
    trim_hurry(n, r);
    node_reply(n, conn, request_id, &(struct msg){.kind = MSG_KV_REPLY, .kv_reply = {.err = err, .more = true}});
    return RGKV_OK;
}
