#include "fuse/shared/inotify/steps.h"

#include <utlist.h>

#define MERGE_DISTANCE 64u

static const struct watch_place nowhere;

void step_free(struct step *s)
{
    mem_free(s->at.name);
    mem_free(s->to.name);
    mem_free(s);
}

bool step_make_plainer(struct step *s, int error)
{
    if (step_writes(s->kind) && (error == ETXTBSY || error == EWOULDBLOCK)) {
        s->kind = STEP_ATTR;
        return true;
    }
    if (s->kind != STEP_RENAME || error != EBUSY || !s->at.name)
        return false;
    mem_free(s->at.name);
    s->at.name = NULL;
    return true;
}

struct step *steps_take(struct steps *q)
{
    struct step *s = q->list;
    if (s) {
        DL_DELETE(q->list, s);
        q->count--;
    }
    return s;
}

void steps_put_first(struct steps *q, struct step *s)
{
    DL_PREPEND(q->list, s);
    q->count++;
}

static struct step *append(struct steps *q, const struct step *fields)
{
    struct step *s = mem_alloc(sizeof *s);
    *s = *fields;
    DL_APPEND(q->list, s);
    q->count++;
    return s;
}

void steps_release(struct steps *q)
{
    while (q->list)
        step_free(steps_take(q));
    buf_release(&q->last_event);
}

/* ---- from events to steps ---- */

static char *text_of(struct bytes b) { return b.len ? memcpy(mem_zalloc(b.len + 1), b.data, b.len) : NULL; }

static struct step_place place_of(const struct watch_place *p)
{
    return (struct step_place){p->parent, text_of(p->name)};
}

static void add(struct steps *q, enum step_kind kind, const struct watch_event *e, const struct watch_place *at,
                const struct watch_place *to)
{
    append(q, &(struct step){.kind = kind, .file = e->file, .other = e->other, .at = place_of(at), .to = place_of(to)});
}

static void add_lookup(struct steps *q, struct watch_file file, const struct watch_place *p, size_t path_len)
{
    if (file.type == KV_DIR && path_len && !p->shortened)
        append(q, &(struct step){.kind = STEP_LOOKUP, .at.name = text_of(bytes_of(p->path.data, path_len))});
}

static bool is_for(const struct step *s, const struct watch_event *e)
{
    return s->file.ino == e->file.ino && s->at.name && s->at.dir == e->at.parent &&
           bytes_eq(bytes_str(s->at.name), e->at.name);
}

/* The newest step for the event's file that `selects` accepts, unless a change of names follows it; or NULL. */
static struct step *newest(const struct steps *q, const struct watch_event *e, bool (*selects)(enum step_kind))
{
    struct step *s = q->list ? q->list->prev : NULL;
    for (unsigned i = 0; s && i < MIN(q->count, MERGE_DISTANCE) && step_keeps_names(s->kind); i++, s = s->prev)
        if (selects(s->kind) && is_for(s, e))
            return s;
    return NULL;
}

static bool is_attr(enum step_kind kind) { return kind == STEP_ATTR; }

/* The kernel merges equal events, too. Here that keeps a fast writer from filling the queue. */
static void add_merged(struct steps *q, enum step_kind kind, const struct watch_event *e)
{
    const struct step *before = newest(q, e, step_writes(kind) ? step_writes : is_attr);
    if (!before || before->kind != kind)
        add(q, kind, e, &e->at, &nowhere);
}

/* A write that is still queued joins its close, so that a loop of open, write and close has equal steps. */
static void add_close(struct steps *q, const struct watch_event *e)
{
    struct step *before = newest(q, e, step_keeps_names);
    bool joins = before && before->kind == STEP_MODIFY;
    if (joins) {
        DL_DELETE(q->list, before);
        q->count--;
        step_free(before);
    }
    add_merged(q, joins ? STEP_WRITE : STEP_CLOSE, e);
}

/* A directory keeps its dentry only if the kernel knows the new parent before the rename. */
static void add_rename(struct steps *q, const struct watch_event *e, const struct watch_place *from,
                       const struct watch_place *to)
{
    if (!to->watched && to->path.len > to->name.len)
        add_lookup(q, e->file, to, to->path.len - to->name.len - 1);
    add(q, e->op == WATCH_EXCHANGE ? STEP_EXCHANGE : STEP_RENAME, e, from, to);
    add_lookup(q, e->file, to, to->path.len);
    if (e->op == WATCH_EXCHANGE)
        add_lookup(q, e->other, from, from->path.len);
}

static void expand(struct steps *q, const struct watch_event *e)
{
    switch (e->op) {
    case WATCH_LINK:
        add(q, STEP_ATTR, e, &nowhere, &nowhere); /* The file's own watchers see its count of links change. */
        add(q, STEP_CREATE, e, &e->at, &nowhere);
        break;
    case WATCH_CREATE:
    case WATCH_MKDIR:
        add(q, STEP_CREATE, e, &e->at, &nowhere);
        if (e->op == WATCH_CREATE && e->file.type == KV_FILE && (e->size || !e->unclosed))
            add(q, e->unclosed ? STEP_MODIFY : STEP_WRITE, e, &e->at, &nowhere);
        break;
    case WATCH_WRITE:
        add_merged(q, e->unclosed ? STEP_MODIFY : STEP_WRITE, e);
        break;
    case WATCH_CLOSE:
        add_close(q, e);
        break;
    case WATCH_ATTR:
        add_merged(q, STEP_ATTR, e);
        break;
    case WATCH_REMOVE:
    case WATCH_RMDIR:
        add(q, STEP_REMOVE, e, &e->at, &nowhere);
        break;
    case WATCH_RENAME:
    case WATCH_EXCHANGE:
        add_rename(q, e, &e->at, &e->to);
        break;
    case WATCH_MOVED_IN:
        add_rename(q, e, &nowhere, &e->at);
        break;
    case WATCH_MOVED_OUT:
        add_rename(q, e, &e->at, &nowhere);
        break;
    }
}

static struct buf identity_of(const struct watch_event *e)
{
    uint64_t numbers[] = {e->op, e->shard, e->revision, e->file.ino, e->at.parent, e->to.parent, e->at.name.len};
    struct buf identity = {0};
    buf_put(&identity, bytes_of(numbers, sizeof numbers));
    buf_put(&identity, e->at.name);
    buf_put(&identity, e->to.name);
    return identity;
}

bool steps_add_event(struct steps *q, const struct watch_event *e)
{
    struct buf identity = identity_of(e);
    bool known = e->own || bytes_eq(buf_bytes(&identity), buf_bytes(&q->last_event));
    if (known || q->count >= STEPS_MAX) {
        buf_release(&identity);
        return known;
    }
    buf_release(&q->last_event);
    q->last_event = identity;
    expand(q, e);
    return true;
}

void steps_add_touch(struct steps *q, struct watch_file file, bool if_changed)
{
    enum step_kind kind = file.type == KV_FILE ? STEP_WRITE : STEP_ATTR;
    append(q, &(struct step){.kind = kind, .file = file, .if_changed = if_changed});
}

/* ---- an upgrade in place ---- */

static void file_archive(struct archive *a, struct watch_file *f)
{
    ARCHIVE_NUMBER(a, 1, f->ino);
    ARCHIVE_NUMBER(a, 2, f->type);
    ARCHIVE_NUMBER(a, 3, f->gone);
}

static void place_archive(struct archive *a, struct step_place *p)
{
    ARCHIVE_NUMBER(a, 1, p->dir);
    struct bytes name = archive_bytes(a, 2, p->name ? bytes_str(p->name) : BYTES_EMPTY);
    if (archive_is_loading(a))
        p->name = text_of(name);
}

static void step_archive(struct archive *a, struct step *s)
{
    ARCHIVE_NUMBER(a, 1, s->kind);
    ARCHIVE_PART(a, 2, file_archive, &s->file);
    ARCHIVE_PART(a, 3, file_archive, &s->other);
    ARCHIVE_PART(a, 4, place_archive, &s->at);
    ARCHIVE_PART(a, 5, place_archive, &s->to);
    ARCHIVE_NUMBER(a, 6, s->node_id);
    ARCHIVE_NUMBER(a, 7, s->if_changed);
}

void steps_archive(struct archive *a, struct steps *q)
{
    for (struct step *s = q->list; s; s = s->next)
        ARCHIVE_PART(a, 1, step_archive, s);
    while (archive_has(a, 1))
        ARCHIVE_PART(a, 1, step_archive, append(q, &(struct step){0}));
    archive_buf(a, ARCHIVE_OPTIONAL, &q->last_event);
}
