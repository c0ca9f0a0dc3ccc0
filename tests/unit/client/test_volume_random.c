/* Random calls on a volume and on a simple model. Several calls wait at once, replies come late and out of order, the
 * cache is tiny, and the owner is upgraded and remounted. Each result must be the model's at that moment.
 *
 *     SEEDS=1000 ./test_volume_random */
#include "tests/unit/volume_rig.h"

enum { NODES = 40, NAMES = 5, XATTRS = 3, CALLS = 4, STEPS = 2500, FILE_BYTES_MAX = 300000, SEEDS = 40 };

struct node {
    struct volume_stat stat; /* An `ino` of 0: the node is free. */
    uint64_t holds;
    bool by_handle; /* True if a handle has found the node, and no lookup of its name has followed. */
    struct node *children[NAMES], *parent;
    struct buf data;
    struct buf xattrs[XATTRS]; /* Empty: there is none. */
};

struct slot {
    struct outcome outcome;
    struct volume_call call;
    struct node *node, *dir2;
    bool had_name; /* True if `node` had a name at the start of a lookup by its handle. */
    struct buf data;
};

static struct {
    struct prng prng;
    struct node nodes[NODES]; /* The first is the root. */
    struct slot slots[CALLS];
    bool has_limit;
    unsigned n_succeeded[VOLUME_SYNC + 1], n_refused;
} model;

static const char *const names[NAMES] = {"a", "b", "bb", "c", "\x01"};
static const char *const xattr_names[XATTRS] = {"user.a", "user.b", "user.c"};

static uint64_t draw(uint64_t n) { return prng_below(&model.prng, n); }
static bool is_dir(const struct node *n) { return S_ISDIR(n->stat.mode); }

static unsigned index_of(const char *const *all, struct bytes name)
{
    unsigned i = 0;
    while (!bytes_eq(name, bytes_str(all[i])))
        i++;
    return i;
}

/* ---- the model ---- */

static bool is_empty(const struct node *dir)
{
    for (unsigned i = 0; i < NAMES; i++)
        if (dir->children[i])
            return false;
    return true;
}

static bool is_within(const struct node *dir, const struct node *ancestor)
{
    return dir && (dir == ancestor || is_within(dir->parent, ancestor));
}

static void set_child(const struct slot *s, struct node *dir, struct node **child, struct node *n)
{
    dir->stat.links += (uint32_t)(n && is_dir(n)) - (uint32_t)(*child && is_dir(*child));
    dir->stat.mtime_ns = dir->stat.ctime_ns = s->call.now_ns;
    *child = n;
    if (n)
        n->stat.ctime_ns = s->call.now_ns;
    if (n && is_dir(n))
        n->parent = dir;
}

static void lose_name(const struct slot *s, struct node *n)
{
    n->stat.links = is_dir(n) ? 0 : n->stat.links - 1;
    n->stat.ctime_ns = s->call.now_ns;
    n->parent = NULL;
}

static enum rgkv_err child_of(struct node *dir, struct bytes name, struct node ***ret_child)
{
    *ret_child = &dir->children[index_of(names, name)];
    return !is_dir(dir) ? RGKV_NOT_DIR : dir->stat.links ? RGKV_OK : RGKV_NOT_FOUND;
}

static struct node *make_node(const struct slot *s, uint32_t mode)
{
    struct node *n = model.nodes;
    const struct volume_stat *dir = &s->node->stat;
    int64_t now = s->call.now_ns;
    while (n->stat.ino)
        n++;
    mode |= S_ISLNK(mode) ? 0777 : s->call.mode & ALLPERMS;
    mode |= S_ISDIR(mode) ? dir->mode & S_ISGID : 0;
    buf_set(&n->data, S_ISLNK(mode) ? s->call.data : BYTES_EMPTY);
    n->stat = (struct volume_stat){.ino = s->outcome.result.file.ino,
                                   .mode = mode,
                                   .uid = s->call.uid,
                                   .gid = dir->mode & S_ISGID ? dir->gid : s->call.gid,
                                   .links = S_ISDIR(mode) ? 2 : 1,
                                   .size = n->data.len,
                                   .atime_ns = now,
                                   .mtime_ns = now,
                                   .ctime_ns = now};
    return n;
}

static enum rgkv_err may_remove(const struct node *n, bool as_dir)
{
    return as_dir != is_dir(n) ? (as_dir ? RGKV_NOT_DIR : RGKV_IS_DIR) : is_empty(n) ? RGKV_OK : RGKV_NOT_EMPTY;
}

static enum rgkv_err model_rename(const struct slot *s, struct node **from)
{
    bool exchanges = s->call.flags & VOLUME_EXCHANGE;
    struct node **to;
    enum rgkv_err err = child_of(s->dir2, s->call.name2, &to);
    struct node *a = *from, *b = *to;
    if (err || (b && s->call.flags & VOLUME_NOREPLACE) || (!b && exchanges))
        return err ? err : b ? RGKV_EXISTS : RGKV_NOT_FOUND;
    if (is_within(s->dir2, a))
        return RGKV_LOOP;
    if (b && is_within(s->node, b))
        return exchanges ? RGKV_LOOP : RGKV_NOT_EMPTY;
    if (a == b || (b && !exchanges && (err = may_remove(b, is_dir(a)))))
        return err;
    if (b && !exchanges)
        lose_name(s, b);
    set_child(s, s->node, from, exchanges ? b : NULL);
    set_child(s, s->dir2, to, a);
    return RGKV_OK;
}

static enum rgkv_err model_name_call(const struct slot *s, struct node **ret_held)
{
    struct node **child;
    enum rgkv_err err = child_of(s->node, s->call.name, &child);
    if (err || !*child != (s->call.op == VOLUME_CREATE))
        return err ? err : *child ? RGKV_EXISTS : RGKV_NOT_FOUND;
    if (s->call.op == VOLUME_RENAME)
        return model_rename(s, child);
    if (s->call.op == VOLUME_CREATE)
        set_child(s, s->node, child, make_node(s, s->call.mode & S_IFMT));
    if (s->call.op == VOLUME_CREATE || s->call.op == VOLUME_LOOKUP) {
        *ret_held = *child;
    } else if (!(err = may_remove(*child, s->call.op == VOLUME_RMDIR))) {
        lose_name(s, *child);
        set_child(s, s->node, child, NULL);
    }
    return err;
}

static bool is_by_handle(const struct volume_call *c) { return c->op == VOLUME_LOOKUP && c->name.data[0] == '.'; }

/* A lookup that has found its file may wait for the attributes, and so return a file that was removed meanwhile. */
static enum rgkv_err model_handle(const struct slot *s, struct node **ret_held)
{
    struct node *n = s->node;
    if (bytes_eq(s->call.name, bytes_str("..")))
        *ret_held = n == model.nodes ? n : n->parent;
    else if (n->stat.links || n->holds || (s->had_name && !s->outcome.result.err))
        *ret_held = n;
    return *ret_held ? RGKV_OK : RGKV_STALE;
}

static enum rgkv_err model_link(const struct slot *s, struct node **ret_held)
{
    struct node **child, *n = s->node;
    enum rgkv_err err = child_of(s->dir2, s->call.name2, &child);
    if (err || *child || is_dir(n))
        return err ? err : *child ? RGKV_EXISTS : RGKV_NOT_PERMITTED;
    if (!n->stat.links && !S_ISREG(n->stat.mode))
        return RGKV_NOT_FOUND;
    n->stat.links++;
    set_child(s, s->dir2, child, *ret_held = n);
    return RGKV_OK;
}

static enum rgkv_err model_tmpfile(const struct slot *s, struct node **ret_held)
{
    if (!is_dir(s->node) || !s->node->stat.links)
        return is_dir(s->node) ? RGKV_NOT_PERMITTED : RGKV_NOT_DIR;
    *ret_held = make_node(s, S_IFREG);
    (*ret_held)->stat.links = 0;
    return RGKV_OK;
}

static void resize(struct node *n, uint64_t size)
{
    if (size > n->data.len) {
        size_t more = size - n->data.len;
        memset(buf_grow(&n->data, more), 0, more);
    }
    n->stat.size = n->data.len = size;
}

static void model_data_change(const struct volume_call *c, struct node *n)
{
    uint64_t offset = c->flags & VOLUME_APPEND ? n->data.len : c->offset, end = offset + c->length;
    if (c->op == VOLUME_SETATTR)
        resize(n, c->size);
    else if (!(c->flags & VOLUME_KEEP_SIZE))
        resize(n, MAX(n->data.len, end));
    if (c->op == VOLUME_WRITE)
        memcpy(n->data.data + offset, c->data.data, c->length);
    if (c->flags & VOLUME_PUNCH && offset < n->data.len)
        memset(n->data.data + offset, 0, MIN(end, n->data.len) - offset);
    n->stat.mtime_ns = c->now_ns;
}

static enum rgkv_err regular_only(const struct node *n)
{
    return S_ISREG(n->stat.mode) ? RGKV_OK : is_dir(n) ? RGKV_IS_DIR : RGKV_INVALID;
}

static enum rgkv_err model_file_change(const struct volume_call *c, struct node *n)
{
    struct volume_stat *s = &n->stat;
    if (c->set & KV_SET_MODE && S_ISLNK(s->mode))
        return RGKV_NOT_PERMITTED;
    if (c->op != VOLUME_SETATTR || c->set & VOLUME_SET_SIZE) {
        if (regular_only(n))
            return regular_only(n);
        model_data_change(c, n);
    }
    s->mode = c->set & KV_SET_MODE ? (s->mode & S_IFMT) | (c->mode & ALLPERMS) : s->mode & ~c->clear_mode;
    s->uid = c->set & KV_SET_UID ? c->uid : s->uid;
    s->gid = c->set & KV_SET_GID ? c->gid : s->gid;
    s->atime_ns = c->set & KV_SET_ATIME ? c->atime_ns : s->atime_ns;
    s->mtime_ns = c->set & KV_SET_MTIME ? c->mtime_ns : s->mtime_ns;
    s->ctime_ns = c->now_ns;
    return RGKV_OK;
}

static enum rgkv_err model_xattr(const struct volume_call *c, struct node *n, struct buf *out)
{
    struct buf *value = &n->xattrs[index_of(xattr_names, c->name)];
    if (!value->len && (c->op != VOLUME_SETXATTR || c->flags & VOLUME_REPLACE))
        return RGKV_NO_DATA;
    if (value->len && c->flags & VOLUME_NOREPLACE)
        return RGKV_EXISTS;
    if (c->op == VOLUME_GETXATTR) {
        buf_put(out, buf_bytes(value));
        return RGKV_OK;
    }
    buf_set(value, c->op == VOLUME_SETXATTR ? c->data : BYTES_EMPTY);
    n->stat.mode &= ~(c->op == VOLUME_SETXATTR ? c->clear_mode & S_ISGID : 0);
    n->stat.ctime_ns = c->now_ns;
    return RGKV_OK;
}

/* A listing may be short, but not empty. */
static enum rgkv_err model_readdir(const struct slot *s, struct buf *out)
{
    unsigned left = MAX(s->outcome.result.n_entries, 1);
    for (unsigned i = 0; i < NAMES; i++) {
        unsigned at = (i + NAMES - 1) % NAMES;
        if (left && s->node->children[at] && bytes_cmp(bytes_str(names[at]), s->call.name) > 0 && left--)
            buf_printf(out, "%s/", names[at]);
    }
    return is_dir(s->node) ? RGKV_OK : RGKV_NOT_DIR;
}

static enum rgkv_err model_call(const struct slot *s, struct buf *out, struct node **ret_held)
{
    const struct volume_call *c = &s->call;
    struct node *n = s->node;
    switch (c->op) {
    case VOLUME_LINK:
        return model_link(s, ret_held);
    case VOLUME_TMPFILE:
        return model_tmpfile(s, ret_held);
    case VOLUME_SETATTR:
    case VOLUME_WRITE:
    case VOLUME_FALLOCATE:
        return model_file_change(c, n);
    case VOLUME_READ:
        if (!regular_only(n) && c->offset < n->data.len)
            buf_put(out, bytes_of(n->data.data + c->offset, MIN(c->length, n->data.len - c->offset)));
        return regular_only(n);
    case VOLUME_READLINK:
        buf_put(out, S_ISLNK(n->stat.mode) ? buf_bytes(&n->data) : BYTES_EMPTY);
        return S_ISLNK(n->stat.mode) ? RGKV_OK : RGKV_INVALID;
    case VOLUME_READDIR:
        return model_readdir(s, out);
    case VOLUME_LISTXATTR:
        for (unsigned i = 0; i < XATTRS; i++)
            buf_put(out, bytes_of(xattr_names[i], n->xattrs[i].len ? strlen(xattr_names[i]) + 1 : 0));
        return RGKV_OK;
    case VOLUME_GETXATTR:
    case VOLUME_SETXATTR:
    case VOLUME_REMOVEXATTR:
        return model_xattr(c, n, out);
    case VOLUME_GETATTR:
    case VOLUME_SYNC:
        return RGKV_OK;
    default:
        return is_by_handle(c) ? model_handle(s, ret_held) : model_name_call(s, ret_held);
    }
}

/* ---- the comparison ---- */

static void assert_stat(const struct volume_stat *got, const struct volume_stat *expected)
{
    assert_int_equal(got->ino, expected->ino);
    assert_int_equal(got->mode, expected->mode);
    assert_int_equal(got->uid, expected->uid);
    assert_int_equal(got->gid, expected->gid);
    assert_int_equal(got->links, expected->links);
    assert_int_equal(got->size, expected->size);
    assert_int_equal(got->atime_ns, expected->atime_ns);
    assert_int_equal(got->mtime_ns, expected->mtime_ns);
    assert_int_equal(got->ctime_ns, expected->ctime_ns);
}

/* The store keeps no removed directory, link or pipe, so their targets and attributes may be gone. */
static bool reads_what_is_dropped(const struct slot *s)
{
    enum volume_op op = s->call.op;
    bool reads = op == VOLUME_READLINK || (op >= VOLUME_GETXATTR && op <= VOLUME_REMOVEXATTR);
    return reads && !s->node->stat.links && !S_ISREG(s->node->stat.mode);
}

static bool may_lack_names(const struct node *dir) { return dir && (dir->by_handle || may_lack_names(dir->parent)); }

static bool is_early_rename(const struct slot *s)
{
    return s->call.op == VOLUME_RENAME && (may_lack_names(s->node) || may_lack_names(s->dir2));
}

static void ended(struct world *w, struct outcome *o)
{
    const struct slot *s = CONTAINER_OF(o, slot, outcome);
    const struct volume_result *r = &o->result;
    struct node *held = NULL;
    struct buf out = {0};
    model.n_refused += r->err == RGKV_QUOTA;
    if (reads_what_is_dropped(s) && !r->err && s->call.op >= VOLUME_SETXATTR) {
        s->node->stat.ctime_ns = s->call.now_ns;
        s->node->stat.mode &= ~(s->call.op == VOLUME_SETXATTR ? s->call.clear_mode & S_ISGID : 0);
    }
    if ((r->err == RGKV_QUOTA && model.has_limit) || reads_what_is_dropped(s))
        return;
    if (r->err == RGKV_STALE && is_early_rename(s))
        return;
    assert_string_equal(rgkv_err_name(r->err), rgkv_err_name(model_call(s, &out, &held)));
    assert_true(bytes_eq(buf_bytes(&w->copy), buf_bytes(&out)));
    buf_release(&out);
    if (r->has_file)
        assert_stat(&r->file, &(held ? held : s->node)->stat);
    for (unsigned i = 0; i < r->n_entries; i++)
        if (!r->entries[i].partial)
            assert_stat(&r->entries[i].file, &s->node->children[index_of(names, r->entries[i].name)]->stat);
    if (held) {
        held->holds++;
        held->by_handle = is_by_handle(&s->call) && held != model.nodes;
    }
    model.n_succeeded[s->call.op] += !r->err;
}

/* ---- the workload ---- */

static bool is_in_call(const struct node *n)
{
    for (const struct slot *s = model.slots; s < model.slots + CALLS; s++)
        if (!s->outcome.done && (s->node == n || s->dir2 == n))
            return true;
    return false;
}

static void node_clear(struct node *n)
{
    buf_release(&n->data);
    for (unsigned i = 0; i < XATTRS; i++)
        buf_release(&n->xattrs[i]);
    *n = (struct node){0};
}

static void forget(struct world *w, struct node *n)
{
    if (!n->stat.ino || is_in_call(n))
        return;
    volume_forget(w->volume, n->stat.ino, n->holds);
    n->holds = 0;
    if (!n->stat.links)
        node_clear(n);
}

static void evicted(struct world *w, uint64_t ino)
{
    for (struct node *n = model.nodes; n < model.nodes + NODES; n++)
        if (n->stat.ino == ino && !draw(3))
            forget(w, n);
}

static struct node *draw_held(uint32_t type)
{
    for (unsigned i = 0; i < 30; i++) {
        struct node *n = &model.nodes[draw(NODES)];
        if ((n->holds || n == model.nodes) && (!type || (n->stat.mode & S_IFMT) == type))
            return n;
    }
    return model.nodes;
}

static unsigned count_free(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < NODES; i++)
        count += !model.nodes[i].stat.ino;
    return count;
}

static enum volume_op draw_op(void)
{
    static const enum volume_op often[] = {VOLUME_LOOKUP, VOLUME_LOOKUP, VOLUME_LOOKUP, VOLUME_CREATE,
                                           VOLUME_WRITE,  VOLUME_READ,   VOLUME_RENAME};
    enum volume_op op = draw(2) ? often[draw(ARRAY_LEN(often))] : (enum volume_op)(1 + draw(VOLUME_SYNC));
    if ((op == VOLUME_CREATE || op == VOLUME_TMPFILE) && count_free() <= CALLS)
        return VOLUME_UNLINK;
    return op == VOLUME_SEEK_DATA || op == VOLUME_SEEK_HOLE ? VOLUME_READ : op;
}

static uint32_t draw_flags(enum volume_op op)
{
    static const uint32_t choices[VOLUME_SYNC + 1][4] = {[VOLUME_RENAME] = {VOLUME_NOREPLACE, VOLUME_EXCHANGE},
                                                         [VOLUME_WRITE] = {VOLUME_APPEND},
                                                         [VOLUME_FALLOCATE] = {VOLUME_PUNCH, VOLUME_KEEP_SIZE,
                                                                               VOLUME_PUNCH | VOLUME_KEEP_SIZE},
                                                         [VOLUME_SETXATTR] = {VOLUME_NOREPLACE, VOLUME_REPLACE}};
    return choices[op][draw(4)] | (op == VOLUME_FALLOCATE && draw(2) ? VOLUME_RESERVE : 0);
}

static void draw_call(struct slot *s, int64_t now_ns)
{
    static const uint32_t types[] = {S_IFREG, S_IFREG, S_IFREG, S_IFDIR, S_IFDIR, S_IFLNK, S_IFIFO, S_IFSOCK};
    enum volume_op op = draw_op();
    bool on_data = op >= VOLUME_READ && op <= VOLUME_FALLOCATE, on_xattr = op >= VOLUME_GETXATTR;
    bool on_any =
        on_xattr || op == VOLUME_GETATTR || op == VOLUME_SETATTR || op == VOLUME_LINK || op == VOLUME_READLINK;
    uint64_t scale = draw(3) ? 6000 : FILE_BYTES_MAX / 2;
    s->node = draw_held(on_any || !draw(20) ? 0 : on_data ? S_IFREG : S_IFDIR);
    s->dir2 = draw_held(S_IFDIR);
    buf_clear(&s->data);
    memset(buf_grow(&s->data, FILE_BYTES_MAX), (int)(1 + draw(255)), FILE_BYTES_MAX);
    s->data.len = 1 + draw(on_data ? scale : 40);
    s->call = (struct volume_call){.op = op, .ino = s->node->stat.ino, .dir2 = s->dir2->stat.ino, .now_ns = now_ns};
    struct volume_call *c = &s->call;
    c->flags = draw_flags(op);
    c->name = bytes_str(on_xattr                          ? xattr_names[draw(XATTRS)]
                        : op == VOLUME_READDIR && draw(2) ? ""
                                                          : names[draw(NAMES)]);
    c->name2 = bytes_str(names[draw(NAMES)]);
    c->data = buf_bytes(&s->data);
    c->length = op == VOLUME_READ ? 1 + draw(2 * scale) : s->data.len;
    c->offset = draw(3) ? draw(scale) : 0;
    c->size = draw(scale);
    c->set = op == VOLUME_SETATTR ? (uint32_t)draw(2 * VOLUME_SET_SIZE) : 0;
    c->mode = types[draw(ARRAY_LEN(types))];
    c->mode |= S_ISLNK(c->mode) ? 0 : (uint32_t)draw(ALLPERMS + 1);
    c->clear_mode = draw(4) ? 0 : S_ISUID | S_ISGID;
    c->uid = (uint32_t)draw(3);
    c->gid = (uint32_t)draw(3);
    c->atime_ns = -now_ns;
    c->mtime_ns = now_ns + 1000000;
}

/* Turns the call into a lookup of "." in any file, held or not, or of ".." in a held directory. */
static void draw_handle(struct slot *s)
{
    struct node *any = &model.nodes[draw(NODES)];
    s->node = any->stat.ino ? any : draw_held(S_IFDIR);
    s->had_name = s->node->stat.links;
    s->call = (struct volume_call){VOLUME_LOOKUP, .ino = s->node->stat.ino};
    s->call.name = bytes_str(any->stat.ino ? "." : "..");
}

static void finish_all(struct world *w)
{
    for (struct slot *s = model.slots; s < model.slots + CALLS; s++)
        world_await(w, &s->outcome);
}

static void call_on(struct world *w, struct node *n, struct volume_call c)
{
    struct slot *s = model.slots;
    c.ino = n->stat.ino;
    s->call = c;
    s->node = n;
    world_begin(w, c, &s->outcome);
    world_await(w, &s->outcome);
}

static void compare_tree(struct world *w, struct node *n)
{
    call_on(w, n, (struct volume_call){VOLUME_GETATTR});
    call_on(w, n, (struct volume_call){VOLUME_READLINK});
    call_on(w, n, (struct volume_call){VOLUME_READ, .length = DATA_BYTES_MAX});
    for (unsigned i = 0; i < XATTRS; i++)
        call_on(w, n, (struct volume_call){VOLUME_GETXATTR, .name = bytes_str(xattr_names[i])});
    for (unsigned i = 0; i < NAMES; i++) {
        call_on(w, n, (struct volume_call){VOLUME_LOOKUP, .name = bytes_str(names[i])});
        if (n->children[i])
            compare_tree(w, n->children[i]);
    }
}

static void remount(struct world *w, bool compares)
{
    finish_all(w);
    world_unmount(w);
    for (struct node *n = model.nodes; n < model.nodes + NODES; n++) {
        n->holds = 0;
        if (!n->stat.links)
            node_clear(n);
    }
    world_mount(w, w->options.cache_bytes);
    w->evicted = compares ? NULL : evicted;
    if (!compares)
        return;
    volume_set_cache(w->volume, LARGE_CACHE);
    compare_tree(w, model.nodes);
}

/* With a limit there is one call at a time, since a checked change is applied before its result is given. */
static void take_step(struct world *w)
{
    struct slot *s = &model.slots[model.has_limit ? 0 : draw(CALLS)];
    uint64_t what = draw(1000);
    if (what < 500 && s->outcome.done) {
        draw_call(s, ++w->now_ns);
        if (!draw(8))
            draw_handle(s);
        world_begin(w, s->call, &s->outcome);
    } else if (what < 650 && w->n_flights) {
        flight_execute(w, (unsigned)draw(w->n_flights));
    } else if (what < 850 && w->n_flights) {
        flight_deliver(w, (unsigned)draw(w->n_flights));
    } else if (what < 930) {
        w->now_us += draw(30000);
    } else if (what < 980) {
        forget(w, &model.nodes[draw(NODES)]);
    } else if (what < 995) {
        volume_writer_closed(w->volume, draw_held(S_IFREG)->stat.ino);
    } else if (what < 999) {
        finish_all(w);
        world_upgrade(w);
    } else {
        remount(w, false);
    }
    world_take_effects(w);
}

static void run_seed(uint64_t seed)
{
    static const uint64_t caches[] = {0, 3000, 10000, LARGE_CACHE};
    struct world *w = world_new();
    prng_init(&model.prng, seed);
    model.has_limit = seed % 5 == 4;
    const struct kv_request limit = {.op = KV_XATTR_SET,
                                     .key = bytes_str("v"),
                                     .xattr_name = bytes_str("user.rgkv.max"),
                                     .data = bytes_str("300K")};
    assert_int_equal(model.has_limit ? rig_do(w->rig, limit) : RGKV_OK, RGKV_OK);
    world_mount(w, caches[seed % ARRAY_LEN(caches)]);
    model.nodes[0].stat = world_call(w, (struct volume_call){VOLUME_GETATTR, .ino = w->root}).file;
    for (unsigned i = 0; i < CALLS; i++)
        model.slots[i].outcome.done = true;
    w->ended = ended;
    w->evicted = evicted;
    for (unsigned i = 0; i < STEPS; i++)
        take_step(w);
    remount(w, true);
    for (unsigned i = 0; i < NODES; i++)
        node_clear(&model.nodes[i]);
    for (unsigned i = 0; i < CALLS; i++)
        buf_release(&model.slots[i].data);
    world_free(w);
}

static void each_result_is_that_of_the_model(void **state)
{
    const char *seeds = getenv("SEEDS");
    for (uint64_t seed = 0; seed < (seeds ? strtoull(seeds, NULL, 10) : SEEDS); seed++)
        run_seed(seed);
    for (unsigned op = VOLUME_LOOKUP; op <= VOLUME_SYNC; op++)
        assert_true(model.n_succeeded[op] || op == VOLUME_SEEK_DATA || op == VOLUME_SEEK_HOLE);
    assert_true(model.n_refused);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_result_is_that_of_the_model)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
