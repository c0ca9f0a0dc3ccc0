/* Connects POLL, READ and WRITE with fuse/core/caller/uring.h. */
#include "fuse/shared/ops/ops_uring.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <utlist.h>

#include "fuse/shared/lock/lanes.h"

struct search_call {
    struct call call;
    uv_work_t work;
    struct handle *h; /* Held. The worker thread does not touch it. */
    int tid;
    uint64_t st_ino;
    bool write;
    struct uring_finding finding;
    uint64_t size; /* The file's new size, if it has outgrown the kernel's size. */
};

static struct uring_stream *stream_of(struct handle *h, bool write)
{
    return write ? &h->uring.writes : &h->uring.reads;
}

static void search(uv_work_t *work)
{
    struct search_call *c = work->data;
    c->finding = uring_search(c->tid, c->st_ino, c->write);
}

static void poll_reply(struct call *call, enum rgkv_err err, const char *why)
{
    struct handle *h = ((struct search_call *)call)->h;
    fuse_reply_poll(call->req, POLLIN | POLLOUT);
    call_end(call);
    handle_unref(h);
}

/* True if the value `a` has grown beyond the size that the kernel knows. A file with cached pages or buffered writes is
 * excluded, because other users depend on the kernel's size of such a file. */
static bool has_outgrown_kernel(const struct handle *h, const struct kv_attr *a)
{
    struct inode *n = h->node;
    return h->m->notifier && !n->locks.has_pages && !n->dirty && a->size > *inode_kernel_size(n, h->node_id) &&
           !(h->version.pin.set && pin_replaced(&h->version.pin, &n->lineage, a));
}

/* Raises the kernel's size by storing the file's last byte in the page cache. No other notification raises the size. */
static void end_fetched(struct call *call, const struct client_effect *e)
{
    struct search_call *c = (struct search_call *)call;
    if (e->err || !e->reply->data.len || !has_outgrown_kernel(c->h, &e->reply->attr)) {
        poll_reply(call, RGKV_OK, "");
        return;
    }
    struct notifier *lane = lane_notifier(call->m, call->node);
    notifier_store_last_byte(lane, c->h->node_id, c->size, e->reply->data.data[0]);
    notifier_drop_pages(lane, c->h->node_id);
    uint64_t *kernel_size = inode_kernel_size(call->node, c->h->node_id);
    *kernel_size = MAX(*kernel_size, c->size);
    notifier_send(lane, call, poll_reply);
}

static void size_checked(struct call *call, const struct client_effect *e)
{
    struct search_call *c = (struct search_call *)call;
    if (e->err || !has_outgrown_kernel(c->h, &e->reply->attr)) {
        poll_reply(call, RGKV_OK, "");
        return;
    }
    c->size = e->reply->attr.size;
    call_ask_node(call, call->node, &(struct kv_request){.op = KV_GET, .offset = c->size - 1, .length = 1},
                  end_fetched);
}

/* Announces the result of the search, and replies to the poll. The kernel ends the announced read at the size that it
 * knows, so the reply waits until that size is current. */
static void searched(uv_work_t *work, int status)
{
    struct search_call *c = work->data;
    struct inode *n = c->h->node;
    uring_announce(stream_of(c->h, c->write), c->tid, c->finding);
    call_node(&c->call, n);
    if (c->write || !n->ino || n->orphan)
        poll_reply(&c->call, RGKV_OK, "");
    else
        call_ask_node(&c->call, n, &(struct kv_request){.op = KV_STAT}, size_checked);
}

bool ops_uring_polls(fuse_req_t req, struct fuse_file_info *fi)
{
    struct handle *h = handle_of(fi);
    bool write;
    if (!h->uring.loses_position || !uring_is_poll(fi->poll_events, &write))
        return false;
    h->uring.polled |= !write;
    h->uring.written |= write;
    /* The kernel polls 128 times for one write before it hands the write to a worker. */
    if (write && h->uring.writes.announced && h->uring.writes.announcer == fuse_req_ctx(req)->pid)
        return false;
    struct search_call *c = call_begin(h->m, req, "poll", sizeof *c);
    c->h = handle_ref(h);
    c->tid = fuse_req_ctx(req)->pid;
    c->st_ino = h->node->st_ino;
    c->write = write;
    c->work.data = c;
    int err = uv_queue_work(h->m->loop, &c->work, search, searched);
    ASSERT(!err);
    return true;
}

static void refuse(fuse_req_t req, struct handle *h, bool write, int number)
{
    struct call *c = call_begin(h->m, req, write ? "write" : "read", sizeof *c);
    call_node(c, h->node);
    call_refuse_errno(
        c, number,
        "io_uring would not advance the file position on this kernel: give explicit offsets, or mount with -o cache");
}

/* The kernel names a lock owner for each call of a program, and none for a page. */
static bool is_of_pages(const struct fuse_file_info *fi) { return !fi->lock_owner; }

/* ---- writes ---- */

bool ops_uring_refuses_write(fuse_req_t req, size_t size, off_t offset, struct fuse_file_info *fi)
{
    struct handle *h = handle_of(fi);
    struct uring_file *u = &h->uring;
    if (!u->written || is_of_pages(fi))
        return false;
    int tid = fuse_req_ctx(req)->pid;
    bool next_part = !u->writes.announced && u->latest.tid == tid && u->latest.end == (uint64_t)offset;
    if (!next_part)
        u->latest = (struct uring_write){.tid = tid};
    u->latest.end = (uint64_t)offset + size;
    int refusal = uring_refusal(&u->writes, tid, (uint64_t)offset);
    u->latest.refused |= refusal && !(fi->flags & O_APPEND);
    if (!u->latest.refused)
        return false;
    h->failed_direct.has_failed = true;
    /* The kernel reports only the first part's error, so later parts may use any errno. */
    refuse(req, h, true, refusal ? refusal : EOPNOTSUPP);
    return true;
}

/* ---- reads in turn ----
 *
 * Without FUSE_CAP_ASYNC_DIO, io_uring repeats a short read at the same offset and fills the rest of the buffer with
 * copies. With it, the parts of a large read arrive together. The first part may change to a newer version of the file,
 * so the others wait for it. */

struct waiting_read {
    fuse_req_t req;
    size_t size;
    off_t offset;
    struct fuse_file_info fi;
    ops_uring_begin *begin;
    struct waiting_read *prev, *next;
};

void ops_uring_read(fuse_req_t req, size_t size, off_t offset, struct fuse_file_info *fi, ops_uring_begin *begin)
{
    struct handle *h = handle_of(fi);
    struct uring_file *u = &h->uring;
    if (is_of_pages(fi)) {
        begin(req, size, offset, fi);
        return;
    }
    int refusal = uring_refusal(&u->reads, fuse_req_ctx(req)->pid, (uint64_t)offset);
    if (refusal) {
        refuse(req, h, false, refusal);
        return;
    }
    /* Linux 6.1 does not poll first, and reads asynchronously only with O_DIRECT. */
    bool may_be_a_part = u->polled || (fi->flags & O_DIRECT && (uint64_t)offset == u->read_end);
    u->read_end = (uint64_t)offset + size;
    if (u->reads_in_flight && (may_be_a_part || u->waiting)) {
        struct waiting_read *w = mem_zalloc(sizeof *w);
        *w = (struct waiting_read){req, size, offset, *fi, begin};
        DL_APPEND(u->waiting, w);
        return;
    }
    u->reads_in_flight++;
    begin(req, size, offset, fi);
}

void ops_uring_read_ended(struct handle *h)
{
    struct uring_file *u = &h->uring;
    u->reads_in_flight--;
    if (u->resuming) /* a read that was answered at once: the loop below goes on */
        return;
    u->resuming = true;
    while (u->waiting && !u->reads_in_flight) {
        struct waiting_read *w = u->waiting;
        DL_DELETE(u->waiting, w);
        u->reads_in_flight++;
        w->begin(w->req, w->size, w->offset, &w->fi);
        free(w);
    }
    u->resuming = false;
}
