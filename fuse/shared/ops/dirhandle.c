#include "fuse/shared/ops/dirhandle.h"

#include <stdio.h>

#include "fuse/core/call/fh.h"
#include "fuse/shared/open/state.h"
#include "kv/mode.h"

#define REQUESTS_MAX 64u          /* at once */
#define ROOT_ROUND_ENTRIES 65536u /* about what one round over all shards may hold */
#define ROOT_PAGE_MIN 16u
#define ROUNDS_BYTES_MAX (16u << 20)
#define PATH_LOST "the directory was renamed or removed on another mount"

/* Only a fresh part is listed together with others of its group. */
enum part_state { PART_FRESH, PART_MORE, PART_DONE };
struct dir_part {
    enum part_state state;
    uint32_t requested_with; /* the part that leads the request in flight for this one, plus 1; 0: none */
    bool answered;           /* in this round; the following fields describe the answer */
    bool more;
    bool has_names;
    size_t last_at; /* its last name, in `names` */
};

struct part_call {
    struct call call; /* a background call */
    struct dirhandle *d;
    uint32_t part;
    bool all;       /* the request includes other shards of the same group */
    bool by_number; /* the request names the directory by its number */
    unsigned generation;
};

static bool is_root(const struct dirhandle *d) { return inode_is_top(d->node); }

struct dirhandle *dirhandle_new(struct mount *m, struct inode *n)
{
    struct dirhandle *d = mem_zalloc(sizeof *d);
    d->m = m;
    m->shared->open_dirs++;
    d->fh = fh_new(FH_DIR, d);
    d->node = inode_ref(n);
    d->after_offset = DIR_OFFSET_START;
    d->n_parts = is_root(d) ? m->nshards : 1;
    d->parts = mem_zalloc(d->n_parts * sizeof *d->parts);
    return d;
}

struct dirhandle *dirhandle_of(const struct fuse_file_info *fi) { return fh_object(fi->fh); }

static bool part_is_due(const struct dir_part *p)
{
    return p->state != PART_DONE && !p->answered && !p->requested_with;
}

static void round_clear(struct dirhandle *d)
{
    d->generation++;
    d->n = d->next = 0;
    buf_clear(&d->names);
    for (uint32_t i = 0; i < d->n_parts; i++)
        d->parts[i] = (struct dir_part){.state = d->parts[i].state};
}

static void collect(struct dirhandle *d)
{
    if (!d->released || d->in_flight || d->waiter)
        return;
    d->m->shared->open_dirs--;
    charge_release(&d->charge);
    inode_unref(&d->m->inodes, d->node);
    mem_free(d->parts);
    buf_release(&d->after);
    buf_release(&d->names);
    mem_free(d->entries);
    fh_free(d->fh);
    mem_free(d);
}

void dirhandle_released(struct dirhandle *d)
{
    d->released = true;
    collect(d);
}

static const char *name_at(const struct dirhandle *d, size_t at) { return (const char *)d->names.data + at; }

const char *dirhandle_name(const struct dirhandle *d, unsigned i) { return name_at(d, d->entries[i].name_at); }

uint32_t dirhandle_offset(struct dirhandle *d, unsigned i)
{
    if (!d->entries[i].offset)
        d->entries[i].offset = dir_offsets_add(&d->m->dir_offsets, d->node->ino, dirhandle_name(d, i));
    return d->entries[i].offset;
}

/* A stream that is read in order finds its offsets here, even if the mount has forgotten them. The search begins where
 * the last one ended. */
static bool seek_in_round(struct dirhandle *d, uint64_t offset)
{
    if (offset == d->after_offset) {
        d->next = 0;
        return true;
    }
    for (unsigned tried = 0; tried < d->n; tried++) {
        unsigned i = (d->next + tried) % d->n;
        if (d->entries[i].offset == offset) {
            d->next = i + 1;
            return true;
        }
    }
    return false;
}

void dirhandle_seek(struct dirhandle *d, uint64_t offset)
{
    charge_release(&d->charge);
    if (offset && seek_in_round(d, MAX(offset, DIR_OFFSET_START)))
        return;
    buf_clear(&d->after);
    bool known = offset > DIR_OFFSET_START && dir_offsets_find(&d->m->dir_offsets, d->node->ino, offset, &d->after);
    d->after_offset = known ? offset : DIR_OFFSET_START;
    d->complete = false;
    memset(d->parts, 0, d->n_parts * sizeof *d->parts);
    round_clear(d);
}

static void begin_after(struct dirhandle *d, unsigned i)
{
    d->after_offset = dirhandle_offset(d, i);
    buf_set(&d->after, bytes_str(dirhandle_name(d, i)));
}

/* Keeps only `n` entries from `next` on, in memory of their size. */
static void keep_entries(struct dirhandle *d, unsigned n)
{
    struct dir_entry *entries = mem_alloc(n * sizeof *entries);
    struct buf names = {0};
    for (unsigned i = 0; i < n; i++) {
        entries[i] = d->entries[d->next + i];
        entries[i].name_at = names.len;
        buf_put(&names, bytes_str(dirhandle_name(d, d->next + i)));
        buf_put_u8(&names, 0);
    }
    mem_free(d->entries);
    d->entries = entries;
    d->n = d->cap = n;
    d->next = 0;
    buf_release(&d->names);
    buf_put(&d->names, buf_bytes(&names));
    buf_release(&names);
}

/* Keeps only the entries of the last reply (those with an offset), because the kernel may continue after any of
 * them. */
static void round_shrink(struct dirhandle *d)
{
    unsigned end = d->next;
    while (end < d->n && d->entries[end].offset)
        end++;
    if (end < d->n) {
        d->complete = false;
        memset(d->parts, 0, d->n_parts * sizeof *d->parts);
    }
    if (d->next)
        begin_after(d, d->next - 1);
    keep_entries(d, end - d->next);
}

void dirhandle_rest(struct dirhandle *d)
{
    struct budget *rounds = &d->m->shared->dir_rounds;
    budget_charge(rounds, &d->charge, d, d->cap * sizeof *d->entries + d->names.cap);
    for (struct dirhandle *old; (old = budget_evict(rounds, ROUNDS_BYTES_MAX));)
        round_shrink(old);
}

static void add(struct dirhandle *d, const struct kv_dirent *e)
{
    ARRAY_RESERVE_ONE(d->entries, d->n, d->cap);
    d->entries[d->n++] =
        (struct dir_entry){.name_at = d->names.len, .ino = e->attr.ino, .type = mode_shown(&e->attr) & S_IFMT};
    buf_put(&d->names, e->name);
    buf_put_u8(&d->names, 0);
}

/* A group continues only the leading shard after `after`, and lists the others from their beginning. If such a page has
 * no new name, its shard gets a request of its own. PROTOCOL: the page is malformed. */
MUST_USE static enum rgkv_err add_page(struct dirhandle *d, struct dir_part *p, struct bytes names, bool more)
{
    struct reader page = reader_of(names);
    struct kv_dirent e;
    unsigned before = d->n;
    while (kv_dirent_next(&page, &e))
        if (bytes_cmp(e.name, buf_bytes(&d->after)) > 0)
            add(d, &e);
    p->has_names = d->n > before;
    p->last_at = p->has_names ? d->entries[d->n - 1].name_at : 0;
    p->more = more;
    p->answered = p->has_names || !more;
    if (!p->answered)
        p->state = PART_MORE;
    return page.ok ? RGKV_OK : RGKV_PROTOCOL;
}

/* Adds a group's reply for several shards. */
MUST_USE static enum rgkv_err add_parts(struct dirhandle *d, uint32_t leader, struct bytes parts)
{
    struct reader all = reader_of(parts);
    struct kv_part p;
    enum rgkv_err err = RGKV_OK;
    while (!err && kv_part_next(&all, &p))
        if (p.shard < d->n_parts && d->parts[p.shard].requested_with == leader + 1 && !d->parts[p.shard].answered)
            err = add_page(d, &d->parts[p.shard], p.names, p.more);
    return err || all.ok ? err : RGKV_PROTOCOL;
}

/* Shards that the group no longer serves, or that did not fit into the reply, are requested again. */
static void request_over(struct dirhandle *d, uint32_t leader)
{
    for (uint32_t i = leader; i < d->n_parts; i++) {
        struct dir_part *p = &d->parts[i];
        if (p->requested_with != leader + 1)
            continue;
        p->requested_with = 0;
        if (!p->answered)
            d->next_part = MIN(d->next_part, i);
    }
}

static void wake_waiter(struct dirhandle *d, enum rgkv_err err, const char *why)
{
    struct call *c = d->waiter;
    d->waiter = NULL;
    c->cancel = NULL;
    d->then(c, err, why);
    collect(d);
}

static void request_parts(struct dirhandle *d);

static void part_failed(struct dirhandle *d, enum rgkv_err err, const char *why)
{
    if (d->failed)
        return;
    d->failed = err;
    snprintf(d->why, sizeof d->why, "%s", why);
}

/* Programs take ENOENT from a listing for its end. That is right only for a directory that is surely removed; one with
 * a path may have been renamed. */
static enum rgkv_err listing_error(const struct part_call *c, enum rgkv_err err)
{
    return !c->by_number && (err == RGKV_NOT_FOUND || err == RGKV_NOT_DIR) ? RGKV_STALE : err;
}

static void take_reply(struct dirhandle *d, const struct part_call *c, const struct client_effect *e)
{
    if (e->err) {
        enum rgkv_err err = listing_error(c, e->err);
        part_failed(d, err, err == e->err ? e->why : PATH_LOST);
        return;
    }
    enum rgkv_err err = c->all ? add_parts(d, c->part, e->reply->data)
                               : add_page(d, &d->parts[c->part], e->reply->data, e->reply->more);
    if (err || !d->parts[c->part].answered)
        part_failed(d, RGKV_PROTOCOL, "the list of names from the cluster is malformed");
}

static void page_done(struct call *call, const struct client_effect *e)
{
    struct part_call *c = (struct part_call *)call;
    struct dirhandle *d = c->d;
    d->in_flight--;
    if (c->generation == d->generation) {
        take_reply(d, c, e);
        request_over(d, c->part);
    }
    call_end(call);
    request_parts(d);
}

static unsigned page_entries(const struct dirhandle *d)
{
    return is_root(d) ? MAX(ROOT_ROUND_ENTRIES / d->n_parts, ROOT_PAGE_MIN) : LIST_ENTRIES_MAX;
}

/* Adds to the request the other fresh parts that the view places in the same group. False: the request is for one
 * part. */
static bool request_for_group(struct dirhandle *d, uint32_t part)
{
    const struct ctrl_view *v = is_root(d) ? client_view(net_client_engine(d->m->client)) : NULL;
    if (!v || v->nshards != d->n_parts || d->parts[part].state != PART_FRESH)
        return false;
    for (uint32_t i = part; i < d->n_parts; i++) {
        struct dir_part *p = &d->parts[i];
        if (p->state == PART_FRESH && part_is_due(p) && v->shards[i].holder == v->shards[part].holder)
            p->requested_with = part + 1;
    }
    return true;
}

static void request_part(struct dirhandle *d, uint32_t part)
{
    struct part_call *c = call_begin(d->m, NULL, "readdir", sizeof *c);
    struct key k;
    c->d = d;
    c->part = part;
    c->all = request_for_group(d, part);
    c->generation = d->generation;
    d->parts[part].requested_with = part + 1;
    call_node(&c->call, d->node);
    c->by_number = d->node->numbered;
    struct kv_request q = {.op = KV_LIST,
                           .flags = c->all ? KV_ALL_SHARDS : 0,
                           .shard = part,
                           .list.names_max = page_entries(d)};
    enum rgkv_err err = tree_key(d->node, &k);
    ASSERT(!err); /* dirhandle_more: without a path the key would be the root's */
    q.key = key_bytes_of(&k);
    q.list_after = buf_bytes(&d->after);
    d->in_flight++;
    call_ask(&c->call, &q, page_done);
}

static int by_name(const void *a, const void *b, void *d)
{
    return strcmp(name_at(d, ((const struct dir_entry *)a)->name_at),
                  name_at(d, ((const struct dir_entry *)b)->name_at));
}

/* The name up to which every part is listed; NULL: all are listed to their ends. */
static const char *round_limit(const struct dirhandle *d)
{
    const char *limit = NULL;
    ARRAY_FOR_EACH(const struct dir_part, p, d->parts, d->n_parts)
        if (p->more && (!limit || strcmp(name_at(d, p->last_at), limit) < 0))
            limit = name_at(d, p->last_at);
    return limit;
}

/* Names beyond the limit are dropped, and the next round lists them again. */
static void round_end(struct dirhandle *d)
{
    if (d->failed) {
        round_clear(d);
        return;
    }
    const char *limit = round_limit(d);
    if (d->n && d->n_parts > 1)
        qsort_r(d->entries, d->n, sizeof *d->entries, by_name, d);
    while (limit && d->n && strcmp(dirhandle_name(d, d->n - 1), limit) > 0)
        d->n--;
    ARRAY_FOR_EACH(struct dir_part, p, d->parts, d->n_parts)
        p->state =
            p->more || (limit && p->has_names && strcmp(name_at(d, p->last_at), limit) > 0) ? PART_MORE : PART_DONE;
    d->complete = !limit;
}

/* Keeps requests in flight until the round is over, then wakes the waiter. After a failure it sends no new ones. */
static void request_parts(struct dirhandle *d)
{
    for (; d->waiter && !d->failed && d->next_part < d->n_parts && d->in_flight < REQUESTS_MAX; d->next_part++)
        if (part_is_due(&d->parts[d->next_part]))
            request_part(d, d->next_part);
    if (d->in_flight)
        return;
    if (!d->waiter) {
        collect(d);
        return;
    }
    round_end(d);
    wake_waiter(d, d->failed, d->why);
}

/* The caller was interrupted. The replies to requests in flight will be dropped. */
static void more_cancelled(struct call *c)
{
    struct dirhandle *d = ((struct dir_call *)c)->d;
    round_clear(d);
    wake_waiter(d, RGKV_CANCELLED, rgkv_err_sentence(RGKV_CANCELLED));
}

void dirhandle_more(struct dirhandle *d, struct dir_call *c, call_then *then)
{
    struct key k;
    enum rgkv_err err = tree_key(d->node, &k);
    if (err) {
        then(&c->call, err, err == RGKV_STALE ? PATH_LOST : "");
        return;
    }
    if (d->n)
        begin_after(d, d->n - 1);
    round_clear(d);
    d->failed = RGKV_OK;
    d->next_part = 0;
    d->waiter = &c->call;
    d->then = then;
    c->call.cancel = more_cancelled;
    request_parts(d);
}
