#include "kv/request.h"

#include "kv/cache/read_lease.h"
#include "kv/damage/protocol.h"
#include "kv/hold.h"
#include "kv/lock/fence.h"
#include "kv/pin/protocol.h"
#include "kv/root.h"
#include "kv/txn/steps.h"
#include "kv/volume/batch.h"
#include "kv/watch/protocol.h"
#include "rows/extent_map.h"

/* Each operation is in the list of functions that its row asks for. */
#define X(op, name, format, effect, subject, sender, ...) READS_##op = KV_DOES_##effect >= KV_DOES_READ, STEP_##op = KV_BY_##sender <= KV_BY_PEER,
enum { KV_OPS(X) };
#undef X
#define CHANGE(op, ...) static_assert(!READS_##op && !STEP_##op, #op " is no change of a client");
#define STEP(op, ...) static_assert(!READS_##op && STEP_##op, #op " is no step");
#define READ(op, ...) static_assert(READS_##op && !STEP_##op, #op " is no read");
KV_CHANGE_FUNCTIONS(CHANGE) KV_STEP_FUNCTIONS(STEP) KV_READ_FUNCTIONS(READ)

const char *kv_op_name(uint32_t op)
{
#define X(op, name, ...) [KV_##op] = name,
    static const char *const names[] = {KV_OPS(X)};
#undef X
    return op < ARRAY_LEN(names) ? names[op] : NULL;
}

static bool is_of_root(const struct kv_request *q)
{
    return !q->key.len && (q->op == KV_SETATTR ? q->shard == KV_ROOT_SHARD : q->op == KV_STAT && q->flags & KV_ALL_SHARDS);
}

static bool inodes_fields_fit(const struct kv_request *q)
{
    if ((q->flags & KV_NUMBER_REDIRECTED && !kv_by_number(q)) || (q->within && kv_op_between_shards(q->op)))
        return false;
    if (q->target.origin && q->target.origin >= q->target.base)
        return false;
    return q->target.base <= q->target.version && (!q->target.version || q->op == KV_RENAME_TARGET) && (!q->root_changes || is_of_root(q));
}

static bool may_name_ino(const struct kv_request *q)
{
    enum kv_ino_use use = kv_op_info(q->op)->ino;
    if (q->op == KV_PATCH || q->op == KV_APPEND)
        return !(q->set & KV_SET_ATIME); /* the wire has one number for both */
    if (!q->key.len && (q->op == KV_SETATTR || kv_op_is_watch(q->op)))
        return false;
    return use == KV_INO_ONLY ? kv_by_number(q) : use != KV_INO_NO;
}

static bool reads_snapshot(const struct kv_request *q) { return q->fs_snapshot && kv_op_reads(q->op) && kv_op_is_on(q->op, KV_ON_FILE); }

static bool snapshot_fields_fit(const struct kv_request *q)
{
    const uint32_t routing = KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED;
    if (!reads_snapshot(q))
        return !(q->flags & KV_ONLY_NAME) && (!q->fs_snapshot || q->flags & KV_CLONE);
    if (q->lease.len || (q->data.len && !q->key.len))
        return false;
    uint32_t flags = q->flags & ~(routing | KV_EXTENT | KV_LIFETIMES);
    return !flags || (q->op == KV_LIST && (flags & ~(uint32_t)KV_ONLY_NAME) == KV_ALL_SHARDS);
}

static uint32_t flags_allowed(enum kv_op op)
{
    static const uint32_t own[KV_OP_END] = {
        [KV_PUT] = KV_BASE_BEFORE | KV_UNCLOSED | KV_AS_INO | KV_UPLOADED | KV_CLONE | KV_IF_EMPTY | KV_PUNCH,
        [KV_APPEND] = KV_BASE_BEFORE | KV_UNCLOSED | KV_AS_INO, [KV_GET] = KV_HOLE_MAP | KV_MAP,
        [KV_PATCH] = KV_BASE_BEFORE | KV_UNCLOSED | KV_PUNCH | KV_GROW,
        [KV_SETATTR] = KV_CHOWN | KV_CLOSED, [KV_RENAME_TARGET] = KV_LIFETIMES, [KV_LOCK] = KV_SHARED_ONLY,
        [KV_STAT] = KV_ALL_SHARDS | KV_PARENT, [KV_LIST] = KV_ALL_SHARDS | KV_PATH_LOOKUP | KV_ONLY_NAME,
        [KV_TIME] = KV_ALL_SHARDS, [KV_LOCK_LIST] = KV_LIFETIMES, [KV_WATCH_POLL] = KV_MAY_WAIT,
        [KV_XATTR_SET] = KV_CLEAR_SGID, [KV_XATTR_LIST] = KV_LIFETIMES, [KV_SNAPSHOT_LEASE] = KV_SHARED_ONLY};
    bool on_open_file = kv_op_is_on(op, KV_ON_FILE) || kv_op_is_on(op, KV_ON_UPLOAD) || op == KV_PIN || op == KV_LOCK;
    return own[op] | (on_open_file ? KV_NAMELESS : 0) | KV_CREATE_ONLY | KV_IF_VERSION | KV_MUST_EXIST | KV_TRUNCATE |
           KV_CLEAR_SUID | KV_IF_INO | KV_HERE | KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED | KV_NUMBER_REDIRECTED |
           KV_KNOWS_VOLUMES;
}

static bool large_fields_fit(const struct kv_request *q)
{
    return q->large || !(q->flags & (KV_PUNCH | KV_GROW | KV_EXTENT) || q->target.skipped);
}

static bool acl_fields_fit(const struct kv_request *q)
{
    return q->acls ? q->umask <= 0777 : !q->umask && !(q->flags & KV_CLEAR_SGID);
}

static bool margin_fields_fit(const struct kv_request *q)
{
    bool writes = q->op == KV_PATCH || q->op == KV_PUT || q->op == KV_UPLOAD_WRITE;
    bool probes = q->op == KV_STAT && q->key.len && !q->fs_snapshot && !kv_is_local_read(q);
    return (!q->acknowledged || writes || q->op == KV_UPLOAD_OPEN) && (!q->asks_margin || writes || probes);
}

static bool hold_fields_fit(const struct kv_request *q)
{
    bool may_hold = q->op == KV_PUT || q->op == KV_PATCH || q->op == KV_APPEND || q->op == KV_RENAME ||
                    q->op == KV_RENAME_TARGET;
    return (!q->hold || may_hold) && (!q->parent_ns || q->op == KV_PUT);
}

static bool by_number(struct bytes key) { return key.len && key.data[0] == '/'; }

/* True if the request may carry a batch. The access gate checks only the key of a GET or a STAT, not its siblings. The
 * key must therefore name its directory by inode number, which the state machine confines itself. */
static bool batch_fields_fit(const struct kv_request *q)
{
    bool of_siblings = (q->op == KV_GET || q->op == KV_STAT) && by_number(key_parent(q->key)) &&
                       q->list_after.len <= KEY_COMPONENT_BYTES_MAX;
    return q->batch_files <= READ_BATCH_FILES_MAX && q->lease.len && (q->op == KV_LIST || of_siblings);
}

/* True if a local read asks for nothing that needs the leader, as leases, snapshots and the list of keys do. */
static bool local_fields_fit(const struct kv_request *q)
{
    bool of_file = q->op == KV_GET || q->op == KV_STAT || q->op == KV_LIST || q->op == KV_XATTR_LIST ||
                   q->op == KV_XATTR_GET;
    if (q->data.len || q->lease.len || q->fs_snapshot)
        return false;
    if (q->local.version) /* The key may be a path, and the gate may have added KV_HERE. */
        return q->op == KV_GET && q->flags & KV_IF_INO && !q->local.token;
    return of_file && q->local.batch && by_number(q->key) && !q->fence.len;
}

static uint64_t size_max(const struct kv_request *q) { return q->large ? VALUE_BYTES_MAX : OLD_VALUE_BYTES_MAX; }

static enum rgkv_err shape_check(const struct kv_request *q, uint32_t nshards)
{
    if (!kv_op_known(q->op) || q->flags & ~flags_allowed(q->op) || q->set & ~(uint32_t)KV_SET_ALL || q->mode > 07777)
        return RGKV_INVALID;
    if (q->shard >= nshards || !inodes_fields_fit(q) || !snapshot_fields_fit(q) || (q->flags & KV_ALL_SHARDS && q->key.len))
        return RGKV_INVALID;
    if (q->flags & KV_CLOSED && (!q->key.len || q->set || q->flags & KV_CHOWN))
        return RGKV_INVALID;
    if ((q->flags & KV_IF_INO && !may_name_ino(q)) || !large_fields_fit(q) || !acl_fields_fit(q) || !margin_fields_fit(q))
        return RGKV_INVALID;
    if ((q->flags & KV_NAMELESS && !kv_by_number(q)) || (kv_is_local_read(q) && !local_fields_fit(q)))
        return RGKV_INVALID;
    if ((q->omits_zeros && q->op != KV_GET) || (q->opened.wall_ns && !kv_changes_contents(q)) || !hold_fields_fit(q))
        return RGKV_INVALID;
    if (q->batch_files && !batch_fields_fit(q))
        return RGKV_INVALID;
    if (q->flags & KV_MAP && (!kv_is_local_read(q) || q->flags & KV_EXTENT))
        return RGKV_INVALID;
    if (q->op == KV_GET && q->flags & KV_PUNCH && (!(q->flags & KV_EXTENT) || q->offset % HOLE_MAP_REGION_BYTES))
        return RGKV_INVALID;
    bool number_fits = kv_ino_shard(q->new_ino, nshards) == q->shard || q->flags & KV_FOLLOWS_REDIRECTS; /* it was sent on since it got the number */
    if (q->flags & KV_AS_INO && !number_fits)
        return RGKV_INVALID;
    if (q->op == KV_NUMBERS && (q->n_numbers == 0 || q->n_numbers > KV_NUMBERS_MAX))
        return RGKV_INVALID;
    if (kv_op_between_shards(q->op) && (!q->intent.number || q->intent.floor > q->intent.number))
        return RGKV_INVALID;
    if (!kv_op_reads(q->op) && !kv_op_is_step(q->op) && (!q->seq || q->floor > q->seq))
        return RGKV_INVALID;
    struct lease_request lease;
    struct fence fence;
    if (!lease_request_parse(q->lease, &lease) || !fence_parse(q->fence, &fence))
        return RGKV_INVALID;
    return q->data.len > DATA_BYTES_MAX ? RGKV_TOO_LARGE : RGKV_OK;
}

/* Only the machine knows its redirects (cross/redirect.c). */
static bool may_be_here(uint32_t flag, const struct kv_request *q, struct bytes key) { return q->flags & flag && (flag == KV_NAME_REDIRECTED || !by_number(key)); }

static enum rgkv_err key_check(const struct kv_request *q, uint32_t nshards)
{
    enum kv_keys keys = kv_op_info(q->op)->keys;
    bool snapshot_root = reads_snapshot(q) && q->op == KV_STAT && q->shard == KV_ROOT_SHARD;
    if (keys == KV_KEYS_NONE || (!q->key.len && (keys == KV_KEYS_MAY || snapshot_root)) || is_of_root(q))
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

static enum rgkv_err span_check(const struct kv_request *q)
{
    if (q->n_ranges || q->data.len || q->flags & KV_TRUNCATE || q->span.from > q->span.to)
        return RGKV_INVALID;
    return q->span.to > VALUE_BYTES_MAX ? RGKV_TOO_LARGE : RGKV_OK;
}

static enum rgkv_err ranges_check(const struct kv_request *q, uint32_t nshards)
{
    uint64_t sum = 0;
    if (kv_allocates(q))
        return span_check(q);
    if (q->n_ranges > PATCH_RANGES_MAX)
        return RGKV_INVALID;
    for (unsigned i = 0; i < q->n_ranges; i++) {
        if (q->ranges[i].offset > size_max(q) || q->ranges[i].len > size_max(q) - q->ranges[i].offset)
            return RGKV_TOO_LARGE;
        sum += q->ranges[i].len;
    }
    if (q->flags & KV_TRUNCATE && q->new_size > size_max(q))
        return RGKV_TOO_LARGE;
    return sum == q->data.len ? RGKV_OK : RGKV_INVALID;
}

static enum rgkv_err symlink_check(const struct kv_request *q, uint32_t nshards)
{
    if (q->data.len > SYMLINK_BYTES_MAX)
        return RGKV_NAME_TOO_LONG;
    return q->data.len == 0 || memchr(q->data.data, 0, q->data.len) ? RGKV_INVALID : RGKV_OK;
}

static enum rgkv_err put_check(const struct kv_request *q, uint32_t nshards)
{
    if (!(q->flags & (KV_CLONE | KV_UPLOADED)))
        return RGKV_OK;
    if (q->data.len || (q->flags & KV_CLONE && q->flags & KV_UPLOADED))
        return RGKV_INVALID;
    if (q->flags & KV_CLONE)
        return key2_check(q, nshards);
    return q->upload.length > size_max(q) ? RGKV_TOO_LARGE : RGKV_OK;
}

/* The name of an extended attribute: as setxattr(2) takes it. */
static enum rgkv_err xattr_check(const struct kv_request *q, uint32_t nshards)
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

static enum rgkv_err list_check(const struct kv_request *q, uint32_t nshards)
{
    struct bytes dirs;
    return q->flags & KV_PATH_LOOKUP && !key_last(q->key, q->list.path_dirs, &dirs) ? RGKV_INVALID : after_check(q->key, q->list_after);
}

/* A hole consists of chunks. */
static bool is_hole_before(const struct kv_request *q, uint64_t end)
{
    return q->target.type == KV_FILE && q->target.skipped <= end && (end - q->target.skipped) % VALUE_CHUNK_BYTES == 0 &&
           (end % VALUE_CHUNK_BYTES == 0 || end == q->target.size);
}

static enum rgkv_err rename_target_check(const struct kv_request *q, uint32_t nshards)
{
    if (q->intent.source >= nshards || q->n_ranges > 1 || q->target.size > size_max(q))
        return RGKV_INVALID;
    if (q->n_ranges == 0)
        return RGKV_OK;
    if (q->ranges[0].len > q->data.len || q->target.type < KV_FILE || q->target.type > KV_LINK)
        return RGKV_INVALID;
    if (q->target.type == KV_DIR && (q->target.size || memchr(q->key.data, '/', q->key.len)))
        return RGKV_INVALID;
    uint64_t offset = q->ranges[0].offset, len = q->ranges[0].len;
    if (q->target.skipped && !is_hole_before(q, offset))
        return RGKV_INVALID;
    return offset > q->target.size || len > q->target.size - offset || (len == 0 && offset < q->target.size) ? RGKV_INVALID : RGKV_OK;
}

static enum rgkv_err valid_if(bool valid) { return valid ? RGKV_OK : RGKV_INVALID; }
static enum rgkv_err no_check(const struct kv_request *q, uint32_t nshards) { return RGKV_OK; }
static enum rgkv_err txn_request_check(const struct kv_request *q, uint32_t nshards) { return valid_if(txn_request_valid(q, nshards)); }
static enum rgkv_err batch_check(const struct kv_request *q, uint32_t nshards) { return valid_if(batch_request_valid(q)); }
static enum rgkv_err watch_check(const struct kv_request *q, uint32_t nshards) { return valid_if(!q->data.len || q->data.len == sizeof(uint64_t)); }

static enum rgkv_err lock_check(const struct kv_request *q, uint32_t nshards)
{
    struct lock_update u;
    bool valid = lock_update_parse(q->data, &u);
    range_set_release(&u.holdings);
    bool addressed = u.token ? !q->key.len : q->key.len && kv_by_number(q) && q->ino == u.ino;
    return valid_if(valid && addressed);
}

static enum rgkv_err session_check(const struct kv_request *q, uint32_t nshards)
{
    return valid_if(!q->key.len && (kv_op_reads(q->op) || lock_target_parse(q->data, &(struct lock_target){0})));
}

static enum rgkv_err pin_check(const struct kv_request *q, uint32_t nshards)
{
    if (q->op == KV_PIN)
        return valid_if(q->flags & KV_NAMELESS && (q->version || !(q->flags & KV_IF_VERSION)));
    size_t len = q->op == KV_UNPIN ? PIN_TARGET_BYTES : q->op == KV_PIN_POLL ? sizeof(uint64_t) : 0;
    return valid_if(!q->key.len && !q->within && q->data.len == len);
}

static enum rgkv_err expire_check(const struct kv_request *q, uint32_t nshards)
{
    return valid_if(q->flags == KV_IF_INO && !q->key.len && !q->within);
}

static enum rgkv_err poll_check(const struct kv_request *q, uint32_t nshards)
{
    return valid_if(!q->key.len && watch_poll_parse(q->data, &(struct watch_poll){0}));
}

static enum rgkv_err cache_renewal_check(const struct kv_request *q, uint32_t nshards)
{
    return valid_if(!q->key.len && stream_renewal_parse(q->data, &(struct stream_renewal){0}));
}

static enum rgkv_err hold_notice_check(const struct kv_request *q, uint32_t nshards)
{
    return valid_if(!q->key.len && hold_notice_is_valid(q->data));
}

static enum rgkv_err volume_take_check(const struct kv_request *q, uint32_t nshards)
{
    return valid_if(q->data.len <= LOCK_HOST_BYTES_MAX);
}

static enum rgkv_err volume_list_check(const struct kv_request *q, uint32_t nshards)
{
    return q->key.len ? RGKV_INVALID : after_check(q->key, q->list_after);
}

static enum rgkv_err damage_list_check(const struct kv_request *q, uint32_t nshards)
{
    return valid_if(!q->key.len && !q->within && damage_cursor_parse(q->data, &(struct damage_cursor){0}));
}

enum rgkv_err kv_request_check(const struct kv_request *q, uint32_t nshards)
{
    enum rgkv_err err = shape_check(q, nshards);
    if (!err)
        err = key_check(q, nshards);
    if (!err && kv_op_info(q->op)->keys == KV_KEYS_TWO)
        err = key2_check(q, nshards);
#define X(op, check, ...) case KV_##op: return err ? err : check(q, nshards);
    switch (q->op) {
        KV_CHANGE_FUNCTIONS(X) KV_STEP_FUNCTIONS(X) KV_READ_FUNCTIONS(X)
    case KV_OP_END:
        break;
    }
#undef X
    return err;
}

static uint32_t format_of_fields(const struct kv_request *q)
{
    if (q->target.origin)
        return FORMAT_FOLLOWERS;
    if (q->hold || q->parent_ns || (q->op != KV_PATCH && (q->acknowledged || (q->asks_margin && q->op != KV_PUT))))
        return FORMAT_HOLDS;
    if (q->opened.wall_ns || (q->op == KV_XATTR_LIST && q->flags & KV_LIFETIMES))
        return FORMAT_HISTORIES;
    if (q->local.version)
        return FORMAT_LOCAL_FILES;
    if (kv_flags_ask_hole_map(q->flags) || (q->op == KV_LOCK && lock_update_has_flags(q->data)))
        return FORMAT_ABSENCES;
    if (q->asks_margin || q->acknowledged)
        return FORMAT_MARGINS;
    if (kv_is_local_read(q))
        return q->flags & KV_MAP ? FORMAT_EXTENTS : FORMAT_PAGES;
    if (q->acls)
        return FORMAT_APPLICATIONS;
    if (q->flags & KV_KNOWS_VOLUMES)
        return FORMAT_VOLUMES;
    if (q->large || q->max_bytes || q->flags & KV_NAMELESS)
        return FORMAT_LARGE;
    if (q->op == KV_LOCK && lock_update_has_mapping(q->data))
        return FORMAT_RECOVERY;
    if (q->flags & (KV_UNCLOSED | KV_CLOSED))
        return FORMAT_RECOVERY;
    if (q->flags & KV_LIFETIMES)
        return FORMAT_WATCHES;
    if (q->fs_snapshot)
        return FORMAT_SNAPSHOTS;
    if (q->lease.len)
        return FORMAT_READ_LEASES;
    if (q->fence.len)
        return FORMAT_LOCKS;
    if (q->within || q->target.version || q->flags & (KV_BASE_BEFORE | KV_NUMBER_REDIRECTED) || is_of_root(q))
        return FORMAT_INODES;
    if (q->flags & KV_CHOWN)
        return FORMAT_OWNERS;
    if (q->flags & KV_CLONE)
        return FORMAT_CLONES;
    if (q->flags & KV_PATH_LOOKUP)
        return FORMAT_PATH_LOOKUP;
    if (q->flags & KV_ALL_SHARDS)
        return q->op == KV_TIME ? FORMAT_DELTAS : FORMAT_ROOT;
    if (q->op == KV_RENAME_TARGET && q->n_ranges && q->target.type == KV_DIR)
        return FORMAT_REDIRECTS;
    bool numbers = q->flags & (KV_AS_INO | KV_PARENT) || by_number(q->key) || (kv_has_key2(q) && by_number(q->key2));
    return numbers ? FORMAT_DIR_PREFIXES : FORMAT_FIRST;
}

uint32_t kv_request_format(const struct kv_request *q)
{
    const struct kv_op_info *op = kv_op_info(q->op);
    uint32_t of_fields = format_of_fields(q), of_ino = q->flags & KV_IF_INO ? op->ino : FORMAT_NONE;
    uint32_t of_op = q->op == KV_VOLUME_BATCH ? batch_format(q->data) : op->format;
    return MAX(MAX(of_fields, of_ino), of_op);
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
