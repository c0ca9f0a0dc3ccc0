/* The facts of a read come from a second walk along its key, over rows that the read has just used. So they describe
 * the current state whatever the read returned, and no read operation needs rules of its own. Only a listing hands its
 * children over, because a scan does not leave their rows in memory. */
#include "kv/read_facts.h"

#include "kv/cache/recorder.h"
#include "kv/root.h"
#include "kv/txn/reserve.h"

struct fact_walk {
    struct op *op;
    struct buf *out;
    bool inside;   /* The request may see the inode at `dentry`. */
    bool spoiled;  /* The walk has met something that an open rename has locked. */
    bool has_page; /* A listing's facts say which range of names they cover. */
    struct bytes dentry;
    struct meta meta; /* Of `dentry`. Its inode number is 0 at the root. */
    uint8_t room[KEY_BYTES_MAX];
};

static void visit_inode(struct fact_walk *w)
{
    w->inside |= w->meta.attr.ino == w->op->q->within;
    w->spoiled |= intent_locks(w->op->k, w->op->q->shard, w->dentry);
    const struct kv_attr attr = kv_attr_for(w->op->q, w->meta.attr);
    if (w->inside)
        attr_fact_put(w->out, &attr);
}

static bool visit_number(struct fact_walk *w, uint64_t ino)
{
    w->dentry = dentry_of_ino(w->op, ino, w->room);
    w->inside = confine_allows(w->op, w->dentry);
    if (!op_find(w->op, w->dentry, &w->meta))
        return false;
    visit_inode(w);
    return true;
}

/* Only this shard would report the creation of the name. A redirect is no absence. */
static bool owns_absent_root_name(struct op *o, struct bytes name)
{
    return kv_key_shard(name, o->k->nshards) == o->q->shard && redirect_shard(o, name) == o->q->shard;
}

/* False: the name cannot exist here. */
static bool dentry_descend(struct fact_walk *w, struct bytes name)
{
    if (w->meta.attr.type != KV_DIR || name.len > KEY_COMPONENT_BYTES_MAX)
        return false;
    size_t len = w->meta.attr.ino ? dir_prefix(&w->meta, w->dentry, w->room).len : 0;
    if (len + 1 + name.len > KEY_BYTES_MAX && len)
        return false;
    if (len)
        w->room[len++] = '/';
    memcpy(w->room + len, name.data, name.len);
    w->dentry = bytes_of(w->room, len + name.len);
    return true;
}

static bool visit_name(struct fact_walk *w, struct bytes name)
{
    uint64_t dir = w->meta.attr.ino;
    if (!dentry_descend(w, name))
        return false;
    bool found = op_find(w->op, w->dentry, &w->meta);
    if (w->inside && (found || dir || owns_absent_root_name(w->op, name)))
        name_fact_put(w->out, dir, name, found ? w->meta.attr.ino : 0);
    if (!found || !link_follow(w->op, w->room, &w->dentry, &w->meta))
        return false;
    visit_inode(w);
    return true;
}

/* True: the walk has reached the key's inode. */
static bool visit_key(struct fact_walk *w, struct bytes key)
{
    uint64_t ino;
    struct bytes path = key;
    bool reached = !key_number(key, &ino, &path) || visit_number(w, ino);
    while (reached && path.len) {
        struct bytes name = key_top(path);
        path = bytes_from(path, MIN(name.len + 1, path.len));
        reached = visit_name(w, name);
    }
    return reached;
}

/* ---- listings ---- */

static bool has_locked_child(const struct kv *k, uint32_t shard, struct bytes prefix)
{
    for (unsigned n = 0; n < k->n_intents; n++) {
        const struct kv_intent *i = &k->intents[n].head;
        if (i->shard == shard && !i->releases && bytes_eq(key_parent(i->key), prefix))
            return true;
    }
    return false;
}

static void visit_children(struct fact_walk *w, bool more)
{
    struct fact f, end = {.kind = more ? FACT_PAGE : FACT_LAST_PAGE, .key = w->meta.attr.ino};
    w->spoiled |= has_locked_child(w->op->k, w->op->q->shard, dir_prefix(&w->meta, w->dentry, w->room));
    for (struct reader r = reader_of(buf_bytes(&w->op->k->recorder->children)); r.ok && r.rest.len;) {
        fact_read(&r, &f);
        if (f.kind == FACT_NAME) {
            f.key = end.key;
            end.name = f.name;
        }
        fact_put(w->out, &f);
    }
    if (w->has_page && (!more || end.name.len))
        fact_put(w->out, &end);
}

/* Turns the children of a listing of the root into facts. Each name there has a lease of its own, so no page is needed.
 * Names that begin with KEY_LIST_FILE get no facts, because the node hides or renames them. */
static void visit_root_children(struct kv *k)
{
    bool is_leasable = false, is_shown = false;
    struct fact f;
    for (struct reader r = reader_of(buf_bytes(&k->recorder->children)); r.ok && r.rest.len;) {
        fact_read(&r, &f);
        if (f.kind == FACT_SHARD) {
            is_leasable = !txn_blocks_leases(k, (uint32_t)f.key) && !has_locked_child(k, (uint32_t)f.key, BYTES_EMPTY);
            is_shown = true;
        } else if (f.kind == FACT_NAME) {
            is_shown = !bytes_starts(f.name, bytes_str(KEY_LIST_FILE));
            f.key = lease_key_of_root_name(f.name);
        }
        if (is_leasable && is_shown)
            fact_put(&k->recorder->read, &f);
    }
}

/* ---- the read ---- */

static bool is_name(struct bytes name) { return kv_key_check(name) == RGKV_OK && !memchr(name.data, '/', name.len); }

/* Appends the facts of a read. Appends nothing and returns false if some of them might be wrong. */
static bool facts_collect(struct op *o, enum rgkv_err err, const struct kv_reply *r, bool has_page)
{
    const struct kv_request *q = o->q;
    struct fact_walk w;
    w.op = o;
    w.out = &o->k->recorder->read;
    w.inside = !q->within;
    w.spoiled = false;
    w.has_page = has_page;
    size_t before = w.out->len;
    w.meta.attr = (struct kv_attr){.type = KV_DIR};
    bool reached = visit_key(&w, q->key);
    if (q->flags & KV_IF_INO && !(q->flags & KV_HERE) && (!reached || w.meta.attr.ino != q->ino))
        visit_number(&w, q->ino);
    if (q->op == KV_LIST && !err && reached && !(q->flags & KV_PATH_LOOKUP))
        visit_children(&w, r->more);
    if (q->flags & KV_PATH_LOOKUP && !err && reached && is_name(q->list_after))
        visit_name(&w, q->list_after);
    bool is_valid = !w.spoiled && !o->rows->err;
    w.out->len = is_valid ? w.out->len : before;
    return is_valid;
}

/* Runs a read, and records the children that it lists if `notes_children`. */
static enum rgkv_err read_noting(struct op *o, bool notes_children, struct buf *out, struct kv_reply *r)
{
    struct recorder *recorder = o->k->recorder;
    buf_clear(&recorder->children);
    recorder->notes_children = notes_children;
    recorder->values_left = o->q->batch_files;
    recorder->takes_tiny_values = !o->q->key.len;
    recorder->value_bytes_left = READ_BATCH_BYTES_MAX;
    enum rgkv_err err = read_execute(o, out, r);
    recorder->notes_children = false;
    return err;
}

/* Appends the batch of a KV_GET or a KV_STAT, which is the facts of a listing of the key's directory. An unreadable row
 * there drops only the batch, because the program has not asked for that file. */
static void batch_collect(const struct op *read)
{
    const struct kv_request *q = read->q;
    const bool has_values = q->op == KV_GET;
    const struct kv_request list = {.op = KV_LIST,
                                    .client = q->client,
                                    .shard = q->shard,
                                    .large = q->large,
                                    .acls = q->acls,
                                    .follows = q->follows,
                                    .key = key_parent(q->key),
                                    .list_after = has_values ? q->list_after : BYTES_EMPTY,
                                    .within = q->within,
                                    .batch_files = has_values ? q->batch_files : 0,
                                    .list.names_max = q->batch_files};
    struct op o = {.k = read->k, .rows = read->rows, .q = &list};
    struct buf page = {0};
    struct kv_reply reply = {0};
    op_lookup(&o);
    if (!read_noting(&o, true, &page, &reply) && (has_values || !reply.more))
        facts_collect(&o, RGKV_OK, &reply, !has_values);
    kv_take_read_error(o.k);
    buf_release(&page);
}

enum rgkv_err read_with_facts(struct op *o, struct buf *out, struct kv_reply *r)
{
    const struct kv_request *q = o->q;
    bool wanted = q->lease.len && q->key.len && q->op != KV_TIME && !txn_blocks_leases(o->k, q->shard);
    bool of_root = q->lease.len && !q->key.len && q->op == KV_LIST && !q->within;
    bool notes_children = (wanted || of_root) && !(q->flags & KV_PATH_LOOKUP);
    enum rgkv_err err = op_redirect_if_moved(o, read_noting(o, notes_children, out, r));
    if (of_root && !err && !o->rows->err)
        visit_root_children(o->k);
    bool has_facts = wanted && err != RGKV_ELSEWHERE && err != RGKV_INVALID && facts_collect(o, err, r, true);
    bool may_have_batch = q->op == KV_STAT ? !err || err == RGKV_NOT_FOUND : !err && q->op == KV_GET;
    if (has_facts && may_have_batch && q->batch_files)
        batch_collect(o);
    return err;
}
