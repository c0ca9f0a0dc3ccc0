/* Random requests of tenants. Each operation in `ops` comes with names inside and outside the directory, by path and by
 * number. Files and directories have different names, so the tree stays shallow. */
#include <stdio.h>

#include "kv/damage/protocol.h"
#include "kv/lock/listing.h"
#include "kv/root.h"
#include "kv/scan/protocol.h"
#include "kv/txn/txn.h"
#include "kv/watch/protocol.h"
#include "tests/sim/credentials/model.h"

#define DATA_MAX 1500u
#define OFFSET_MAX 5000u
#define TXN_LINES 3u

const char *const tenant_files[6] = {"a", "b", "c", "d/a", "e/a", "loan/f"};

static const enum kv_op ops[] = {
    KV_PUT,          KV_PUT,         KV_PUT,         KV_PUT,          KV_APPEND,
    KV_APPEND,       KV_PATCH,       KV_PATCH,       KV_DELETE,       KV_DELETE,
    KV_SETATTR,      KV_MKDIR,       KV_RMDIR,       KV_SYMLINK,      KV_RENAME,
    KV_RENAME,       KV_EXCHANGE,    KV_HARD_LINK,   KV_NUMBERS,      KV_TXN,
    KV_TXN,          KV_TXN,         KV_UPLOAD_OPEN, KV_UPLOAD_DROP,  KV_UPLOAD_WRITE,
    KV_UPLOAD_WRITE, KV_XATTR_SET,   KV_XATTR_SET,   KV_XATTR_REMOVE, KV_XATTR_GET,
    KV_XATTR_LIST,   KV_STAT,        KV_STAT,        KV_GET,          KV_GET,
    KV_LIST,         KV_LIST,        KV_LOCK,        KV_LOCK_CLOSE,   KV_LOCK_LIST,
    KV_WATCH,        KV_WATCH_JOIN,  KV_WATCH_POLL,  KV_LOCK_END,     KV_EXPIRE,
    KV_TMPFILE,      KV_PIN,         KV_PIN,         KV_UNPIN,        KV_PIN_RENEW,
    KV_PIN_POLL,     KV_DAMAGE_LIST, KV_SCAN,        KV_SCAN,         KV_SNAPSHOT_LEASE,
};

static bool one_in(struct sim *s, unsigned n) { return credentials_draw(s, n) == 0; }

/* ---- names ---- */

enum name_kind {
    NAME_FILE,
    NAME_MOVABLE, /* Of a file that may get another name. The loan must not take a hard link with it. */
    NAME_DIR,
};

struct bytes known_file_key(const struct known_file *f, bool by_number, const char *below, char to[static PATH_BYTES])
{
    char number[ACCESS_NUMBER_BYTES];
    access_number_key(f->ino, number);
    int len = snprintf(to, PATH_BYTES, "%s%s%s", by_number ? number : f->path, below[0] ? "/" : "", below);
    ASSERT(len < (int)PATH_BYTES);
    return bytes_str(to);
}

static const struct known_file *any_outside(struct sim *s)
{
    return &s->credentials->outside[credentials_draw(s, s->credentials->n_outside)];
}

static struct bytes draw_inside(struct sim *s, enum name_kind kind, char to[static PATH_BYTES])
{
    static const char *const dirs[] = {"", "d", "d", "e"};
    const char *name = kind == NAME_DIR
                           ? dirs[credentials_draw(s, ARRAY_LEN(dirs))]
                           : tenant_files[credentials_draw(s, ARRAY_LEN(tenant_files) - (kind == NAME_MOVABLE))];
    return known_file_key(&s->credentials->dir, one_in(s, 5), name, to);
}

static struct bytes draw_name(struct sim *s, struct tenant_slot *slot, enum name_kind kind, char to[static PATH_BYTES])
{
    struct sim_credentials *z = s->credentials;
    if (!one_in(s, 4))
        return draw_inside(s, kind, to);
    if (kind == NAME_FILE && one_in(s, 3)) {
        slot->outside |= z->loan_is_out;
        return one_in(s, 2) ? known_file_key(&z->loan, true, "f", to) : known_file_key(&z->loan_file, true, "", to);
    }
    const struct known_file *f = any_outside(s);
    const char *below = !f->is_dir || (kind == NAME_DIR && one_in(s, 2)) ? "" : one_in(s, 2) ? SECRET : "new";
    slot->outside = true;
    return known_file_key(f, !f->path[0] || one_in(s, 2), below, to);
}

static uint64_t draw_ino(struct sim *s, const struct tenant *t)
{
    return one_in(s, 2) ? t->file.ino : one_in(s, 2) ? s->credentials->loan_file.ino : any_outside(s)->ino;
}

/* A guest may lose its credential, and could not end its pins then. */
static bool may_pin(const struct tenant *t) { return t->role < GUEST; }

/* The key is inside, and only a hint. Some operations fall back to it, so the request may succeed. */
static void draw_file(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    if (!one_in(s, 5)) {
        r->q.key = draw_name(s, slot, NAME_FILE, r->keys[0]);
        return;
    }
    r->q.key = draw_inside(s, NAME_FILE, r->keys[0]);
    r->q.flags |= KV_IF_INO | (one_in(s, 2) ? KV_MUST_EXIST : 0);
    r->q.flags |= kv_by_number(&r->q) && may_pin(slot->tenant) && one_in(s, 2) ? KV_NAMELESS : 0;
    r->q.ino = draw_ino(s, slot->tenant);
}

static void draw_pin(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    slot->changes = false;
    if (r->q.op == KV_PIN) {
        r->q.key = draw_inside(s, NAME_FILE, r->keys[0]);
        r->q.flags = KV_IF_INO | KV_NAMELESS;
        r->q.ino = may_pin(slot->tenant) ? draw_ino(s, slot->tenant) : any_outside(s)->ino;
    } else if (r->q.op == KV_UNPIN) {
        buf_put_le64(&r->data, slot->tenant->file.ino);
        buf_put_le64(&r->data, 0);
    }
}

static void draw_two_names(struct sim *s, struct tenant_slot *slot, enum name_kind kind, struct drawn_request *r)
{
    r->q.key = draw_name(s, slot, kind, r->keys[0]);
    r->q.key2 = draw_name(s, slot, kind, r->keys[1]);
    slot->two_names = true;
}

/* ---- the fields of each operation ---- */

static struct bytes draw_data(struct sim *s)
{
    static const uint8_t zeros[DATA_MAX];
    return bytes_of(zeros, 1 + credentials_draw(s, DATA_MAX));
}

static void draw_range(struct sim *s, struct drawn_request *r)
{
    r->q.data = draw_data(s);
    r->range = (struct kv_range){credentials_draw(s, OFFSET_MAX), (uint32_t)r->q.data.len};
    r->q.ranges = &r->range;
    r->q.n_ranges = 1;
    if (r->q.op == KV_PATCH && one_in(s, 3)) {
        r->q.flags |= KV_TRUNCATE;
        r->q.new_size = credentials_draw(s, OFFSET_MAX);
    }
}

static void draw_clone(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    const struct tenant *t = slot->tenant;
    const struct known_file *f = any_outside(s);
    bool steals = one_in(s, 3);
    r->q.flags |= KV_CLONE;
    r->q.key2 = steals ? known_file_key(f, !f->path[0] || one_in(s, 2), "", r->keys[1]) : bytes_str(t->name);
    r->q.clone = steals ? (struct kv_clone){f->ino, f->version} : (struct kv_clone){t->file.ino, t->file.version};
    slot->outside |= steals;
    slot->two_names = true;
}

static void draw_put(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    const struct tenant *t = slot->tenant;
    draw_file(s, slot, r);
    if (t->upload.pieces && one_in(s, 2)) {
        r->q.flags |= KV_UPLOADED;
        r->q.upload = t->upload;
    } else if (t->name[0] && one_in(s, 4)) {
        draw_clone(s, slot, r);
    } else {
        r->q.data = draw_data(s);
        r->q.flags |= t->free_number && !r->q.flags ? KV_AS_INO : 0;
        r->q.new_ino = r->q.flags & KV_AS_INO ? t->free_number : 0;
    }
}

/* A name outside is absent for a tenant, so these conditions are false there. */
static void draw_txn(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    static const enum txn_verb verbs[] = {TXN_IF_EXISTS, TXN_IF_VALUE, TXN_PUT,       TXN_PUT,   TXN_APPEND,
                                          TXN_REMOVE,    TXN_MKDIR,    TXN_SET_XATTR, TXN_RENAME};
    slot->changes = false;
    slot->two_names = true;
    txn_caller_put(&r->data, &(struct txn_caller){0});
    for (unsigned number = 1, n = 1 + credentials_draw(s, TXN_LINES); number <= n; number++) {
        struct txn_line l = {.verb = verbs[credentials_draw(s, ARRAY_LEN(verbs))], .number = number};
        l.key = draw_name(s, slot, l.verb == TXN_MKDIR ? NAME_DIR : NAME_MOVABLE, r->keys[0]);
        if (l.verb == TXN_RENAME)
            l.key2 = draw_name(s, slot, NAME_MOVABLE, r->keys[1]);
        if (l.verb == TXN_SET_XATTR)
            l.xattr_name = bytes_str(XATTR_NAME);
        if (l.verb == TXN_PUT || l.verb == TXN_APPEND)
            l.data = draw_data(s);
        if (l.verb == TXN_IF_VALUE)
            l.data = bytes_str(SECRET);
        slot->changes |= txn_verb_changes(l.verb);
        txn_line_put(&r->data, &l);
    }
}

void request_lock(struct sim *s, uint64_t ino, enum lock_type type, struct kv_request *q, struct buf *data)
{
    struct lock_update u = {.ino = ino, .serial = s->now_us, .n_wants = 1, .root_epoch = 1, .host = bytes_str("sim")};
    u.wants[0] = (struct lock_want){.id = 1, .range = {0, 9, type}};
    lock_update_put(data, &u);
    *q = (struct kv_request){.op = KV_LOCK, .flags = KV_IF_INO, .key = q->key, .ino = ino, .data = buf_bytes(data)};
}

static void draw_lock(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    slot->outside = one_in(s, 3);
    r->q.key = draw_inside(s, NAME_FILE, r->keys[0]);
    request_lock(s, slot->outside ? any_outside(s)->ino : slot->tenant->file.ino,
                 one_in(s, 2) ? LOCK_SHARED : LOCK_EXCLUSIVE, &r->q, &r->data);
}

/* Only its own session is inside. */
static void draw_lock_target(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    const struct tenant *t = slot->tenant;
    slot->changes = slot->outside = r->q.op == KV_LOCK_END || one_in(s, 4);
    struct lock_target target = {.client = client_id((slot->outside ? s->credentials->admin : t->caller)->client)};
    target.token = r->q.op == KV_LOCK_END ? 0 : t->token;
    lock_target_put(&r->data, &target);
}

static void draw_list(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    if (one_in(s, 8)) {
        slot->outside = true; /* The root. */
        r->q.flags = one_in(s, 2) ? KV_ALL_SHARDS : 0;
        return;
    }
    r->q.key = draw_name(s, slot, NAME_DIR, r->keys[0]);
    r->q.flags = one_in(s, 3) ? KV_PATH_LOOKUP : 0;
    r->q.list.path_dirs = r->q.flags ? 1 + credentials_draw(s, 3) : 0;
}

static void draw_get(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    if (one_in(s, 10)) {
        r->q = access_get();
        slot->outside = true;
        return;
    }
    draw_file(s, slot, r);
    r->q.length = DATA_BYTES_MAX;
}

static void draw_xattr(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    if (r->q.op == KV_XATTR_GET && one_in(s, 3)) { /* df(1) */
        r->q.key = bytes_str(s->credentials->dir.path);
        r->q.xattr_name = bytes_str(USAGE_SPACE_XATTR);
        return;
    }
    draw_file(s, slot, r);
    r->q.xattr_name = bytes_str(XATTR_NAME);
    r->q.data = r->q.op == KV_XATTR_SET ? bytes_str("value") : BYTES_EMPTY;
}

/* A tenant knows at most one leased snapshot. Other shards are outside. */
static void draw_snapshot_lease(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    struct snapshot_lease l = {SNAPSHOT_LEASE_TAKE, prng_next(&s->credentials->prng) | LEASED_SNAPSHOT_BIT};
    if (slot->tenant->snapshot)
        l = (struct snapshot_lease){one_in(s, 2) ? SNAPSHOT_LEASE_RENEW : SNAPSHOT_LEASE_DROP, slot->tenant->snapshot};
    slot->changes = false;
    slot->outside = s->nshards > 1 && one_in(s, 4);
    r->q.shard = (r->q.shard + slot->outside) % s->nshards;
    snapshot_lease_put(&r->data, &l);
}

static void draw_scan(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    static const char *const positions[] = {"d", "loan", "loan/f", "..", "../d"};
    struct scan_request scan = {.has_values = true,
                                .snapshot = one_in(s, 3) ? 0 : slot->tenant->snapshot,
                                .names_max = 1 + credentials_draw(s, 8),
                                .bytes_max = SCAN_PAGE_BYTES_MIN,
                                .continues = one_in(s, 3)};
    scan.after = scan.continues ? bytes_str(positions[credentials_draw(s, ARRAY_LEN(positions))]) : BYTES_EMPTY;
    slot->outside = one_in(s, 8); /* The root. */
    if (!slot->outside)
        r->q.key = draw_name(s, slot, one_in(s, 4) ? NAME_FILE : NAME_DIR, r->keys[0]);
    scan_request_put(&r->data, &scan);
}

static void draw_change(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    struct kv_request *q = &r->q;
    switch (q->op) {
    case KV_PUT:
        draw_put(s, slot, r);
        break;
    case KV_APPEND:
        draw_file(s, slot, r);
        q->data = draw_data(s);
        break;
    case KV_PATCH:
        draw_file(s, slot, r);
        draw_range(s, r);
        break;
    case KV_SETATTR:
        slot->outside = one_in(s, 8); /* The root. */
        if (!slot->outside)
            draw_file(s, slot, r);
        q->shard = KV_ROOT_SHARD;
        q->set = KV_SET_MODE;
        break;
    case KV_PIN:
    case KV_UNPIN:
    case KV_PIN_RENEW:
        draw_pin(s, slot, r);
        break;
    case KV_TMPFILE:
    case KV_DELETE:
    case KV_SYMLINK:
        q->key = draw_name(s, slot, NAME_FILE, r->keys[0]);
        q->data = q->op == KV_SYMLINK ? bytes_str("..") : BYTES_EMPTY;
        break;
    case KV_MKDIR:
    case KV_RMDIR:
        q->key = draw_name(s, slot, NAME_DIR, r->keys[0]);
        break;
    case KV_RENAME:
    case KV_EXCHANGE:
    case KV_HARD_LINK:
        draw_two_names(s, slot, q->op != KV_HARD_LINK && one_in(s, 4) ? NAME_DIR : NAME_MOVABLE, r);
        break;
    case KV_NUMBERS:
        q->key = draw_inside(s, NAME_FILE, r->keys[0]);
        q->n_numbers = 1;
        break;
    case KV_UPLOAD_OPEN:
    case KV_UPLOAD_WRITE:
    case KV_UPLOAD_DROP:
        q->key = draw_inside(s, NAME_FILE, r->keys[0]);
        q->upload.id = q->op == KV_UPLOAD_OPEN ? 0 : slot->tenant->upload.id;
        if (q->op == KV_UPLOAD_WRITE)
            draw_range(s, r);
        break;
    case KV_XATTR_SET:
    case KV_XATTR_REMOVE:
        draw_xattr(s, slot, r);
        break;
    case KV_TXN:
        draw_txn(s, slot, r);
        break;
    case KV_LOCK:
        slot->changes = false;
        draw_lock(s, slot, r);
        break;
    case KV_LOCK_CLOSE:
    case KV_LOCK_END:
        draw_lock_target(s, slot, r);
        break;
    case KV_WATCH:
        slot->changes = false;
        q->key = draw_name(s, slot, NAME_DIR, r->keys[0]);
        break;
    case KV_SNAPSHOT_LEASE:
        draw_snapshot_lease(s, slot, r);
        break;
    case KV_EXPIRE: /* Only a leader may send it. */
        slot->outside = true;
        q->flags = KV_IF_INO;
        q->ino = any_outside(s)->ino;
        break;
    default:
        ASSERT(false);
    }
}

static void draw_read(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    struct kv_request *q = &r->q;
    switch (q->op) {
    case KV_STAT:
        q->key = draw_name(s, slot, one_in(s, 3) ? NAME_DIR : NAME_FILE, r->keys[0]);
        q->flags = one_in(s, 4) ? KV_PARENT : 0;
        break;
    case KV_GET:
        draw_get(s, slot, r);
        break;
    case KV_LIST:
        draw_list(s, slot, r);
        break;
    case KV_XATTR_GET:
        draw_xattr(s, slot, r);
        break;
    case KV_XATTR_LIST:
        draw_file(s, slot, r);
        break;
    case KV_LOCK_LIST:
        lock_list_request_put(&r->data, &(struct lock_list_request){0});
        return;
    case KV_DAMAGE_LIST:
        slot->outside = true;
        damage_cursor_put(&r->data, &(struct damage_cursor){0});
        return;
    case KV_SCAN:
        draw_scan(s, slot, r);
        return;
    case KV_WATCH_JOIN:
        q->key = draw_name(s, slot, NAME_DIR, r->keys[0]);
        return;
    case KV_PIN_POLL:
        buf_put_le64(&r->data, 0);
        return;
    case KV_WATCH_POLL:
        watch_poll_put(&r->data, &(struct watch_poll){.after = slot->tenant->revision});
        return;
    default:
        ASSERT(false);
    }
    if (s->snapshots && !q->flags && !q->mode && one_in(s, 4)) {
        q->fs_snapshot = 1 + credentials_draw(s, 4);
        slot->outside = false; /* The loan may still be inside. */
    }
}

void request_draw(struct sim *s, struct tenant_slot *slot, struct drawn_request *r)
{
    enum kv_op op = ops[credentials_draw(s, ARRAY_LEN(ops))];
    buf_clear(&r->data);
    r->q = (struct kv_request){.op = op, .shard = kv_ino_shard(s->credentials->dir.ino, s->nshards)};
    slot->outside = slot->two_names = false;
    slot->changes = !kv_op_reads(op);
    r->q.mode = slot->changes ? 0755 : 0;
    (slot->changes ? draw_change : draw_read)(s, slot, r);
    if (r->data.len)
        r->q.data = buf_bytes(&r->data);
}

/* ---- replies ---- */

static void learn_upload(struct tenant *t, const struct kv_request *q, const struct kv_reply *reply)
{
    if (q->op == KV_UPLOAD_OPEN) {
        t->upload = (struct kv_upload){.id = reply->attr.version};
    } else if (q->op == KV_UPLOAD_WRITE && q->upload.id == t->upload.id) {
        t->upload.pieces++;
        t->upload.hash += kv_piece_hash(q);
        t->upload.length = MAX(t->upload.length, q->ranges[0].offset + q->ranges[0].len);
    } else if (q->op == KV_UPLOAD_DROP || q->flags & KV_UPLOADED) {
        t->upload = (struct kv_upload){0};
    }
}

void request_learn(struct tenant *t, const struct client_effect *e)
{
    const struct kv_request *q = e->request;
    const struct kv_attr *a = &e->reply->attr;
    struct snapshot_lease lease;
    learn_upload(t, q, e->reply);
    if (q->op == KV_SNAPSHOT_LEASE && snapshot_lease_parse(q->data, &lease)) {
        t->snapshot = lease.action == SNAPSHOT_LEASE_DROP ? 0 : lease.id;
    } else if (q->op == KV_NUMBERS) {
        t->free_number = a->ino;
    } else if (q->op == KV_WATCH) {
        t->revision = a->version;
    } else if (a->type == KV_FILE && a->ino && q->key.len) {
        t->file = *a;
        snprintf(t->name, sizeof(t->name), "%.*s", (int)q->key.len, (const char *)q->key.data);
    }
}
