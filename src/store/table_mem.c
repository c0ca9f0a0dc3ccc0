/* A persistent treap: nodes are counted and, once shared, never changed; a change copies the path from the root down to
 * it. A snapshot, a flush and an iterator are one more reference to a root. While nobody else holds a reference to a
 * node it is changed in place, so without snapshots a change copies nothing.
 *
 * The heap order comes from a hash of the key: the shape depends only on what is in it, so two tables with equal rows are
 * equal trees, and a run with the same seed is the same run. */
#include "store/table_mem.h"

#define SKIPS_PRETENDED 200u

struct row { /* key, then value; shared by all copies of a node */
    uint32_t refs;
    uint32_t key_len;
    size_t value_len;
    uint8_t data[];
};

struct node {
    uint32_t refs;
    uint64_t priority;
    struct row *row;
    struct node *lower, *higher;
    uint64_t tree_bytes; /* Cache of bytes_below(), or 0. node_own() clears the cache before the subtree changes. */
};

struct table_snapshot {
    struct node *root;
};

struct table_mem {
    struct table table;
    struct node *root, *flushed;
    uint64_t bytes, flushed_bytes;
    bool refuse, hold;
    bool has_garbage; /* From a range deletion to the next flush, so that the simulator sees such trims. */
    unsigned cold, asked_now; /* every so many of these has to wait; 0: none */
    table_mem_read_hook *before_read;
    enum rgkv_err read_err; /* Of the last failed read, until it is taken. */
};

struct table_iter {
    struct table_skips skips;
    struct node *root;
    const struct node **path; /* whose left parts are done and which are still to come, the next one last */
    size_t n, cap;
    const struct node *at;
    struct buf to;
    struct table_mem *table;
    bool may_wait;
    enum rgkv_err err;        /* PENDING: it may not wait, and would have to. */
};

static struct row *row_new(struct bytes key, struct bytes value)
{
    struct row *r = mem_alloc(sizeof(*r) + key.len + value.len);
    *r = (struct row){.refs = 1, .key_len = (uint32_t)key.len, .value_len = value.len};
    if (key.len)
        memcpy(r->data, key.data, key.len);
    if (value.len)
        memcpy(r->data + key.len, value.data, value.len);
    return r;
}

static void row_unref(struct row *r)
{
    if (--r->refs == 0)
        mem_free(r);
}

static struct bytes row_key(const struct row *r) { return bytes_of(r->data, r->key_len); }
static struct bytes row_value(const struct row *r) { return bytes_of(r->data + r->key_len, r->value_len); }
static uint64_t row_bytes(const struct row *r) { return r->key_len + r->value_len; }

static struct node *node_ref(struct node *n)
{
    if (n)
        n->refs++;
    return n;
}

static void node_unref(struct node *n)
{
    if (!n || --n->refs)
        return;
    node_unref(n->lower);
    node_unref(n->higher);
    row_unref(n->row);
    mem_free(n);
}

/* Takes the caller's reference to n, gives one to a node that nobody else sees. */
static struct node *node_own(struct node *n)
{
    if (n->refs == 1) {
        n->tree_bytes = 0;
        return n;
    }
    struct node *copy = mem_alloc(sizeof(*copy));
    *copy = (struct node){.refs = 1, .priority = n->priority, .row = n->row,
                          .lower = node_ref(n->lower), .higher = node_ref(n->higher)};
    copy->row->refs++;
    n->refs--;
    return copy;
}

/* The treap's functions take the references that they are given, and give those that they return. */
#define TREAP_NODE struct node
#define TREAP_KEY struct bytes
#define TREAP_COMPARE(key, n) bytes_cmp(key, row_key((n)->row))
#define TREAP_UNSHARE node_own
#include "base/treap.h"

/* Equal keys have equal priorities, so the descent ends at the key's node if there is one. */
static void put(struct table_mem *t, struct row *row)
{
    struct bytes key = row_key(row);
    uint64_t priority = hash64(key);
    struct node **link = treap_descend(&t->root, key, priority), *n = *link;
    if (n && n->priority == priority) {
        t->bytes -= row_bytes(n->row);
        row_unref(n->row);
        n->row = row;
    } else {
        n = mem_alloc(sizeof(*n));
        *n = (struct node){.refs = 1, .priority = priority, .row = row};
        treap_insert(link, n, key);
    }
    t->bytes += row_bytes(row);
}

static uint64_t bytes_below(struct node *n)
{
    if (n && !n->tree_bytes)
        n->tree_bytes = row_bytes(n->row) + bytes_below(n->lower) + bytes_below(n->higher);
    return n ? n->tree_bytes : 0;
}

static void discard(struct table_mem *t, struct node *tree)
{
    t->bytes -= bytes_below(tree);
    node_unref(tree);
}

static void cut_range(struct table_mem *t, struct bytes from, struct bytes to)
{
    struct node *lower, *middle, *higher;
    if (bytes_cmp(from, to) >= 0)
        return;
    treap_split(t->root, from, &lower, &higher);
    treap_split(higher, to, &middle, &higher);
    discard(t, middle);
    t->root = treap_join(lower, higher);
}

static void change(struct table_mem *t, const struct table_change *c)
{
    switch (c->kind) {
    case TABLE_PUT:
        put(t, row_new(c->key, c->value));
        break;
    case TABLE_DELETE:
        if (treap_find(t->root, c->key))
            discard(t, treap_remove(&t->root, c->key));
        break;
    case TABLE_DELETE_RANGE:
        cut_range(t, c->key, c->end);
        break;
    }
}

static struct table_mem *of(struct table *t) { return (struct table_mem *)t; }

static void mem_table_free(struct table *t)
{
    node_unref(of(t)->root);
    node_unref(of(t)->flushed);
    mem_free(t);
}

static bool is_cold(struct table_mem *t) { return t->cold && ++t->asked_now % t->cold == 0; }

static enum rgkv_err read_error(struct table_mem *t, struct bytes key, bool may_wait)
{
    enum rgkv_err err = t->before_read ? t->before_read(&t->table, key, may_wait) : RGKV_OK;
    if (err && err != RGKV_PENDING)
        t->read_err = err;
    return err;
}

static enum rgkv_err mem_take_read_error(struct table *t, struct buf *why)
{
    enum rgkv_err err = of(t)->read_err;
    of(t)->read_err = RGKV_OK;
    if (err)
        buf_printf(why, "%s", rgkv_err_sentence(err));
    return err;
}

static enum rgkv_err row_get(struct node *root, struct bytes key, struct buf *out)
{
    const struct node *n = treap_find(root, key);
    if (!n)
        return RGKV_NOT_FOUND;
    buf_put(out, row_value(n->row));
    return RGKV_OK;
}

static enum rgkv_err mem_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    enum rgkv_err err = read_error(of(t), key, true);
    return err ? err : row_get(s ? s->root : of(t)->root, key, out);
}

static enum rgkv_err mem_write(struct table *t, const struct table_change *changes, size_t n)
{
    if (of(t)->refuse)
        return RGKV_NO_SPACE;
    if (of(t)->hold)
        return RGKV_PENDING;
    for (size_t i = 0; i < n; i++) {
        change(of(t), &changes[i]);
        of(t)->has_garbage |= changes[i].kind == TABLE_DELETE_RANGE;
    }
    return RGKV_OK;
}

static struct table_snapshot *mem_snapshot(struct table *t)
{
    struct table_snapshot *s = mem_alloc(sizeof(*s));
    s->root = node_ref(of(t)->root);
    return s;
}

static void mem_snapshot_free(struct table *t, struct table_snapshot *s)
{
    if (!s)
        return;
    node_unref(s->root);
    mem_free(s);
}

static void iter_push(struct table_iter *i, const struct node *n)
{
    ARRAY_RESERVE_ONE(i->path, i->n, i->cap);
    i->path[i->n++] = n;
}

static void iter_push_left(struct table_iter *i, const struct node *n)
{
    for (; n; n = n->lower)
        iter_push(i, n);
}

static void mem_iter_seek(struct table_iter *i, struct bytes from)
{
    i->n = 0;
    i->at = NULL;
    for (const struct node *n = i->root; n;) {
        if (bytes_cmp(row_key(n->row), from) < 0) {
            n = n->higher;
        } else {
            iter_push(i, n);
            n = n->lower;
        }
    }
}

static struct table_iter *mem_iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to)
{
    struct table_iter *i = mem_zalloc(sizeof(*i));
    i->root = node_ref(s ? s->root : of(t)->root);
    i->table = of(t);
    i->may_wait = true;
    buf_put(&i->to, to);
    mem_iter_seek(i, from);
    return i;
}

static bool mem_iter_next(struct table_iter *i)
{
    if (i->at)
        iter_push_left(i, i->at->higher);
    i->at = i->n ? i->path[--i->n] : NULL;
    bool ended = !i->at || (i->to.len && bytes_cmp(row_key(i->at->row), buf_bytes(&i->to)) >= 0);
    if (!i->err && !i->may_wait && is_cold(i->table))
        i->err = RGKV_PENDING;
    if (!i->err && !ended)
        i->err = read_error(i->table, row_key(i->at->row), i->may_wait);
    if (i->err || ended) {
        i->at = NULL;
        i->n = 0;
    }
    /* This table keeps no deletions. It reports some, so that the simulator's listings make gaps (rows/gaps.h). */
    i->skips.count = !i->at || i->at->row->value_len % 2 ? SKIPS_PRETENDED : 0;
    return i->at != NULL;
}

static struct bytes mem_iter_key(const struct table_iter *i) { return row_key(i->at->row); }
static struct bytes mem_iter_value(const struct table_iter *i) { return row_value(i->at->row); }
static enum rgkv_err mem_iter_error(const struct table_iter *i) { return i->err; }

static void mem_iter_free(struct table_iter *i)
{
    if (!i)
        return;
    node_unref(i->root);
    buf_release(&i->to);
    mem_free(i->path);
    mem_free(i);
}

static enum rgkv_err mem_get_now(struct table *t, struct bytes key, struct buf *out)
{
    enum rgkv_err err = is_cold(of(t)) ? RGKV_PENDING : read_error(of(t), key, false);
    return err ? err : row_get(of(t)->root, key, out);
}

static struct table_iter *mem_iter_now(struct table *t, struct bytes from, struct bytes to)
{
    struct table_iter *i = mem_iter(t, NULL, from, to);
    i->may_wait = false;
    return i;
}

/* An empty key is no bound. */
static uint64_t bytes_between(struct node *n, struct bytes from, struct bytes to)
{
    if (!n || (!from.len && !to.len))
        return bytes_below(n);
    if (from.len && bytes_cmp(row_key(n->row), from) < 0)
        return bytes_between(n->higher, from, to);
    if (to.len && bytes_cmp(row_key(n->row), to) >= 0)
        return bytes_between(n->lower, from, to);
    return row_bytes(n->row) + bytes_between(n->lower, from, BYTES_EMPTY) + bytes_between(n->higher, BYTES_EMPTY, to);
}

static uint64_t mem_range_bytes(struct table *t, struct bytes from, struct bytes to)
{
    return from.len || to.len ? bytes_between(of(t)->root, from, to) : of(t)->bytes;
}

static bool mem_has_garbage(struct table *t) { return of(t)->has_garbage; }

static const struct table_ops mem_ops = {
    .free = mem_table_free,
    .get = mem_get,
    .write = mem_write,
    .snapshot = mem_snapshot,
    .snapshot_free = mem_snapshot_free,
    .iter = mem_iter,
    .iter_next = mem_iter_next,
    .iter_seek = mem_iter_seek,
    .iter_key = mem_iter_key,
    .iter_value = mem_iter_value,
    .iter_error = mem_iter_error,
    .iter_free = mem_iter_free,
    .get_now = mem_get_now,
    .iter_now = mem_iter_now,
    .range_bytes = mem_range_bytes,
    .has_garbage = mem_has_garbage,
    .take_read_error = mem_take_read_error,
};

struct table *table_mem_new(void)
{
    struct table_mem *t = mem_zalloc(sizeof(*t));
    t->table.ops = &mem_ops;
    return &t->table;
}

struct table *table_mem_copy(const struct table *t)
{
    const struct table_mem *from = (const struct table_mem *)t;
    struct table *copy = table_mem_new();
    struct table_mem *m = of(copy);
    m->root = node_ref(from->flushed);
    m->flushed = node_ref(from->flushed);
    m->bytes = m->flushed_bytes = from->flushed_bytes;
    return copy;
}

void table_mem_flush(struct table *t)
{
    of(t)->has_garbage = false;
    struct table_mem *m = of(t);
    node_unref(m->flushed);
    m->flushed = node_ref(m->root);
    m->flushed_bytes = m->bytes;
}

void table_mem_crash(struct table *t)
{
    struct table_mem *m = of(t);
    node_unref(m->root);
    m->root = node_ref(m->flushed);
    m->bytes = m->flushed_bytes;
    m->read_err = RGKV_OK;
}

void table_mem_refuse(struct table *t, bool refuse) { of(t)->refuse = refuse; }
void table_mem_hold(struct table *t, bool hold) { of(t)->hold = hold; }
void table_mem_cold(struct table *t, unsigned every) { of(t)->cold = every; }
void table_mem_before_read(struct table *t, table_mem_read_hook *hook) { of(t)->before_read = hook; }
