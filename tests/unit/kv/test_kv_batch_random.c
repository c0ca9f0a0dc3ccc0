/* Random changes go to two stores. The *plain* one gets ordinary requests. The other is a volume behind a queue, whose
 * requests are lost, repeated, reordered and refused. Both must give the same errors, files and usage.
 *
 * SEED=N runs one seed. */
#include "client/volume/queue.h"
#include "kv/pin/protocol.h"
#include "kv/usage/names.h"
#include "tests/unit/kv_batch_help.h"
#include "tests/unit/usage_recount.h"

#define SEEDS 24u
#define FULL_SEEDS 600u
#define ROUNDS 1200u
#define FILES 12u
#define FLIGHTS_MAX 16u
#define SPAN_BYTES (3 * VALUE_CHUNK_BYTES)
#define KEY_ROOM 32u

struct file {
    uint64_t plain, ino; /* Its numbers in both stores. */
    enum kv_type type;
    bool held;
};

struct flight {
    uint64_t id; /* 0: a copy whose reply nobody gets. */
    struct buf data;
};

struct world {
    struct prng prng;
    struct rig *plain;
    struct owner owner;
    struct queue *queue;
    struct file files[FILES]; /* The first is the volume. Others may be gone. */
    struct flight flights[FLIGHTS_MAX];
    unsigned n_flights;
    uint64_t now_us;
    uint8_t data[SPAN_BYTES];
};

static unsigned seed;
static uint64_t succeeded[CHANGE_KIND_END], over_quota;

static uint64_t below(struct world *w, uint64_t n) { return prng_between(&w->prng, 0, n - 1); }
static bool one_in(struct world *w, uint64_t n) { return !below(w, n); }

/* ---- the network ---- */

static void flight_add(struct world *w, uint64_t id, struct bytes data)
{
    assert_true(w->n_flights < FLIGHTS_MAX);
    w->flights[w->n_flights] = (struct flight){.id = id};
    buf_put(&w->flights[w->n_flights++].data, data);
}

static bool is_checked(const struct flight *f)
{
    struct batch_reader b;
    return batch_open(buf_bytes(&f->data), &b) && b.head.checked;
}

static void deliver(struct world *w)
{
    unsigned i = one_in(w, 3) ? (unsigned)below(w, w->n_flights) : 0;
    struct flight f = w->flights[i];
    struct kv_reply refusal = {.err = one_in(w, 2) ? RGKV_NO_SPACE : RGKV_NOT_PERMITTED};
    struct client_effect done = {.err = RGKV_UNKNOWN};
    memmove(&w->flights[i], &w->flights[i + 1], (--w->n_flights - i) * sizeof f);
    if (one_in(w, 12) && !is_checked(&f))
        done = (struct client_effect){.err = refusal.err, .reply = &refusal};
    else if (!one_in(w, 12))
        done = (struct client_effect){.err = send_bytes(&w->owner, buf_bytes(&f.data)),
                                      .reply = &w->owner.rig->last.reply};
    if (one_in(w, 12))
        done = (struct client_effect){.err = RGKV_UNKNOWN};
    if (w->n_flights < FLIGHTS_MAX / 4 && !done.reply)
        flight_add(w, 0, buf_bytes(&f.data));
    if (f.id)
        queue_replied(w->queue, f.id, &done, w->now_us);
    assert_int_equal(queue_failure(w->queue), RGKV_OK);
    buf_release(&f.data);
}

static void upgrade(struct world *w)
{
    struct archive_pass saving, loading;
    struct archive a;
    archive_save(&saving, &a);
    queue_archive(&a, w->queue);
    archive_leave(&a);
    queue_free(w->queue);
    w->queue = queue_new(0, 0);
    archive_load(&loading, buf_bytes(&saving.out), &a);
    queue_archive(&a, w->queue);
    archive_leave(&a);
    assert_string_equal(loading.failure, "");
    archive_pass_release(&loading);
    archive_pass_release(&saving);
    for (unsigned i = 0; i < w->n_flights; i++)
        w->flights[i].id = 0;
}

static void turn(struct world *w)
{
    struct queue_request r;
    w->now_us += below(w, QUEUE_DELAY_US);
    while (w->n_flights < FLIGHTS_MAX && queue_next(w->queue, w->now_us, &r))
        flight_add(w, r.id, r.kv.data);
    if (w->n_flights && one_in(w, 2))
        deliver(w);
    if (one_in(w, 100))
        upgrade(w);
}

/* Returns the outcome, and sets the `ino` of a new file. */
static enum rgkv_err offer(struct world *w, struct queue_offer *o)
{
    struct queue_ticket t;
    enum rgkv_err err = RGKV_OK;
    while ((t = queue_offer(w->queue, o, w->now_us)).verdict == QUEUE_WAIT)
        turn(w);
    while (t.verdict == QUEUE_CHECKING && !queue_checked(w->queue, &err))
        turn(w);
    o->change.ino = t.ino;
    return err;
}

/* ---- the plain store ---- */

static struct bytes key_in(uint64_t dir, struct bytes name, uint8_t room[KEY_ROOM])
{
    key_for_ino(dir, room);
    room[KEY_NUMBER_BYTES] = '/';
    memcpy(room + KEY_NUMBER_BYTES + 1, name.data, name.len);
    return bytes_of(room, KEY_NUMBER_BYTES + 1 + name.len);
}

static struct kv_request about(const struct file *f, enum kv_op op, uint8_t room[KEY_ROOM])
{
    return (struct kv_request){.op = op,
                               .flags = KV_IF_INO | (op == KV_STAT ? KV_MUST_EXIST : 0) | (f->held ? KV_NAMELESS : 0),
                               .large = true,
                               .key = key_for_ino(f->plain, room),
                               .ino = f->plain};
}

static void plain_pin(struct world *w, struct file *f)
{
    uint8_t room[KEY_ROOM];
    f->held = true;
    assert_int_equal(rig_do(w->plain, about(f, KV_PIN, room)), RGKV_OK);
}

static enum rgkv_err plain_unpin(struct world *w, const struct file *f)
{
    uint8_t target[PIN_TARGET_BYTES] = {0};
    le_write(target, f->plain, sizeof f->plain);
    return rig_do(w->plain, (struct kv_request){.op = KV_UNPIN, .data = bytes_of(target, sizeof target)});
}

/* A change, and the files that it names. */
struct call {
    struct change c;
    struct file *file, *dir, *to_dir;
};

static enum rgkv_err plain_do(struct world *w, const struct call *call)
{
    static const enum kv_op ops[CHANGE_KIND_END] = {
        [CHANGE_CREATE] = KV_PUT,      [CHANGE_MKDIR] = KV_MKDIR,     [CHANGE_SYMLINK] = KV_SYMLINK,
        [CHANGE_TMPFILE] = KV_TMPFILE, [CHANGE_WRITE] = KV_PATCH,     [CHANGE_TRUNCATE] = KV_PATCH,
        [CHANGE_ALLOCATE] = KV_PATCH,  [CHANGE_SETATTR] = KV_SETATTR, [CHANGE_XATTR_SET] = KV_XATTR_SET,
        [CHANGE_LINK] = KV_HARD_LINK,  [CHANGE_UNLINK] = KV_DELETE,   [CHANGE_XATTR_REMOVE] = KV_XATTR_REMOVE,
        [CHANGE_RMDIR] = KV_RMDIR,     [CHANGE_RENAME] = KV_RENAME,   [CHANGE_EXCHANGE] = KV_EXCHANGE};
    const struct change *c = &call->c;
    uint8_t key[KEY_ROOM], key2[KEY_ROOM];
    struct kv_range range = {c->offset, (uint32_t)c->data.len};
    if (c->kind == CHANGE_RELEASE)
        return plain_unpin(w, call->file);
    struct kv_request q = {.op = ops[c->kind]};
    if (call->file)
        q = about(call->file, q.op, key);
    else
        q.key = key_in(call->dir->plain, c->name, key);
    if (call->to_dir)
        q.key2 = key_in(call->to_dir->plain, c->to_name, key2);
    else if (call->file)
        q.key2 = call->dir ? key_in(call->dir->plain, c->name, key2) : c->name;
    q.flags |= KV_FOLLOWS_REDIRECTS | (c->kind == CHANGE_CREATE     ? KV_CREATE_ONLY
                                       : c->kind == CHANGE_TRUNCATE ? KV_TRUNCATE
                                                                    : 0);
    q.flags |= (c->flags & CHANGE_PUNCHES ? KV_PUNCH : 0) | (c->flags & CHANGE_GROWS ? KV_GROW : 0);
    q.now_ns = c->now_ns, q.mtime_ns = c->mtime_ns, q.atime_ns = c->atime_ns;
    q.set = c->set, q.mode = c->mode, q.uid = c->uid, q.gid = c->gid;
    q.data = c->data, q.ranges = &range, q.n_ranges = c->kind == CHANGE_WRITE;
    q.new_size = c->offset;
    q.reserves = c->flags & CHANGE_RESERVES;
    q.span = (struct kv_span){c->offset, c->offset + c->length};
    return rig_do(w->plain, q);
}

static uint64_t usage_of(struct rig *r, const char *name)
{
    struct kv_request q = ask(KV_XATTR_GET, "v");
    q.xattr_name = bytes_str(name);
    assert_int_equal(rig_read(r, q), RGKV_OK);
    return strtoull(buf_string(&r->out), NULL, 10);
}

static uint64_t charged(struct rig *r)
{
    return usage_of(r, USAGE_BYTES_XATTR) + usage_of(r, USAGE_FILES_XATTR) * USAGE_NAME_BYTES;
}

/* ---- changes ---- */

static struct file *any_file(struct world *w, enum kv_type type)
{
    for (unsigned i = 0; i < FILES; i++) {
        struct file *f = &w->files[below(w, FILES)];
        if (f->type == type || (f->type && type == KV_FILE && one_in(w, 8)))
            return f;
    }
    return &w->files[0];
}

static struct bytes any_name(struct world *w) { return bytes_of(&"abcde"[below(w, 5)], 1); }

static uint64_t any_size(struct world *w)
{
    return one_in(w, 3) ? below(w, SPAN_BYTES) : one_in(w, 4) ? below(w, 3) * VALUE_CHUNK_BYTES : below(w, 5000);
}

static struct bytes any_data(struct world *w, uint64_t len)
{
    return bytes_of(w->data + below(w, SPAN_BYTES - len + 1), len);
}

static void fill_attrs(struct world *w, struct change *c)
{
    c->set = one_in(w, 2) ? (uint32_t)below(w, KV_SET_ALL + 1) : 0;
    c->set &= c->kind == CHANGE_SETATTR ? KV_SET_ALL : ~(uint32_t)KV_SET_ATIME; /* An ordinary patch cannot have it. */
    c->atime_ns = (int64_t)below(w, 1000);
    c->mtime_ns = (int64_t)below(w, 1000);
}

static void fill_file_call(struct world *w, const struct call *last, struct call *call)
{
    struct change *c = &call->c;
    bool again = last->file && last->c.kind == c->kind;
    call->file = again ? last->file : any_file(w, KV_FILE);
    c->ino = call->file->ino;
    if (c->kind == CHANGE_XATTR_SET || c->kind == CHANGE_XATTR_REMOVE) {
        c->name = any_name(w);
        c->data = any_data(w, c->kind == CHANGE_XATTR_SET ? any_size(w) / 4 : 0);
        return;
    }
    if (c->kind == CHANGE_LINK || c->kind == CHANGE_RELEASE)
        return;
    fill_attrs(w, c);
    c->offset = again && c->kind == CHANGE_WRITE ? (last->c.offset + last->c.data.len) % SPAN_BYTES : any_size(w);
    c->length = any_size(w);
    if (c->kind == CHANGE_WRITE)
        c->data = any_data(w, any_size(w) + 1);
    if (c->kind == CHANGE_ALLOCATE)
        c->flags = one_in(w, 2) ? CHANGE_PUNCHES | (one_in(w, 2) ? CHANGE_GROWS : 0) : CHANGE_GROWS;
    if (c->kind == CHANGE_ALLOCATE && c->length && one_in(w, 2))
        c->flags = CHANGE_RESERVES | (one_in(w, 3) ? 0 : c->flags);
}

static struct call any_call(struct world *w, const struct call *last)
{
    enum change_kind kind = 1 + below(w, CHANGE_RELEASE); /* The later kinds are no ordinary requests. */
    if (last->c.kind && one_in(w, 4))
        kind = last->c.kind;
    if (kind == CHANGE_CLOSE)
        kind = CHANGE_WRITE;
    struct call call = {.c = {.kind = kind, .now_ns = last->c.now_ns + 1, .uid = (uint32_t)below(w, 3), .gid = 5}};
    call.c.mode = kind == CHANGE_SYMLINK ? 0777 : (uint32_t)below(w, 010000);
    if ((kind >= CHANGE_WRITE && kind <= CHANGE_LINK) || kind == CHANGE_RELEASE)
        fill_file_call(w, last, &call);
    if (!call.file || kind == CHANGE_LINK) {
        call.dir = any_file(w, KV_DIR);
        call.c.dir = call.dir->ino;
        call.c.name = any_name(w);
    }
    if (kind == CHANGE_RENAME || kind == CHANGE_EXCHANGE) {
        call.to_dir = any_file(w, KV_DIR);
        call.c.to_dir = call.to_dir->ino;
        call.c.to_name = any_name(w);
    }
    if (kind == CHANGE_SYMLINK)
        call.c.data = bytes_str("target");
    return call;
}

/* The known file whose last name the call would remove, or NULL. */
static struct file *victim_of(struct world *w, const struct call *call)
{
    uint8_t key[KEY_ROOM];
    const struct change *c = &call->c;
    bool renames = c->kind == CHANGE_RENAME;
    if ((!renames && c->kind != CHANGE_UNLINK) || (renames && c->dir == c->to_dir && bytes_eq(c->name, c->to_name)))
        return NULL;
    struct bytes name = renames ? key_in(call->to_dir->plain, c->to_name, key) : key_in(call->dir->plain, c->name, key);
    const struct kv_attr *a = &w->plain->reply.attr;
    if (rig_read(w->plain, (struct kv_request){.op = KV_STAT, .key = name}) || a->type != KV_FILE || a->links > 1)
        return NULL;
    for (unsigned i = 1; i < FILES; i++)
        if (w->files[i].plain == a->ino)
            return &w->files[i];
    return NULL;
}

static struct change_file file_before(struct world *w, const struct call *call)
{
    uint8_t key[KEY_ROOM];
    if (!call->file || rig_read(w->plain, about(call->file, KV_STAT, key)))
        return (struct change_file){0};
    return (struct change_file){w->plain->reply.attr.size, w->plain->reply.attr.hole_bytes != 0};
}

static void remember(struct world *w, struct file f, bool pins)
{
    struct file *place = &w->files[1 + below(w, FILES - 1)];
    if (pins)
        plain_pin(w, &f);
    if (!place->held)
        *place = f;
}

/* An owner knows all errors from its memory but for those of space. */
static void make_call(struct world *w, const struct call *call)
{
    struct queue_offer o = {.change = call->c, .file = file_before(w, call)};
    struct file *victim = one_in(w, 2) ? victim_of(w, call) : NULL;
    uint64_t before = charged(w->plain);
    enum rgkv_err err = plain_do(w, call);
    struct kv_attr made = w->plain->last.reply.attr;
    if (victim && !err) {
        plain_pin(w, victim);
        o.change.flags |= CHANGE_HOLDS;
        o.change.ino = victim->ino;
    }
    assert_true(charged(w->plain) <= before + change_charge(&o.change, o.file));
    o.must_check = err && err != RGKV_QUOTA;
    assert_int_equal(offer(w, &o), err);
    over_quota += err == RGKV_QUOTA;
    succeeded[call->c.kind] += !err;
    if (!err && change_creates(&o.change))
        remember(w, (struct file){made.ino, o.change.ino, made.type}, o.change.kind == CHANGE_TMPFILE);
    if (!err && (call->c.kind == CHANGE_RELEASE || call->c.kind == CHANGE_LINK))
        call->file->held = false;
}

/* ---- comparison ---- */

static void assert_same_read(struct world *w, struct kv_request q)
{
    struct rig *a = w->plain, *b = w->owner.rig;
    assert_int_equal(rig_read(a, q), rig_read(b, q));
    assert_true(bytes_eq(a->reply.data, b->reply.data));
}

static void assert_same_attrs(const struct kv_attr *a, const struct kv_attr *b)
{
    assert_true(a->type == b->type && a->mode == b->mode && a->uid == b->uid && a->gid == b->gid);
    assert_true(a->size == b->size && a->links == b->links);
    assert_true(a->atime_ns == b->atime_ns && a->mtime_ns == b->mtime_ns && a->ctime_ns == b->ctime_ns);
}

/* Returns the type, or 0 if the path leads nowhere. */
static enum kv_type assert_same_file(struct world *w, struct bytes path)
{
    assert_same_read(w, (struct kv_request){.op = KV_STAT, .key = path, .large = true});
    if (w->plain->reply.err)
        return 0;
    enum kv_type type = w->plain->reply.attr.type;
    assert_same_attrs(&w->plain->reply.attr, &w->owner.rig->reply.attr);
    assert_same_read(w, (struct kv_request){.op = KV_GET, .key = path, .large = true, .length = DATA_BYTES_MAX});
    for (const char *name = "abcde"; *name; name++)
        assert_same_read(w, (struct kv_request){.op = KV_XATTR_GET, .key = path, .xattr_name = bytes_of(name, 1)});
    return type;
}

/* The path counts up like a number with the digits a to e. */
static void assert_same_trees(struct world *w)
{
    char path[KEY_BYTES_MAX] = "v";
    size_t len = 1;
    do {
        if (assert_same_file(w, bytes_of(path, len)) == KV_DIR) {
            path[len++] = '/';
            path[len++] = 'a';
            continue;
        }
        while (path[len - 1] == 'e')
            len -= 2;
        path[len - 1]++;
    } while (len > 1);
}

static void assert_same_stores(struct world *w)
{
    while (!queue_is_idle(w->queue))
        turn(w);
    assert_int_equal(queue_stored(w->queue), queue_newest(w->queue));
    rig_reopen(w->owner.rig);
    assert_same_trees(w);
    for (const struct file *f = w->files; f < w->files + FILES; f++) {
        if (!f->held)
            continue;
        assert_int_equal(get_by_number(w->plain, f->plain), RGKV_OK);
        assert_int_equal(get_by_number(w->owner.rig, f->ino), RGKV_OK);
        assert_true(bytes_eq(w->plain->reply.data, w->owner.rig->reply.data));
    }
    assert_int_equal(charged(w->plain), charged(w->owner.rig));
    assert_int_equal(usage_recount(w->owner.rig->kv, 0), RECOUNT_EQUAL);
}

/* ---- a seed ---- */

static struct rig *store_new(bool has_limit, uint64_t *ret_dir)
{
    struct rig *r = rig_new(1);
    struct kv_request limit = ask(KV_XATTR_SET, "v");
    assert_int_equal(on(r, KV_MKDIR, "v"), RGKV_OK);
    *ret_dir = r->last.reply.attr.ino;
    clock_to(r, r->time_us + SECOND);
    limit.xattr_name = bytes_str(USAGE_MAX_XATTR);
    limit.data = bytes_str("1M");
    assert_int_equal(has_limit ? rig_do(r, limit) : RGKV_OK, RGKV_OK);
    return r;
}

/* The plain store's pins would expire in a longer time. */
static void pass_time(struct world *w, unsigned round)
{
    struct kv_command snapshot = {.kind = round % 400 ? KV_BARRIER : KV_DROP_SNAPSHOT,
                                  .fs_snapshot = (round + 200) / 400};
    rig_apply(w->owner.rig, &snapshot);
    clock_to(w->owner.rig, w->owner.rig->time_us + 2 * PIN_EXPIRY_US);
}

static void run_seed(void)
{
    struct world *w = mem_zalloc(sizeof *w);
    /* The clock only goes forward, because a batch keeps an earlier time that an ordinary request would raise. */
    struct call call = {.c.now_ns = ask(KV_MKDIR, "v").now_ns};
    prng_init(&w->prng, seed);
    for (size_t i = 0; i < sizeof w->data; i++)
        w->data[i] = (uint8_t)(1 + below(w, UINT8_MAX));
    w->files[0].type = KV_DIR;
    w->plain = store_new(seed % 2, &w->files[0].plain);
    struct rig *r = store_new(seed % 2, &w->files[0].ino);
    w->owner = owner_take(r);
    w->queue = queue_new(w->owner.dir, w->owner.token);
    for (unsigned round = 1; round <= ROUNDS; round++) {
        call = any_call(w, &call);
        make_call(w, &call);
        if (one_in(w, 4))
            turn(w);
        if (round % 200)
            continue;
        pass_time(w, round);
        assert_same_stores(w);
    }
    for (unsigned i = 0; i < w->n_flights; i++)
        buf_release(&w->flights[i].data);
    queue_free(w->queue);
    rig_free(w->plain);
    rig_free(r);
    mem_free(w);
}

static int print_seed(void **state)
{
    if (seed)
        print_error("repeat it with SEED=%u\n", seed);
    return 0;
}

static void batches_do_what_ordinary_requests_do(void **state)
{
    const char *only = getenv("SEED");
    unsigned last = only ? (unsigned)strtoul(only, NULL, 10) : getenv("RGKVFS_FULL") ? FULL_SEEDS : SEEDS;
    for (seed = only ? last : 1; seed <= last; seed++)
        run_seed();
    seed = 0;
    for (unsigned kind = CHANGE_CREATE; kind <= CHANGE_RELEASE && !only; kind++)
        assert_true(succeeded[kind] || kind == CHANGE_CLOSE);
    assert_true(over_quota || only);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test_teardown(batches_do_what_ordinary_requests_do, print_seed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
