/* The order of the passes. Each pass begins with a task for the top directory, the ancestor of all other tasks. */
#include "client/mirror/tasks.h"

#define SURVEYS_MAX 4u /* A directory can move only after its parent has, so survey and move are repeated. */

static void sync_then(struct task *t, step *then)
{
    task_must(t, (struct volume_call){.op = VOLUME_SYNC, .ino = volume_root(t->m->volume)}, then);
}

/* ---- the start of each pass ---- */

static void visit_top(struct task *t)
{
    if (t->reply.attr.ino != t->m->source.ino || !is_dir(&t->reply.attr)) {
        task_fail(t, RGKV_NOT_FOUND);
        return;
    }
    t->source = t->reply.attr;
    t->source.xattrs = true;   /* A STAT does not report this, so assume that there are some. */
    t->source.indexed = false; /* The top directory is addressed by name, never by inode number. */
    t->target = (struct kv_attr){.type = KV_DIR, .ino = volume_root(t->m->volume)};
    t->way = t->m->source.path;
    t->m->visit(t);
}

static void find_source(struct task *t) { task_read_source(t, (struct kv_request){.op = KV_STAT}, visit_top); }

static void begin_pass(struct task *t, step *visit, step *finished)
{
    t->m->status.surveys = visit == survey_visit;
    t->m->visit = visit;
    t->m->finished = finished;
    sync_then(t, find_source);
}

/* ---- the passes, from the last to the first ---- */

static void rest_in(struct task *t, enum mirror_state state)
{
    t->m->status.state = state;
    t->m->status.surveys = false;
    t->m->finished = NULL;
    task_end(t);
}

static void stored(struct task *t) { rest_in(t, MIRROR_EQUAL); }
static void filled(struct task *t) { sync_then(t, stored); }
static void pruned(struct task *t) { begin_pass(t, fill_visit, filled); }
static step survey;

static void moved(struct task *t)
{
    if (t->m->has_moved)
        survey(t);
    else
        begin_pass(t, prune_visit, pruned);
}

static void move(struct task *t)
{
    t->m->has_moved = false;
    t->m->finished = moved;
    if (t->m->n_surveys < SURVEYS_MAX)
        moves_make(t);
    else
        task_end(t);
}

static void surveyed(struct task *t) { rest_in(t, MIRROR_SURVEYED); }

static void forget_survey(struct mirror *m)
{
    recordings_free(m);
    pairs_free(m);
    moves_free(m);
    m->status.cost = (struct mirror_cost){0};
}

static void survey(struct task *t)
{
    forget_survey(t->m);
    begin_pass(t, survey_visit, t->m->n_surveys++ ? move : surveyed);
}

/* ---- the interface ---- */

struct mirror *mirror_new(struct volume *v, const struct mirror_source *source, uint64_t cache_bytes)
{
    struct mirror *m = mem_alloc(sizeof *m);
    *m = (struct mirror){.volume = v, .source = *source, .cache_bytes = cache_bytes, .status.why = ""};
    buf_set(&m->source_name, source->name);
    m->source.name = buf_bytes(&m->source_name);
    buf_set(&m->source_path, source->path);
    m->source.path = buf_bytes(&m->source_path);
    task_new(m, NULL, BYTES_EMPTY, survey);
    return m;
}

void mirror_apply(struct mirror *m)
{
    ASSERT(m->status.state == MIRROR_SURVEYED);
    m->status.state = MIRROR_WORKING;
    task_new(m, NULL, BYTES_EMPTY, move);
}

struct mirror_status mirror_status(const struct mirror *m) { return m->status; }

void mirror_free(struct mirror *m)
{
    if (!m)
        return;
    m->status.state = MIRROR_FAILED; /* No task is resumed. */
    while (m->all)
        task_free(m->all);
    forget_survey(m);
    buf_release(&m->source_name);
    buf_release(&m->source_path);
    buf_release(&m->why);
    buf_release(&m->key);
    buf_release(&m->path);
    mem_free(m);
}
