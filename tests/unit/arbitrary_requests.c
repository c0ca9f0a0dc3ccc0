#include "tests/unit/arbitrary_requests.h"

#include "kv/cache/read_lease.h"
#include "kv/lifetime.h"
#include "kv/lock/fence.h"
#include "kv/lock/state.h"
#include "kv/pin/protocol.h"
#include "kv/rights.h"
#include "kv/scan/protocol.h"
#include "kv/txn/steps.h"
#include "kv/usage/names.h"
#include "kv/volume/owner_batches.h"
#include "kv/volume/rollback_mark.h"
#include "kv/watch/protocol.h"
#include "tests/unit/colliding_names.h"
#include "tests/unit/acl_help.h"

#define CLIENTS 3u
#define ANY(a, array) ((array)[below(a, ARRAY_LEN(array))])

static uint64_t below(struct arbitrary *a, uint64_t n) { return prng_between(&a->prng, 0, n - 1); }
static bool one_in(struct arbitrary *a, uint64_t n) { return !below(a, n); }

void arbitrary_init(struct arbitrary *a, uint64_t seed, bool forges)
{
    *a = (struct arbitrary){.forges = forges};
    prng_init(&a->prng, seed);
}

void arbitrary_release(struct arbitrary *a)
{
    struct buf *all[] = {&a->key, &a->key2, &a->data, &a->fence, &a->lease};
    for (size_t i = 0; i < ARRAY_LEN(all); i++)
        buf_release(all[i]);
    for (unsigned i = 0; i < ARBITRARY_FILES; i++)
        buf_release(&a->files[i].key);
}

/* ---- values ---- */

static uint64_t any_number(struct arbitrary *a)
{
    static const uint64_t edges[] = {
        VALUE_INLINE_BYTES, VALUE_CHUNK_BYTES, OLD_VALUE_BYTES_MAX, VALUE_BYTES_MAX, 1ull << 40, 1ull << 51, 0};
    const struct kv_attr *known = &ANY(a, a->files).attr;
    const uint64_t numbers[] = {0,          below(a, 4),    below(a, 200000),
                                known->ino, known->version, ANY(a, edges) + below(a, 3) - 1};
    return ANY(a, numbers);
}

static uint64_t mostly(struct arbitrary *a, uint64_t number) { return one_in(a, 8) ? any_number(a) : number; }

static void put_name(struct arbitrary *a, struct buf *key)
{
    static const char *const names[] = {"a", "b", "c", COLLIDING(1), COLLIDING(2)};
    if (key->len)
        buf_put_u8(key, '/');
    if (one_in(a, 30))
        memset(buf_grow(key, KEY_COMPONENT_BYTES_MAX), 'n', KEY_COMPONENT_BYTES_MAX);
    else
        buf_put(key, bytes_str(ANY(a, names)));
}

/* The file itself, a name in it, a name beside it, or a name in the root. */
static struct bytes key_near(struct arbitrary *a, const struct known_file *f, struct buf *key)
{
    uint8_t number[KEY_NUMBER_BYTES];
    uint64_t choice = below(a, 10);
    bool is_beside = choice >= 5 && (f->attr.type != KV_DIR || choice == 5);
    buf_clear(key);
    if (is_beside)
        buf_put(key, key_parent(buf_bytes(&f->key)));
    else if (choice)
        buf_put(key, one_in(a, 6) ? key_for_ino(f->attr.ino, number) : buf_bytes(&f->key));
    if (!key->len || choice >= 5)
        put_name(a, key);
    return buf_bytes(key);
}

static void put_filler(struct arbitrary *a, size_t len, struct buf *out)
{
    if (len)
        memset(buf_grow(out, len), (int)below(a, 3) + 'x', len);
}

static size_t any_length(struct arbitrary *a)
{
    static const size_t lengths[] = {VALUE_INLINE_BYTES, XATTR_BYTES_MAX / 2, VALUE_CHUNK_BYTES + 1};
    return one_in(a, 6) ? ANY(a, lengths) : below(a, 3);
}

static struct txn_caller any_caller(struct arbitrary *a)
{
    return (struct txn_caller){.uid = (uint32_t)below(a, 2),
                               .umask = one_in(a, 4) ? 0777 : 0,
                               .checks_modes = one_in(a, 4),
                               .powers = (uint8_t)below(a, 8),
                               .mount_depth = (uint32_t)below(a, 3),
                               .root_mode = 01777};
}

static struct bytes any_rights_xattr(struct arbitrary *a, struct buf *value)
{
    static const char *const names[] = {ACL_ACCESS_XATTR, ACL_DEFAULT_XATTR, ACL_DEFAULT_XATTR, CAPABILITY_XATTR};
    acl_put_random(value, &a->prng);
    if (one_in(a, 8))
        value->data[below(a, value->len)] ^= (uint8_t)(1u << below(a, 8));
    return bytes_str(ANY(a, names));
}

/* Returns the name of an extended attribute, and appends its value. */
static struct bytes any_xattr(struct arbitrary *a, struct buf *value)
{
    if (one_in(a, 3))
        return any_rights_xattr(a, value);
    static const char *const names[] = {
        "user.a", "user.b", "user.c", LIFETIME_TTL_XATTR, LIFETIME_OWNER_XATTR, USAGE_MAX_XATTR, USAGE_COUNTING_XATTR};
    struct bytes name = bytes_str(ANY(a, names));
    if (usage_is_setting(name))
        buf_put(value, bytes_str(one_in(a, 2) ? "1" : "70K"));
    else if (!lifetime_is_xattr(name) || one_in(a, 8))
        put_filler(a, any_length(a), value);
    else
        buf_put(value, bytes_str(lifetime_is_owner_xattr(name) ? LIFETIME_OWNER_VALUE : "20"));
    return name;
}

static uint32_t shard_for(struct arbitrary *a, struct bytes key)
{
    bool is_own = !kv_key_check(key) && !one_in(a, 6);
    return is_own ? kv_key_shard(key, ARBITRARY_SHARDS) : (uint32_t)below(a, ARBITRARY_SHARDS);
}

/* ---- transactions ---- */

/* Later lines often name what an earlier one has changed. Returns the line's shard. */
static uint32_t put_line(struct arbitrary *a, struct known_file *near, uint32_t number, struct buf *out)
{
    char etag[TXN_ETAG_BYTES_MAX];
    struct buf data = {0};
    struct txn_line l = {.verb = (enum txn_verb)prng_between(&a->prng, TXN_PUT, TXN_RENAME),
                         .number = number,
                         .names_dir = one_in(a, 30),
                         .file_token = one_in(a, 30) ? any_number(a) : 0,
                         .key = key_near(a, near, &a->key)};
    if (one_in(a, 8))
        l.verb = (enum txn_verb)prng_between(&a->prng, TXN_IF_VERSION, TXN_IF_ETAG);
    l.shard = shard_for(a, l.key);
    if (l.verb == TXN_IF_VERSION)
        l.version = mostly(a, near->attr.version);
    if (l.verb == TXN_RENAME)
        l.key2 = key_near(a, near, &a->key2);
    if (l.verb == TXN_SET_XATTR)
        l.xattr_name = any_xattr(a, &data);
    else
        put_filler(a, any_length(a), &data);
    l.data = l.verb == TXN_IF_ETAG ? txn_etag(&near->attr, etag) : buf_bytes(&data);
    if (!txn_line_check(&l))
        txn_line_put(out, &l);
    buf_clear(&near->key);
    buf_put(&near->key, l.verb == TXN_RENAME && one_in(a, 2) ? l.key2 : l.key);
    near->attr.type = l.verb == TXN_MKDIR ? KV_DIR : KV_FILE;
    buf_release(&data);
    return l.shard;
}

/* Returns the shard of a line. */
static uint32_t put_txn(struct arbitrary *a, struct buf *out)
{
    struct txn_caller caller = any_caller(a);
    struct known_file near = {0};
    uint32_t shard = 0;
    txn_caller_put(out, &caller);
    for (uint32_t number = 1, lines = 1 + (uint32_t)below(a, 4); number <= lines; number++) {
        const struct known_file *f = &ANY(a, a->files);
        if (number == 1 || one_in(a, 4)) {
            near.attr = f->attr;
            buf_clear(&near.key);
            buf_put(&near.key, buf_bytes(&f->key));
        }
        shard = put_line(a, &near, number, out);
    }
    buf_release(&near.key);
    return shard;
}

static void fill_step(struct arbitrary *a, struct kv_request *q)
{
    static const enum txn_step_kind kinds[] = {TXN_PREPARE, TXN_FINISH, TXN_QUERY};
    struct txn_step step = {.kind = ANY(a, kinds),
                            .id = {(uint32_t)below(a, ARBITRARY_SHARDS), any_number(a)},
                            .floor = below(a, 3),
                            .result.err = one_in(a, 2) ? RGKV_OK : RGKV_ABORTED};
    txn_step_put(&a->data, &step);
    if (step.kind == TXN_PREPARE)
        q->shard = put_txn(a, &a->data);
}

/* ---- locks ---- */

static struct lock_range any_range(struct arbitrary *a)
{
    uint64_t first = below(a, 4);
    enum lock_type type = one_in(a, 2) ? LOCK_SHARED : LOCK_EXCLUSIVE;
    return one_in(a, 4) ? lock_everything(type) : (struct lock_range){first, first + below(a, 3), type};
}

static uint64_t any_token(struct arbitrary *a, const struct kv *k, const struct kv_request *q)
{
    const struct lock_session *s = kv_lock_session_after(k, q->shard, one_in(a, 2) ? 0 : any_number(a));
    return s ? s->token : any_number(a);
}

static void fill_lock(struct arbitrary *a, const struct kv *k, struct kv_request *q)
{
    struct lock_range kept = any_range(a);
    struct lock_update u = {.ino = q->ino,
                            .token = one_in(a, 2) ? any_token(a, k, q) : 0,
                            .serial = mostly(a, a->seq),
                            .seen = one_in(a, 2) ? UINT64_MAX : any_number(a),
                            .holdings = {&kept, one_in(a, 2)},
                            .n_wants = (unsigned)below(a, 3),
                            .root_epoch = 1 + below(a, 3)};
    for (unsigned i = 0; i < u.n_wants; i++)
        u.wants[i] = (struct lock_want){below(a, 4), any_range(a), (uint8_t)below(a, WANT_FLAGS_ALL + 1)};
    lock_update_put(&a->data, &u);
    q->key.len = u.token ? 0 : q->key.len;
    q->flags = u.token ? q->flags & ~KV_IF_INO : q->flags | KV_IF_INO;
}

static struct bytes any_fence(struct arbitrary *a, const struct kv *k, const struct kv_request *q)
{
    buf_clear(&a->fence);
    fence_put(&a->fence, &(struct fence){q->client, below(a, 4), one_in(a, 2) ? any_token(a, k, q) : 0});
    fence_entry_put(&a->fence, &(struct fence_entry){q->shard, any_token(a, k, q), ANY(a, a->files).attr.ino});
    return buf_bytes(&a->fence);
}

/* ---- volumes ---- */

static const struct lock_session *any_owner(struct arbitrary *a, const struct kv *k)
{
    for (uint32_t i = 0, first = (uint32_t)below(a, ARBITRARY_SHARDS); i < ARBITRARY_SHARDS; i++) {
        uint32_t shard = (first + i) % ARBITRARY_SHARDS;
        for (const struct lock_session *s = NULL; (s = kv_lock_session_after(k, shard, s ? s->token : 0));)
            if (session_owns_volume(s))
                return s;
    }
    return NULL;
}

/* The newest files of the volume, or any file. */
static uint64_t any_ino(struct arbitrary *a, const struct batch_numbers *numbers)
{
    return one_in(a, 4) ? mostly(a, ANY(a, a->files).attr.ino) : numbers->next - 1 - below(a, 3);
}

/* Leaves the change's data in `data`. */
static void fill_for_rollback(struct arbitrary *a, uint64_t volume, struct change *c, struct buf *data)
{
    const struct known_file *source = &ANY(a, a->files);
    buf_clear(data);
    if (c->kind == CHANGE_MARK) {
        c->ino = mostly(a, volume);
        if (one_in(a, 2))
            rollback_mark_put(data, &(struct rollback_mark){.source = {1, "a"}});
        return;
    }
    buf_put(data, buf_bytes(&source->key));
    c->source = (struct change_source){a->snapshot, {source->attr.ino, mostly(a, source->attr.version)}};
    c->length = mostly(a, source->attr.size);
}

static void put_change(struct arbitrary *a, uint64_t volume, struct batch_numbers *numbers)
{
    struct buf name = {0}, to_name = {0}, data = {0};
    struct change c = {.kind = (enum change_kind)prng_between(&a->prng, CHANGE_CREATE, CHANGE_KIND_END - 1)};
    c.flags = one_in(a, 2) ? 1u << below(a, 6) : 0;
    c.ino = change_creates(&c) ? mostly(a, batch_numbers_next(numbers)) : any_ino(a, numbers);
    c.dir = one_in(a, 4) ? any_ino(a, numbers) : volume;
    c.to_dir = one_in(a, 4) ? any_ino(a, numbers) : volume;
    c.offset = any_number(a);
    c.length = any_number(a);
    c.set = (uint32_t)below(a, KV_SET_ALL + 1);
    c.mode = (uint32_t)below(a, one_in(a, 8) ? UINT16_MAX : 010000);
    put_name(a, &name);
    put_name(a, &to_name);
    bool is_xattr = c.kind == CHANGE_XATTR_SET || c.kind == CHANGE_XATTR_REMOVE;
    c.name = is_xattr ? any_xattr(a, &data) : buf_bytes(&name);
    c.to_name = buf_bytes(&to_name);
    put_filler(a, is_xattr ? 0 : any_length(a), &data);
    if (c.kind == CHANGE_MARK || c.kind == CHANGE_CLONE)
        fill_for_rollback(a, volume, &c, &data);
    c.data = buf_bytes(&data);
    c.flags = change_valid(&c) ? c.flags : 0;
    numbers->next = change_creates(&c) ? c.ino + 1 : numbers->next;
    change_put(&a->data, &c);
    buf_release(&name);
    buf_release(&to_name);
    buf_release(&data);
}

/* Most batches are checked, because an error in another one ends the ownership. */
static void fill_batch(struct arbitrary *a, const struct kv *k, struct kv_request *q)
{
    const struct lock_session *s = any_owner(a, k);
    struct batch_state state = s ? volume_batches(s) : (struct batch_state){0};
    uint64_t volume = s ? s->volume.dir : 0;
    struct batch_head head = {mostly(a, s ? s->token : 0), mostly(a, state.number + 1), !one_in(a, 12)};
    head.withdraws = !head.checked && one_in(a, 4);
    batch_head_put(&a->data, &head);
    for (uint64_t n = head.checked ? 1 : head.withdraws ? 0 : below(a, 5); n; n--)
        put_change(a, volume, &state.numbers);
    if (one_in(a, 10))
        a->data.data[below(a, a->data.len)] ^= (uint8_t)(1u << below(a, 8));
    if (!s)
        return;
    buf_clear(&a->key);
    q->key = key_for_ino(volume, buf_grow(&a->key, KEY_NUMBER_BYTES));
    q->shard = s->shard;
    q->client = mostly(a, s->client);
    q->within = q->within ? mostly(a, volume) : 0;
}

/* ---- scans ---- */

static uint64_t any_leased_id(struct arbitrary *a) { return mostly(a, LEASED_SNAPSHOT_BIT + below(a, 2)); }

static void put_scan(struct arbitrary *a)
{
    struct buf prefix = {0}, after = {0}, hidden = {0};
    struct scan_request s = {.caller = any_caller(a), .applies_acls = one_in(a, 2), .has_values = !one_in(a, 4)};
    s.snapshot = one_in(a, 2) ? any_leased_id(a) : 0;
    s.names_max = (uint32_t)mostly(a, 1 + below(a, 20));
    s.bytes_max = (uint32_t)mostly(a, one_in(a, 2) ? SCAN_PAGE_BYTES_MIN : UINT32_MAX);
    s.continues = one_in(a, 2);
    s.offset = s.continues && one_in(a, 2) ? any_number(a) : 0;
    while (s.continues && !one_in(a, 3))
        put_name(a, &after);
    if (one_in(a, 4))
        put_name(a, &prefix);
    if (one_in(a, 4))
        put_name(a, &hidden);
    s.prefix = buf_bytes(&prefix);
    s.after = buf_bytes(&after);
    s.hidden = buf_bytes(&hidden);
    scan_request_put(&a->data, &s);
    buf_release(&prefix);
    buf_release(&after);
    buf_release(&hidden);
}

/* Some of the data is malformed. */
static void fill_scan_or_lease(struct arbitrary *a, enum kv_op op)
{
    if (op == KV_SCAN) {
        put_scan(a);
    } else {
        const enum snapshot_lease_action action = one_in(a, 2) ? SNAPSHOT_LEASE_TAKE : below(a, 4);
        snapshot_lease_put(&a->data, &(struct snapshot_lease){action, any_leased_id(a)});
    }
    if (one_in(a, 8))
        a->data.data[below(a, a->data.len)] ^= (uint8_t)(1u << below(a, 8));
    if (one_in(a, 20))
        a->data.len = below(a, a->data.len);
}

/* ---- requests ---- */

static void fill_ranges(struct arbitrary *a, struct kv_request *q, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        a->ranges[i] = (struct kv_range){one_in(a, 2) ? 0 : any_number(a), (uint32_t)any_length(a)};
        put_filler(a, a->ranges[i].len, &a->data);
    }
    q->ranges = a->ranges;
    q->n_ranges = n;
}

static void fill_rename_step(struct arbitrary *a, struct kv_request *q)
{
    q->intent = (struct kv_intent_ref){below(a, ARBITRARY_SHARDS), mostly(a, a->seq), below(a, 2), below(a, 3)};
    if (q->op != KV_RENAME_TARGET)
        return;
    fill_ranges(a, q, !one_in(a, 8));
    q->target = (struct kv_target){KV_FILE + below(a, 3), any_number(a), mostly(a, a->data.len), any_number(a)};
    put_filler(a, one_in(a, 4) ? below(a, 200) : 0, &a->data);
}

static void fill_pin(struct arbitrary *a, struct kv_request *q)
{
    if (q->op == KV_PIN) {
        q->flags |= KV_IF_INO | KV_NAMELESS | (one_in(a, 2) ? KV_IF_VERSION : 0);
        return;
    }
    q->key = BYTES_EMPTY;
    if (q->op != KV_PIN_RENEW)
        buf_put_le64(&a->data, q->ino);
    if (q->op == KV_UNPIN)
        buf_put_le64(&a->data, one_in(a, 2) ? q->version : 0);
}

static void fill_data(struct arbitrary *a, const struct kv *k, struct kv_request *q)
{
    enum kv_op op = q->op;
    if (op == KV_TXN) {
        q->shard = put_txn(a, &a->data);
    } else if (op == KV_TXN_STEP) {
        fill_step(a, q);
    } else if (op == KV_VOLUME_BATCH) {
        fill_batch(a, k, q);
    } else if (op == KV_LOCK) {
        fill_lock(a, k, q);
    } else if (kv_op_is_lock(op)) {
        lock_target_put(&a->data, &(struct lock_target){mostly(a, q->client), {any_token(a, k, q)}});
    } else if (kv_op_is_pin(op)) {
        fill_pin(a, q);
    } else if (op == KV_PATCH || op == KV_UPLOAD_WRITE) {
        fill_ranges(a, q, (unsigned)below(a, ARRAY_LEN(a->ranges) + 1));
    } else if (kv_op_between_shards(op)) {
        fill_rename_step(a, q);
    } else if (op == KV_XATTR_SET || op == KV_XATTR_REMOVE || op == KV_XATTR_GET) {
        q->xattr_name = any_xattr(a, &a->data);
    } else if (op == KV_SCAN || op == KV_SNAPSHOT_LEASE) {
        fill_scan_or_lease(a, op);
    } else if (op == KV_WATCH_POLL) {
        watch_poll_put(&a->data, &(struct watch_poll){.after = any_number(a)});
    } else if (kv_op_is_watch(op) && one_in(a, 2)) {
        buf_put_le64(&a->data, any_number(a));
    } else if (!(q->flags & (KV_CLONE | KV_UPLOADED))) {
        put_filler(a, any_length(a), &a->data);
    }
    q->data = buf_bytes(&a->data);
}

static bool is_forged(enum kv_op op) { return kv_op_between_shards(op) || op == KV_TXN_STEP; }

/* A node takes no KV_SETTLE from outside. The operations that build a tree come more often. */
static enum kv_op any_op(struct arbitrary *a, uint32_t format)
{
    static const enum kv_op frequent[] = {KV_PUT, KV_MKDIR, KV_HARD_LINK, KV_RENAME, KV_STAT, KV_TXN, KV_TXN, KV_TXN};
    for (;;) {
        enum kv_op op = one_in(a, 2) ? ANY(a, frequent) : (enum kv_op)below(a, KV_OP_END);
        bool has_format = kv_request_format(&(struct kv_request){.op = op, .key = bytes_str("a")}) <= format;
        if (kv_op_known(op) && has_format && op != KV_SETTLE && (a->forges || !is_forged(op)))
            return op;
    }
}

static uint32_t any_flags(struct arbitrary *a)
{
    uint32_t flags = one_in(a, 8) ? 0 : KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED;
    if (one_in(a, 12))
        flags |= KV_IF_INO | KV_MUST_EXIST | KV_NAMELESS;
    while (one_in(a, 2))
        flags |= one_in(a, 4) ? KV_IF_INO : 1u << below(a, 32);
    return flags;
}

static void fill_numbers(struct arbitrary *a, uint32_t format, const struct known_file *f, struct kv_request *q)
{
    q->ino = mostly(a, f->attr.ino);
    q->version = mostly(a, f->attr.version);
    q->new_ino = a->forges && one_in(a, 2) ? any_number(a) : a->fresh_ino;
    if (!q->new_ino && !a->forges)
        q->flags &= ~(uint32_t)KV_AS_INO;
    q->new_size = any_number(a);
    q->large = !one_in(a, 3);
    q->acls = format >= FORMAT_APPLICATIONS ? !one_in(a, 3) : one_in(a, 50);
    q->umask = q->acls && one_in(a, 4) ? (uint32_t)below(a, 01000) : 0;
    q->asks_margin = format >= FORMAT_MARGINS && one_in(a, q->op == KV_PUT || q->op == KV_PATCH ? 2 : 100);
    q->acknowledged = format >= FORMAT_MARGINS && one_in(a, q->op == KV_PATCH ? 2 : 100);
    q->span = (struct kv_span){mostly(a, 0), any_number(a)};
    q->n_numbers = mostly(a, 1);
    q->offset = mostly(a, 0);
    q->length = any_number(a);
    q->list.names_max = mostly(a, 0);
    q->list.path_dirs = mostly(a, 1);
    q->upload = a->upload;
    q->upload.id = mostly(a, q->upload.id);
    q->key2_hint = (struct kv_shard_hint){one_in(a, 4), below(a, ARBITRARY_SHARDS + 1)};
    const struct kv_attr *top = &ANY(a, a->files).attr;
    q->within = one_in(a, 5) && (top->type == KV_DIR || a->forges) ? top->ino : 0;
    q->max_bytes = one_in(a, q->within ? 2 : 100) ? 70000 : 0;
    q->fs_snapshot = one_in(a, 8) ? a->snapshot - below(a, 2) : 0;
    q->set = one_in(a, 4) ? (uint32_t)below(a, KV_SET_ALL + 1) : 0;
    q->mode = one_in(a, 4) ? (uint32_t)below(a, 010000) : 0777;
    q->uid = (uint32_t)below(a, 2);
    q->now_ns = q->atime_ns = q->mtime_ns = (int64_t)any_number(a);
}

static struct kv_request any_request(struct arbitrary *a, const struct kv *k, enum kv_op op)
{
    const struct known_file *f = &ANY(a, a->files), *second = one_in(a, 2) ? f : &ANY(a, a->files);
    struct kv_request q = {.op = op, .flags = any_flags(a), .client = 1 + below(a, CLIENTS), .born_us = UINT64_MAX};
    q.seq = one_in(a, 20) ? a->seq - below(a, 20) : ++a->seq;
    q.floor = q.seq - MIN(q.seq, below(a, 40));
    q.key = one_in(a, 10) ? BYTES_EMPTY : key_near(a, f, &a->key);
    q.key2 = op == KV_LIST && one_in(a, 2) ? BYTES_EMPTY : key_near(a, second, &a->key2);
    q.clone = (struct kv_clone){second->attr.ino, second->attr.version};
    q.shard = shard_for(a, q.key);
    fill_numbers(a, kv_format(k), f, &q);
    buf_clear(&a->data);
    fill_data(a, k, &q);
    if (op == KV_TXN || op == KV_TXN_STEP)
        q.key = q.key2 = BYTES_EMPTY;
    if (one_in(a, 10))
        q.fence = any_fence(a, k, &q);
    buf_clear(&a->lease);
    if (one_in(a, 4))
        lease_request_put(&a->lease, &(struct lease_request){.stream = 1});
    q.lease = buf_bytes(&a->lease);
    return q;
}

/* No mount sends that, and before FORMAT_RECOVERY it takes the row of a file with several names. */
static bool renames_onto_number(const struct kv_request *q)
{
    return q->op == KV_RENAME && q->key2.len == KEY_NUMBER_BYTES && q->key2.data[0] == '/';
}

/* The operation stays for a while, or those with many rules would be rare. */
struct kv_request arbitrary_request(struct arbitrary *a, const struct kv *k)
{
    enum kv_op first = one_in(a, 4) && any_owner(a, k) ? KV_VOLUME_BATCH : any_op(a, kv_format(k));
    for (enum kv_op op = first;; op = one_in(a, 200) ? any_op(a, kv_format(k)) : op) {
        struct kv_request q = any_request(a, k, op);
        bool fits_wire = q.key.len <= KEY_BYTES_MAX && q.key2.len <= KEY_BYTES_MAX;
        if (kv_format(k) < FORMAT_RECOVERY && renames_onto_number(&q))
            continue;
        if (fits_wire && !kv_request_check(&q, ARBITRARY_SHARDS) && kv_request_format(&q) <= kv_format(k))
            return q;
    }
}

void arbitrary_learn(struct arbitrary *a, const struct kv_request *q, const struct kv_reply *r)
{
    if (r->err)
        return;
    if (q->op == KV_NUMBERS || q->flags & KV_AS_INO)
        a->fresh_ino = q->op == KV_NUMBERS ? r->attr.ino : 0;
    if (q->op == KV_UPLOAD_OPEN)
        a->upload = (struct kv_upload){.id = r->attr.version};
    if (q->op == KV_UPLOAD_WRITE)
        a->upload =
            (struct kv_upload){q->upload.id, a->upload.pieces + 1, r->attr.size, a->upload.hash + kv_piece_hash(q)};
    if (!r->has_attr || !r->attr.ino || q->op == KV_NUMBERS || q->op == KV_VOLUME_BATCH)
        return;
    struct known_file *f = &ANY(a, a->files);
    f->attr = r->attr;
    buf_clear(&f->key);
    buf_put(&f->key, q->op == KV_RENAME || q->op == KV_HARD_LINK ? q->key2 : q->key);
}
