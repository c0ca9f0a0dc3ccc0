/* KV_SCAN and KV_SNAPSHOT_LEASE (P162). The model is a copy of the tree that was read with KV_LIST and KV_GET. From it
 * the test derives the entries that a caller must get. SEEDS=N runs more. */
#include "tests/unit/kv_snapshot_help.h"

#include "kv/private.h"
#include "kv/rights.h"
#include "kv/root.h"
#include "kv/scan/protocol.h"
#include "tests/unit/acl_help.h"

#define STEPS 400u
#define LEASES 3u
#define USERS 2u
#define PATH_BYTES 256u
#define FILE_BYTES_MAX (3u * VALUE_CHUNK_BYTES)
#define ID LEASED_SNAPSHOT_BIT

static uint8_t noise[2 * FILE_BYTES_MAX];

/* ---- requests ---- */

/* `q` has the fields that a node sets for a credential. */
static enum rgkv_err lease_as(struct rig *r, struct kv_request q, enum snapshot_lease_action action, uint64_t id)
{
    struct buf data = {0};
    snapshot_lease_put(&data, &(struct snapshot_lease){action, id});
    q.op = KV_SNAPSHOT_LEASE;
    q.data = buf_bytes(&data);
    const enum rgkv_err err = rig_do(r, q);
    buf_release(&data);
    return err;
}

static enum rgkv_err lease(struct rig *r, enum snapshot_lease_action action, uint64_t id)
{
    return lease_as(r, (struct kv_request){0}, action, id);
}

/* Reads a page into r->reply as a node does: from memory if that has all rows, and otherwise from the disk. */
static enum rgkv_err scan_within(struct rig *r, uint64_t within, struct bytes key, struct scan_request s)
{
    struct buf data = {0}, cold = {0};
    s.names_max = s.names_max ? s.names_max : SCAN_PAGE_NAMES_MAX;
    s.bytes_max = s.bytes_max ? s.bytes_max : DATA_BYTES_MAX;
    scan_request_put(&data, &s);
    const struct kv_request q = {.op = KV_SCAN, .key = key, .within = within, .data = buf_bytes(&data), .large = true};
    buf_clear(&r->out);
    const enum rgkv_err err = kv_read_now(r->kv, &q, &r->out, &r->reply, &cold);
    assert_true(err == RGKV_OK || (err == RGKV_PENDING && !r->out.len));
    if (err)
        rig_read(r, q);
    assert_true(r->reply.data.len <= s.bytes_max);
    buf_release(&data);
    buf_release(&cold);
    return r->reply.err;
}

static enum rgkv_err scan(struct rig *r, const char *key, struct scan_request s)
{
    return scan_within(r, 0, bytes_str(key), s);
}

static bool page_has(const struct rig *r, const char *text)
{
    return r->reply.data.len && memmem(r->reply.data.data, r->reply.data.len, text, strlen(text));
}

static uint64_t make_dir(struct rig *r, const char *key)
{
    assert_int_equal(on(r, KV_MKDIR, key), RGKV_OK);
    return r->last.reply.attr.ino;
}

static void set_mode(struct rig *r, const char *key, uint32_t mode)
{
    struct kv_request q = ask(KV_SETATTR, key);
    q.set = KV_SET_MODE;
    q.mode = mode;
    assert_int_equal(rig_do(r, q), RGKV_OK);
}

static void assert_no_snapshot_rows(struct rig *r)
{
    collect_all(r);
    for (const char *kind = (const char[]){ROW_HOLD, ROW_FS_SNAPSHOT, ROW_OLD, ROW_CELL, 0}; *kind; kind++)
        assert_int_equal(rows_of_kind(r, *kind), 0);
    assert_data_rows_live(r, 0);
}

/* ---- the model ---- */

struct expected {
    const struct tree_entry *file;
    const char *path; /* From the scan's key. */
    bool is_denied, is_removable;
};

/* A scan, with the entries that it must have. */
struct cursor {
    const struct tree *copy;
    const char *key;
    struct scan_request request;
    char hidden[PATH_BYTES], after[PATH_BYTES];
    enum rgkv_err err; /* Of the whole scan. */
    struct expected *entries;
    unsigned n, room, n_seen;
    struct buf value; /* The pieces so far of the next entry. */
};

static const struct tree_entry root = {.attr = {.type = KV_DIR, .mode = 01777}};

static const struct tree_entry *find(const struct tree *t, struct bytes path)
{
    ARRAY_FOR_EACH(const struct tree_entry, e, t->entries, t->n)
        if (bytes_eq(bytes_str(e->path), path))
            return e;
    return &root;
}

static const struct tree_entry *parent_of(const struct tree *t, const struct tree_entry *e)
{
    return find(t, key_parent(bytes_str(e->path)));
}

static bool may(const struct txn_caller *c, const struct tree_entry *e, uint32_t bits)
{
    const unsigned shift = c->uid == e->attr.uid ? 6 : c->gid == e->attr.gid ? 3 : 0;
    return !c->checks_modes || (e->attr.mode >> shift & bits) == bits;
}

static bool may_remove(const struct txn_caller *c, const struct tree_entry *dir, const struct tree_entry *e)
{
    const bool is_owner = !c->checks_modes || c->uid == dir->attr.uid || c->uid == e->attr.uid;
    return may(c, dir, 03) && (is_owner || !(dir->attr.mode & 01000));
}

static bool may_read(const struct cursor *c, const struct tree_entry *e)
{
    if (e->attr.type == KV_DIR)
        return may(&c->request.caller, e, 05);
    return e->attr.type == KV_LINK || !c->request.has_values || may(&c->request.caller, e, 04);
}

/* NOLINTNEXTLINE(misc-no-recursion): the trees are shallow. */
static void expect_tree(struct cursor *c, const struct tree_entry *e)
{
    const size_t key_len = strlen(c->key);
    const char *path = e->path + key_len + (key_len && e->path[key_len]);
    const bool is_denied = !may_read(c, e) || (*path && !strcmp(path, c->hidden));
    if (e != &root) {
        ARRAY_RESERVE_ONE(c->entries, c->n, c->room);
        c->entries[c->n++] = (struct expected){e, path, is_denied,
                                               !is_denied && may_remove(&c->request.caller, parent_of(c->copy, e), e)};
    }
    ARRAY_FOR_EACH(const struct tree_entry, child, c->copy->entries, is_denied ? 0 : c->copy->n) {
        const struct bytes name = bytes_str(child->path + strlen(e->path) + (e != &root));
        if (parent_of(c->copy, child) == e && strcmp(child->path, KEY_LIST_FILE) != 0 &&
            (*path || bytes_starts(name, c->request.prefix)))
            expect_tree(c, child);
    }
}

static void expect_scan(struct cursor *c)
{
    const struct tree_entry *top = find(c->copy, bytes_str(c->key));
    bool is_allowed = may_read(c, top);
    for (const struct tree_entry *e = top; e != &root;) {
        e = parent_of(c->copy, e);
        is_allowed &= may(&c->request.caller, e, 01);
    }
    c->err = is_allowed ? RGKV_OK : RGKV_DENIED;
    if (is_allowed)
        expect_tree(c, top);
}

/* The order of a scan: a slash counts as the lowest byte. */
static bool comes_after(const char *a, const char *b)
{
    for (; *a && *a == *b; a++, b++)
        ;
    return (*a == '/' ? 1 : *a) > (*b == '/' ? 1 : *b);
}

static void cursor_release(struct cursor *c)
{
    mem_free(c->entries);
    buf_release(&c->value);
    *c = (struct cursor){0};
}

static struct {
    unsigned entries, denied, pieces, made_up, leased_scans, expired, equal_revisions;
} counts;

static void check_entry(struct cursor *c, const struct scan_entry *e)
{
    assert_true(c->n_seen < c->n);
    const struct expected *x = &c->entries[c->n_seen];
    const struct kv_attr a = x->is_denied ? (struct kv_attr){.type = x->file->attr.type} : x->file->attr;
    if (!bytes_eq(e->path, bytes_str(x->path)))
        fail_msg("a scan of '%s' has '%.*s' in place of '%s'", c->key, (int)e->path.len, e->path.data, x->path);
    assert_int_equal(e->err, x->is_denied ? RGKV_DENIED : RGKV_OK);
    assert_true(e->attr.type == a.type && e->attr.mode == a.mode && e->attr.size == a.size);
    assert_true(e->attr.version == a.version && e->attr.ino == a.ino);
    assert_int_equal(e->is_removable, x->is_removable);
    assert_int_equal(e->offset, c->value.len);
    buf_put(&c->value, e->data);
    const bool has_value = !x->is_denied && c->request.has_values && a.type != KV_DIR;
    if (has_value && c->value.len < a.size) {
        assert_true(e->data.len);
        counts.pieces++;
        return;
    }
    assert_true(has_value ? hash64(buf_bytes(&c->value)) == x->file->contents : !c->value.len);
    buf_clear(&c->value);
    c->n_seen++;
    counts.entries++;
    counts.denied += x->is_denied;
}

/* Returns true if more pages follow. */
static bool check_page(struct rig *r, struct cursor *c)
{
    assert_int_equal(scan(r, c->key, c->request), c->err);
    if (c->err)
        return false;
    struct reader in = reader_of(r->reply.data);
    const struct scan_page page = scan_page_read(&in);
    unsigned n = 0;
    for (struct scan_entry e; scan_entry_next(&in, &e); n++) {
        check_entry(c, &e);
        scan_request_continue(&c->request, &e);
        snprintf(c->after, sizeof(c->after), "%.*s", (int)e.path.len, (const char *)e.path.data);
        c->request.after = bytes_str(c->after);
    }
    assert_true(in.ok && n <= c->request.names_max);
    assert_true(page.has_more ? n > 0 : c->n_seen == c->n);
    return page.has_more;
}

/* ---- a random run ---- */

struct leased {
    uint64_t id; /* 0: this slot is free. */
    uint64_t until_us;
    struct tree copy;
    struct cursor cursor; /* It is open if it has a copy. */
};

struct run {
    struct rig *rig;
    struct prng prng;
    struct tree live; /* The names before the current change. */
    struct leased leased[LEASES];
    uint64_t kept_id, last_id; /* The controller's snapshot, or 0. */
    struct tree kept;
    char fresh[PATH_BYTES];
};

/* The dash sorts before a slash. */
static const char *const some_names[] = {"a", "a-", "ab", "b", KEY_LIST_FILE};

static uint64_t below(struct run *u, uint64_t n) { return prng_below(&u->prng, n); }
static const char *some_name(struct run *u) { return some_names[below(u, ARRAY_LEN(some_names))]; }

static uint64_t some_size(struct run *u)
{
    const uint64_t sizes[] = {0, below(u, 50), below(u, 3 * VALUE_INLINE_BYTES), below(u, FILE_BYTES_MAX)};
    return sizes[below(u, ARRAY_LEN(sizes))];
}

/* Type 0 is any. Returns the root if it finds none. */
static const struct tree_entry *pick(struct run *u, const struct tree *t, enum kv_type type)
{
    for (unsigned tries = 0; tries < 8 && t->n; tries++) {
        const struct tree_entry *e = &t->entries[below(u, t->n)];
        if ((!type || e->attr.type == type) && strcmp(e->path, KEY_LIST_FILE) != 0)
            return e;
    }
    return &root;
}

static const char *fresh_path(struct run *u, const struct tree *t)
{
    const struct tree_entry *dir = below(u, 6) ? pick(u, t, KV_DIR) : &root;
    if (dir == &root || strlen(dir->path) > 20)
        return some_names[below(u, ARRAY_LEN(some_names) - 1)];
    snprintf(u->fresh, sizeof(u->fresh), "%.20s/%s", dir->path, some_name(u));
    return u->fresh;
}

/* Many changes fail, and that is fine. */
static void change(struct run *u)
{
    static const enum kv_op ops[] = {KV_PUT,     KV_PUT,    KV_MKDIR,  KV_MKDIR,  KV_SYMLINK,  KV_PATCH,
                                     KV_SETATTR, KV_DELETE, KV_RENAME, KV_APPEND, KV_EXCHANGE, KV_HARD_LINK};
    static const uint32_t modes[] = {0777, 0777, 0755, 0755, 01777, 0750, 0700, 0711, 0744, 0077};
    tree_release(&u->live);
    u->live = tree_names(u->rig, 0);
    const enum kv_op op = ops[below(u, ARRAY_LEN(ops))];
    const bool creates = op == KV_PUT || op == KV_MKDIR || op == KV_SYMLINK;
    const struct tree_entry *e = pick(u, &u->live, op == KV_PATCH || op == KV_APPEND ? KV_FILE : 0);
    if (!creates && (e == &root || (op == KV_APPEND && e->attr.size > FILE_BYTES_MAX)))
        return;
    struct kv_request q =
        ask(op == KV_DELETE && e->attr.type == KV_DIR ? KV_RMDIR : op, creates ? fresh_path(u, &u->live) : e->path);
    q.large = true;
    q.mode = modes[below(u, ARRAY_LEN(modes))];
    q.uid = 1 + (uint32_t)below(u, USERS);
    q.gid = 1 + (uint32_t)below(u, USERS);
    q.set = op == KV_SETATTR ? KV_SET_MODE | KV_SET_UID : 0;
    if (op == KV_PUT || op == KV_APPEND || op == KV_PATCH || op == KV_SYMLINK)
        q.data = op == KV_SYMLINK ? bytes_str("a") : bytes_of(noise + below(u, FILE_BYTES_MAX), some_size(u));
    const struct kv_range range = {2 * some_size(u), (uint32_t)q.data.len}; /* It may leave a hole. */
    q.ranges = op == KV_PATCH ? &range : NULL;
    q.n_ranges = op == KV_PATCH;
    if (op == KV_RENAME || op == KV_EXCHANGE || op == KV_HARD_LINK)
        q.key2 = bytes_str(fresh_path(u, &u->live));
    rig_do(u->rig, q);
}

/* Lets the scan begin after a path that no page has named. It may be missing, or below a forbidden directory. */
static void make_up_position(struct run *u, struct cursor *c)
{
    const char *path = below(u, 2) ? pick(u, c->copy, 0)->path : fresh_path(u, c->copy);
    const size_t key_len = strlen(c->key);
    strcpy(c->after, !strncmp(path, c->key, key_len) && path[key_len] == '/' ? path + key_len + 1 : path);
    c->request.continues = true;
    c->request.after = bytes_str(c->after);
    while (c->n_seen < c->n && !comes_after(c->entries[c->n_seen].path, c->after))
        c->n_seen++;
    counts.made_up++;
}

static void cursor_open(struct run *u, struct cursor *c, const struct tree *copy, uint64_t id)
{
    *c = (struct cursor){.copy = copy, .key = below(u, 3) ? pick(u, copy, below(u, 3) ? KV_DIR : 0)->path : ""};
    c->request = (struct scan_request){.has_values = below(u, 4), .snapshot = id};
    c->request.caller = (struct txn_caller){.uid = 1 + (uint32_t)below(u, USERS),
                                            .gid = 1 + (uint32_t)below(u, USERS),
                                            .checks_modes = below(u, 3),
                                            .root_mode = root.attr.mode};
    c->request.names_max = 1 + (uint32_t)below(u, below(u, 2) ? 3 : 2 * SCAN_PAGE_NAMES_MAX);
    c->request.bytes_max = SCAN_PAGE_BYTES_MIN + (uint32_t)below(u, below(u, 2) ? 20000 : 2 * DATA_BYTES_MAX);
    if (!below(u, 3)) {
        snprintf(c->hidden, sizeof(c->hidden), below(u, 2) ? "%s" : "%s/a", some_name(u));
        c->request.hidden = bytes_of(c->hidden, strlen(c->hidden) + 1);
    }
    c->request.prefix = bytes_str(below(u, 4) ? "" : some_name(u));
    expect_scan(c);
    if (!c->request.prefix.len && !below(u, 3))
        make_up_position(u, c);
}

static bool next_page(struct run *u, struct cursor *c)
{
    if (!below(u, 10))
        rig_reopen(u->rig);
    table_mem_cold(u->rig->table, below(u, 2) ? 0 : 1 + (unsigned)below(u, 30));
    const bool has_more = check_page(u->rig, c);
    table_mem_cold(u->rig->table, 0);
    return has_more;
}

static void scan_the_present(struct run *u)
{
    struct tree copy = tree_read(u->rig, 0);
    struct cursor c;
    cursor_open(u, &c, &copy, 0);
    while (next_page(u, &c))
        ;
    cursor_release(&c);
    tree_release(&copy);
}

static void forget_lease(struct run *u, struct leased *l)
{
    assert_int_equal(scan(u->rig, "", (struct scan_request){.snapshot = l->id}), RGKV_STALE);
    assert_int_equal(lease(u->rig, SNAPSHOT_LEASE_RENEW, l->id), RGKV_STALE);
    cursor_release(&l->cursor);
    tree_release(&l->copy);
    l->id = 0;
}

/* Each slot keeps using a few ids, so an id may return before the rows of its last snapshot are released. */
static void take_lease(struct run *u, struct leased *l)
{
    l->id = ID + (uint64_t)(l - u->leased) + LEASES * below(u, 2);
    l->copy = tree_read(u->rig, 0);
    l->until_us = u->rig->time_us + SNAPSHOT_LEASE_US;
    assert_int_equal(lease(u->rig, SNAPSHOT_LEASE_TAKE, l->id), RGKV_OK);
}

static void use_lease(struct run *u, struct leased *l)
{
    const uint64_t dice = below(u, 30);
    if (!l->id) {
        take_lease(u, l);
    } else if (dice < 2) {
        assert_int_equal(lease(u->rig, SNAPSHOT_LEASE_DROP, l->id), RGKV_OK);
        forget_lease(u, l);
    } else if (dice < 6) {
        assert_int_equal(lease(u->rig, SNAPSHOT_LEASE_RENEW, l->id), RGKV_OK);
        l->until_us = u->rig->time_us + SNAPSHOT_LEASE_US;
    } else if (!l->cursor.copy) {
        cursor_open(u, &l->cursor, &l->copy, l->id);
    } else if (!next_page(u, &l->cursor)) {
        cursor_release(&l->cursor);
        counts.leased_scans++;
    }
}

static void pass_time(struct run *u, uint64_t us)
{
    clock_to(u->rig, u->rig->time_us + us);
    ARRAY_FOR_EACH(struct leased, l, u->leased, LEASES) {
        if (l->id && l->until_us <= u->rig->time_us) {
            forget_lease(u, l);
            counts.expired++;
        }
    }
}

static void drop_kept(struct run *u)
{
    if (!u->kept_id)
        return;
    assert_tree(u->rig, u->kept_id, &u->kept);
    drop(u->rig, u->kept_id);
    tree_release(&u->kept);
    u->kept_id = 0;
}

/* A barrier changes no revision, so a lease that follows it has the same one. */
static void replace_kept(struct run *u, struct leased *l)
{
    drop_kept(u);
    if (!below(u, 3))
        return;
    u->kept = tree_read(u->rig, 0);
    assert_int_equal(take(u->rig, u->kept_id = ++u->last_id), RGKV_OK);
    if (l->id)
        return;
    take_lease(u, l);
    counts.equal_revisions++;
}

static void run_seed(uint64_t seed)
{
    struct run u = {.rig = rig_new(1)};
    prng_init(&u.prng, seed);
    assert_int_equal(put(u.rig, KEY_LIST_FILE, "keys"), RGKV_OK);
    for (unsigned i = 0; i < STEPS; i++) {
        const uint64_t dice = below(&u, 100);
        if (dice < 5)
            scan_the_present(&u);
        else if (dice < 8)
            pass_time(&u, below(&u, SNAPSHOT_LEASE_US / 2));
        else if (dice < 12)
            replace_kept(&u, &u.leased[below(&u, LEASES)]);
        else if (dice < 55)
            use_lease(&u, &u.leased[below(&u, LEASES)]);
        else
            change(&u);
    }
    pass_time(&u, SNAPSHOT_LEASE_US);
    drop_kept(&u);
    assert_no_snapshot_rows(u.rig);
    tree_release(&u.live);
    rig_free(u.rig);
}

static void scans_equal_the_model_and_leases_leave_no_rows(void **state)
{
    const char *wanted = getenv("SEEDS");
    const uint64_t seeds = wanted ? strtoull(wanted, NULL, 10) : getenv("RGKVFS_FULL") ? 400 : 40;
    struct prng p;
    prng_init(&p, 0);
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)prng_next(&p);
    for (uint64_t seed = 1; seed <= seeds; seed++)
        run_seed(seed);
    print_message("%u entries, %u denied, %u pieces, %u positions made up, %u scans of snapshots, %u leases expired\n",
                  counts.entries, counts.denied, counts.pieces, counts.made_up, counts.leased_scans, counts.expired);
    assert_true(counts.denied && counts.pieces && counts.made_up && counts.leased_scans && counts.expired);
    assert_true(counts.equal_revisions);
}

/* ---- leases ---- */

static void a_shard_has_a_limited_number_of_leases(void **state)
{
    struct rig *r = *state;
    for (unsigned i = 0; i < LEASED_SNAPSHOTS_MAX; i++)
        assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID + i), RGKV_OK);
    rig_reopen(r);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID), RGKV_EXISTS);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID + LEASED_SNAPSHOTS_MAX), RGKV_NO_LOCKS);
    assert_int_equal(take(r, 1), RGKV_OK);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_RENEW, ID), RGKV_OK);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_DROP, ID), RGKV_OK);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID + LEASED_SNAPSHOTS_MAX), RGKV_OK);
}

static void a_holder_at_its_limit_locks_out_no_other(void **state)
{
    struct rig *r = *state;
    const uint64_t a = make_dir(r, "a"), b = make_dir(r, "b");
    const struct kv_request holders[] = {{.within = a}, {.within = b}, {.flags = KV_SHARED_ONLY}, {0}};
    uint64_t id = ID;
    ARRAY_FOR_EACH(const struct kv_request, holder, holders, ARRAY_LEN(holders)) {
        for (unsigned i = 0; i < LEASED_SNAPSHOTS_MAX; i++)
            assert_int_equal(lease_as(r, *holder, SNAPSHOT_LEASE_TAKE, ++id), RGKV_OK);
        assert_int_equal(lease_as(r, *holder, SNAPSHOT_LEASE_RENEW, id), RGKV_OK);
        rig_reopen(r);
        assert_int_equal(lease_as(r, *holder, SNAPSHOT_LEASE_TAKE, ID), RGKV_NO_LOCKS);
    }
    clock_to(r, r->time_us + SNAPSHOT_LEASE_US);
    assert_no_snapshot_rows(r);
}

static void the_two_kinds_of_snapshots_cannot_name_each_other(void **state)
{
    struct rig *r = *state;
    assert_int_equal(take(r, 1), RGKV_OK);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID), RGKV_OK);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_DROP, 1), RGKV_INVALID);
    assert_int_equal(scan(r, "", (struct scan_request){.snapshot = 1}), RGKV_INVALID);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_DROP_SNAPSHOT, .fs_snapshot = ID}), RGKV_INVALID);
    assert_null(kv_fs_snapshot_at(r->kv, 1));
}

static void an_id_that_is_taken_again_at_once_leaves_no_rows(void **state)
{
    struct rig *r = *state;
    assert_int_equal(put(r, "f", "old"), RGKV_OK);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID), RGKV_OK);
    assert_int_equal(put(r, "f", "new"), RGKV_OK);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_DROP, ID), RGKV_OK);
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID), RGKV_OK);
    clock_to(r, r->time_us + SECOND);
    assert_no_snapshot_rows(r);
}

/* ---- what a caller may not read ---- */

static const struct txn_caller stranger = {.uid = 9, .gid = 9, .checks_modes = true, .root_mode = 0755};

static void set_xattr(struct rig *r, const char *key, const char *name, struct bytes value)
{
    struct kv_request q = ask(KV_XATTR_SET, key);
    q.acls = true;
    q.xattr_name = bytes_str(name);
    q.data = value;
    assert_int_equal(rig_do(r, q), RGKV_OK);
}

static void a_made_up_offset_reveals_no_value(void **state)
{
    struct rig *r = *state;
    struct scan_request s = {stranger, .has_values = true, .continues = true, .after = bytes_str("f"), .offset = 1};
    assert_int_equal(put(r, "f", "a secret"), RGKV_OK);
    assert_true(!scan(r, "", s) && page_has(r, "secret"));
    set_mode(r, "f", 0600);
    assert_true(!scan(r, "", s) && !page_has(r, "secret"));
    assert_int_equal(put(r, KEY_LIST_FILE, "a secret"), RGKV_OK);
    s.after = bytes_str(KEY_LIST_FILE);
    assert_true(!scan(r, "", s) && !page_has(r, "secret"));
}

static void a_private_directory_and_an_access_control_list_count_as_they_were(void **state)
{
    static const struct acl_entry entries[] = {
        {ACL_OWNER, 6}, {ACL_USER, 4, 9}, {ACL_OWNING_GROUP, 0}, {ACL_MASK, 4}, {ACL_OTHER, 0}};
    struct rig *r = *state;
    struct buf list = {0};
    struct scan_request s = {stranger, .applies_acls = true, .has_values = true, .snapshot = ID};
    acl_put_entries(&list, entries, ARRAY_LEN(entries));
    make_dir(r, "d");
    assert_true(!put(r, "d/f", "secret") && !put(r, "f", "shared"));
    set_xattr(r, "d", PRIVATE_XATTR, bytes_str(PRIVATE_VALUE));
    set_xattr(r, "f", ACL_ACCESS_XATTR, buf_bytes(&list));
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID), RGKV_OK);
    assert_int_equal(on(r, KV_DELETE, "f"), RGKV_OK);
    assert_true(!scan(r, "", s) && page_has(r, "shared") && !page_has(r, "secret"));
    assert_int_equal(scan(r, "d/f", s), RGKV_DENIED);
    s.caller.uid++;
    assert_true(!scan(r, "", s) && !page_has(r, "shared"));
    buf_release(&list);
}

static void a_directory_that_a_tenant_gets_later_is_not_in_its_snapshot(void **state)
{
    struct rig *r = *state;
    uint8_t key[KEY_NUMBER_BYTES];
    const struct scan_request s = {.has_values = true, .snapshot = ID};
    const uint64_t tenant = make_dir(r, "tenant"), own = make_dir(r, "tenant/own");
    const uint64_t gift = make_dir(r, "gift"), inner = make_dir(r, "gift/inner");
    assert_true(!put(r, "tenant/own/f", "mine") && !put(r, "gift/inner/f", "secret"));
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID), RGKV_OK);
    assert_int_equal(on(r, KV_DELETE, "gift/inner/f"), RGKV_OK);
    assert_int_equal(rename_to(r, KV_RENAME, "gift", "tenant/gift", 0), RGKV_OK);
    assert_int_equal(rename_to(r, KV_RENAME, "tenant", "renamed", 0), RGKV_OK);
    assert_int_equal(scan_within(r, tenant, key_for_ino(gift, key), s), RGKV_STALE);
    assert_int_equal(scan_within(r, tenant, key_for_ino(inner, key), s), RGKV_STALE);
    assert_true(!scan_within(r, tenant, key_for_ino(own, key), s) && page_has(r, "mine"));
    assert_true(!scan_within(r, tenant, key_for_ino(tenant, key), s) && page_has(r, "mine") && !page_has(r, "secret"));
}

/* Scans to the end. Returns the number of entries that show a name with "new". */
static unsigned count_new_names(struct rig *r, uint64_t within, struct bytes key, enum rgkv_err *ret_err)
{
    struct scan_request s = {stranger, .snapshot = ID, .names_max = 1};
    struct buf page = {0};
    unsigned n = 0;
    for (bool has_more = true; has_more && !(*ret_err = scan_within(r, within, key, s));) {
        n += page_has(r, "new");
        buf_set(&page, r->reply.data);
        struct reader in = reader_of(buf_bytes(&page));
        has_more = scan_page_read(&in).has_more;
        for (struct scan_entry e; scan_entry_next(&in, &e);)
            scan_request_continue(&s, &e);
    }
    buf_release(&page);
    return n;
}

static const struct table_ops *plain_ops;
static unsigned n_iterators;
static struct table_iter *counted_iter_now(struct table *t, struct bytes from, struct bytes to)
{
    n_iterators++;
    return plain_ops->iter_now(t, from, to);
}

/* Makes each file of the subdirectories a cache miss. The subdirectories themselves stay cached. */
static enum rgkv_err miss_small_files(const struct table *t, struct bytes key, bool may_wait)
{
    return !may_wait && key.data[2] == ROW_META && key.data[key.len - 1] == 'f' ? RGKV_PENDING : RGKV_OK;
}

static void a_page_of_many_small_directories_opens_few_iterators(void **state)
{
    struct rig *r = *state;
    make_dir(r, "top");
    for (unsigned i = 0; i < SCAN_PAGE_NAMES_MAX; i++) {
        char key[PATH_BYTES];
        (void)snprintf(key, sizeof key, "top/%04u", i);
        make_dir(r, key);
        (void)snprintf(key, sizeof key, "top/%04u/f", i);
        assert_int_equal(put(r, key, "value"), RGKV_OK);
    }
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID), RGKV_OK);
    rig_save(r);
    plain_ops = r->table->ops;
    struct table_ops ops = *plain_ops;
    ops.iter_now = counted_iter_now;
    r->table->ops = &ops;
    for (unsigned is_cold = 0; is_cold < 2; is_cold++) {
        table_mem_before_read(r->table, is_cold ? miss_small_files : NULL);
        gaps_clear(&r->kv->rows.gaps);
        n_iterators = 0;
        assert_int_equal(scan(r, "top", (struct scan_request){.snapshot = ID}), RGKV_OK);
        assert_true(page_has(r, "0020/f"));
        assert_in_range(n_iterators, 40, 200);
    }
    r->table->ops = plain_ops;
}

static void add_new_names(struct rig *r, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char key[32];
        snprintf(key, sizeof(key), "d/e/new%u", i);
        assert_int_equal(put(r, key, ""), RGKV_OK);
    }
}

static void names_that_are_newer_than_the_snapshot_show_only_to_who_may_list_them(void **state)
{
    struct rig *r = *state;
    uint8_t number[KEY_NUMBER_BYTES];
    enum rgkv_err err;
    const uint64_t dir = make_dir(r, "d");
    const struct bytes key = key_for_ino(dir, number);
    make_dir(r, "d/e");
    assert_int_equal(lease(r, SNAPSHOT_LEASE_TAKE, ID), RGKV_OK);
    add_new_names(r, 10);
    set_mode(r, "d/e", 0700);
    assert_true(count_new_names(r, 0, BYTES_EMPTY, &err) == 0 && err == RGKV_OK);

    add_new_names(r, 2 * SCAN_PAGE_NAMES_MAX + 1); /* Now a page must end among them. */
    assert_true(count_new_names(r, 0, BYTES_EMPTY, &err) == 0 && err == RGKV_STALE);
    set_mode(r, "d/e", 0755);
    assert_true(count_new_names(r, 0, BYTES_EMPTY, &err) == 2 && err == RGKV_OK);
    assert_true(count_new_names(r, dir, key, &err) == 2 && err == RGKV_OK);
    set_mode(r, "d", 0700);
    assert_true(count_new_names(r, 0, BYTES_EMPTY, &err) == 0 && err == RGKV_STALE);
    set_mode(r, "d", 0755);
    assert_int_equal(rename_to(r, KV_RENAME, "d/e", "outside", 0), RGKV_OK);
    make_dir(r, "d/e");
    assert_true(count_new_names(r, dir, key, &err) == 0 && err == RGKV_STALE);
}

static int setup(void **state)
{
    *state = rig_new(1);
    return 0;
}

static int teardown(void **state)
{
    rig_free(*state);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scans_equal_the_model_and_leases_leave_no_rows),
        TEST(a_shard_has_a_limited_number_of_leases),
        TEST(a_page_of_many_small_directories_opens_few_iterators),
        TEST(a_holder_at_its_limit_locks_out_no_other),
        TEST(the_two_kinds_of_snapshots_cannot_name_each_other),
        TEST(an_id_that_is_taken_again_at_once_leaves_no_rows),
        TEST(a_made_up_offset_reveals_no_value),
        TEST(a_private_directory_and_an_access_control_list_count_as_they_were),
        TEST(a_directory_that_a_tenant_gets_later_is_not_in_its_snapshot),
        TEST(names_that_are_newer_than_the_snapshot_show_only_to_who_may_list_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
