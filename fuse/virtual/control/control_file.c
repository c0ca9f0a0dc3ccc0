#include <fcntl.h>
#include <poll.h>
#include <stdio.h>

#include "ctrl/snapshot/schedule.h"
#include "fuse/core/call/sleep.h"
#include "fuse/virtual/control/container.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/events.h"
#include "fuse/virtual/control/invite_file.h"
#include "fuse/virtual/control/join_check.h"
#include "fuse/virtual/control/reasons.h"
#include "fuse/shared/lock/driver.h"
#include "fuse/shared/lock/report.h"

#define SETTLED_LOOK_MS_MAX 100u /* each pause is 1 ms longer than the last: a small shard moves in a few */
#define NAMES_US 1000000u   /* as long as a command waits for its nodes to say their names */
#define NAMES_LOOK_MS 10u
#define METRICS_US 1000000u /* then this mount's part comes alone: who collects them must not wait */

/* An open control file: the text that is being read. */
struct control_file {
    struct mount *m;
    uint64_t id, fh;
    bool ready;                    /* `text` is there: of the last read at 0, or the result of a write */
    bool written;                  /* and not read since: the next read is of the beginning, for the write moved the position */
    bool continued;                /* An earlier write has come through this descriptor. */
    uint64_t base;                 /* the position of the beginning */
    struct buf text;
    struct buf rules;              /* What this descriptor has set in `schedule`. Its next write adds to it. */
    struct buf reasons;            /* Those of its last write (reasons.h). */
    struct event_reader *events;   /* of the file `events` */
    struct invite_file *invite;    /* of the file `invite` */
    struct identity opener;        /* of the status, or of a file that has paths (control_has_paths) */
    unsigned held;
    bool released;
};

struct file_call {
    struct call call;
    struct control_file *file;
    size_t size;
    uint64_t off;
    struct control_write *write;   /* NULL for a read */
    uint64_t looks;                /* settled: how often it was not */
    struct control_written *command; /* a command that waits for nodes' names, or NULL */
};

static struct control_file *file_of(const struct fuse_file_info *fi) { return fh_object(fi->fh); }
static enum control_kind kind_of(const struct control_file *f) { return control_row(f->id)->kind; }

static struct control_file *file_new(struct mount *m, uint64_t id)
{
    struct control_file *f = mem_zalloc(sizeof *f);
    *f = (struct control_file){.m = m, .id = id, .fh = fh_new(FH_CONTROL_FILE, f)};
    return f;
}

static void file_collect(struct control_file *f)
{
    if (f->held || !f->released)
        return;
    buf_release(&f->text);
    buf_release(&f->rules);
    buf_release(&f->reasons);
    identity_release(&f->opener);
    event_reader_free(f->events);
    invite_file_free(f->invite);
    fh_free(f->fh);
    mem_free(f);
}

/* Ends a call's use of the file. */
static void file_let_go(void *file)
{
    struct control_file *f = file;
    f->held--;
    file_collect(f);
}

static void file_call_release(struct call *call)
{
    struct file_call *c = (struct file_call *)call;
    if (c->command)
        control_written_release(c->command);
    mem_free(c->command);
    file_let_go(c->file);
    control_write_release(c->write);
}

static void note_path(struct call *c, uint64_t id)
{
    char path[CONTROL_PATH_BYTES_MAX];
    control_print_path(id, path);
    call_path(c, bytes_str(path));
}

static struct file_call *attach(struct file_call *c, struct control_file *f)
{
    c->call.release = file_call_release;
    c->file = f;
    f->held++;
    return c;
}

static struct file_call *begin(fuse_req_t req, const char *op, struct control_file *f)
{
    struct file_call *c = call_begin(f->m, req, op, sizeof *c);
    note_path(&c->call, f->id);
    return attach(c, f);
}

/* ---- open, release ---- */

static bool permitted(const struct control_row *r, int flags)
{
    bool reads = (flags & O_ACCMODE) != O_WRONLY, writes = (flags & O_ACCMODE) != O_RDONLY;
    return (!reads || (r->mode & 0400)) && (!writes || (r->mode & 0200));
}

/* Returns NULL if the caller may open the file, or else a sentence and an errno. */
static const char *refusal(const struct control_row *r, fuse_req_t req, int flags, int *ret_number)
{
    const struct mount *m = fuse_req_userdata(req);
    uid_t uid = fuse_req_ctx(req)->uid;
    bool writes = (flags & O_ACCMODE) != O_RDONLY || flags & O_TRUNC;
    if (m->options->control != CONTROL_RW) {
        *ret_number = writes ? EROFS : EACCES;
        if (writes || !(r->mode & S_IROTH))
            return "this mount has the option ctrl=ro: use another mount to administer the cluster";
    }
    *ret_number = EPERM;
    if (!permitted(r, flags))
        return r->mode & 0200 ? "this file can only be written" : "this file can only be read";
    *ret_number = EACCES;
    bool kernel_checked = uid == (uid_t)-1; /* on a mount that allows idmapping the kernel checks the modes, and names no user */
    bool allowed = kernel_checked || ((flags & O_ACCMODE) == O_RDONLY && r->mode & 0004) || uid == 0 || uid == m->uid;
    if (!allowed)
        return "only root and the user who mounted may do that";
    *ret_number = EPERM;
    return (writes || r->kind == CONTROL_INVITE) && container_confines(req) ? CONTAINER_REFUSAL : NULL;
}

static void refuse_open(struct mount *m, fuse_req_t req, fuse_ino_t ino, int number, const char *why)
{
    struct call *c = call_begin(m, req, "ctrl-open", sizeof *c);
    note_path(c, ino);
    c->path_kind = PATH_PUBLIC;
    call_refuse_errno(c, number, why);
}

/* A caller whom neither the request nor /proc names has the rights of everybody. */
static struct identity opener_of(fuse_req_t req)
{
    const struct mount *m = fuse_req_userdata(req);
    const struct fuse_ctx *who = fuse_req_ctx(req);
    bool administers = who->uid == 0 || who->uid == m->uid; /* Its groups do not matter. */
    return identity_of_thread(administers ? 0 : who->pid, who->uid, who->gid);
}

void control_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct invite_file *invite = NULL;
    int number;
    const char *why = refusal(control_row(ino), req, fi->flags, &number);
    if (!why && control_row(ino)->kind == CONTROL_INVITE)
        invite = invite_file_open(req, fi->flags, &number, &why);
    if (why) {
        refuse_open(m, req, ino, number, why);
        return;
    }
    if (control_row(ino)->kind == CONTROL_ERROR && fi->flags & O_TRUNC)
        errlog_clear(&m->errors); /* `: > error` */
    struct control_file *f = file_new(m, ino);
    f->invite = invite;
    fi->fh = f->fh;
    fi->noflush = 1;
    fi->direct_io = 1; /* so that st_size does not matter */
    if (control_has_paths(kind_of(f)) || control_is_status_text(kind_of(f)) || kind_of(f) == CONTROL_JSON_STATUS ||
        kind_of(f) == CONTROL_JSON_STATE)
        f->opener = opener_of(req);
    if (kind_of(f) == CONTROL_EVENTS) {
        f->events = event_reader_new(m->events);
        fi->nonseekable = 1;
    }
    if (fuse_reply_open(req, fi) == -ENOENT)
        control_file_release(f);
}

void control_file_release(void *file)
{
    struct control_file *f = file;
    f->released = true;
    file_collect(f);
}

void control_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    locker_released(file_of(fi)->m->locker, control_lock_file(ino), fi->fh, mount_boot_us());
    fuse_reply_err(req, 0);
    control_file_release(file_of(fi));
}

void control_file_archive(struct archive *a, struct mount *m, void *file)
{
    struct control_file *f = file ? file : file_new(m, 0);
    ARCHIVE_NUMBER(a, 1, f->id);
    ARCHIVE_NUMBER(a, 2, f->ready);
    ARCHIVE_NUMBER(a, 3, f->written);
    ARCHIVE_NUMBER(a, 4, f->base);
    archive_buf(a, 5, &f->text);
    ARCHIVE_NUMBER(a, 7, f->continued);
    archive_buf(a, 8, &f->rules);
    if (archive_has(a, 6))
        f->events = event_reader_new(m->events);
    if (f->events)
        ARCHIVE_PART(a, 6, event_reader_archive, f->events);
    if (f->id == control_id(CONTROL_INVITE, 0))
        invite_file_archive(a, 9, m, &f->invite);
    ARCHIVE_PART(a, ARCHIVE_OPTIONAL, identity_archive, &f->opener);
    archive_buf(a, ARCHIVE_OPTIONAL + 1, &f->reasons);
}

/* A lock excludes only the programs of this mount. */
void control_lock(fuse_req_t req, fuse_ino_t ino, struct lock_call q)
{
    struct mount *m = fuse_req_userdata(req);
    struct lock_result result;
    q.file = control_lock_file(ino);
    struct lock_wait *w = lock_driver_call(m, &q, &result);
    const char *op = q.want.range.type == LOCK_NONE ? "unlock" : "lock";
    if (w) {
        struct call *c = call_begin(m, req, op, sizeof *c);
        c->by_design = true;
        lock_driver_wait(w, c, lock_reply_outcome);
    } else if (result.err && result.err != EAGAIN)
        lock_reply_outcome(call_begin(m, req, op, sizeof(struct call)), &result);
    else if (q.kind == LOCK_CALL_TEST)
        lock_reply_conflict(req, &result.conflict);
    else
        fuse_reply_err(req, result.err);
}

/* ---- read ---- */

static void serve(struct file_call *c)
{
    struct bytes text = buf_bytes(&c->file->text);
    uint64_t from = MIN(c->off, text.len);
    call_reply_data(&c->call, bytes_first(bytes_from(text, from), MIN(c->size, text.len - from)));
}

static void reply_written(struct file_call *c)
{
    c->file->written = true;
    c->file->ready = kind_of(c->file) == CONTROL_QUERY; /* of the others what was read before is so no more */
    control_write_done(c->write, &c->call);
}

static void ask_text(struct file_call *c);

static void look_again(struct call *call, enum rgkv_err err, const char *why)
{
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    call->since_us = mount_now_us(call->m); /* it may last: only a look must not */
    ask_text((struct file_call *)call);
}

static void look_later(struct file_call *c, call_then *look, uint64_t ms)
{
    c->call.by_design = true;
    call_sleep(&c->call, ms, look);
}

static void metrics_done(struct call *call, const struct client_effect *e)
{
    struct file_call *c = (struct file_call *)call;
    struct control_file *f = c->file;
    if (e->err == RGKV_CANCELLED) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    buf_clear(&f->text);
    control_print_metrics(call->m, !e->err, &f->text);
    if (!e->err)
        buf_put(&f->text, e->text);
    f->ready = true;
    serve(c);
}

/* `health` rests on the mount's view, which may be a moment behind the controller's reply. */
static bool view_serves_all(const struct mount *m)
{
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    for (uint32_t s = 0; v && s < v->nshards; s++)
        if (!v->shards[s].holder)
            return false;
    return true;
}

static void text_done(struct call *call, const struct client_effect *e)
{
    struct file_call *c = (struct file_call *)call;
    struct control_file *f = c->file;
    if (kind_of(f) == CONTROL_SETTLED && (e->err == RGKV_MOVING || (!e->err && !view_serves_all(call->m)))) {
        c->looks++;
        look_later(c, look_again, MIN(c->looks, SETTLED_LOOK_MS_MAX));
        return;
    }
    if (e->err) {
        if (e->err == RGKV_NOT_FOUND && c->write) /* not a name that was looked up: a command that was refused */
            call_record(call, ENOENT, "there is no config with that number: see configs");
        call_reply_err(call, e->err, e->why);
        return;
    }
    buf_clear(&f->text);
    control_put_paths(call->m, e->text, &f->text);
    f->ready = true;
    if (c->write)
        reply_written(c);
    else
        serve(c);
}

static void ask_text(struct file_call *c)
{
    struct client_request q = control_question(c->file->id);
    if (kind_of(c->file) == CONTROL_METRICS)
        call_ask_within(&c->call, &q, METRICS_US, metrics_done);
    else
        call_ask_any(&c->call, &q, text_done);
}

/* Root and the user who mounted have the key, so nothing is hidden from them. False: the text is the cluster's. */
static bool print_local(struct control_file *f)
{
    if (!control_has_paths(kind_of(f)) || f->opener.uid == 0 || f->opener.uid == f->m->uid)
        return control_local_text(f->m, kind_of(f), &f->text);
    control_print_paths(f->m, kind_of(f), &f->opener, &f->text);
    return true;
}

void control_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct control_file *f = file_of(fi);
    if (off == REASONS_OFFSET) {
        fuse_reply_buf(req, (const char *)f->reasons.data, MIN(size, f->reasons.len));
        return;
    }
    if (f->invite) {
        invite_file_read(f->invite, &begin(req, "ctrl-read", f)->call, size, (uint64_t)off);
        return;
    }
    if (kind_of(f) == CONTROL_KEYS) {
        control_keys_read(f->m, req, f->id, size, off);
        return;
    }
    if (kind_of(f) == CONTROL_LOCKS || kind_of(f) == CONTROL_JSON_LOCKS) {
        control_locks_read(f->m, req, kind_of(f) == CONTROL_JSON_LOCKS, &f->text, size, off);
        return;
    }
    if (kind_of(f) == CONTROL_VOLUMES || kind_of(f) == CONTROL_JSON_VOLUMES) {
        control_volumes_read(f->m, req, kind_of(f) == CONTROL_JSON_VOLUMES, &f->text, size, off);
        return;
    }
    if (kind_of(f) == CONTROL_DAMAGED) {
        control_damaged_read(f->m, req, &f->text, size, off);
        return;
    }
    if (control_is_status_text(kind_of(f)) || control_row(f->id)->parent == CONTROL_JSON) {
        control_status_read(f->m, req, f->id, f->opener.uid, &f->text, size, off);
        return;
    }
    struct file_call *c = begin(req, "ctrl-read", f);
    c->call.path_kind = PATH_PUBLIC;
    c->size = size;
    if (f->events) {
        event_reader_read(f->events, &c->call, size, fi->flags & O_NONBLOCK);
        return;
    }
    bool again = !off && !f->written; /* from the beginning: what is so now */
    if (!off || f->written)
        f->base = (uint64_t)off;
    f->written = false;
    c->off = (uint64_t)off - MIN(f->base, (uint64_t)off);
    if (f->ready && !again) {
        serve(c);
        return;
    }
    buf_clear(&f->text);
    f->ready = print_local(f);
    if (f->ready)
        serve(c);
    else
        ask_text(c);
}

/* Everything else can be read at once, or is waited for by the read. */
void control_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct fuse_pollhandle *ph)
{
    struct event_reader *r = file_of(fi)->events;
    if (r)
        fuse_reply_poll(req, event_reader_poll(r, ph) ? POLLIN | POLLRDNORM : 0);
    else
        fixed_poll_reply(req, ph, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}

/* ---- write ---- */

static void refuse(struct file_call *c, enum rgkv_err err, const struct buf *why)
{
    char sentence[256];
    snprintf(sentence, sizeof sentence, "%.*s", (int)why->len, why->len ? (const char *)why->data : "");
    reasons_refuse(&c->file->reasons, &c->call, err, sentence);
}

static void remember_rules(struct control_file *f, const struct fs_schedule *s)
{
    buf_clear(&f->rules);
    if (s->n)
        fs_schedule_print(s, &f->rules);
}

static void admin_done(struct call *call, const struct client_effect *e)
{
    struct file_call *c = (struct file_call *)call;
    enum rgkv_err err = e->err ? e->err : e->result ? e->result->err : RGKV_PROTOCOL;
    const char *why = e->result && e->result->why[0] ? e->result->why : e->why;
    if (err) {
        reasons_refuse(&c->file->reasons, call, err, why);
        return;
    }
    if (e->result->why[0])
        reasons_warn(&c->file->reasons, call, e->result->why);
    join_warn(call, &c->command->command, &c->file->reasons);
    if (kind_of(c->file) == CONTROL_SCHEDULE)
        remember_rules(c->file, &c->command->command.snapshot.schedule);
    reply_written(c);
}

static void ask_config(struct file_call *c, uint64_t number)
{
    struct client_request q = control_question(c->file->id);
    q.number = number;
    call_ask_any(&c->call, &q, text_done);
}

static void send_command(struct file_call *c)
{
    call_ask_any(&c->call, &(struct client_request){.kind = CLIENT_ADMIN, .admin = &c->command->command}, admin_done);
}

static void name_and_send(struct call *call, enum rgkv_err err, const char *why);

/* Nodes that are not there yet keep the names that they were given. */
static void name_nodes(struct file_call *c)
{
    bool patient = mount_now_us(c->call.m) < c->call.started_us + NAMES_US;
    struct buf why = {0};
    if (!control_name_nodes(c->call.m, c->command) && patient)
        look_later(c, name_and_send, NAMES_LOOK_MS);
    else if (join_check(c->call.m, &c->command->command, &why))
        refuse(c, RGKV_INVALID, &why);
    else
        send_command(c);
    buf_release(&why);
}

static void name_and_send(struct call *call, enum rgkv_err err, const char *why)
{
    if (err)
        call_reply_err(call, err, why);
    else
        name_nodes((struct file_call *)call);
}

static void send_written(struct file_call *c, struct bytes text)
{
    enum control_kind kind = kind_of(c->file);
    struct control_written *w = c->command = mem_zalloc(sizeof *w);
    struct buf why = {0};
    enum rgkv_err err = control_understand(c->file->id, text, w, &why);
    if (err)
        refuse(c, err, &why);
    else if (kind == CONTROL_QUERY)
        ask_config(c, w->query < 0 ? UINT64_MAX : (uint64_t)w->query);
    else
        name_nodes(c);
    buf_release(&why);
}

/* Shells write line by line, and a lost rule would drop its snapshots. */
static void send_with_rules(struct file_call *c, struct bytes text)
{
    struct buf all = {0};
    buf_put(&all, buf_bytes(&c->file->rules));
    buf_put(&all, text);
    send_written(c, buf_bytes(&all));
    buf_release(&all);
}

static void obey_written(struct file_call *c, struct bytes text)
{
    struct buf why = {0};
    enum rgkv_err err = control_obey(c->call.m, kind_of(c->file), text, &why);
    if (err)
        refuse(c, err, &why);
    else
        reply_written(c);
    buf_release(&why);
}

static struct file_call *begin_command(struct control_write *w)
{
    struct file_call *c = attach(control_write_begin(w, sizeof *c), w->file);
    c->write = w;
    return c;
}

static void run_command(struct control_write *w, struct bytes text)
{
    const struct control_file *f = w->file;
    if (kind_of(f) == CONTROL_KEYS || f->invite)
        control_keys_write(w, text);
    else if (kind_of(f) == CONTROL_LOCKS)
        control_locks_write(w, text);
    else if (kind_of(f) == CONTROL_VOLUMES)
        control_volumes_write(w, text);
    else if (control_row(f->id)->local)
        obey_written(begin_command(w), text);
    else if (f->rules.len)
        send_with_rules(begin_command(w), text);
    else
        send_written(begin_command(w), text);
}

void control_write(fuse_req_t req, fuse_ino_t ino, const char *data, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct bytes text = bytes_of(data, size);
    struct control_file *f = file_of(fi);
    bool ignored = kind_of(f) != CONTROL_ERROR && control_is_filler(text, f->continued);
    f->continued = true;
    buf_clear(&f->reasons);
    if (ignored) {
        if (f->invite)
            invite_file_skip_write(f->invite);
        call_reply_write(&begin(req, "ctrl-write", f)->call, text.len);
        return;
    }
    if (f->invite)
        invite_file_begin_write(f->invite, fuse_req_ctx(req)->pid, fi->flags);
    f->held++;
    control_write_start(&(struct control_write){f->m, req, f->id, &f->reasons, f->invite, f, run_command, file_let_go},
                        text);
}
