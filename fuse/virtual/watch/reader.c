#include "fuse/virtual/watch/reader.h"

#include <linux/capability.h>
#include <poll.h>
#include <unistd.h>

#include "fuse/core/call/caller_view.h"
#include "fuse/core/call/fh.h"
#include "fuse/core/call/privacy.h"
#include "fuse/core/call/root.h"
#include "fuse/core/caller/identity.h"
#include "fuse/virtual/watch/track.h"

/* A reader that never reads costs little. The limit of one that catches up doubles, so that it pauses less often. */
#define UNREAD_BYTES_MIN 4096u
#define UNREAD_BYTES_MAX (256u << 10)
#define SMALL_READ_BYTES 8192u
#define NO_ID UINT32_MAX

struct watch_reader {
    struct mount *m;
    uint64_t fh;
    uint64_t watch;    /* 0: it has ended. */
    int error;         /* The errno after the last line of a watch that has ended. 0: end of file. */
    uint64_t revision; /* Of the last event, or of the start. */
    struct buf path;   /* Of the target when the watch began. */
    struct watch_track track;
    struct identity user;
    struct mount_view view; /* The opener's mounts when the watch began; {0} if they hide nothing. */
    bool lists_root; /* It reports the names in the cluster's root. */

    struct buf held;        /* Lines that wait for the check of the root's mode. */
    struct root_call *root; /* That check, or NULL. */

    struct buf lines;
    uint64_t offset;   /* The position of their first byte in the file. */
    size_t taken;      /* The bytes at the front of `lines` that were read. */
    size_t unread_max; /* With more unread bytes the watch pauses. */
    bool paused;

    struct open_call *opening; /* These three wait, or are NULL. */
    struct read_call *reading;
    struct fuse_pollhandle *poll;
};

struct open_call {
    struct call call;
    struct fuse_file_info fi;
    const struct watch_node *node;
    bool announces; /* The first line is WATCH_LINE_READY. */
};

struct read_call {
    struct call call;
    size_t size;
};

struct root_call {
    struct call call;
    struct watch_reader *reader; /* NULL: it was closed. */
};

uint64_t watch_root_of(const struct mount *m) { return inode_is_top(m->inodes.root) ? 0 : m->inodes.root->ino; }

void watch_note_path(struct call *c, struct bytes path)
{
    struct buf whole = {0};
    buf_printf(&whole, CONTROL_DIR "/watch%s", path.len ? "/" : "");
    buf_put(&whole, path);
    call_path(c, buf_bytes(&whole));
    buf_release(&whole);
}

static struct watch_reader *reader_new(struct mount *m)
{
    struct watch_reader *r = mem_alloc(sizeof *r);
    *r = (struct watch_reader){.m = m, .fh = fh_new(FH_WATCH, r), .unread_max = UNREAD_BYTES_MIN};
    return r;
}

void watch_reader_free(void *reader)
{
    struct watch_reader *r = reader;
    ASSERT(!r->opening && !r->reading);
    net_watch_stop(r->m->client, r->watch);
    if (r->poll)
        fuse_pollhandle_destroy(r->poll);
    if (r->root)
        r->root->reader = NULL;
    identity_release(&r->user);
    mount_view_release(&r->view);
    watch_track_release(&r->track);
    buf_release(&r->held);
    buf_release(&r->path);
    buf_release(&r->lines);
    fh_free(r->fh);
    mem_free(r);
}

/* ---- reading ---- */

static struct bytes unread(const struct watch_reader *r) { return bytes_from(buf_bytes(&r->lines), r->taken); }
static bool is_over(const struct watch_reader *r) { return !r->watch && !r->root; }
static bool is_readable(const struct watch_reader *r) { return unread(r).len || is_over(r); }

/* A line is split only if it alone is too long. A small read gets one line: it comes from a shell or from a stream's
 * buffer, and poll(2) would not report further lines that wait there. */
static struct bytes lines_within(struct bytes text, size_t size)
{
    struct bytes part = bytes_first(text, MIN(text.len, size));
    const uint8_t *newline = !part.len                  ? NULL
                             : size <= SMALL_READ_BYTES ? memchr(part.data, '\n', part.len)
                                                        : memrchr(part.data, '\n', part.len);
    return newline ? bytes_first(part, (size_t)(newline + 1 - part.data)) : part;
}

/* Programs such as head(1) seek back over what they have read too much. So the lines of a read are dropped only when
 * a later read begins behind them. False: the position is not within the last read. */
static bool seek(struct watch_reader *r, uint64_t offset)
{
    if (offset < r->offset || offset - r->offset > r->taken)
        return false;
    r->taken = offset - r->offset;
    struct bytes rest = unread(r);
    if (rest.len < r->taken) {
        memmove(r->lines.data, rest.data, rest.len);
        r->lines.len = rest.len;
        r->offset = offset;
        r->taken = 0;
    }
    return true;
}

static void apply_backpressure(struct watch_reader *r)
{
    size_t waiting = unread(r).len + r->held.len;
    bool pauses = waiting > (r->paused ? r->unread_max / 2 : r->unread_max);
    if (pauses == r->paused)
        return;
    if (!pauses)
        r->unread_max = MIN(2 * r->unread_max, UNREAD_BYTES_MAX);
    r->paused = pauses;
    net_watch_pause(r->m->client, r->watch, pauses);
}

static void reply_lines(struct watch_reader *r, struct read_call *c)
{
    struct bytes text = lines_within(unread(r), c->size);
    if (!text.len && r->error) {
        call_reply_errno(&c->call, r->error);
        return;
    }
    call_reply_data(&c->call, text);
    r->taken += text.len;
    apply_backpressure(r);
}

static void stop_reading(struct call *c)
{
    ((struct watch_reader *)c->waits)->reading = NULL;
    call_reply_err(c, RGKV_CANCELLED, NULL);
}

void watch_reader_read(struct watch_reader *r, fuse_req_t req, size_t size, uint64_t offset, bool nonblock)
{
    struct read_call *c = call_begin(r->m, req, "watch-read", sizeof *c);
    c->size = size;
    if (!r->reading && !seek(r, offset)) {
        call_reply_errno(&c->call, ESPIPE);
    } else if (is_readable(r)) {
        reply_lines(r, c);
    } else if (nonblock || r->reading) { /* The kernel serializes read(2) on a descriptor, but not pread(2). */
        call_reply_errno(&c->call, EAGAIN);
    } else {
        watch_note_path(&c->call, buf_bytes(&r->path));
        c->call.by_design = true;
        c->call.cancel = stop_reading;
        c->call.waits = r;
        r->reading = c;
    }
}

void watch_reader_poll(struct watch_reader *r, fuse_req_t req, struct fuse_pollhandle *ph)
{
    if (ph && r->poll)
        fuse_pollhandle_destroy(r->poll);
    if (ph)
        r->poll = ph;
    fuse_reply_poll(req, (is_readable(r) ? POLLIN | POLLRDNORM : 0) | (is_over(r) ? POLLHUP : 0));
}

static void wake(struct watch_reader *r)
{
    struct read_call *c = r->reading;
    struct fuse_pollhandle *ph = r->poll;
    if (!is_readable(r))
        return;
    r->reading = NULL;
    r->poll = NULL;
    if (c)
        reply_lines(r, c);
    if (ph) {
        fuse_lowlevel_notify_poll(ph);
        fuse_pollhandle_destroy(ph);
    }
}

/* ---- events ---- */

static bool passes_all(const struct identity *user)
{
    return identity_can(user, CAP_DAC_READ_SEARCH) || identity_can(user, CAP_DAC_OVERRIDE);
}

/* The watch of a file shows only the name that its user has given, so it needs no right to list the directory. */
static bool may_pass(const struct watch_reader *r, const struct watch_guard *dir)
{
    const struct identity *user = &r->user;
    if (dir->is_private && privacy_guards_directory_of(r->m, dir->uid) && !privacy_admits(user))
        return false;
    unsigned wanted = dir->watched && r->track.is_dir ? R_OK | X_OK : X_OK;
    unsigned granted = identity_granted(user, dir->mode, dir->uid, dir->gid);
    return (granted & wanted) == wanted || passes_all(user);
}

/* The user could have found the name by listing, from the watched directory on, when the change was made. */
static bool may_reach(const void *reader, const struct watch_place *p)
{
    const struct mount_view *view = &((const struct watch_reader *)reader)->view;
    if (mount_view_has_root(view) && (p->shortened || mount_view_access(view, p->path) == VIEW_HIDDEN))
        return false;
    for (unsigned i = 0; i < p->n_guards; i++)
        if (!may_pass(reader, &p->guards[i]))
            return false;
    return true;
}

static bool is_visible(const struct watch_reader *r, const struct watch_place *p)
{
    return p->watched && may_reach(r, p);
}

/* False: the user sees nothing of the event. */
static bool print_event(struct watch_reader *r, const struct watch_event *e)
{
    bool has_two = e->op == WATCH_RENAME || e->op == WATCH_EXCHANGE;
    bool at = is_visible(r, &e->at), to = has_two && is_visible(r, &e->to);
    enum watch_op op = e->op;
    if (!at && !to)
        return false;
    if (has_two && at != to)
        op = at && op == WATCH_RENAME ? WATCH_MOVED_OUT : WATCH_MOVED_IN;
    watch_line_print(watch_op_word(op), e->revision, at ? e->at.path : e->to.path, at && to ? &e->to.path : NULL,
                     &r->held);
    return true;
}

/* The events of a prefix have the mode of its directory. No shard but one knows that of the cluster's root. */
static bool needs_root_mode(const struct watch_reader *r) { return !watch_root_of(r->m) && !passes_all(&r->user); }

static void release_held(struct watch_reader *r)
{
    const struct kv_attr *root = &r->m->inodes.root->last;
    struct watch_guard guard = {root->mode, root->uid, root->gid, r->lists_root};
    if (!needs_root_mode(r) || may_pass(r, &guard))
        buf_put(&r->lines, buf_bytes(&r->held));
    buf_clear(&r->held);
    if (r->error == ENOBUFS)
        watch_line_print(WATCH_LINE_LOST, r->revision, buf_bytes(&r->path), NULL, &r->lines);
    wake(r);
    apply_backpressure(r);
}

static void root_refreshed(struct call *call)
{
    struct watch_reader *r = ((struct root_call *)call)->reader;
    call_end(call);
    if (!r)
        return;
    r->root = NULL;
    release_held(r);
}

static void show(struct watch_reader *r, const struct watch_event *e)
{
    r->revision = e->revision;
    if (!print_event(r, e))
        return;
    if (r->root) {
        apply_backpressure(r);
    } else if (!needs_root_mode(r) || root_is_current(r->m->root)) {
        release_held(r);
    } else {
        r->root = call_begin(r->m, NULL, "watch", sizeof *r->root);
        r->root->reader = r;
        root_refresh(&r->root->call, root_refreshed);
    }
}

static int errno_of(const struct watch_report *end)
{
    switch (end->end) {
    case WATCH_END_FAILED:
        return rgkv_err_errno(end->err);
    case WATCH_END_NOT_RESUMABLE: /* After ESTALE the kernel would repeat the open. */
        return ERANGE;
    case WATCH_END_LOST:
        return ENOBUFS;
    case WATCH_END_GONE:
    case WATCH_END_MOVED:
        break;
    }
    return 0;
}

static void ended(struct watch_reader *r, const struct watch_report *end)
{
    r->watch = 0;
    r->error = call_errno(r->m, errno_of(end));
    if (r->error) {
        struct call *note = call_begin(r->m, NULL, "watch", sizeof *note);
        watch_note_path(note, buf_bytes(&r->path));
        note->uid = r->user.uid;
        call_record(note, r->error, end->why);
        call_end(note);
    }
    if (!r->root)
        release_held(r);
}

static void stop(struct watch_reader *r, enum watch_end end, const char *why)
{
    net_watch_stop(r->m->client, r->watch);
    ended(r, &(struct watch_report){.end = end, .why = why});
}

static void changed(struct watch_reader *r, struct watch_event e)
{
    enum track_verdict verdict = watch_track_event(&r->track, &e, may_reach, r);
    if (verdict == TRACK_FOREIGN) {
        stop(r, WATCH_END_NOT_RESUMABLE, "a directory of that path was renamed after that revision");
        return;
    }
    show(r, &e);
    if (verdict == TRACK_ENDS)
        stop(r, WATCH_END_GONE, "");
}

/* ---- opening ---- */

static void started(struct watch_reader *r, uint64_t revision)
{
    struct open_call *c = r->opening;
    r->opening = NULL;
    r->revision = revision;
    if (c->announces)
        watch_line_print(WATCH_LINE_READY, revision, buf_bytes(&r->path), NULL, &r->lines);
    if (!call_reply_open(&c->call, &c->fi))
        watch_reader_free(r);
}

static void fail_open(struct watch_reader *r, int number)
{
    call_reply_errno(&r->opening->call, number);
    r->opening = NULL;
    watch_reader_free(r);
}

static void stop_opening(struct call *c) { fail_open(c->waits, EINTR); }

static void refused(struct watch_reader *r, const struct watch_report *end)
{
    int number = errno_of(end) ? errno_of(end) : ENOENT;
    if (number != ENOENT)
        call_record(&r->opening->call, number, end->why);
    fail_open(r, number);
}

static void reported(void *arg, const struct watch_report *report)
{
    struct watch_reader *r = arg;
    switch (report->kind) {
    case WATCH_STARTED:
        r->track.opened = report->present;
        started(r, report->revision);
        break;
    case WATCH_EVENT:
        if (report->event->op != WATCH_CLOSE) /* A line stands for a change. */
            changed(r, *report->event);
        break;
    case WATCH_ENDED:
        (r->opening ? refused : ended)(r, report);
        break;
    }
}

/* A file is watched by its name, because programs replace files. */
static struct watch_spec spec_of(const struct mount *m, const struct watch_node *n)
{
    struct bytes path = buf_bytes(&n->target.path);
    const uint8_t *slash = path.len ? memrchr(path.data, '/', path.len) : NULL;
    bool is_dir = n->target.attr.type == KV_DIR;
    return (struct watch_spec){.scope = is_dir ? WATCH_TREE : WATCH_NAME,
                               .ino = is_dir ? n->target.attr.ino : n->target.parent,
                               .name = is_dir ? BYTES_EMPTY : bytes_from(path, slash ? slash + 1 - path.data : 0),
                               .root = watch_root_of(m),
                               .all_dir_moves = path.len > 0,
                               .resumes = n->position.from == WATCH_FROM_REVISION,
                               .after = n->position.after,
                               .timeout_us = m->options->timeout_us};
}

/* The request names no groups, and on a mount that allows idmapping no user either. A caller that /proc does not show
 * has the rights of everybody, except on a mount that only root can use. */
static struct identity user_of(const struct call *c)
{
    struct identity user = identity_of_thread(call_thread(c), NO_ID, NO_ID);
    if (user.groups_unknown && !c->m->options->allow_other && c->m->uid == 0)
        return (struct identity){.capabilities = 1u << CAP_DAC_READ_SEARCH};
    return user;
}

/* Makes the reader, which takes `view`, and starts its watch. */
static void start(struct open_call *c, struct mount_view view)
{
    const struct watch_node *n = c->node;
    struct watch_reader *r = reader_new(c->call.m);
    struct watch_spec spec = spec_of(r->m, n);
    r->opening = c;
    r->view = view;
    c->call.cancel = stop_opening;
    c->call.waits = r;
    c->announces = n->position.from == WATCH_FROM_READY;
    c->fi.fh = r->fh;
    c->fi.direct_io = c->fi.noflush = true;
    buf_put(&r->path, buf_bytes(&n->target.path));
    buf_put(&r->track.path, buf_bytes(&r->path));
    r->track.is_dir = spec.scope == WATCH_TREE;
    r->lists_root = !spec.ino;
    r->user = user_of(&c->call);
    c->call.uid = r->user.uid;
    r->watch = net_watch_start(r->m->client, &spec, reported, r);
}

/* Starts the watch unless the caller's mounts hide its path. A caller that /proc does not show has no view. */
static void check_view(struct call *call, enum rgkv_err err, const char *why)
{
    struct open_call *c = (struct open_call *)call;
    struct mount_view view = {0};
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    err = caller_view_read(call, NULL, check_view, &view, &why);
    struct bytes rules = buf_bytes(&view.rules), hidden;
    if (!mount_view_next_hidden(&rules, &hidden))
        mount_view_release(&view);
    if (err == RGKV_DENIED) {
        call_refuse_errno(call, EACCES, why);
    } else if (mount_view_access(&view, buf_bytes(&c->node->target.path)) == VIEW_HIDDEN) {
        mount_view_release(&view);
        call_refuse_errno(call, EACCES, "another mount hides this path from the caller");
    } else if (err != RGKV_PENDING) {
        start(c, view);
    }
}

void watch_reader_open(fuse_req_t req, const struct watch_node *n, const struct fuse_file_info *fi)
{
    struct open_call *c = call_begin(fuse_req_userdata(req), req, "watch-open", sizeof *c);
    struct identity caller = privacy_caller(&c->call);
    bool needs_view = !caller_administers_mounts(&c->call, &caller);
    identity_release(&caller);
    c->node = n;
    c->fi = *fi;
    watch_note_path(&c->call, bytes_str(n->path));
    if (needs_view)
        check_view(&c->call, RGKV_OK, NULL);
    else
        start(c, (struct mount_view){0});
}

/* ---- an upgrade ---- */

void watch_reader_archive(struct archive *a, struct mount *m, void *reader)
{
    struct watch_reader *r = reader ? reader : reader_new(m);
    archive_check(a, !r->root, "a watch waits for the mode of the root");
    ARCHIVE_NUMBER(a, 1, r->watch);
    ARCHIVE_NUMBER(a, 2, r->error);
    ARCHIVE_NUMBER(a, 3, r->revision);
    archive_buf(a, 4, &r->path);
    ARCHIVE_PART(a, 5, identity_archive, &r->user);
    archive_buf(a, 6, &r->lines);
    ARCHIVE_NUMBER(a, 7, r->taken);
    ARCHIVE_NUMBER(a, 8, r->unread_max);
    ARCHIVE_NUMBER(a, 9, r->paused);
    ARCHIVE_NUMBER(a, 10, r->offset);
    ARCHIVE_NUMBER(a, 11, r->lists_root);
    ARCHIVE_PART(a, 12, watch_track_archive, &r->track);
    archive_buf(a, 13, &r->view.rules);
    if (r->poll)
        fuse_lowlevel_notify_poll(r->poll);
    if (archive_is_loading(a) && r->watch)
        archive_check(a, net_watch_attach(m->client, r->watch, reported, r), "an open watch was not saved");
}
