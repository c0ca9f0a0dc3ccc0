#include "node/request/space.h"

#include "base/records_dir.h"
#include "kv/lifetime.h"
#include "kv/space_refusal.h"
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
    if (q->op == KV_XATTR_SET && lifetime_is_renewal(q->xattr_name, q->data))
        return false;
    return kv_op_info(q->op)->disk && (q->op != KV_RENAME_TARGET || q->n_ranges) && !only_empties(q);
}

/* True if the request's file has at least `size` bytes, and no hole unless `may_have_holes`. A missing file passes,
 * because the state machine gives the error or the redirect. The precheck has just read the file's rows. */
static bool file_covers(struct node *n, struct replica *r, const struct kv_request *q, uint64_t size,
                        bool may_have_holes)
{
    struct kv_reply file;
    if (precheck_stat_file(n, r, q, &file, NULL))
        return false;
    return file.err || (size <= file.attr.size && (may_have_holes || !file.attr.hole_bytes));
}

/* True for a Patch inside a file without holes. */
static bool only_overwrites(struct node *n, struct replica *r, const struct kv_request *q)
{
    uint64_t end = 0;
    if (q->op != KV_PATCH || !q->n_ranges || q->flags & KV_TRUNCATE)
        return false;
    for (unsigned i = 0; i < q->n_ranges; i++)
        end = MAX(end, q->ranges[i].offset + q->ranges[i].len);
    return file_covers(n, r, q, end, false);
}

/* True if a shared mount's write may use the reserve, as a volume's would (V12): it is acknowledged already, or it only
 * overwrites. A database rolls back by overwriting, and does not expect that to fail on a full disk. The
 * commit of an upload adds only a name, so it still passes for a while after pieces have used up the reserve. */
static bool write_fits_reserve(struct node *n, struct replica *r, const struct kv_request *q)
{
    uint64_t room = member_disks_room(n, r, q->acknowledged ? MARK_ACCEPTED : MARK_RESERVE);
    if (q->acknowledged && q->flags & KV_UPLOADED)
        return room > DISK_SHARED_MARGIN_BYTES / 2;
    return room > DISK_SHARED_MARGIN_BYTES + q->data.len && (q->acknowledged || only_overwrites(n, r, q));
}

/* Only nodes and administrators reach the list of keys (auth/access.c). Its attributes and its lines have limits, and
 * a full cluster needs a token to connect a machine with more space. */
static bool may_use_reserve(struct node *n, struct replica *r, const struct kv_request *q)
{
    if (list_guard_is_for_list(q))
        return true;
    if (kv_allocates(q)) /* A hole frees space. */
        return !(q->flags & KV_GROW) || file_covers(n, r, q, q->span.to, true);
    return q->op == KV_PATCH && q->flags & KV_TRUNCATE && !q->data.len && file_covers(n, r, q, q->new_size, true);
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
    return !err || may_use_reserve(n, r, q) ? RGKV_OK : err;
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
    uint64_t wait_us = evictions_note_refusal(n, r, q, bytes);
    if (returning_is_expected(n, r, bytes))
        wait_us = SPACE_WAIT_US;
    if (!wait_us)
        return err;
    trim_hurry(n, r);
    node_reply(n, conn, request_id, &(struct msg){.kind = MSG_KV_REPLY, .kv_reply = space_refusal(wait_us)});
    return RGKV_OK;
}
