/* A reply in the pipe is a status byte, a 32-bit length, and the response or the sentence. EOF does not delimit the
 * reply: the process may be killed, or leave a child that keeps the pipe open. */
#include "fuse/csi/worker.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "fuse/host/local.h"
#include "fuse/host/program.h"

/* ---- the process ---- */

static void write_reply(int fd, enum grpc_status status, struct bytes content)
{
    struct buf reply = {0};
    buf_put_u8(&reply, status);
    buf_put_le32(&reply, (uint32_t)content.len);
    buf_put(&reply, content);
    ssize_t n = 0;
    for (size_t at = 0; at < reply.len && n >= 0; at += (size_t)n)
        n = TEMP_FAILURE_RETRY(write(fd, reply.data + at, reply.len - at));
    buf_release(&reply);
}

[[noreturn]] static void run(const struct csi_method *method, const void *request, int fd)
{
    struct csi_call call = {.request = request, .connection = fd};
    (void)close_range(STDERR_FILENO + 1, (unsigned)fd - 1, 0);
    (void)close_range((unsigned)fd + 1, UINT_MAX, 0);
    program_unblock_signals();
    enum grpc_status status = method->run(&call);
    if (!status && call.reply.len > GRPC_REPLY_BYTES_MAX)
        status = FAILURE(&call.why, GRPC_RESOURCE_EXHAUSTED, "the response is too large: ask with max_entries");
    struct bytes sentence = bytes_str(buf_string(&call.why));
    if (status)
        local_log("%s failed with status %u: %s", method->name, status, (const char *)sentence.data);
    write_reply(fd, status, status ? sentence : buf_bytes(&call.reply));
    buf_release(&call.why);
    buf_release(&call.reply);
    exit(0);
}

/* ---- the server's side ---- */

/* Replies UNAVAILABLE, because the outcome is unknown, or a repeated call may succeed. */
static void fail(struct grpc_stream *stream, const char *method, const char *sentence)
{
    local_log("%s failed: %s", method, sentence);
    grpc_reply(stream, GRPC_UNAVAILABLE, bytes_str(sentence));
}

void worker_start(struct worker *w, const struct csi_method *method, struct grpc_stream *stream, const void *request)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC)) {
        fail(stream, method->name, "the driver cannot make a pipe");
        return;
    }
    pid_t child = fcntl(ends[0], F_SETFL, O_NONBLOCK) ? -1 : fork();
    if (!child)
        run(method, request, ends[1]);
    close(ends[1]);
    if (child > 0) {
        *w = (struct worker){.pid = child, .stream = stream, .pipe = ends[0], .method = method->name};
        return;
    }
    close(ends[0]);
    fail(stream, method->name, "the driver cannot start a process");
}

void worker_cancel(struct worker *w)
{
    close(w->pipe);
    buf_release(&w->reply);
    w->stream = NULL;
}

static void take_reply(struct worker *w, bool has_ended)
{
    uint8_t piece[16384];
    ssize_t n;
    while ((n = read(w->pipe, piece, sizeof piece)) > 0)
        buf_put(&w->reply, bytes_of(piece, (size_t)n));
    struct reader r = reader_of(buf_bytes(&w->reply));
    enum grpc_status status = read_u8(&r);
    struct bytes content = read_bytes(&r, read_le32(&r));
    if (r.ok)
        grpc_reply(w->stream, status, content);
    else if (!n || has_ended)
        fail(w->stream, w->method, "the call's process has ended without a reply");
    else
        return;
    worker_cancel(w);
}

void worker_read(struct worker *w) { take_reply(w, false); }

void worker_reaped(struct worker *w)
{
    if (w->stream)
        take_reply(w, true);
    w->pid = 0;
}
