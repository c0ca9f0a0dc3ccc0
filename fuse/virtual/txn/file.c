#include "fuse/virtual/txn/file.h"

#include <fcntl.h>
#include <poll.h>

#include "fuse/virtual/control/control.h"
#include "fuse/virtual/txn/commit.h"
#include "fuse/virtual/txn/scan.h"

#define TEXTS_BYTES_MAX (128u << 20) /* Of all open files together. */
#define SMALL_TEXT_BYTES 16384u      /* Such a text is always accepted, so that no user can stop all others. */

struct txn_file {
    uint64_t fh;
    struct identity opener;
    struct txn_text text;
    uint64_t commits;
    int error;       /* The errno of the first failure, or 0. */
    struct buf why;  /* Its sentence. */
    bool written;    /* A write has come since the last read, so the next read is of the beginning. */
    uint64_t base;   /* The file position of that beginning. */
    bool writing;    /* A write is in flight. */
    bool overlapped; /* Another write was refused meanwhile, so the text has a gap. */
    bool released;
    struct buf scan_order; /* If it is not empty, a read carries it out (scan_order.h). */
    /* The sender of that order. A read may be asynchronous, so its thread may have executed a setuid program since. */
    struct identity scanner;
};

struct write_call {
    struct txn_commit commit;
    struct txn_file *file;
    struct buf copy;   /* It owns `rest` once the call has waited. */
    struct bytes rest; /* The part of the write that is not parsed yet. */
    size_t size;       /* Of the whole write. */
    size_t committed;  /* The bytes up to the end of the last transaction that has succeeded. */
    bool awaits_commit;
    bool can_read; /* The writer can read the error from its descriptor. */
};

static struct txn_file *file_of(const struct fuse_file_info *fi) { return fh_object(fi->fh); }

static struct txn_file *file_new(void)
{
    struct txn_file *f = mem_zalloc(sizeof *f);
    f->fh = fh_new(FH_TXN_FILE, f);
    return f;
}

/* A write in flight keeps the file until its end. */
static void file_release(void *file)
{
    struct txn_file *f = file;
    f->released = true;
    if (f->writing)
        return;
    identity_release(&f->opener);
    txn_text_release(&f->text);
    buf_release(&f->why);
    buf_release(&f->scan_order);
    identity_release(&f->scanner);
    fh_free(f->fh);
    mem_free(f);
}

/* A sentence may cite any path of the text, so only the opener reads it. */
static void record(struct mount *m, const struct txn_file *f, int number, const char *why)
{
    struct audience opener = audience_of(NULL, f->opener.uid);
    errlog_record(&m->errors, &(struct errlog_entry){mount_wall_ns(), "txn", "/" TXN_FILE_PATH, number, why, &opener});
}

static void keep_error(struct mount *m, struct txn_file *f, int number, const char *why)
{
    f->error = call_errno(m, number);
    buf_printf(&f->why, "%s", why);
    txn_text_release(&f->text);
}

static void file_fail(struct mount *m, struct txn_file *f, int number, const char *why)
{
    keep_error(m, f, number, why);
    record(m, f, f->error, why);
}

/* ---- open, release ---- */

static int refuse_open(struct mount *m, int number, const char *why)
{
    errlog_record(&m->errors, &(struct errlog_entry){mount_wall_ns(), "txn", "/" TXN_FILE_PATH, number, why});
    return number;
}

/* Returns 0, or an errno that it has recorded. */
static int admit_writer(fuse_req_t req, struct txn_file *f)
{
    struct mount *m = fuse_req_userdata(req);
    if (m->options->control != CONTROL_RW)
        return refuse_open(m, EROFS, "this mount has the option ctrl=ro: use another mount for transactions");
    const struct fuse_ctx *who = fuse_req_ctx(req);
    f->opener = identity_of_thread(who->pid, who->uid, who->gid);
    if (f->opener.uid == (uid_t)-1) /* A mount that allows idmapping gets no uid from the kernel. */
        return refuse_open(m, EACCES, "the mount cannot see the caller in /proc, so it cannot check permissions");
    return 0;
}

static void txn_open(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct txn_file *f = file_new();
    int number = (fi->flags & O_ACCMODE) != O_RDONLY ? admit_writer(req, f) : 0;
    fi->fh = f->fh;
    fi->direct_io = 1;
    if (number)
        fuse_reply_err(req, number);
    if (number || fuse_reply_open(req, fi) == -ENOENT)
        file_release(f);
}

/* The write could not refuse `put a 42` and `commit`, because the rest of the 42 bytes might have followed. Another
 * descriptor of this open file can still send them, so the text stays. */
static void txn_flush(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    fuse_reply_err(req, txn_text_has_swallowed_commit(&file_of(fi)->text) ? EINVAL : 0);
}

static void txn_release(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct txn_file *f = file_of(fi);
    struct buf why = {0};
    locker_released(m->locker, control_lock_file(id), fi->fh, mount_boot_us());
    fuse_reply_err(req, 0);
    if (!f->writing && txn_text_is_unfinished(&f->text, &why)) {
        buf_printf(&why, "; nothing was applied");
        record(m, f, 0, buf_string(&why));
    }
    buf_release(&why);
    file_release(f);
}

static void file_archive(struct archive *a, struct mount *m, void *file)
{
    struct txn_file *f = file ? file : file_new();
    ARCHIVE_PART(a, 1, identity_archive, &f->opener);
    ARCHIVE_PART(a, 2, txn_text_archive, &f->text);
    ARCHIVE_NUMBER(a, 3, f->commits);
    ARCHIVE_NUMBER(a, 4, f->error);
    archive_buf(a, 5, &f->why);
    ARCHIVE_NUMBER(a, 6, f->written);
    ARCHIVE_NUMBER(a, 7, f->base);
    archive_buf(a, 8, &f->scan_order);
    ARCHIVE_PART(a, 9, identity_archive, &f->scanner);
}

/* ---- read ---- */

static void print_state(const struct txn_file *f, struct buf *out)
{
    struct buf why = {0};
    if (f->error) {
        buf_printf(out, "%s ", strerrorname_np(f->error));
        buf_put(out, buf_bytes(&f->why));
    } else if (txn_text_is_unfinished(&f->text, &why)) {
        buf_printf(out, "unfinished %s", buf_string(&why));
    } else {
        buf_printf(out, "ok %llu", (unsigned long long)f->commits);
    }
    buf_put_u8(out, '\n');
    buf_release(&why);
}

static void txn_read(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct txn_file *f = file_of(fi);
    struct buf text = {0};
    if (f->scan_order.len) {
        scan_run(req, buf_bytes(&f->scan_order), &f->scanner, size);
        return;
    }
    if (!off || f->written)
        f->base = (uint64_t)off;
    f->written = false;
    if ((fi->flags & O_ACCMODE) == O_RDONLY)
        control_local_text(fuse_req_userdata(req), CONTROL_TXN, &text);
    else
        print_state(f, &text);
    size_t from = MIN((uint64_t)off - MIN(f->base, (uint64_t)off), text.len);
    fuse_reply_buf(req, (const char *)text.data + from, MIN(size, text.len - from));
    buf_release(&text);
}

static void txn_ioctl(fuse_req_t req, fuse_ino_t id, unsigned cmd, void *arg, struct fuse_file_info *fi, unsigned flags,
                      const void *in, size_t in_bytes, size_t out_bytes)
{
    if (cmd != SCAN_ORDER_IOCTL || in_bytes != SCAN_ORDER_BYTES) {
        fuse_reply_err(req, ENOTTY);
        return;
    }
    struct txn_file *f = file_of(fi);
    const struct fuse_ctx *who = fuse_req_ctx(req);
    identity_release(&f->scanner);
    f->scanner = identity_of_thread(who->pid, who->uid, who->gid);
    buf_set(&f->scan_order, bytes_of(in, in_bytes));
    fuse_reply_ioctl(req, 0, NULL, 0);
}

static void txn_poll(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct fuse_pollhandle *ph)
{
    fixed_poll_reply(req, ph, POLLIN | POLLOUT | POLLRDNORM | POLLWRNORM);
}

/* ---- write ---- */

static struct call *call_of(struct write_call *w) { return (struct call *)w; }

static void write_release(struct call *c)
{
    struct write_call *w = (struct write_call *)c;
    txn_commit_release(&w->commit);
    if (w->awaits_commit)
        file_fail(c->m, w->file, EHOSTDOWN, "interrupted; nothing was applied");
    if (w->file->overlapped && !w->file->error)
        file_fail(c->m, w->file, EBUSY, "two writes were in flight on one descriptor");
    buf_release(&w->copy);
    w->file->writing = false;
    if (w->file->released)
        file_release(w->file);
}

/* A write that has committed something must not fail. It is short, and the next one gets the error. */
static void write_fail(struct write_call *w, int number, const char *why)
{
    struct call *c = call_of(w);
    if (number == ECANCELED && w->can_read) /* A compare-and-swap loop would flood the log. */
        keep_error(c->m, w->file, number, why);
    else
        file_fail(c->m, w->file, number, why);
    c->aborted = false; /* Its ECANCELED would mean a false condition. */
    if (w->committed)
        call_reply_write(c, w->committed);
    else
        call_reply_errno(c, number);
}

static size_t all_texts_bytes(void)
{
    enum fh_kind kind;
    size_t bytes = 0;
    for (uint64_t fh = 0; (fh = fh_next(fh, &kind));)
        if (kind == FH_TXN_FILE)
            bytes += txn_text_bytes(&((const struct txn_file *)fh_object(fh))->text);
    return bytes;
}

static void keep_unfinished(struct write_call *w)
{
    const struct txn_text *t = &w->file->text;
    struct buf why = {0};
    if (txn_text_bytes(t) <= SMALL_TEXT_BYTES || all_texts_bytes() <= TEXTS_BYTES_MAX) {
        call_reply_write(call_of(w), w->size);
        return;
    }
    buf_printf(&why, "line %llu: the unfinished transactions of this mount have more than %u MiB; nothing was applied",
               (unsigned long long)t->lines_read + 1, TEXTS_BYTES_MAX >> 20);
    write_fail(w, ENOMEM, buf_string(&why));
    buf_release(&why);
}

static void parse_rest(struct write_call *w);

static void commit_ended(struct txn_commit *commit, int number, const char *why)
{
    struct write_call *w = (struct write_call *)commit;
    w->awaits_commit = false;
    if (number) {
        write_fail(w, number, why);
        return;
    }
    txn_text_clear(&w->file->text);
    w->file->commits++;
    w->committed = w->size - w->rest.len;
    parse_rest(w);
}

static void start_commit(struct write_call *w)
{
    if (!w->copy.len) {
        buf_put(&w->copy, w->rest);
        w->rest = buf_bytes(&w->copy);
    }
    w->awaits_commit = true;
    txn_commit(&w->commit, &w->file->text, &w->file->opener, commit_ended);
}

static void parse_rest(struct write_call *w)
{
    const struct options *o = call_of(w)->m->options;
    struct mount_names names = {o->mountpoint, o->snapdir};
    struct buf why = {0};
    enum rgkv_err err = txn_text_feed(&w->file->text, &names, &w->rest, &why);
    struct buf *warning = &w->file->text.warning;
    if (warning->len)
        record(call_of(w)->m, w->file, 0, buf_string(warning));
    buf_release(warning);
    if (!err)
        start_commit(w);
    else if (err == RGKV_PENDING)
        keep_unfinished(w);
    else
        write_fail(w, rgkv_err_errno(err), buf_string(&why));
    buf_release(&why);
}

static void txn_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off,
                      struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct txn_file *f = file_of(fi);
    f->written = true;
    if (f->error || f->writing) { /* Only asynchronous writes can overlap. */
        f->overlapped |= f->writing;
        fuse_reply_err(req, f->error ? f->error : EBUSY);
        return;
    }
    struct write_call *w = call_begin(m, req, "txn", sizeof *w);
    call_of(w)->release = write_release;
    call_node(call_of(w), m->inodes.root);
    call_of(w)->uid = f->opener.uid;
    w->file = f;
    w->rest = bytes_of(data, size);
    w->size = size;
    w->can_read = (fi->flags & O_ACCMODE) == O_RDWR;
    f->writing = true;
    parse_rest(w);
}

const struct virtual_tree txn_tree = {
    .has = control_is_txn,
    .ops.open = txn_open,
    .ops.read = txn_read,
    .ops.write = txn_write,
    .ops.ioctl = txn_ioctl,
    .ops.poll = txn_poll,
    .ops.flush = txn_flush,
    .ops.release = txn_release,
    .lock = control_lock,
    .refusal = EPERM,
    .base = &control_tree,
    .file = {FH_TXN_FILE, file_archive, file_release},
};
