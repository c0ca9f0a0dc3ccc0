/* The extended attributes of names.h. An xattr row may have these names from before FORMAT_LARGE; there they mean
 * nothing. The directory's meta row does not change, and no mount caches them. */
#include <inttypes.h>

#include "base/size.h"
#include "kv/usage/usage.h"
#include "kv/volume/owners.h"

static bool is_named(const struct op *o, const char *name) { return bytes_eq(o->q->xattr_name, bytes_str(name)); }

bool op_is_about_usage(const struct op *o)
{
    bool for_statfs = o->q->op == KV_XATTR_GET && is_named(o, USAGE_SPACE_XATTR);
    return o->k->format >= usage_xattr_format(o->q->xattr_name) && o->q->op != KV_XATTR_LIST &&
           (for_statfs || usage_is_xattr(o->q->xattr_name));
}

static bool is_top(const struct op *o, const struct meta *m)
{
    return m->attr.type == KV_DIR && !key_parent(o->at.key).len;
}

/* ---- changes ---- */

static enum rgkv_err check_presence(const struct op *o, bool has)
{
    if (!has && (o->q->op == KV_XATTR_REMOVE || o->q->flags & KV_MUST_EXIST))
        return RGKV_NO_DATA;
    return has && o->q->flags & KV_CREATE_ONLY ? RGKV_EXISTS : RGKV_OK;
}

static enum rgkv_err snapshots_change(struct op *o, uint64_t top)
{
    bool sets = o->q->op == KV_XATTR_SET, off = sets && bytes_eq(o->q->data, bytes_str(USAGE_SNAPSHOTS_OFF));
    enum rgkv_err err = check_presence(o, snapshots_off_read(ledger_of(o), top));
    if (err)
        return err;
    if (sets && !off && !bytes_eq(o->q->data, bytes_str(USAGE_SNAPSHOTS_ON)))
        return RGKV_INVALID;
    snapshots_off_store(ledger_of(o), top, off);
    return RGKV_OK;
}

static enum rgkv_err limit_change(struct op *o, uint64_t top)
{
    uint64_t bytes = 0, before = limit_read(ledger_of(o), top);
    enum rgkv_err err = check_presence(o, before != 0);
    if (err)
        return err;
    if (o->q->op == KV_XATTR_SET && (size_parse(o->q->data, &bytes) || !bytes))
        return RGKV_INVALID;
    limit_store(ledger_of(o), top, bytes);
    if (o->k->format >= FORMAT_MARGINS && before && (!bytes || bytes > before)) /* This may repay the overdraft. */
        counter_overdraw(ledger_of(o), top, bytes, 0);
    volume_note_new_limit(o, top);
    return RGKV_OK;
}

static enum rgkv_err count_anew(struct op *o)
{
    if (o->q->op != KV_XATTR_SET || !bytes_eq(o->q->data, bytes_str("1")))
        return RGKV_INVALID;
    if (o->shard->copying.epoch)
        return RGKV_CONFLICT; /* A copy does not follow the deletion of a range. */
    usage_count_anew(o->k, o->q->shard);
    return RGKV_OK;
}

enum rgkv_err usage_xattr_change(struct op *o, const struct meta *m)
{
    if (!usage_is_setting(o->q->xattr_name) || o->q->within)
        return RGKV_NOT_PERMITTED;
    if (!is_top(o, m))
        return o->q->op == KV_XATTR_REMOVE ? RGKV_NO_DATA : RGKV_NOT_PERMITTED;
    if (is_named(o, USAGE_SNAPSHOTS_XATTR))
        return snapshots_change(o, m->attr.ino);
    return is_named(o, USAGE_MAX_XATTR) ? limit_change(o, m->attr.ino) : count_anew(o);
}

/* ---- reads ---- */

bool kv_has_usage_counter(struct kv *k, uint64_t dir)
{
    uint8_t room[KEY_BYTES_MAX];
    struct op o = {.k = k, .rows = &k->rows, .q = &(struct kv_request){.shard = kv_ino_shard(dir, k->nshards)}};
    struct usage_tag tag;
    struct meta m;
    if (k->format < FORMAT_LARGE)
        return false;
    o.at.key = dentry_of_ino(&o, dir, room);
    bool has =
        op_find(&o, o.at.key, &m) && is_top(&o, &m) && tag_read(ledger_of(&o), dir_prefix(&m, o.at.key, room), &tag);
    return !kv_take_read_error(k) && has;
}

static enum rgkv_err space_read(struct op *o, const struct meta *m, struct buf *out)
{
    const struct ledger l = ledger_of(o);
    uint64_t own = o->q->max_bytes, top = own ? o->q->within : is_top(o, m) ? m->attr.ino : owner_of(l, o->at.key);
    uint64_t limit = limit_read(l, top);
    if (!limit && !own)
        return RGKV_NO_DATA;
    buf_put_le64(out, limit && own ? MIN(limit, own) : limit + own);
    buf_put_le64(out, amount_charge(counter_read(l, top).amount));
    return RGKV_OK;
}

static enum rgkv_err snapshots_read(struct op *o, uint64_t top, struct buf *out)
{
    if (!snapshots_off_read(ledger_of(o), top))
        return RGKV_NO_DATA;
    buf_put(out, bytes_str(USAGE_SNAPSHOTS_OFF));
    return RGKV_OK;
}

enum rgkv_err usage_xattr_read(struct op *o, const struct meta *m, struct buf *out)
{
    const struct ledger l = ledger_of(o);
    if (is_named(o, USAGE_SPACE_XATTR))
        return space_read(o, m, out);
    if (!is_top(o, m))
        return RGKV_NO_DATA;
    if (is_named(o, USAGE_SNAPSHOTS_XATTR))
        return snapshots_read(o, m->attr.ino, out);
    struct usage_counter c = counter_read(l, m->attr.ino);
    uint64_t number = is_named(o, USAGE_FILES_XATTR) ? c.amount.files : c.amount.bytes;
    if (is_named(o, USAGE_COUNTING_XATTR))
        number = usage_is_counting(l, o->at.key, m);
    if (is_named(o, USAGE_MAX_XATTR) && !(number = limit_read(l, m->attr.ino)))
        return RGKV_NO_DATA;
    buf_printf(out, "%" PRIu64, number);
    return RGKV_OK;
}
