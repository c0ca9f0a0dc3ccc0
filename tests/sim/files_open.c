/* A second caller keeps a file of files.c open, as a mount does: it knows the file's number and a path that may be long
 * out of date. It writes while the first caller renames, links and deletes, and reads afterwards.
 *
 * A request by number reaches that file for as long as the file has a name, in whichever shard, and never reaches
 * another file. A confined request reaches it only while one of its names is in the directory. */
#include "tests/sim/files_model.h"

#define CHANGE_US 15000u /* About the time that a rename to another shard takes. The write begins anywhere in it. */

static struct file *file_of_number(struct sim_files *f, uint64_t ino)
{
    for (unsigned name = 0; name < NAMES; name++)
        if (f->names[name] && f->names[name]->ino == ino)
            return f->names[name];
    return NULL;
}

static bool has_name(const struct sim_files *f, bool inside)
{
    for (unsigned name = 0; name < NAMES; name++) {
        bool is_inside = f->open.within == UNCONFINED || name / NAMES_PER_DIR == f->open.within;
        if (f->names[name] && f->names[name]->ino == f->open.ino && is_inside == inside)
            return true;
    }
    return false;
}

static void request_begin(struct sim *s, struct sim_files *f)
{
    struct open_file *o = &f->open;
    o->within = files_draw_confinement(s);
    o->was_in = has_name(f, true);
    o->was_out = has_name(f, false);
}

static void request_submit(struct sim *s, struct sim_files *f, struct kv_request *q)
{
    struct open_file *o = &f->open;
    q->flags = KV_IF_INO | KV_MUST_EXIST;
    q->key = bytes_str(o->path);
    q->within = o->within == UNCONFINED ? 0 : f->dirs[o->within].ino;
    q->ino = o->ino;
    sim_trace(s, "files: %s of the open file %llx at %s, confined to %u", kv_op_name(q->op), (unsigned long long)o->ino,
              o->path, o->within);
    files_submit(s, o->caller, &o->op, q);
}

static bool path_is_current(const struct sim_files *f)
{
    char path[PATH_BYTES];
    for (unsigned name = 0; name < NAMES; name++)
        if (f->names[name] && f->names[name]->ino == f->open.ino &&
            bytes_eq(files_path(f, name, path), bytes_str(f->open.path)))
            return true;
    return false;
}

/* The request was executed before the change or after it. A file with names on both sides of the confinement may be
 * refused. Until the shards have indexed their old files, only the path surely leads to one. */
static void check_result(struct sim *s, struct sim_files *f, enum rgkv_err err)
{
    const struct open_file *o = &f->open;
    bool is_in = has_name(f, true), is_out = has_name(f, false);
    bool may_reach = o->was_in || is_in, must_reach = o->was_in && is_in && !o->was_out && !is_out;
    must_reach &= f->is_indexed || (o->within == UNCONFINED && path_is_current(f));
    bool allowed = err == RGKV_OK ? may_reach : err == RGKV_NOT_FOUND ? !must_reach : call_is_outage(err);
    if (!allowed)
        sim_fail(s, "files: a request for the number %llx, opened as %s and confined to %u, was answered %s",
                 (unsigned long long)o->ino, o->path, o->within, rgkv_err_name(err));
    s->counts.by_number += err == RGKV_OK;
    s->counts.confined += o->within != UNCONFINED && !may_reach;
}

void files_open_begin(struct sim *s, struct sim_files *f)
{
    struct open_file *o = &f->open;
    unsigned name = prng_chance(&s->streams.files_open, 1, 4) ? f->second : f->first;
    if (f->names[name] && prng_chance(&s->streams.files_open, 1, file_of_number(f, o->ino) ? 4 : 2)) {
        o->ino = f->names[name]->ino;
        files_path(f, name, o->path);
    }
    o->err = RGKV_OK;
    o->writes = o->ino && (f->change == CHANGE_LINK || f->change == CHANGE_RENAME || f->change == CHANGE_DELETE ||
                           f->change == CHANGE_RENAME_DIR);
    if (!o->writes)
        return;
    request_begin(s, f);
    o->op.busy = true;
    sim_at(s, prng_below(&s->streams.files_open, CHANGE_US) + 1,
           (struct sim_event){.kind = SIM_CALLER_OP,
                              .who = SIM_MACHINES_MAX + o->caller->index,
                              .replica = EVENT_OPEN_WRITE});
}

void files_open_write(struct sim *s, struct sim_files *f)
{
    struct open_file *o = &f->open;
    o->write_op = prng_chance(&s->streams.files_open, 1, 3) ? KV_PUT : KV_APPEND;
    buf_clear(&o->data);
    buf_printf(&o->data, "%07u;", ++f->serial);
    request_submit(s, f, &(struct kv_request){.op = o->write_op, .data = buf_bytes(&o->data)});
}

void files_open_written(struct sim *s, struct sim_files *f)
{
    struct open_file *o = &f->open;
    if (!o->writes)
        return;
    check_result(s, f, o->err);
    struct file *file = file_of_number(f, o->ino);
    if (!file || o->err)
        return;
    if (o->write_op == KV_PUT)
        buf_clear(&file->content);
    buf_put(&file->content, buf_bytes(&o->data));
}

void files_open_read(struct sim *s, struct sim_files *f)
{
    request_begin(s, f);
    request_submit(s, f, &(struct kv_request){.op = KV_GET, .length = DATA_BYTES_MAX});
}

void files_open_read_ended(struct sim *s, struct sim_files *f, const struct client_effect *e)
{
    struct file *file = file_of_number(f, f->open.ino);
    check_result(s, f, e->err);
    if (file && !e->err)
        files_compare(s, f, f->open.path, file, e->reply);
}
