#include "kv/machine.h"

const char *kv_op_name(uint32_t op)
{
    static const char *const names[] = {
        [KV_PUT] = "put",
        [KV_APPEND] = "append",
        [KV_PATCH] = "patch",
        [KV_DELETE] = "delete",
        [KV_SETATTR] = "setattr",
        [KV_MKDIR] = "mkdir",
        [KV_RMDIR] = "rmdir",
        [KV_SYMLINK] = "symlink",
        [KV_RENAME] = "rename",
        [KV_EXCHANGE] = "exchange",
        [KV_HARD_LINK] = "hard_link",
        [KV_NUMBERS] = "numbers",
        [KV_UPLOAD_OPEN] = "stage_open",
        [KV_UPLOAD_WRITE] = "stage_write",
        [KV_UPLOAD_DROP] = "stage_drop",
        [KV_XATTR_SET] = "xattr_set",
        [KV_XATTR_REMOVE] = "xattr_remove",
        [KV_STAT] = "stat",
        [KV_GET] = "get",
        [KV_LIST] = "list",
        [KV_TIME] = "time",
        [KV_XATTR_GET] = "xattr_get",
        [KV_XATTR_LIST] = "xattr_list",
    };
    return op < ARRAY_LEN(names) ? names[op] : NULL;
}

static bool is_xattr(enum kv_op op) { return op == KV_XATTR_SET || op == KV_XATTR_REMOVE || op == KV_XATTR_GET || op == KV_XATTR_LIST; }

static bool names_ino_since_inodes(enum kv_op op)
{
    return op == KV_PUT || op == KV_HARD_LINK || op == KV_UPLOAD_OPEN || op == KV_UPLOAD_WRITE || op == KV_UPLOAD_DROP;
}

static bool is_of_root(const struct kv_request *q)
{
    return !q->key.len && (q->op == KV_SETATTR ? q->shard == KV_ROOT_SHARD : q->op == KV_STAT && q->flags & KV_ALL_SHARDS);
}

static bool inodes_fields_fit(const struct kv_request *q)
{
    bool writes = q->op == KV_PUT || q->op == KV_PATCH || q->op == KV_APPEND;
    bool between_groups = q->op == KV_RENAME_TARGET || q->op == KV_SETTLE || q->op == KV_RELEASE;
    if ((q->flags & KV_BASE_BEFORE && !writes) || (q->flags & KV_NUMBER_REDIRECTED && !kv_by_number(q)) || (q->within && between_groups))
        return false;
    return q->file_base <= q->file_version && (!q->file_version || q->op == KV_RENAME_TARGET) && (!q->root_changes || is_of_root(q));
}

static bool may_name_ino(const struct kv_request *q)
{
    if (q->op == KV_PATCH || q->op == KV_APPEND)
        return !(q->set & KV_SET_ATIME); /* ino lies where atime_ns does */
    if (names_ino_since_inodes(q->op))
        return kv_by_number(q);
    return q->op == KV_GET || q->op == KV_STAT || (q->op == KV_SETATTR && q->key.len) || is_xattr(q->op);
}

static enum rgkv_err shape_check(const struct kv_request *q, uint32_t nshards)
{
    if (!kv_op_known(q->op) || q->flags & ~(uint32_t)KV_FLAGS_ALL || q->set & ~(uint32_t)KV_SET_ALL || q->mode > 07777)
        return RGKV_INVALID;
    if (q->shard >= nshards || !inodes_fields_fit(q))
        return RGKV_INVALID;
    if (q->flags & (KV_UPLOADED | KV_CLONE | KV_IF_EMPTY) && q->op != KV_PUT)
        return RGKV_INVALID;
    if (q->flags & KV_ALL_SHARDS && ((q->op != KV_LIST && q->op != KV_TIME && q->op != KV_STAT) || q->key.len))
        return RGKV_INVALID;
    if (q->flags & KV_PATH_LOOKUP && q->op != KV_LIST)
        return RGKV_INVALID;
    if (q->flags & KV_CHOWN && q->op != KV_SETATTR)
        return RGKV_INVALID;
    if (q->flags & KV_IF_INO && !may_name_ino(q))
        return RGKV_INVALID;
    if (q->flags & KV_PARENT && q->op != KV_STAT)
        return RGKV_INVALID;
    bool number_fits = kv_ino_shard(q->of_ino, nshards) == q->shard || q->flags & KV_FOLLOWS_REDIRECTS; /* it was sent on since it got the number */
    if (q->flags & KV_AS_INO && ((q->op != KV_PUT && q->op != KV_APPEND) || !number_fits))
        return RGKV_INVALID;
    if (q->op == KV_NUMBERS && (q->length == 0 || q->length > KV_NUMBERS_MAX))
        return RGKV_INVALID;
    if (!kv_op_reads(q->op) && (q->seq == 0 || q->floor > q->seq))
        return RGKV_INVALID;
    return q->data.len > DATA_BYTES_MAX ? RGKV_TOO_LARGE : RGKV_OK;
}

static bool needs_no_key(const struct kv_request *q)
{
    return q->op == KV_TIME || (q->op == KV_LIST && q->key.len == 0) || is_of_root(q);
}

static bool by_number(struct bytes key) { return key.len && key.data[0] == '/'; }

/* The machine knows (pointer.c). */
static bool may_be_here(uint32_t flag, const struct kv_request *q, struct bytes key) { return q->flags & flag && (flag == KV_NAME_REDIRECTED || !by_number(key)); }

static enum rgkv_err key_check(const struct kv_request *q, uint32_t nshards)
{
    if (needs_no_key(q))
        return RGKV_OK;
    enum rgkv_err err = kv_key_check(q->key);
    if (err)
        return err;
    return kv_key_shard(q->key, nshards) == q->shard || may_be_here(KV_NAME_REDIRECTED, q, q->key) ? RGKV_OK : RGKV_INVALID;
}

static enum rgkv_err key2_check(const struct kv_request *q, uint32_t nshards)
{
    enum rgkv_err err = kv_key_check(q->key2);
    if (err || q->op == KV_RENAME || kv_by_number(q))
        return err;
    return kv_key_shard(q->key2, nshards) == q->shard || may_be_here(KV_FOLLOWS_REDIRECTS, q, q->key2) ? RGKV_OK : RGKV_CROSS_SHARD;
}

static enum rgkv_err ranges_check(const struct kv_request *q)
{
    uint64_t sum = 0;
    if (q->n_ranges > PATCH_RANGES_MAX)
        return RGKV_INVALID;
    for (unsigned i = 0; i < q->n_ranges; i++) {
        if (q->ranges[i].offset > VALUE_BYTES_MAX || q->ranges[i].len > VALUE_BYTES_MAX - q->ranges[i].offset)
            return RGKV_TOO_LARGE;
        sum += q->ranges[i].len;
    }
    if (q->flags & KV_TRUNCATE && q->length > VALUE_BYTES_MAX)
        return RGKV_TOO_LARGE;
    return sum == q->data.len ? RGKV_OK : RGKV_INVALID;
}

static enum rgkv_err target_check(struct bytes target)
{
    if (target.len > SYMLINK_BYTES_MAX)
        return RGKV_NAME_TOO_LONG;
    return target.len == 0 || memchr(target.data, 0, target.len) ? RGKV_INVALID : RGKV_OK;
}

static enum rgkv_err put_check(const struct kv_request *q, uint32_t nshards)
{
    struct kv_upload s;
    struct kv_clone c;
    if (q->flags & KV_CLONE)
        return q->flags & KV_UPLOADED || !kv_clone_decode(q->data, &c) ? RGKV_INVALID : key2_check(q, nshards);
    if (!(q->flags & KV_UPLOADED))
        return RGKV_OK;
    if (!kv_upload_decode(q->data, &s))
        return RGKV_INVALID;
    return s.length > VALUE_BYTES_MAX ? RGKV_TOO_LARGE : RGKV_OK;
}

/* The name of an extended attribute: as setxattr(2) takes it. */
static enum rgkv_err xattr_check(const struct kv_request *q)
{
    if (q->key2.len == 0 || memchr(q->key2.data, 0, q->key2.len))
        return RGKV_INVALID;
    return q->key2.len > KEY_COMPONENT_BYTES_MAX ? RGKV_RANGE : RGKV_OK;
}

/* Where a page of names goes on: any name, also one that is no key, but none that is too long to be in that directory. */
static enum rgkv_err after_check(struct bytes dir, struct bytes name)
{
    size_t path = dir.len && name.len ? dir.len + 1 + name.len : 0;
    return name.len > KEY_COMPONENT_BYTES_MAX || path > KEY_BYTES_MAX ? RGKV_NAME_TOO_LONG : RGKV_OK;
}

static enum rgkv_err list_check(const struct kv_request *q)
{
    struct bytes way;
    return q->flags & KV_PATH_LOOKUP && !key_last(q->key, q->offset, &way) ? RGKV_INVALID : after_check(q->key, q->key2);
}

static enum rgkv_err op_check(const struct kv_request *q, uint32_t nshards)
{
    switch (q->op) {
    case KV_RENAME:
    case KV_EXCHANGE:
    case KV_HARD_LINK:
        return key2_check(q, nshards);
    case KV_PATCH:
    case KV_UPLOAD_WRITE:
        return ranges_check(q);
    case KV_PUT:
        return put_check(q, nshards);
    case KV_RENAME_TARGET:
        return land_check(q, nshards);
    case KV_XATTR_SET:
    case KV_XATTR_REMOVE:
    case KV_XATTR_GET:
        return xattr_check(q);
    case KV_SYMLINK:
        return target_check(q->data);
    case KV_LIST:
        return list_check(q);
    case KV_APPEND:
    case KV_NUMBERS:
    case KV_UPLOAD_OPEN:
    case KV_UPLOAD_DROP:
    case KV_SETTLE:
    case KV_RELEASE:
    case KV_XATTR_LIST:
    case KV_DELETE:
    case KV_SETATTR:
    case KV_MKDIR:
    case KV_RMDIR:
    case KV_STAT:
    case KV_GET:
    case KV_TIME:
        break;
    }
    return RGKV_OK;
}

enum rgkv_err kv_request_check(const struct kv_request *q, uint32_t nshards)
{
    enum rgkv_err err = shape_check(q, nshards);
    if (!err)
        err = key_check(q, nshards);
    return err ? err : op_check(q, nshards);
}

uint32_t kv_request_format(const struct kv_request *q)
{
    bool new_by_number = q->flags & KV_IF_INO && names_ino_since_inodes(q->op);
    if (q->within || q->file_version || q->flags & (KV_BASE_BEFORE | KV_NUMBER_REDIRECTED) || new_by_number || is_of_root(q))
        return FORMAT_INODES;
    if (q->flags & KV_CHOWN)
        return FORMAT_OWNERS;
    if (q->flags & KV_CLONE)
        return FORMAT_CLONES;
    if (q->flags & KV_PATH_LOOKUP)
        return FORMAT_PATH_LOOKUP;
    if (q->flags & KV_ALL_SHARDS)
        return q->op == KV_TIME ? FORMAT_DELTAS : FORMAT_ROOT;
    if (q->op == KV_RELEASE || (q->op == KV_RENAME_TARGET && q->n_ranges && q->offset == KV_DIR))
        return FORMAT_REDIRECTS;
    if (q->op == KV_HARD_LINK || q->op == KV_NUMBERS || q->flags & (KV_AS_INO | KV_PARENT))
        return FORMAT_DIR_PREFIXES;
    bool two_keys = q->op == KV_RENAME || q->op == KV_EXCHANGE;
    bool follows = q->flags & KV_IF_INO && (q->op == KV_APPEND || q->op == KV_STAT);
    return follows || by_number(q->key) || (two_keys && by_number(q->key2)) ? FORMAT_DIR_PREFIXES : FORMAT_FIRST;
}
