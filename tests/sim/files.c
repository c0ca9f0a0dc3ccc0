/* Files that travel between shards. One caller changes a few names in three top-level directories, one request at a
 * time: it writes, clones, links, renames and deletes. A file keeps its number in another shard, so the state machine
 * writes rows whose keys name a foreign shard.
 *
 * Nobody else uses these directories, so the model is exact: after each change the names concerned are read and
 * compared with it. A change with an unknown outcome ends the model, and the work begins anew in new directories.
 *
 *     mkdir, three times ──▶ change ──▶ read both names ──▶ read the open file (files_open.c)
 *       ▲                    │  ▲                             │
 *       └── unknown outcome ─┘  └─────────────────────────────┘
 *
 * Some changes are confined to one of the directories. They must fail if one of their names is in another. */
#include "tests/sim/files_model.h"

#include <stdio.h>

#include "kv/machine.h"

#define LARGE_BYTES (VALUE_INLINE_BYTES + 100u) /* Such a value has data rows. */
#define LARGE_CHUNK_BYTES_MIN 1000u             /* With smaller pieces a shard of large values takes minutes to move. */
#define IDLE_US 300000u                         /* The work goes on during the last moves of a run. */
#define PAUSE_US 8000u

static unsigned draw_below(struct sim *s, unsigned n) { return (unsigned)prng_below(&s->streams.files, n); }

static void step_later(struct sim *s, const struct sim_caller *c, uint64_t us)
{
    sim_at(s, prng_below(&s->streams.files, us) + 1,
           (struct sim_event){.kind = SIM_CALLER_OP, .who = SIM_MACHINES_MAX + c->index});
}

struct sim_files *files_new(struct sim *s)
{
    struct sim_files *f = mem_zalloc(sizeof(*f));
    f->changer = caller_add(s);
    f->open.caller = caller_add(s);
    f->changer->of_files = f->open.caller->of_files = true;
    f->root = root_attrs_new(s, f->open.caller);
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
    buf_release(&f->open.data);
    root_attrs_free(f->root);
    mem_free(f->inos);
    mem_free(f);
}

bool files_quiet(const struct sim_files *f)
{
    return !f->op.busy && !f->open.op.busy && f->step <= STEP_CHANGE && root_attrs_quiet(f->root);
}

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
            file->small_number = true;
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

void files_begin_with_old(struct sim_files *f, struct bytes content)
{
    for (unsigned name = 0; name < NAMES; name++) {
        struct file *file = file_at_or_new(f, name);
        file->small_number = false;
        content_set(file, content);
    }
}

static void model_apply(struct sim_files *f)
{
    if (f->change == CHANGE_RENAME_DIR) {
        f->dirs[f->first / NAMES_PER_DIR].renames++;
        return;
    }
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
    case CHANGE_RENAME_DIR:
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
    memset(f->dirs, 0, sizeof(f->dirs));
    f->open.ino = 0;
    f->step = STEP_MKDIR;
}

/* ---- requests ---- */

static struct bytes dir_path(const struct sim_files *f, unsigned dir, unsigned renames, char to[PATH_BYTES])
{
    snprintf(to, PATH_BYTES, "f%u.%u.%u", f->generation, dir, renames);
    return bytes_str(to);
}

struct bytes files_path(const struct sim_files *f, unsigned name, char to[PATH_BYTES])
{
    unsigned dir = name / NAMES_PER_DIR;
    size_t len = dir_path(f, dir, f->dirs[dir].renames, to).len;
    snprintf(to + len, PATH_BYTES - len, "/%u", name % NAMES_PER_DIR);
    return bytes_str(to);
}

bool files_old_path(unsigned name, char to[static FILES_PATH_BYTES])
{
    static const struct sim_files first;
    return name < NAMES && files_path(&first, name, to).len;
}

/* A shard indexes the files of an old format in the background (places_begin). */
static bool is_indexing(struct kv *k, uint32_t shard)
{
    struct rowkey from = row_queue_at(shard, 0), to = row_queue_at(shard, UINT64_MAX);
    struct queue_item item;
    struct scan scan;
    bool found = false;
    scan_open(&scan, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!found && scan_next(&scan))
        found = row_queue_item(scan.key, &item) && item.kind == QUEUE_BACKFILL;
    scan_close(&scan);
    return found;
}

static bool all_shards_are_indexed(const struct sim *s)
{
    struct node_replica_info r;
    unsigned ready = 0;
    if (!s->prehistory.format)
        return true;
    for (unsigned m = 0; m < s->n_machines; m++)
        for (unsigned i = 0; s->machines[m].node && node_replica_info(s->machines[m].node, i, &r); i++)
            for (uint32_t shard = 0; r.kv && kv_format(r.kv) >= FORMAT_FLOOR && shard < s->nshards; shard++)
                if (r.kv->shards[shard].state == KV_SERVING && !is_indexing(r.kv, shard))
                    ready |= 1u << shard;
    return ready == (1u << s->nshards) - 1;
}

void files_submit(struct sim *s, struct sim_caller *c, struct sim_op *o, const struct kv_request *q)
{
    o->busy = true;
    o->id = client_submit(c->client, &(struct client_request){.kind = CLIENT_KV, .tag = o, .kv = q}, s->now_us);
    caller_drain(s, c);
}

unsigned files_draw_confinement(struct sim *s)
{
    unsigned dir = draw_below(s, 3 * DIRS);
    return dir < DIRS && s->files->dirs[dir].ino ? dir : UNCONFINED;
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
    case CHANGE_LINK:
        return file && !other;
    case CHANGE_CLONE:
    case CHANGE_RENAME:
        return file && file != other;
    case CHANGE_RENAME_DIR:
        return true;
    }
    return false;
}

/* Half of the changes continue with the file that was changed last, so that one file goes through long sequences. */
static void change_draw(struct sim *s, struct sim_files *f)
{
    static const enum change changes[] = {CHANGE_PUT,    CHANGE_APPEND, CHANGE_PATCH,     CHANGE_XATTR,  CHANGE_CLONE,
                                          CHANGE_LINK,   CHANGE_LINK,   CHANGE_RENAME,    CHANGE_RENAME, CHANGE_RENAME,
                                          CHANGE_DELETE, CHANGE_DELETE, CHANGE_RENAME_DIR};
    unsigned last = f->names[f->first] ? f->first : f->second;
    do {
        f->change = changes[draw_below(s, ARRAY_LEN(changes))];
        f->first = draw_below(s, 2) ? last : draw_below(s, NAMES);
        /* Links and clones stay in their directory. */
        f->second = f->change == CHANGE_RENAME ? draw_below(s, NAMES) : f->first ^ 1;
    } while (!change_is_possible(f));

    f->within = f->change == CHANGE_RENAME_DIR ? UNCONFINED : files_draw_confinement(s);
    buf_clear(&f->data);
    buf_printf(&f->data, "%07u,", ++f->serial);
    if (f->change == CHANGE_PUT && (!s->chunk_bytes || s->chunk_bytes >= LARGE_CHUNK_BYTES_MIN) &&
        draw_below(s, 3) == 0)
        memset(buf_grow(&f->data, LARGE_BYTES), '.', LARGE_BYTES);
}

static void change_submit(struct sim *s, struct sim_files *f)
{
    static const enum kv_op ops[] = {
        [CHANGE_PUT] = KV_PUT,         [CHANGE_APPEND] = KV_APPEND, [CHANGE_PATCH] = KV_PATCH,
        [CHANGE_XATTR] = KV_XATTR_SET, [CHANGE_CLONE] = KV_PUT,     [CHANGE_LINK] = KV_HARD_LINK,
        [CHANGE_RENAME] = KV_RENAME,   [CHANGE_DELETE] = KV_DELETE, [CHANGE_RENAME_DIR] = KV_RENAME};
    const struct file *file = f->names[f->first];
    char first[PATH_BYTES], second[PATH_BYTES];
    struct kv_range range = {0, (uint32_t)f->data.len};
    struct kv_request q = {.op = ops[f->change], .key = files_path(f, f->first, first), .mode = 0644};
    unsigned dir = f->first / NAMES_PER_DIR;
    q.within = f->within == UNCONFINED ? 0 : f->dirs[f->within].ino;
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
        q.clone = (struct kv_clone){file->ino, file->version};
        q.flags = KV_CLONE;
        q.key2 = q.key;
        q.key = files_path(f, f->second, second);
        break;
    case CHANGE_LINK:
    case CHANGE_RENAME:
        q.key2 = files_path(f, f->second, second);
        break;
    case CHANGE_RENAME_DIR:
        q.key = dir_path(f, dir, f->dirs[dir].renames, first);
        q.key2 = dir_path(f, dir, f->dirs[dir].renames + 1, second);
        break;
    case CHANGE_DELETE:
        break;
    }
    files_submit(s, f->changer, &f->op, &q);
}

static unsigned name_to_read(const struct sim_files *f) { return f->step == STEP_READ_FIRST ? f->first : f->second; }

void files_step(struct sim *s, const struct sim_event *e)
{
    struct sim_files *f = s->files;
    char path[PATH_BYTES];
    if (e->replica == EVENT_ROOT) {
        root_attrs_step(s, f->root);
        return;
    }
    if (e->replica == EVENT_OPEN_WRITE) {
        files_open_write(s, f);
        return;
    }
    if (f->changer->idle && f->step <= STEP_CHANGE) {
        step_later(s, f->changer, IDLE_US);
        return;
    }
    switch (f->step) {
    case STEP_MKDIR:
        files_submit(s, f->changer, &f->op,
                     &(struct kv_request){.op = KV_MKDIR, .key = dir_path(f, f->n_dirs, 0, path), .mode = 0755});
        break;
    case STEP_CHANGE:
        f->is_indexed = f->is_indexed || all_shards_are_indexed(s);
        change_draw(s, f);
        files_open_begin(s, f);
        change_submit(s, f);
        break;
    case STEP_READ_FIRST:
    case STEP_READ_SECOND:
        files_submit(s, f->changer, &f->op,
                     &(struct kv_request){.op = KV_GET,
                                          .key = files_path(f, name_to_read(f), path),
                                          .length = DATA_BYTES_MAX});
        break;
    case STEP_READ_OPEN:
        files_open_read(s, f);
        break;
    }
}

/* ---- replies ---- */

static bool refusal_is_allowed(const struct sim_files *f, enum rgkv_err err)
{
    if (err == RGKV_NOT_FOUND) /* Confinement refuses what is not indexed yet. */
        return f->within != UNCONFINED && !f->is_indexed;
    /* The file may share too many generations, or have a newer version through another name. */
    if (f->change == CHANGE_CLONE)
        return err == RGKV_STALE;
    return f->change == CHANGE_RENAME && err == RGKV_CROSS_SHARD && f->names[f->first]->n_names > 1;
}

static bool change_is_outside(const struct sim_files *f)
{
    return f->within != UNCONFINED && (f->first / NAMES_PER_DIR != f->within || f->second / NAMES_PER_DIR != f->within);
}

/* The change and the write to the open file beside it have both ended. */
static void change_ended(struct sim *s, struct sim_files *f)
{
    enum rgkv_err err = f->change_err;
    bool outside = change_is_outside(f);
    if (call_is_unknown(err) || call_is_unknown(f->open.err)) {
        model_restart(f);
        return;
    }
    bool expected =
        outside ? err == RGKV_NOT_FOUND || err == RGKV_CROSS_SHARD : err == RGKV_OK || refusal_is_allowed(f, err);
    if (!expected && !call_is_outage(err))
        sim_fail(s, "files: change %u of the names %u and %u, confined to %u, was answered %s", f->change, f->first,
                 f->second, f->within, rgkv_err_name(err));
    if (err == RGKV_OK)
        model_apply(f);
    files_open_written(s, f);
    s->counts.file_changes += err == RGKV_OK;
    s->counts.confined += outside;
    f->step = STEP_READ_FIRST;
}

static void ino_is_new(struct sim *s, struct sim_files *f, uint64_t ino)
{
    for (unsigned i = 0; i < f->n_inos; i++)
        if (kv_ino_shown(f->inos[i], s->nshards) == kv_ino_shown(ino, s->nshards))
            sim_fail(s, "files: a new file has the number %llx, which an earlier file had", (unsigned long long)ino);
    f->inos = mem_realloc(f->inos, (f->n_inos + 1) * sizeof(*f->inos));
    f->inos[f->n_inos++] = ino;
}

void files_compare(struct sim *s, struct sim_files *f, const char *path, struct file *file, const struct kv_reply *r)
{
    if (!bytes_eq(r->data, buf_bytes(&file->content)))
        sim_fail(s, "files: %s holds %zu bytes, %.*s, and not %zu, %.*s", path, r->data.len, (int)MIN(r->data.len, 80),
                 (const char *)r->data.data, file->content.len, (int)MIN(file->content.len, 80),
                 (const char *)file->content.data);
    if (MAX(r->attr.links, 1) != file->n_names)
        sim_fail(s, "files: %s has %u names and counts %u", path, file->n_names, r->attr.links);
    if (!file->ino)
        ino_is_new(s, f, r->attr.ino);
    else if (r->attr.ino != file->ino)
        sim_fail(s, "files: the number of %s changed from %llx to %llx", path, (unsigned long long)file->ino,
                 (unsigned long long)r->attr.ino);
    if (file->small_number && kv_ino_shown(r->attr.ino, s->nshards) > UINT32_MAX)
        sim_fail(s, "files: the new file %s has the number %llx, which does not fit into 32 bits", path,
                 (unsigned long long)r->attr.ino);
    if (r->attr.version < file->version)
        sim_fail(s, "files: the version of %s went back from %llu to %llu", path, (unsigned long long)file->version,
                 (unsigned long long)r->attr.version);
    file->ino = r->attr.ino;
    file->version = r->attr.version;
}

static void read_ended(struct sim *s, struct sim_files *f, const struct client_effect *e)
{
    struct file *file = f->names[name_to_read(f)];
    char path[PATH_BYTES];
    files_path(f, name_to_read(f), path);
    if (call_is_outage(e->err))
        return;
    if (e->err != (file ? RGKV_OK : RGKV_NOT_FOUND))
        sim_fail(s, "files: %s %s, and its read was answered %s", path, file ? "exists" : "does not exist",
                 rgkv_err_name(e->err));
    else if (file)
        files_compare(s, f, path, file, e->reply);
    f->step = f->step == STEP_READ_FIRST ? STEP_READ_SECOND : f->open.ino ? STEP_READ_OPEN : STEP_CHANGE;
}

static void dir_made(struct sim_files *f, const struct client_effect *e)
{
    if (e->err == RGKV_OK)
        f->dirs[f->n_dirs].ino = e->reply->attr.ino;
    f->n_dirs += e->err == RGKV_OK || e->err == RGKV_EXISTS;
    f->step = f->n_dirs == DIRS ? STEP_CHANGE : STEP_MKDIR;
}

void files_done(struct sim *s, struct sim_op *o, const struct client_effect *e)
{
    struct sim_files *f = s->files;
    if (o != &f->op && o != &f->open.op) {
        root_attrs_done(s, f->root, e);
        return;
    }
    sim_trace(s, "files: step %u, change %u of the names %u and %u, confined to %u: %s%s", f->step, f->change, f->first,
              f->second, f->within, o == &f->op ? "" : "open file: ", rgkv_err_name(e->err));
    switch (f->step) {
    case STEP_MKDIR:
        dir_made(f, e);
        break;
    case STEP_CHANGE:
        *(o == &f->op ? &f->change_err : &f->open.err) = e->err;
        if (f->op.busy || f->open.op.busy)
            return;
        change_ended(s, f);
        break;
    case STEP_READ_FIRST:
    case STEP_READ_SECOND:
        read_ended(s, f, e);
        break;
    case STEP_READ_OPEN:
        files_open_read_ended(s, f, e);
        f->step = STEP_CHANGE;
        break;
    }
    step_later(s, f->changer, PAUSE_US);
}
