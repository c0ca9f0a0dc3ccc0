#include "base/array.h"
#include "kv/watch/protocol.h"
#include "tests/sim/volumes/volumes.h"
#include "tests/sim/watches/model.h"

#define OP_AT_SAME_NAME 0 /* No watch_op. The event of a file also stands for the one that it replaces. */

static bool spans_shards(const struct watch_model *w) { return !w->spec.ino && w->spec.scope != WATCH_NAME; }
static bool has_shard(const struct watch_model *w, uint32_t shard) { return spans_shards(w) || w->shard == shard; }

static unsigned first_change_after(const struct shard_model *m, uint64_t revision)
{
    return ARRAY_SEARCH(m->changes, m->n_changes, since, revision);
}

static uint16_t *ops_of(struct progress_in_shard *p, unsigned change)
{
    while (p->ops.len <= change * sizeof(uint16_t))
        buf_put_le16(&p->ops, 0);
    return (uint16_t *)(void *)p->ops.data + change;
}

void check_release(struct watch_model *w)
{
    for (unsigned i = 0; i < SIM_NSHARDS_MAX; i++)
        buf_release(&w->shards[i].ops);
    *w = (struct watch_model){0};
}

/* ---- no change is missing ---- */

static bool covers(const struct watch_model *w, const struct change *c)
{
    const struct name_entry *e = &c->entry;
    bool in_dir = e->dirs[e->depth - 1] == w->spec.ino;
    if (!entry_is_below(e, w->root))
        return false;
    if (w->spec.scope == WATCH_NAME)
        return in_dir && bytes_eq(entry_last_name(e), w->spec.name);
    return e->attr.ino == w->spec.ino || (w->spec.scope == WATCH_CHILDREN && in_dir) ||
           (w->spec.scope == WATCH_TREE && entry_is_below(e, w->spec.ino));
}

static const struct change *missing_before(struct sim *s, struct watch_model *w, uint32_t shard, uint64_t revision)
{
    const struct shard_model *m = &s->watches->shards[shard];
    struct progress_in_shard *p = &w->shards[shard];
    for (; p->checked < m->n_changes && m->changes[p->checked].revision < revision; p->checked++) {
        const struct change *c = &m->changes[p->checked];
        if (c->required && covers(w, c) && !*ops_of(p, p->checked))
            return c;
    }
    return NULL;
}

const struct change *check_missing(struct sim *s, struct watch_model *w)
{
    const struct change *c = NULL;
    for (uint32_t shard = 0; !c && shard < s->nshards; shard++)
        c = has_shard(w, shard) ? missing_before(s, w, shard, UINT64_MAX) : NULL;
    return c;
}

/* ---- each event has its change ---- */

static bool kind_fits(const struct watch_event *e, bool is_target, enum change_kind kind)
{
    switch (e->op) {
    case WATCH_WRITE:
    case WATCH_ATTR:
        return kind != NAME_REMOVED; /* A transaction may have made the file. */
    case WATCH_CREATE:
    case WATCH_MKDIR:
    case WATCH_LINK:
    case WATCH_MOVED_IN:
        return kind == NAME_ADDED;
    case WATCH_REMOVE:
    case WATCH_RMDIR:
    case WATCH_MOVED_OUT:
        return kind == NAME_REMOVED;
    case WATCH_CLOSE: /* Only the programs in volumes close files. */
        return false;
    case WATCH_RENAME:
    case WATCH_EXCHANGE:
        break;
    }
    return kind == (is_target ? NAME_ADDED : NAME_REMOVED);
}

static bool is_at(const struct watch_model *w, const struct change *c, const struct watch_place *place)
{
    const char *path = entry_path_from(&c->entry, w->root);
    return path && bytes_eq(bytes_str(path), place->path) && c->entry.dirs[c->entry.depth - 1] == place->parent;
}

/* A transaction may set several attributes of a file, and may rename one file from a name and another to it. */
static void check_place(struct sim *s, struct watch_model *w, const struct watch_event *e,
                        const struct watch_place *place)
{
    const struct shard_model *m = &s->watches->shards[e->shard];
    unsigned first = ARRAY_SEARCH(m->changes, m->n_changes, revision, e->revision);
    bool found = false, repeated = false, covered = false;
    for (unsigned i = first; i < first_change_after(m, e->revision); i++) {
        const struct change *c = &m->changes[i];
        uint16_t *ops = ops_of(&w->shards[e->shard], i);
        if (!is_at(w, c, place))
            continue;
        bool fits = c->entry.attr.ino == e->file.ino && c->entry.attr.type == e->file.type &&
                    kind_fits(e, place == &e->to, c->kind);
        found |= fits;
        repeated |= fits && *ops >> e->op & 1 && e->op != WATCH_ATTR;
        covered |= covers(w, c);
        *ops |= (uint16_t)(1u << (fits ? e->op : OP_AT_SAME_NAME));
    }
    const char *wrong = !found ? "matches no change" : repeated ? "came twice" : NULL;
    if (!wrong && !covered && place->watched && e->op != WATCH_RENAME)
        wrong = "is not for this watch";
    if (wrong)
        sim_fail(s, "watch %lu: the event %u at revision %lu of shard %u, for %.*s, %s", w->id, e->op, e->revision,
                 e->shard, (int)place->path.len, (const char *)place->path.data, wrong);
}

/* The model has neither redirects nor the root's attributes. An exchange of two names of one file shows no change. */
static bool is_modelled(const struct watch_event *e)
{
    bool is_half = e->op == WATCH_MOVED_IN || e->op == WATCH_MOVED_OUT;
    return e->at.path.len && e->file.ino != e->other.ino && !(is_half && e->file.type == KV_DIR && !e->at.parent);
}

static void check_event(struct sim *s, struct watch_model *w, const struct watch_event *e)
{
    struct progress_in_shard *p = &w->shards[e->shard];
    const struct change *missing = missing_before(s, w, e->shard, e->revision);
    if (!w->started || !has_shard(w, e->shard) || e->revision <= p->after || e->revision < p->revision || e->own)
        sim_fail(s, "watch %lu got revision %lu of shard %u, after %lu", w->id, e->revision, e->shard,
                 MAX(p->after, p->revision));
    if (missing)
        sim_fail(s, "watch %lu has missed the change of %s at revision %lu of shard %u", w->id, missing->entry.path,
                 missing->revision, e->shard);
    p->revision = e->revision;
    if (!is_modelled(e) || (e->op == WATCH_CLOSE && volumes_have_closed(s, e->file.ino)))
        return;
    check_place(s, w, e, &e->at);
    if (e->to.path.len)
        check_place(s, w, e, &e->to);
}

/* ---- start and end ---- */

void check_begun(struct sim *s, struct watch_model *w)
{
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        w->shards[shard].after = w->spec.resumes ? w->spec.after : s->watches->shards[shard].revision;
}

static void check_started(struct sim *s, struct watch_model *w, uint64_t revision)
{
    w->started = true;
    for (uint32_t shard = 0; shard < s->nshards; shard++) {
        const struct shard_model *m = &s->watches->shards[shard];
        w->shards[shard].checked = first_change_after(m, spans_shards(w) ? m->revision : revision);
    }
    if (spans_shards(w))
        return;
    struct progress_in_shard *p = &w->shards[w->shard];
    if (revision < p->after || revision > s->watches->shards[w->shard].revision)
        sim_fail(s, "watch %lu has started at revision %lu, but its shard was at %lu before", w->id, revision,
                 p->after);
    p->after = revision;
}

static bool has_lost_a_name(struct sim *s, const struct watch_model *w)
{
    const struct shard_model *m = &s->watches->shards[w->shard];
    for (unsigned i = first_change_after(m, w->shards[w->shard].after); i < m->n_changes; i++)
        if (m->changes[i].kind == NAME_REMOVED && m->changes[i].entry.attr.ino == w->spec.ino)
            return true;
    return false;
}

static bool may_have_lost_events(const struct sim *s, const struct watch_model *w)
{
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        if (has_shard(w, shard) && s->watches->shards[shard].lost_revision > w->shards[shard].after)
            return true;
    return false;
}

/* No run is long enough to overflow a history. But a leader whose clock jumps by an hour can outlive it. */
static bool may_end(struct sim *s, const struct watch_model *w, const struct watch_report *r)
{
    bool may_be_lost = s->now_us + s->jumped_us >= WATCH_RESUME_US || may_have_lost_events(s, w);
    switch (r->end) {
    case WATCH_END_FAILED:
        return !w->started && r->err == RGKV_NOT_FOUND;
    case WATCH_END_NOT_RESUMABLE:
        return !w->started && w->spec.resumes && (!w->must_resume || may_be_lost);
    case WATCH_END_GONE:
    case WATCH_END_MOVED:
        return w->started && has_lost_a_name(s, w);
    case WATCH_END_LOST:
        return may_be_lost;
    }
    return false;
}

void check_report(struct sim *s, struct watch_model *w, const struct watch_report *r)
{
    if (r->kind == WATCH_STARTED)
        check_started(s, w, r->revision);
    else if (r->kind == WATCH_EVENT)
        check_event(s, w, r->event);
    else if (!may_end(s, w, r))
        sim_fail(s, "watch %lu has ended: %s", w->id, r->why);
}
