/* The writes of programs, from their acceptance to the applied log. The log also gives the names of the files. */
#include "tests/sim/locks/model.h"

#include <utlist.h>

#define TIME_BASE_NS (INT64_C(1) << 60) /* No other caller sends such times. */

int64_t write_time_ns(const struct write *w) { return TIME_BASE_NS + (int64_t)w->serial; }

struct file *file_of(const struct sim_locks *l, uint64_t ino)
{
    struct file *f;
    LL_SEARCH_SCALAR(l->files, f, ino, ino);
    return f;
}

/* ---- at the mount ---- */

struct write *writes_accept(struct program *p, struct change change)
{
    struct sim_locks *l = p->mount->sim->locks;
    struct write *w = mem_alloc(sizeof(*w));
    change.from.dir_renames = l->dir_renames[change.from.dir];
    change.to.dir_renames = l->dir_renames[change.to.dir];
    *w = (struct write){.change = change,
                        .serial = ++l->n_writes,
                        .mount = p->mount,
                        .accepted_us = p->mount->sim->now_us,
                        .file = p->file};
    l->writes = mem_realloc(l->writes, l->n_writes * sizeof(struct write *));
    l->writes[w->serial - 1] = w;
    for (unsigned i = 0; i < POSITIONS; i++) {
        const struct hold *h = &p->holds[i];
        if (h->session && (change.kind == WRITE_SLOT || h->dir == DIR_ROOT || h->dir == change.to.dir)) {
            w->locks[i] = h->type;
            w->overtaken |= h->passed;
        }
    }
    return w;
}

void writes_overtake(const struct program *p, unsigned position, enum lock_type type)
{
    const struct sim_locks *l = p->mount->sim->locks;
    for (uint64_t i = 0; i < l->n_writes; i++) {
        struct write *w = l->writes[i];
        if (!w->order && w->file == p->file && w->mount != p->mount && types_conflict(w->locks[position], type))
            w->overtaken = true;
    }
}

static void check_refusal(const struct write *w)
{
    if (w->order && w->refusal)
        sim_fail(w->mount->sim, "locks: write %llu of m%u is applied, and is reported as %s",
                 (unsigned long long)w->serial, w->mount->index, rgkv_err_name(w->refusal));
}

/* A change of one name of a file concerns the directories of all its names. */
static unsigned dirs_of_links(const struct sim_locks *l, struct name name)
{
    const struct file *f = l->names[name.dir][name.number];
    unsigned dirs = 0;
    for (unsigned dir = 0; f && dir < DIRS; dir++)
        for (unsigned number = 0; number < FILE_NAMES; number++)
            dirs |= (unsigned)(l->names[dir][number] == f) << dir;
    return dirs;
}

static unsigned dirs_of(const struct write *w)
{
    const struct sim_locks *l = w->mount->sim->locks;
    const struct change *c = &w->change;
    bool has_source = c->kind == WRITE_PUBLISH || c->kind == WRITE_RENAME || c->kind == WRITE_LINK;
    unsigned dirs = 1u << c->to.dir | (has_source ? 1u << c->from.dir : 0);
    if (c->kind == WRITE_RENAME || c->kind == WRITE_LINK)
        dirs |= dirs_of_links(l, c->from);
    if (c->kind == WRITE_RENAME || c->kind == WRITE_REMOVE)
        dirs |= dirs_of_links(l, c->to);
    return dirs | (c->kind == WRITE_SLOT ? 1u << w->file->dir : 0);
}

void writes_ended(struct write *w, enum rgkv_err err)
{
    struct sim *s = w->mount->sim;
    bool is_unknown = err == RGKV_UNKNOWN || err == RGKV_SESSION_EXPIRED || err == RGKV_SESSION_OLD;
    sim_trace(s, "m%u: write %llu: %s", w->mount->index, (unsigned long long)w->serial, rgkv_err_name(err));
    w->refusal = is_unknown ? RGKV_OK : err;
    check_refusal(w);
    if (err != RGKV_FENCED)
        return;
    s->counts.fenced_writes++;
    sessions_check_loss(w->mount, dirs_of(w), w->change.kind == WRITE_SLOT ? w->file : NULL, w->accepted_us,
                        "a write is FENCED");
}

void writes_check_read(const struct program *p, const uint64_t serials[POSITIONS])
{
    struct sim *s = p->mount->sim;
    for (unsigned i = 0; i < POSITIONS; i++) {
        const struct hold *h = &p->holds[i];
        uint64_t order = serials[i] ? s->locks->writes[serials[i] - 1]->order : 0;
        if (h->session && h->session->end != SESSION_BROKEN && order < h->must_see)
            sim_fail(s, "locks: m%u.%u holds position %u of %llx, and reads the overwritten write %llu",
                     p->mount->index, p->index, i, (unsigned long long)p->file->ino, (unsigned long long)serials[i]);
    }
}

/* ---- in the log ---- */

static unsigned dirs_with_names(const struct sim_locks *l, const struct file *f)
{
    unsigned dirs = 0;
    for (unsigned i = 0; i < DIRS * FILE_NAMES; i++)
        dirs |= (unsigned)(l->names[i / FILE_NAMES][i % FILE_NAMES] == f) << i / FILE_NAMES;
    return dirs;
}

static void name_set(struct sim_locks *l, struct name name, struct file *f)
{
    struct file **at = &l->names[name.dir][name.number];
    struct file *old = *at;
    *at = f;
    if (old && --old->n_names)
        old->dir = (enum dir)__builtin_ctz(dirs_with_names(l, old));
    if (f) {
        f->n_names++;
        f->dir = name.dir;
    }
}

static void change_applied(struct sim_locks *l, const struct write *w, const struct kv *k, uint64_t ino)
{
    const struct change *c = &w->change;
    struct file *f = c->kind == WRITE_RENAME || c->kind == WRITE_LINK ? l->names[c->from.dir][c->from.number] : NULL;
    struct file *victim = c->kind == WRITE_RENAME || c->kind == WRITE_REMOVE ? l->names[c->to.dir][c->to.number] : NULL;
    switch (c->kind) {
    case WRITE_SLOT:
        w->file->written[c->position][w->mount->index] = w->order;
        break;
    case WRITE_NEIGHBOUR:
    case WRITE_PUBLISH:
        break;
    case WRITE_MKDIR:
        if (!l->dir_inos[c->to.dir]) /* A later one has found the first name free after a rename. */
            l->dir_inos[c->to.dir] = ino;
        break;
    case WRITE_RENAME_DIR:
        l->dir_renames[c->to.dir]++;
        break;
    case WRITE_CREATE:
        f = mem_alloc(sizeof(*f));
        *f = (struct file){.ino = ino};
        LL_PREPEND(l->files, f);
        name_set(l, c->to, f);
        break;
    case WRITE_RENAME:
        if (f == l->names[c->to.dir][c->to.number])
            break;
        f->n_renames++;
        name_set(l, c->from, NULL);
        name_set(l, c->to, f);
        break;
    case WRITE_LINK:
    case WRITE_REMOVE:
        name_set(l, c->to, f);
        break;
    }
    if (victim && !victim->n_names)
        victim->remover = w->mount;
}

/* A rename to another shard takes effect with the last piece at its target. */
static bool takes_effect(const struct kv_request *q, const struct kv_result *r)
{
    return !r->err && !r->duplicate && !r->reply.more && q->op != KV_SETTLE && q->op != KV_RELEASE &&
           (q->op != KV_RENAME_TARGET || q->n_ranges);
}

/* Records the shard's revision. True if no replica has reached that revision before. */
static bool note_revision(struct sim_locks *l, const struct kv *k, uint32_t shard)
{
    struct kv_shard_status status;
    kv_shard_status(k, shard, &status);
    if (status.state != KV_SERVING || status.revision <= l->revisions[shard])
        return false;
    l->revisions[shard] = status.revision;
    return true;
}

void mounts_applied(struct sim *s, const struct kv *k, const struct kv_command *c, const struct kv_result *r)
{
    struct sim_locks *l = s->locks;
    const struct kv_request *q = &c->request;
    if (c->kind != KV_REQUEST) {
        /* Other commands also raise revisions. The next request must not count as the cause of that change. */
        for (uint32_t shard = 0; shard < kv_nshards(k); shard++)
            note_revision(l, k, shard);
        return;
    }
    if (!note_revision(l, k, q->shard))
        return; /* Another replica has applied the request before, or it has changed nothing. */
    if (kv_op_is_lock(q->op) && !r->err)
        sessions_applied(s, k, q);
    if (q->now_ns <= TIME_BASE_NS || !takes_effect(q, r))
        return;
    struct write *w = l->writes[q->now_ns - TIME_BASE_NS - 1];
    sim_trace(s, "log: write %llu is applied in shard %u", (unsigned long long)w->serial, q->shard);
    if (w->order || w->overtaken)
        sim_fail(s, "locks: write %llu of m%u is applied %s", (unsigned long long)w->serial, w->mount->index,
                 w->order ? "twice" : "after its lock has passed on");
    w->order = ++l->n_applied;
    check_refusal(w);
    if (!s->failed)
        change_applied(l, w, k, r->reply.attr.ino);
}
