#include "fuse/cli/backup/tool.h"

#include <ctype.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "fuse/cli/guard/guard.h"
#include "fuse/host/program.h"

#define WATCH_MS 100
#define READ_BYTES 65536u

/* ---- command lines ---- */

void tool_add_words(struct tool_command *c, const char *const *words)
{
    for (; *words; words++)
        buf_put(&c->words, bytes_of(*words, strlen(*words) + 1));
}

void tool_add_word(struct tool_command *c, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    size_t len = (size_t)vsnprintf(NULL, 0, format, args) + 1;
    va_end(args);
    va_start(args, format);
    vsnprintf(buf_grow(&c->words, len), len, format, args);
    va_end(args);
}

static const char *program_of(const struct tool_command *c) { return (const char *)c->words.data; }

int tool_exec(struct tool_command *c)
{
    char **argv = mem_zalloc((c->words.len + 1) * sizeof *argv);
    for (size_t at = 0, n = 0; at < c->words.len; at += strlen(argv[n++]) + 1)
        argv[n] = (char *)c->words.data + at;
    if ((!c->directory || !chdir(c->directory)) && (!c->variable || !putenv((char *)c->variable)))
        execvp(program_of(c), argv);
    guard_complain("cannot run %s: %s", program_of(c), strerror(errno));
    mem_free(argv);
    buf_release(&c->words);
    return EX_UNAVAILABLE;
}

int tool_run_for_status(struct tool_command *c)
{
    int status = 0;
    pid_t child = program_fork();
    if (!child)
        _exit(tool_exec(c));
    buf_release(&c->words);
    if (child < 0 || TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) != child)
        return EX_OSERR;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* ---- tools whose output is read ---- */

/* The input is a file in memory, so that the tool and this process never wait for each other. */
static bool redirect_streams(const struct tool_command *c, int output)
{
    int input = memfd_create("input", 0), errors = c->is_quiet ? open("/dev/null", O_WRONLY) : STDERR_FILENO;
    if (input < 0 || errors < 0)
        return false;
    return (!c->input.len || pwrite(input, c->input.data, c->input.len, 0) == (ssize_t)c->input.len) &&
           dup2(input, STDIN_FILENO) >= 0 && dup2(output, STDOUT_FILENO) >= 0 && dup2(errors, STDERR_FILENO) >= 0;
}

/* Delivers the complete records in `pending`, and keeps the rest. Returns false if the output is malformed. */
static bool deliver(const struct tool_command *c, struct buf *pending)
{
    struct bytes rest = buf_bytes(pending);
    if (!c->record) {
        if (c->output)
            buf_put(c->output, rest);
        buf_clear(pending);
        return !c->output || c->output->len <= MANIFEST_BYTES_MAX;
    }
    while (rest.len && memchr(rest.data, c->separator, rest.len))
        if (!c->record(c->context, bytes_take_field(&rest, c->separator)))
            return false;
    if (rest.len)
        memmove(pending->data, rest.data, rest.len);
    pending->len = rest.len;
    return true;
}

/* Reads until the tool has ended and the pipe is empty. The end of the pipe is not enough, because a process that the
 * tool has started, such as an ssh control master, may keep it open. */
static enum rgkv_err read_output(const struct tool_command *c, pid_t child, int fd, const struct backup_watcher *w)
{
    struct buf pending = {0};
    struct pollfd input = {.fd = fd, .events = POLLIN};
    enum rgkv_err err = RGKV_OK;
    for (bool is_done = false; !is_done && !err;) {
        bool has_ended = program_has_ended(child);
        int ready = poll(&input, 1, has_ended ? 0 : input.fd < 0 ? 5 : WATCH_MS);
        is_done = has_ended && !ready;
        if (ready > 0) {
            ssize_t len = TEMP_FAILURE_RETRY(read(fd, buf_grow(&pending, READ_BYTES), READ_BYTES));
            pending.len -= READ_BYTES - (size_t)MAX(len, 0);
            input.fd = len > 0 ? fd : -1;
            err = len >= 0 && deliver(c, &pending) ? RGKV_OK : RGKV_PROTOCOL;
        }
        if (!err && !backup_watcher_goes_on(w))
            err = RGKV_CANCELLED;
    }
    if (!err && pending.len)
        err = RGKV_PROTOCOL;
    buf_release(&pending);
    return err;
}

static enum rgkv_err await_tool(const struct tool_command *c, pid_t child, int output, const struct tool_source *b)
{
    enum rgkv_err err = read_output(c, child, output, b->watcher);
    if (err)
        kill(child, SIGTERM);
    close(output);
    int status = program_wait(child);
    if (err == RGKV_CANCELLED)
        return FAILURE(b->why, err, "%s was interrupted", program_of(c));
    if (err)
        return FAILURE(b->why, RGKV_IO, "the output of %s is not as expected", program_of(c));
    if (status < 0)
        return FAILURE(b->why, RGKV_IO, "%s was killed", program_of(c));
    return status ? FAILURE(b->why, RGKV_IO, "%s has failed with status %d", program_of(c), status) : RGKV_OK;
}

enum rgkv_err tool_run(struct tool_command *c, const struct tool_source *b)
{
    int ends[2] = {-1, -1};
    pid_t child = pipe2(ends, O_CLOEXEC) ? -1 : program_fork();
    if (!child) {
        program_unblock_signals();
        _exit(redirect_streams(c, ends[1]) ? tool_exec(c) : EX_OSERR);
    }
    enum rgkv_err err = RGKV_OK;
    if (child < 0)
        err = FAILURE(b->why, RGKV_IO, "cannot run %s: %s", program_of(c), strerror(errno));
    if (ends[1] >= 0)
        close(ends[1]);
    if (!err)
        err = await_tool(c, child, ends[0], b);
    else if (ends[0] >= 0)
        close(ends[0]);
    buf_release(&c->words);
    return err;
}

/* ---- lists of backups ---- */

void tool_backups_add(struct tool_backups *b, const char *id, int64_t time_us)
{
    struct buf copy = {0};
    buf_put(&copy, bytes_str(id));
    ARRAY_RESERVE_ONE(b->all, b->n, b->capacity);
    b->all[b->n++] = (struct tool_backup){buf_string(&copy), time_us};
}

void tool_backups_release(struct tool_backups *b)
{
    ARRAY_FOR_EACH(struct tool_backup, one, b->all, b->n)
        mem_free(one->id);
    mem_free(b->all);
}

int64_t tool_parse_time_us(const char *text)
{
    struct tm time = {0}, zone = {0};
    int64_t us = 0;
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &time);
    if (rest && *rest == '.')
        for (int64_t unit = 100000; isdigit((unsigned char)*++rest); unit /= 10)
            us += (*rest - '0') * unit;
    if (rest && *rest)
        rest = strptime(rest, "%z", &zone);
    return rest && !*rest ? (timegm(&time) - zone.tm_gmtoff) * 1000000 + us : 0;
}
