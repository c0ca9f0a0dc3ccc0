/* Reads from the store. All address their file by its number, so no queued rename can mislead them. */
#include <utlist.h>

#include "client/volume/allocation.h"
#include "client/volume/calls.h"
#include "rows/rows.h"

#define BLOCK_BYTES_MAX (512u << 10)
#define LOOKUP_PAGE_NAMES 256u
#define NAMES_PER_HIT 4u
#define HOLE_MAP_LOADS_MAX 8u /* For one file, from one stat(2) to the next. */

enum load_kind {
    LOAD_ATTRS,
    LOAD_TARGET,
    LOAD_XATTR_NAMES,
    LOAD_XATTR,
    LOAD_PAGE,
    LOAD_BLOCK,
    LOAD_HOLE_MAP,
    LOAD_ANSWER,
    LOAD_FILE,   /* The attributes of `request.ino`, which is not in memory. The load's file is the root. */
    LOAD_PARENT, /* The attributes of the parent of a directory. */
};

struct load {
    uint64_t id;
    enum load_kind kind;
    struct file *file;
    uint64_t stored; /* The reply has at least the changes up to this serial. */
    struct kv_request request;
    struct block *block;
    size_t name_len; /* A page's first name, or that of an attribute. */
    uint8_t name[KEY_COMPONENT_BYTES_MAX], after[KEY_COMPONENT_BYTES_MAX], key[KEY_NUMBER_BYTES];
    struct load *prev, *next;
};

static struct bytes load_name(const struct load *l) { return bytes_of(l->name, l->name_len); }
static bool finds_file(const struct load *l) { return l->kind == LOAD_FILE || l->kind == LOAD_PARENT; }

/* The last possible name before `name`, because a listing begins after a name. */
static struct bytes name_before(struct bytes name, uint8_t to[static KEY_COMPONENT_BYTES_MAX])
{
    if (!name.len)
        return BYTES_EMPTY;
    memset(to, UINT8_MAX, KEY_COMPONENT_BYTES_MAX);
    memcpy(to, name.data, name.len);
    to[name.len - 1]--;
    return bytes_of(to, KEY_COMPONENT_BYTES_MAX);
}

/* A file may have come from another shard, so the volume's own number leads the request. */
static void address(const struct volume *v, struct load *l)
{
    struct kv_request *q = &l->request;
    if (l->kind == LOAD_PAGE) {
        q->key = key_for_ino(l->file->stat.ino, l->key);
        q->list_after = name_before(load_name(l), l->after);
        return;
    }
    q->key = key_for_ino((l->kind == LOAD_PARENT ? l->file : v->memory.root)->stat.ino, l->key);
    if (finds_file(l)) {
        q->within = v->memory.root->stat.ino;
        return;
    }
    q->flags |= KV_IF_INO | KV_MUST_EXIST | KV_NAMELESS;
    q->ino = l->file->stat.ino;
    q->xattr_name = load_name(l);
}

/* `q->xattr_name` is the load's name, also for a page. */
static struct load *load_new(struct volume *v, enum load_kind kind, struct file *f, const struct kv_request *q)
{
    struct load *l = mem_alloc(sizeof *l);
    *l = (struct load){.id = ++v->last_load, .kind = kind, .file = f, .stored = queue_stored(v->queue), .request = *q};
    l->name_len = q->xattr_name.len;
    if (l->name_len)
        memcpy(l->name, q->xattr_name.data, l->name_len);
    l->request.large = true;
    address(v, l);
    f->loads++;
    DL_APPEND(v->loads, l);
    v->unsent = v->unsent ? v->unsent : l;
    return l;
}

static enum rgkv_err wait_for(struct call *c, uint64_t id)
{
    c->load = id;
    return RGKV_PENDING;
}

/* Calls that need the same share one load. */
static enum rgkv_err need(struct volume *v, struct call *c, enum load_kind kind, struct file *f,
                          const struct kv_request *q)
{
    if (c->load_err)
        return c->load_err;
    for (const struct load *l = f->loads ? v->loads : NULL; l; l = l->next)
        if (l->file == f && l->kind == kind && bytes_eq(load_name(l), q->xattr_name))
            return wait_for(c, l->id);
    return wait_for(c, load_new(v, kind, f, q)->id);
}

enum rgkv_err need_attrs(struct volume *v, struct call *c, struct file *f)
{
    return f->attrs_known ? RGKV_OK : need(v, c, LOAD_ATTRS, f, &(struct kv_request){.op = KV_STAT});
}

enum rgkv_err need_page(struct volume *v, struct call *c, struct file *dir, struct bytes from, uint64_t names_max)
{
    names_max = MIN(names_max ? names_max : LIST_ENTRIES_MAX, memory_page_names_max(&v->memory));
    return need(v, c, LOAD_PAGE, dir, &(struct kv_request){.op = KV_LIST, .list_after = from, .list = {names_max}});
}

/* In a full memory each name of a page evicts another. So the page is as large as the use of the last one has earned:
 * it grows for lookups in order, and stays small for random ones. */
enum rgkv_err need_name(struct volume *v, struct call *c, struct file *dir, struct bytes text)
{
    if (!dir->children.probed)
        return need_page(v, c, dir, BYTES_EMPTY, 0);
    uint64_t names = (uint64_t)MAX(dir->children.n_hits, 1) * NAMES_PER_HIT;
    if (memory_has_room(&v->memory, LOOKUP_PAGE_NAMES))
        names = MAX(names, LOOKUP_PAGE_NAMES);
    dir->children.n_hits = 0;
    return need_page(v, c, dir, text, names);
}

/* A lookup in the directory usually follows, so its first page is seldom wasted. */
enum rgkv_err need_stat(struct volume *v, struct call *c, struct file *f)
{
    enum rgkv_err err = need_attrs(v, c, f);
    return err || file_has_stat(f) ? err : need_page(v, c, f, BYTES_EMPTY, 0);
}

enum rgkv_err need_file(struct volume *v, struct call *c, struct file **ret_f)
{
    const struct kv_request q = {.op = KV_STAT, .flags = KV_IF_INO | KV_MUST_EXIST, .ino = c->args.ino};
    *ret_f = file_find(&v->memory, q.ino);
    if (*ret_f)
        return file_is_removed(*ret_f) ? RGKV_STALE : RGKV_OK;
    if (c->load_err)
        return c->load_err;
    return wait_for(c, c->load ? c->load : load_new(v, LOAD_FILE, v->memory.root, &q)->id);
}

/* A loaded parent cannot be out of date: a rename since the load would have left the directory's name in memory. */
enum rgkv_err need_parent(struct volume *v, struct call *c, struct file **ret_f)
{
    *ret_f = c->by_number;
    return *ret_f ? RGKV_OK : need(v, c, LOAD_PARENT, c->file, &(struct kv_request){.op = KV_STAT, .flags = KV_PARENT});
}

/* Asks the store if the count in memory is a guess. The answer was right at some moment during the call, so it replaces
 * the guess only if the file has not changed meanwhile. */
enum rgkv_err need_allocation(struct volume *v, struct call *c, uint64_t *ret_bytes)
{
    struct file *f = c->file;
    *ret_bytes = f->stat.allocated_bytes;
    if (!(c->args.flags & VOLUME_MAY_ESTIMATE) && !c->waits)
        f->contents.n_hole_map_loads = 0;
    if (!f->contents.holes_guessed || (file_is_removed(f) && !f->kept))
        return RGKV_OK;
    if (c->args.flags & VOLUME_MAY_ESTIMATE && (f->unsettled || is_being_checked(v, f)))
        return RGKV_OK;
    enum rgkv_err err = need_answer(v, c, f->serial, &(struct kv_request){.op = KV_STAT});
    if (err)
        return err;
    *ret_bytes = MIN(kv_attr_allocated(&c->answer_attr), f->stat.size);
    if (f->serial <= c->serial && !f->unsettled && !is_being_checked(v, f)) {
        f->stat.allocated_bytes = *ret_bytes;
        f->contents.holes_guessed = false;
    }
    return RGKV_OK;
}

/* Only stat(2) needs a hole map, so a file gets at most HOLE_MAP_LOADS_MAX loads between two stat calls. That keeps
 * random writes to a large image fast. Beyond that limit, or if the store is stalled, the change is not counted. */
enum rgkv_err need_hole_map(struct volume *v, struct call *c, const struct change *change)
{
    struct kv_span span;
    if (c->stage != CALL_OPEN || c->accepted || v->write_back.stalled || !allocation_needs_load(c->file, change, &span))
        return RGKV_OK;
    if (c->lacks_hole_map)
        return RGKV_OK;
    if (c->load)
        return RGKV_PENDING;
    if (c->file->contents.n_hole_map_loads == HOLE_MAP_LOADS_MAX)
        return RGKV_OK;
    c->file->contents.n_hole_map_loads++;
    const struct kv_request q = {.op = KV_GET,
                                 .flags = KV_HOLE_MAP,
                                 .offset = span.from,
                                 .length = (span.to - span.from) / HOLE_MAP_REGION_BYTES};
    return wait_for(c, load_new(v, LOAD_HOLE_MAP, c->file, &q)->id);
}

enum rgkv_err need_target(struct volume *v, struct call *c, struct file *f)
{
    extras_touch(&v->memory, f);
    return f->target ? RGKV_OK
                     : need(v, c, LOAD_TARGET, f, &(struct kv_request){.op = KV_GET, .length = SYMLINK_BYTES_MAX});
}

static struct bytes next_missing_xattr(const struct file *f)
{
    struct bytes missing = f->xattrs ? buf_bytes(&f->xattrs->missing) : BYTES_EMPTY;
    return missing.len ? bytes_str((const char *)missing.data) : BYTES_EMPTY;
}

enum rgkv_err need_xattrs(struct volume *v, struct call *c, struct file *f)
{
    struct bytes name = next_missing_xattr(f);
    extras_touch(&v->memory, f);
    if (f->xattrs_listed && !name.len)
        return RGKV_OK;
    /* The attributes could not be loaded before the removal, and the store has now dropped them. */
    if (file_is_removed(f) && !file_is_regular(f)) {
        file_set_xattrs(&v->memory, f, BYTES_EMPTY, BYTES_EMPTY);
        return RGKV_OK;
    }
    const struct kv_request q = {.op = name.len ? KV_XATTR_GET : KV_XATTR_LIST, .xattr_name = name};
    return need(v, c, name.len ? LOAD_XATTR : LOAD_XATTR_NAMES, f, &q);
}

/* The block that has the first byte of `span`. A new one ends where the next one begins. */
static struct block *block_for(struct volume *v, struct file *f, struct kv_span span)
{
    struct block *b = block_from(f, span.from);
    if (b && b->span.from <= span.from)
        return b;
    span.to = MIN(MIN(span.to, span.from + BLOCK_BYTES_MAX), b ? b->span.from : UINT64_MAX);
    struct kv_request q = {.op = KV_GET, .offset = span.from, .length = span.to - span.from};
    q.hints.file_bytes = f->contents.settled_size;
    struct load *l = load_new(v, LOAD_BLOCK, f, &q);
    l->block = block_new(&v->memory, f, span);
    l->block->load = l->id;
    return l->block;
}

enum rgkv_err need_blocks(struct volume *v, struct call *c, struct file *f, struct kv_span span)
{
    enum rgkv_err err = RGKV_OK;
    if (c->load_err)
        return c->load_err;
    while (span.from < span.to) {
        struct block *b = block_for(v, f, span);
        block_touch(&v->memory, b);
        if (b->load && !err)
            err = wait_for(c, b->load);
        span.from = b->span.to;
    }
    return err;
}

void prefetch_blocks(struct volume *v, struct file *f, struct kv_span span)
{
    while (span.from < span.to)
        span.from = block_for(v, f, span)->span.to;
}

enum rgkv_err need_stored(struct volume *v, struct call *c, uint64_t serial)
{
    if (!c->has_serial)
        c->serial = serial;
    c->has_serial = true;
    if (c->serial <= queue_stored(v->queue))
        return RGKV_OK;
    queue_flush(v->queue, c->serial);
    return RGKV_PENDING;
}

enum rgkv_err need_answer(struct volume *v, struct call *c, uint64_t serial, const struct kv_request *q)
{
    if (c->answered)
        return c->answer_err;
    if (c->load || need_stored(v, c, serial))
        return RGKV_PENDING;
    return wait_for(c, load_new(v, LOAD_ANSWER, c->file, q)->id);
}

/* ---- replies ---- */

/* A file's links do not change until they are known. Its other attributes in memory may be newer than the reply. */
static bool absorb_attrs(const struct volume *v, struct file *f, const struct kv_reply *r)
{
    if (!r->has_attr || r->attr.ino != f->stat.ino)
        return false;
    struct volume_stat s = stat_of_attr(&r->attr);
    if (!f->attrs_known && f == v->memory.root)
        f->stat = s;
    else if (!f->attrs_known)
        f->stat.links = s.links;
    f->attrs_known = true;
    return true;
}

static bool absorb_xattr_names(struct memory *m, struct file *f, struct bytes names)
{
    if (names.len && names.data[names.len - 1])
        return false;
    for (struct bytes rest = names; rest.len;) {
        size_t len = bytes_take_field(&rest, 0).len;
        if (!len || len > KEY_COMPONENT_BYTES_MAX)
            return false;
    }
    if (!f->xattrs_listed)
        file_set_xattrs(m, f, BYTES_EMPTY, names);
    return true;
}

static bool absorb_xattr(struct memory *m, struct file *f, struct bytes name, struct bytes value)
{
    struct buf rows = {0};
    if (!f->xattrs || !bytes_eq(name, next_missing_xattr(f)))
        return true;
    buf_make_room(&rows, f->xattrs->rows.len + XATTR_HEAD_BYTES + name.len + value.len);
    buf_put(&rows, buf_bytes(&f->xattrs->rows));
    xattr_append(&rows, &(struct xattr){name, value});
    file_set_xattrs(m, f, buf_bytes(&rows), bytes_from(buf_bytes(&f->xattrs->missing), name.len + 1));
    buf_release(&rows);
    return true;
}

static bool absorb_target(struct memory *m, struct file *f, struct bytes target)
{
    file_set_target(m, f, target);
    return f->target != NULL;
}

/* The reply is short if an unsettled change has truncated the file. */
static bool absorb_block(struct block *b, const struct client_effect *done)
{
    const uint64_t len = b->span.to - b->span.from, got = done->reply->data.len;
    if (got > len)
        return false;
    b->data = got ? client_take_reply_data(done) : NULL;
    if (got < len) {
        b->data = mem_realloc(b->data, len);
        memset(b->data + got, 0, len - got);
    }
    b->load = 0;
    return true;
}

static bool absorb_page(struct memory *m, const struct load *l, const struct kv_reply *r)
{
    if (r->has_attr && r->attr.size < KEY_COMPONENT_BYTES_MAX)
        l->file->children.name_bytes_lost = (uint8_t)(KEY_COMPONENT_BYTES_MAX - r->attr.size);
    return dir_absorb(m, l->file, load_name(l), r->data, r->more);
}

static bool absorb(struct volume *v, const struct load *l, const struct client_effect *done)
{
    const struct kv_reply *r = done->reply;
    struct memory *m = &v->memory;
    switch (l->kind) {
    case LOAD_ATTRS:
        return absorb_attrs(v, l->file, r);
    case LOAD_TARGET:
        return absorb_target(m, l->file, r->data);
    case LOAD_XATTR_NAMES:
        return absorb_xattr_names(m, l->file, r->data);
    case LOAD_XATTR:
        return r->data.len <= XATTR_BYTES_MAX && absorb_xattr(m, l->file, load_name(l), r->data);
    case LOAD_PAGE:
        return absorb_page(m, l, r);
    case LOAD_BLOCK:
        return absorb_block(l->block, done);
    case LOAD_HOLE_MAP: /* Ignored while a change is being checked: the reply may show it, but memory does not. */
        return is_being_checked(v, l->file) || allocation_absorb(m, l->file, l->request.offset, r->data);
    case LOAD_FILE:
        return r->has_attr && r->attr.ino == l->request.ino;
    case LOAD_PARENT:
        return r->has_attr && r->attr.type == KV_DIR;
    case LOAD_ANSWER:
        break;
    }
    return true;
}

/* A file loaded by inode number has no name to keep it in memory, so the call holds a reference. A checked creation
 * will add its new file itself. */
static enum rgkv_err give_file(struct volume *v, struct call *c, const struct kv_attr *a)
{
    bool is_new = !file_find(&v->memory, a->ino);
    if (is_new && v->checked && v->checked->change.ino == a->ino)
        return RGKV_STALE;
    c->by_number = file_of_listing(&v->memory, a);
    c->by_number->calls++;
    if (is_new) /* Only a listing says whether a file has extended attributes. */
        c->by_number->xattrs_listed = false;
    return RGKV_OK;
}

static void inform(struct volume *v, struct call *c, const struct load *l, enum rgkv_err err, const struct kv_reply *r)
{
    c->load = 0;
    if (l->kind == LOAD_HOLE_MAP) { /* No change fails for want of a hole map. */
        c->lacks_hole_map = err != RGKV_OK;
        return;
    }
    if (!err && finds_file(l))
        err = give_file(v, c, &r->attr);
    if (l->kind != LOAD_ANSWER) {
        c->load_err = err;
        return;
    }
    c->answered = true;
    c->answer_err = err;
    if (err)
        return;
    c->answer_attr = r->attr;
    buf_set(&c->answer, r->data);
}

static void load_free(struct volume *v, struct load *l)
{
    struct file *f = l->file;
    v->unsent = v->unsent == l ? l->next : v->unsent;
    DL_DELETE(v->loads, l);
    mem_free(l);
    f->loads--;
    file_review(&v->memory, f);
}

static enum rgkv_err outcome_of(struct volume *v, const struct load *l, const struct client_effect *done)
{
    if (done->err == RGKV_NOT_FOUND) /* The file is removed, and the store does not keep it. */
        return RGKV_STALE;
    if (done->err)
        return done->err == RGKV_PENDING ? RGKV_UNKNOWN : done->err;
    return done->reply && absorb(v, l, done) ? RGKV_OK : RGKV_PROTOCOL;
}

static struct load *load_find(const struct volume *v, uint64_t id)
{
    struct load *l;
    DL_SEARCH_SCALAR(v->loads, l, id, id);
    return l;
}

static void load_end(struct volume *v, struct load *l, enum rgkv_err err, const struct kv_reply *r)
{
    if (err && l->block)
        block_free(&v->memory, l->block);
    for (struct call *c = v->calls; c; c = c->next)
        if (c->load == l->id)
            inform(v, c, l, err, r);
    load_free(v, l);
}

void loads_replied(struct volume *v, uint64_t id, const struct client_effect *done)
{
    struct load *l = load_find(v, id);
    if (l)
        load_end(v, l, outcome_of(v, l, done), done->reply);
}

/* Unconfirmed edits need not be reported: each one is overlaid on the bytes that are read, until all loads that began
 * before its confirmation have ended. */
void loads_report_edits(struct volume *v)
{
    struct memory *m = &v->memory;
    for (; m->unreported && m->unreported->serial <= queue_stored(v->queue); m->unreported = m->unreported->next)
        client_maps_forget(v->engine, m->unreported->file->stat.ino, m->unreported->span);
}

/* A local read (V14) names the batch that is the newest confirmed one when it is sent. The engine may request a map
 * with the same batch, and that map must have every edit that was reported before. */
bool loads_next(struct volume *v, uint64_t *ret_id, struct kv_request *ret_q)
{
    const struct load *l = v->unsent;
    if (!l)
        return false;
    v->unsent = l->next;
    loads_report_edits(v);
    *ret_id = l->id;
    *ret_q = l->request;
    if (queue_is_ready(v->queue) && l->kind != LOAD_ANSWER)
        ret_q->local = (struct kv_local_read){volume_lease_grant(v->lease).token, queue_stored_batch(v->queue)};
    return true;
}

uint64_t loads_settled_serial(const struct volume *v) { return v->loads ? v->loads->stored : queue_stored(v->queue); }

void loads_release(struct volume *v)
{
    for (struct load *l; (l = v->loads); load_free(v, l))
        if (l->block)
            block_free(&v->memory, l->block);
}
