/* Files that travel between shards. One caller changes a few names in three top-level directories, one request at a time: it writes, clones, links,
 * renames and deletes. A file keeps its number in another shard, so the state machine writes rows whose keys name a foreign shard.
 *
 * Nobody else uses these directories, so the model is exact: after each change the names concerned are read and compared with it. A change with an
 * unknown outcome ends the model, and the work begins anew in new directories.
 *
 *     mkdir, three times ──▶ change ──▶ read the first name ──▶ read the second name
 *       ▲                    │  ▲                                 │
 *       └── unknown outcome ─┘  └─────────────────────────────────┘ */
#include "tests/sim/files.h"

#include <stdio.h>

#define DIRS 3u
#define NAMES_PER_DIR 2u
#define NAMES (DIRS * NAMES_PER_DIR)
#define PATH_BYTES 32u
#define LARGE_BYTES (VALUE_INLINE_BYTES + 100u) /* Such a value has data rows. */
#define LARGE_CHUNK_BYTES_MIN 1000u             /* With smaller pieces a shard of large values takes minutes to move. */
#define PAUSE_US 8000u

enum step { STEP_MKDIR, STEP_CHANGE, STEP_READ_FIRST, STEP_READ_SECOND };
enum change { CHANGE_PUT, CHANGE_APPEND, CHANGE_PATCH, CHANGE_XATTR, CHANGE_CLONE, CHANGE_LINK, CHANGE_RENAME, CHANGE_DELETE };

struct file {
    unsigned n_names;      /* 0: this entry is free. */
    uint64_t ino, version; /* As read last; 0: the file has not been read yet. */
    struct buf content;
};

struct sim_files {
    struct sim_caller *changer;
    struct sim_op op;
    enum step step;
    unsigned generation, n_dirs; /* The directories' names hold the generation. */
    struct file files[NAMES];
    struct file *names[NAMES]; /* NULL: the name does not exist. */

    enum change change;     /* The change that is in flight or being verified. */
    unsigned first, second; /* Its names. */
    struct buf data;        /* The bytes that it writes. */
    unsigned serial;        /* Makes each write's bytes unique. */

    uint64_t *inos; /* Numbers of all files that were ever read. */
    unsigned n_inos;
};

static unsigned draw_below(struct sim *s, unsigned n) { return (unsigned)prng_below(&s->prng, n); }

static void step_later(struct sim *s, const struct sim_caller *c, uint64_t us)
{
    sim_at(s, prng_below(&s->prng, us) + 1, (struct sim_event){.kind = SIM_CALLER_OP, .who = SIM_MACHINES_MAX + c->index});
}

struct sim_files *files_new(struct sim *s)
{
    struct sim_files *f = mem_zalloc(sizeof(*f));
    f->changer = caller_add_for_files(s);
    step_later(s, f->changer, 2000000);
    return f;
}

void files_free(struct sim_files *f)
{
    if (!f)
        return;
    for (unsigned i = 0; i < NAMES; i++)
        buf_release(&f->files[i].content);
    buf_release(&f->data);
    mem_free(f->inos);
    mem_free(f);
}

bool files_quiet(const struct sim_files *f) { return !f->op.busy && f->step <= STEP_CHANGE; }

/* ---- the model ---- */

static void name_remove(struct sim_files *f, unsigned name)
{
    if (f->names[name])
        f->names[name]->n_names--;
    f->names[name] = NULL;
}

static void name_give(struct sim_files *f, unsigned name, struct file *file)
{
    name_remove(f, name);
    f->names[name] = file;
    file->n_names++;
}

static struct file *file_at_or_new(struct sim_files *f, unsigned name)
{
    for (struct file *file = f->files; !f->names[name]; file++)
        if (!file->n_names) {
            file->ino = file->version = 0;
            buf_clear(&file->content);
            name_give(f, name, file);
        }
    return f->names[name];
}

static void content_set(struct file *file, struct bytes content)
{
    buf_clear(&file->content);
    buf_put(&file->content, content);
}

static void model_apply(struct sim_files *f)
{
    struct file *file = file_at_or_new(f, f->first);
    switch (f->change) {
    case CHANGE_PUT:
        content_set(file, buf_bytes(&f->data));
        break;
    case CHANGE_APPEND:
        buf_put(&file->content, buf_bytes(&f->data));
        break;
    case CHANGE_PATCH:
        memcpy(file->content.data, f->data.data, f->data.len);
        break;
    case CHANGE_XATTR:
        break;
    case CHANGE_CLONE:
        content_set(file_at_or_new(f, f->second), buf_bytes(&file->content));
        break;
    case CHANGE_LINK:
        name_give(f, f->second, file);
        break;
    case CHANGE_RENAME:
        name_give(f, f->second, file);
        name_remove(f, f->first);
        break;
    case CHANGE_DELETE:
        name_remove(f, f->first);
        break;
    }
}

static void model_restart(struct sim_files *f)
{
    for (unsigned name = 0; name < NAMES; name++)
        name_remove(f, name);
    f->generation++;
    f->n_dirs = 0;
    f->step = STEP_MKDIR;
}

/* ---- requests ---- */

static struct bytes dir_path(const struct sim_files *f, unsigned dir, char to[PATH_BYTES])
{
    snprintf(to, PATH_BYTES, "f%u.%u", f->generation, dir);
    return bytes_str(to);
}

static struct bytes name_path(const struct sim_files *f, unsigned name, char to[PATH_BYTES])
{
    snprintf(to, PATH_BYTES, "f%u.%u/%u", f->generation, name / NAMES_PER_DIR, name % NAMES_PER_DIR);
    return bytes_str(to);
}

static bool has_format(const struct sim_caller *c, enum format format)
{
    const struct ctrl_view *v = client_view(c->client);
    return v && v->format >= format;
}

static void submit(struct sim *s, struct sim_caller *c, struct sim_op *o, struct kv_request *q)
{
    o->busy = true;
    q->mode = 0755;
    o->id = client_submit(c->client, &(struct client_request){.kind = CLIENT_KV, .tag = o, .kv = q}, s->now_us);
    caller_drain(s, c);
}

static bool change_is_possible(const struct sim_files *f)
{
    const struct file *file = f->names[f->first], *other = f->names[f->second];
    switch (f->change) {
    case CHANGE_PUT:
    case CHANGE_APPEND:
        return true;
    case CHANGE_PATCH:
    case CHANGE_XATTR:
    case CHANGE_DELETE:
        return file != NULL;
    case CHANGE_CLONE:
        return file && file != other && has_format(f->changer, FORMAT_CLONES);
    case CHANGE_LINK:
        return file && !other && has_format(f->changer, FORMAT_HOMES);
    case CHANGE_RENAME:
        return file && file != other;
    }
    return false;
}

/* Half of the changes continue with the file that was changed last, so that one file goes through long sequences. */
static void change_draw(struct sim *s, struct sim_files *f)
{
    static const enum change changes[] = {CHANGE_PUT,  CHANGE_APPEND, CHANGE_PATCH,  CHANGE_XATTR,  CHANGE_CLONE,  CHANGE_LINK,
                                          CHANGE_LINK, CHANGE_RENAME, CHANGE_RENAME, CHANGE_RENAME, CHANGE_DELETE, CHANGE_DELETE};
    unsigned last = f->names[f->first] ? f->first : f->second;
    do {
        f->change = changes[draw_below(s, ARRAY_LEN(changes))];
        f->first = draw_below(s, 2) ? last : draw_below(s, NAMES);
        f->second = f->change == CHANGE_RENAME ? draw_below(s, NAMES) : f->first ^ 1; /* Links and clones stay in their directory. */
    } while (!change_is_possible(f));

    buf_clear(&f->data);
    buf_printf(&f->data, "%07u,", ++f->serial);
    if (f->change == CHANGE_PUT && (!s->chunk_bytes || s->chunk_bytes >= LARGE_CHUNK_BYTES_MIN) && draw_below(s, 3) == 0)
        memset(buf_grow(&f->data, LARGE_BYTES), '.', LARGE_BYTES);
}

static void change_submit(struct sim *s, struct sim_files *f)
{
    static const enum kv_op ops[] = {
        [CHANGE_PUT] = KV_PUT,   [CHANGE_APPEND] = KV_APPEND,  [CHANGE_PATCH] = KV_PATCH,   [CHANGE_XATTR] = KV_XATTR_SET,
        [CHANGE_CLONE] = KV_PUT, [CHANGE_LINK] = KV_HARD_LINK, [CHANGE_RENAME] = KV_RENAME, [CHANGE_DELETE] = KV_DELETE};
    const struct file *file = f->names[f->first];
    char first[PATH_BYTES], second[PATH_BYTES];
    uint8_t clone[KV_CLONE_BYTES];
    struct kv_range range = {0, (uint32_t)f->data.len};
    struct kv_request q = {.op = ops[f->change], .key = name_path(f, f->first, first)};
    switch (f->change) {
    case CHANGE_PUT:
    case CHANGE_APPEND:
        q.data = buf_bytes(&f->data);
        break;
    case CHANGE_PATCH:
        q.data = buf_bytes(&f->data);
        q.n_ranges = 1;
        q.ranges = &range;
        break;
    case CHANGE_XATTR:
        q.key2 = bytes_str("user.a");
        q.data = buf_bytes(&f->data);
        break;
    case CHANGE_CLONE:
        kv_clone_encode(&(struct kv_clone){file->ino, file->version}, clone);
        q.flags = KV_CLONE;
        q.key2 = q.key;
        q.key = name_path(f, f->second, second);
        q.data = bytes_of(clone, sizeof(clone));
        break;
    case CHANGE_LINK:
    case CHANGE_RENAME:
        q.key2 = name_path(f, f->second, second);
        break;
    case CHANGE_DELETE:
        break;
    }
    submit(s, f->changer, &f->op, &q);
}

static unsigned name_to_read(const struct sim_files *f) { return f->step == STEP_READ_FIRST ? f->first : f->second; }

void files_step(struct sim *s)
{
    struct sim_files *f = s->files;
    char path[PATH_BYTES];
    if (f->changer->idle && f->step <= STEP_CHANGE)
        return;
    switch (f->step) {
    case STEP_MKDIR:
        submit(s, f->changer, &f->op, &(struct kv_request){.op = KV_MKDIR, .key = dir_path(f, f->n_dirs, path)});
        break;
    case STEP_CHANGE:
        change_draw(s, f);
        change_submit(s, f);
        break;
    case STEP_READ_FIRST:
    case STEP_READ_SECOND:
        submit(s, f->changer, &f->op, &(struct kv_request){.op = KV_GET, .key = name_path(f, name_to_read(f), path), .length = DATA_BYTES_MAX});
        break;
    }
}

/* ---- replies ---- */

static bool outcome_is_unknown(enum rgkv_err err) { return err == RGKV_UNKNOWN || err == RGKV_SESSION_EXPIRED || err == RGKV_SESSION_OLD; }
static bool is_outage(enum rgkv_err err) { return err == RGKV_NO_SPACE || err == RGKV_NO_GROUP || err == RGKV_UNREACHABLE; }

static bool refusal_is_allowed(const struct sim_files *f, enum rgkv_err err)
{
    if (f->change == CHANGE_CLONE) /* The file shares too many generations, or has a newer version through another name. */
        return err == RGKV_STALE;
    return f->change == CHANGE_RENAME && err == RGKV_CROSS_SHARD;
}

static void change_ended(struct sim *s, struct sim_files *f, enum rgkv_err err)
{
    f->step = STEP_READ_FIRST;
    if (err == RGKV_OK) {
        model_apply(f);
        s->counts.file_changes++;
    } else if (outcome_is_unknown(err)) {
        model_restart(f);
    } else if (!is_outage(err) && !refusal_is_allowed(f, err)) {
        sim_fail(s, "files: change %u of the names %u and %u was answered %s", f->change, f->first, f->second, rgkv_err_name(err));
    }
}

static void ino_is_new(struct sim *s, struct sim_files *f, uint64_t ino)
{
    for (unsigned i = 0; i < f->n_inos; i++)
        if (f->inos[i] == ino)
            sim_fail(s, "files: a new file has the number %llx, which an earlier file had", (unsigned long long)ino);
    f->inos = mem_realloc(f->inos, (f->n_inos + 1) * sizeof(*f->inos));
    f->inos[f->n_inos++] = ino;
}

static void file_compare(struct sim *s, struct sim_files *f, const char *path, struct file *file, const struct kv_reply *r)
{
    if (!bytes_eq(r->data, buf_bytes(&file->content)))
        sim_fail(s, "files: %s holds %zu bytes, %.*s, and not %zu, %.*s", path, r->data.len, (int)MIN(r->data.len, 80), (const char *)r->data.data,
                 file->content.len, (int)MIN(file->content.len, 80), (const char *)file->content.data);
    if (MAX(r->attr.links, 1) != file->n_names)
        sim_fail(s, "files: %s has %u names and counts %u", path, file->n_names, r->attr.links);
    if (!file->ino)
        ino_is_new(s, f, r->attr.ino);
    else if (r->attr.ino != file->ino)
        sim_fail(s, "files: the number of %s changed from %llx to %llx", path, (unsigned long long)file->ino, (unsigned long long)r->attr.ino);
    file->ino = r->attr.ino;
    file->version = r->attr.version;
}

static void read_ended(struct sim *s, struct sim_files *f, const struct client_effect *e)
{
    struct file *file = f->names[name_to_read(f)];
    char path[PATH_BYTES];
    name_path(f, name_to_read(f), path);
    if (is_outage(e->err))
        return;
    if (e->err != (file ? RGKV_OK : RGKV_NOT_FOUND))
        sim_fail(s, "files: %s %s, and its read was answered %s", path, file ? "exists" : "does not exist", rgkv_err_name(e->err));
    else if (file)
        file_compare(s, f, path, file, e->reply);
    f->step = f->step == STEP_READ_FIRST ? STEP_READ_SECOND : STEP_CHANGE;
}

void files_done(struct sim *s, struct sim_op *o, const struct client_effect *e)
{
    struct sim_files *f = s->files;
    sim_trace(s, "files: step %u, change %u of the names %u and %u: %s", f->step, f->change, f->first, f->second, rgkv_err_name(e->err));
    switch (f->step) {
    case STEP_MKDIR:
        f->n_dirs += e->err == RGKV_OK || e->err == RGKV_EXISTS;
        f->step = f->n_dirs == DIRS ? STEP_CHANGE : STEP_MKDIR;
        break;
    case STEP_CHANGE:
        change_ended(s, f, e->err);
        break;
    case STEP_READ_FIRST:
    case STEP_READ_SECOND:
        read_ended(s, f, e);
        break;
    }
    step_later(s, f->changer, PAUSE_US);
}
