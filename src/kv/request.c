#include "kv/request.h"

#include "kv/cache/read_lease.h"
#include "kv/lock/fence.h"
#include "kv/root.h"
#include "kv/txn/steps.h"
#include "kv/watch/protocol.h"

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
        [KV_LOCK] = "lock",
        [KV_LOCK_CLOSE] = "lock_close",
        [KV_LOCK_END] = "lock_end",
        [KV_TXN] = "txn",
        [KV_WATCH] = "watch",
        [KV_STAT] = "stat",
        [KV_GET] = "get",
        [KV_LIST] = "list",
        [KV_TIME] = "time",
        [KV_XATTR_GET] = "xattr_get",
        [KV_XATTR_LIST] = "xattr_list",
        [KV_LOCK_RENEW] = "lock_renew",
        [KV_LOCK_LIST] = "lock_list",
        [KV_CACHE_RENEW] = "cache_renew",
        [KV_OWNER_RENEW] = "owner_renew",
        [KV_WATCH_POLL] = "watch_poll",
        [KV_WATCH_JOIN] = "watch_join",
    };
    return op < ARRAY_LEN(names) ? names[op] : NULL;
}

static bool is_txn(enum kv_op op) { return op == KV_TXN || op == KV_TXN_STEP; }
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
    if ((q->flags & KV_BASE_BEFORE && !writes) || (q->flags & KV_NUMBER_REDIRECTED && !kv_by_number(q)) || (q->within && kv_op_between_shards(q->op)))
        return false;
    return q->target.base <= q->target.version && (!q->target.version || q->op == KV_RENAME_TARGET) && (!q->root_changes || is_of_root(q));
}

static bool may_name_ino(const struct kv_request *q)
{
    if (q->op == KV_PATCH || q->op == KV_APPEND)
        return !(q->set & KV_SET_ATIME); /* the wire has one number for both */
    if (names_ino_since_inodes(q->op) || q->op == KV_LOCK || (kv_op_is_watch(q->op) && q->key.len))
        return kv_by_number(q);
    return q->op == KV_GET || q->op == KV_STAT || (q->op == KV_SETATTR && q->key.len) || is_xattr(q->op) || q->op == KV_EXPIRE;
}

static bool reads_file(enum kv_op op)
{
    return op == KV_STAT || op == KV_GET || op == KV_LIST || op == KV_XATTR_GET || op == KV_XATTR_LIST;
}

static bool reads_snapshot(const struct kv_request *q) { return q->fs_snapshot && reads_file(q->op); }

static bool snapshot_fields_fit(const struct kv_request *q)
{
    const uint32_t routing = KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED;
    if (!reads_snapshot(q))
        return !(q->flags & KV_ONLY_NAME) && (!q->fs_snapshot || q->flags & KV_CLONE);
    if (q->lease.len || (q->data.len && !q->key.len))
        return false;
    uint32_t flags = q->flags & ~routing;
    return !flags || (q->op == KV_LIST && (flags & ~(uint32_t)KV_ONLY_NAME) == KV_ALL_SHARDS);
}

static bool close_flags_fit(const struct kv_request *q)
{
    if (q->flags & KV_UNCLOSED && q->op != KV_PUT && q->op != KV_APPEND && q->op != KV_PATCH)
        return false;
    return !(q->flags & KV_CLOSED) || (q->op == KV_SETATTR && q->key.len && !q->set && !(q->flags & KV_CHOWN));
}

static enum rgkv_err shape_check(const struct kv_request *q, uint32_t nshards)
{
    if (!kv_op_known(q->op) || q->flags & ~(uint32_t)KV_FLAGS_ALL || q->set & ~(uint32_t)KV_SET_ALL || q->mode > 07777)
        return RGKV_INVALID;
    if (q->shard >= nshards || !inodes_fields_fit(q) || !snapshot_fields_fit(q) || !close_flags_fit(q))
        return RGKV_INVALID;
    if (q->flags & (KV_UPLOADED | KV_CLONE | KV_IF_EMPTY) && q->op != KV_PUT)
        return RGKV_INVALID;
    if (q->flags & KV_ALL_SHARDS && ((q->op != KV_LIST && q->op != KV_TIME && q->op != KV_STAT) || q->key.len))
        return RGKV_INVALID;
    if (q->flags & KV_PATH_LOOKUP && q->op != KV_LIST)
        return RGKV_INVALID;
    if (q->flags & KV_CHOWN && q->op != KV_SETATTR)
        return RGKV_INVALID;
    if (q->flags & KV_LIFETIMES && q->op != KV_RENAME_TARGET && q->op != KV_LOCK_LIST)
        return RGKV_INVALID;
    if (q->flags & KV_MAY_WAIT && q->op != KV_WATCH_POLL)
        return RGKV_INVALID;
    if (q->flags & KV_IF_INO && !may_name_ino(q))
        return RGKV_INVALID;
    if (q->flags & KV_PARENT && q->op != KV_STAT)
        return RGKV_INVALID;
    bool number_fits = kv_ino_shard(q->new_ino, nshards) == q->shard || q->flags & KV_FOLLOWS_REDIRECTS; /* it was sent on since it got the number */
    if (q->flags & KV_AS_INO && ((q->op != KV_PUT && q->op != KV_APPEND) || !number_fits))
        return RGKV_INVALID;
    if (q->op == KV_NUMBERS && (q->n_numbers == 0 || q->n_numbers > KV_NUMBERS_MAX))
        return RGKV_INVALID;
    bool numbered = kv_op_between_shards(q->op) ? q->intent.number && q->intent.floor <= q->intent.number : q->seq && q->floor <= q->seq;
    if (!kv_op_reads(q->op) && !kv_op_ends_lease(q->op) && q->op != KV_EXPIRE && q->op != KV_TXN_STEP && !numbered)
        return RGKV_INVALID;
    struct lease_request lease;
    if (!lease_request_parse(q->lease, &lease))
        return RGKV_INVALID;
    struct fence fence;
    if (!fence_parse(q->fence, &fence) || (q->flags & KV_SHARED_ONLY && q->op != KV_LOCK))
        return RGKV_INVALID;
    return q->data.len > DATA_BYTES_MAX ? RGKV_TOO_LARGE : RGKV_OK;
}

static bool needs_no_key(const struct kv_request *q)
{
    return q->op == KV_TIME || q->op == KV_CACHE_RENEW || q->op == KV_EXPIRE || is_of_root(q) ||
           ((q->op == KV_LIST || kv_op_is_lock(q->op) || kv_op_is_watch(q->op)) && q->key.len == 0);
}

static bool by_number(struct bytes key) { return key.len && key.data[0] == '/'; }

/* Only the machine knows its redirects (cross/redirect.c). */
static bool may_be_here(uint32_t flag, const struct kv_request *q, struct bytes key) { return q->flags & flag && (flag == KV_NAME_REDIRECTED || !by_number(key)); }

static enum rgkv_err key_check(const struct kv_request *q, uint32_t nshards)
{
    if (is_txn(q->op) || needs_no_key(q) || (reads_snapshot(q) && q->op == KV_STAT && !q->key.len && q->shard == KV_ROOT_SHARD))
        return RGKV_OK;
    enum rgkv_err err = kv_key_check(q->key);
    if (err || reads_snapshot(q))
        return err;
    return kv_key_shard(q->key, nshards) == q->shard || may_be_here(KV_NAME_REDIRECTED, q, q->key) ? RGKV_OK : RGKV_INVALID;
}

static enum rgkv_err key2_check(const struct kv_request *q, uint32_t nshards)
{
    enum rgkv_err err = kv_key_check(q->key2);
    if (err || q->op == KV_RENAME || kv_by_number(q) || q->fs_snapshot)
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
    if (q->flags & KV_TRUNCATE && q->new_size > VALUE_BYTES_MAX)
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
    if (!(q->flags & (KV_CLONE | KV_UPLOADED)))
        return RGKV_OK;
    if (q->data.len || (q->flags & KV_CLONE && q->flags & KV_UPLOADED))
        return RGKV_INVALID;
    if (q->flags & KV_CLONE)
        return key2_check(q, nshards);
    return q->upload.length > VALUE_BYTES_MAX ? RGKV_TOO_LARGE : RGKV_OK;
}

/* The name of an extended attribute: as setxattr(2) takes it. */
static enum rgkv_err xattr_check(const struct kv_request *q)
{
    if (q->xattr_name.len == 0 || memchr(q->xattr_name.data, 0, q->xattr_name.len))
        return RGKV_INVALID;
    return q->xattr_name.len > KEY_COMPONENT_BYTES_MAX ? RGKV_RANGE : RGKV_OK;
}

/* Where a page of names goes on: any name, also one that is no key, but none that is too long to be in that directory. */
static enum rgkv_err after_check(struct bytes dir, struct bytes name)
{
    size_t path = dir.len && name.len ? dir.len + 1 + name.len : 0;
    return name.len > KEY_COMPONENT_BYTES_MAX || path > KEY_BYTES_MAX ? RGKV_NAME_TOO_LONG : RGKV_OK;
}

static enum rgkv_err list_check(const struct kv_request *q)
{
    struct bytes dirs;
    return q->flags & KV_PATH_LOOKUP && !key_last(q->key, q->list.path_dirs, &dirs) ? RGKV_INVALID : after_check(q->key, q->list_after);
}

static enum rgkv_err rename_target_check(const struct kv_request *q, uint32_t nshards)
{
    if (q->intent.source >= nshards || q->n_ranges > 1 || q->target.size > VALUE_BYTES_MAX)
        return RGKV_INVALID;
    if (q->n_ranges == 0)
        return RGKV_OK;
    if (q->ranges[0].len > q->data.len || q->target.type < KV_FILE || q->target.type > KV_LINK)
        return RGKV_INVALID;
    if (q->target.type == KV_DIR && (q->target.size || memchr(q->key.data, '/', q->key.len)))
        return RGKV_INVALID;
    uint64_t offset = q->ranges[0].offset, len = q->ranges[0].len;
    return offset > q->target.size || len > q->target.size - offset || (len == 0 && offset < q->target.size) ? RGKV_INVALID : RGKV_OK;
}

static enum rgkv_err lock_check(const struct kv_request *q)
{
    struct lock_update u;
    struct lock_target target;
    if (q->op != KV_LOCK)
        return !q->key.len && (kv_op_reads(q->op) || lock_target_parse(q->data, &target)) ? RGKV_OK : RGKV_INVALID;
    bool valid = lock_update_parse(q->data, &u);
    range_set_release(&u.holdings);
    bool addressed = u.token ? !q->key.len : q->key.len && kv_by_number(q) && q->ino == u.ino;
    return valid && addressed ? RGKV_OK : RGKV_INVALID;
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
        return rename_target_check(q, nshards);
    case KV_XATTR_SET:
    case KV_XATTR_REMOVE:
    case KV_XATTR_GET:
        return xattr_check(q);
    case KV_SYMLINK:
        return target_check(q->data);
    case KV_LIST:
        return list_check(q);
    case KV_LOCK:
    case KV_LOCK_CLOSE:
    case KV_LOCK_END:
    case KV_LOCK_EXPIRE:
    case KV_LOCK_BARRED:
    case KV_LOCK_BAR:
    case KV_LOCK_RENEW:
    case KV_LOCK_LIST:
    case KV_OWNER_RENEW:
        return lock_check(q);
    case KV_EXPIRE:
        return q->flags == KV_IF_INO && !q->key.len && !q->within ? RGKV_OK : RGKV_INVALID;
    case KV_TXN:
    case KV_TXN_STEP:
        return txn_request_valid(q, nshards) ? RGKV_OK : RGKV_INVALID;
    case KV_WATCH:
    case KV_WATCH_JOIN:
        return !q->data.len || q->data.len == sizeof(uint64_t) ? RGKV_OK : RGKV_INVALID;
    case KV_WATCH_POLL:
        return !q->key.len && watch_poll_parse(q->data, &(struct watch_poll){0}) ? RGKV_OK : RGKV_INVALID;
    case KV_CACHE_RENEW:
        return !q->key.len && stream_renewal_parse(q->data, &(struct stream_renewal){0}) ? RGKV_OK : RGKV_INVALID;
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
    if (q->op == KV_LOCK && lock_update_has_mapping(q->data))
        return FORMAT_RECOVERY;
    if (q->flags & (KV_UNCLOSED | KV_CLOSED))
        return FORMAT_RECOVERY;
    if (is_txn(q->op) || q->op == KV_EXPIRE || q->op == KV_OWNER_RENEW || q->flags & KV_LIFETIMES || kv_op_is_watch(q->op))
        return FORMAT_WATCHES;
    if (q->fs_snapshot)
        return FORMAT_SNAPSHOTS;
    if (q->op == KV_CACHE_RENEW || q->lease.len)
        return FORMAT_READ_LEASES;
    if (kv_op_is_lock(q->op) || q->fence.len)
        return FORMAT_LOCKS;
    bool new_by_number = q->flags & KV_IF_INO && names_ino_since_inodes(q->op);
    if (q->within || q->target.version || q->flags & (KV_BASE_BEFORE | KV_NUMBER_REDIRECTED) || new_by_number || is_of_root(q))
        return FORMAT_INODES;
    if (q->flags & KV_CHOWN)
        return FORMAT_OWNERS;
    if (q->flags & KV_CLONE)
        return FORMAT_CLONES;
    if (q->flags & KV_PATH_LOOKUP)
        return FORMAT_PATH_LOOKUP;
    if (q->flags & KV_ALL_SHARDS)
        return q->op == KV_TIME ? FORMAT_DELTAS : FORMAT_ROOT;
    if (q->op == KV_RELEASE || (q->op == KV_RENAME_TARGET && q->n_ranges && q->target.type == KV_DIR))
        return FORMAT_REDIRECTS;
    if (q->op == KV_HARD_LINK || q->op == KV_NUMBERS || q->flags & (KV_AS_INO | KV_PARENT))
        return FORMAT_DIR_PREFIXES;
    bool two_keys = q->op == KV_RENAME || q->op == KV_EXCHANGE;
    bool follows = q->flags & KV_IF_INO && (q->op == KV_APPEND || q->op == KV_STAT);
    return follows || by_number(q->key) || (two_keys && by_number(q->key2)) ? FORMAT_DIR_PREFIXES : FORMAT_FIRST;
}

uint64_t kv_piece_hash(const struct kv_request *piece)
{
    uint64_t hash = piece->flags & KV_TRUNCATE ? piece->new_size + 1 : 0;
    struct bytes data = piece->data;
    for (unsigned i = 0; i < piece->n_ranges; i++) {
        hash = hash64_seeded(bytes_first(data, piece->ranges[i].len), hash + piece->ranges[i].offset);
        data = bytes_from(data, piece->ranges[i].len);
    }
    return hash;
}

#define MODE_SUID 04000u
#define MODE_SGID 02000u
#define MODE_GROUP_EXEC 00010u

/* As the kernel does it: setgid without the group's execute bit means locking and stays. */
uint32_t kv_mode_cleared(uint32_t mode)
{
    uint32_t gone = MODE_SUID | (mode & MODE_GROUP_EXEC ? MODE_SGID : 0);
    return mode & ~gone;
}
