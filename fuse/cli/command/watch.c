/* rgkvfs watch: prints the lines of a file below .ctrl/watch. */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/command/watch_list.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/virtual/watch/line.h"

#define READ_BYTES 65536u

struct watch_command {
    const char *path;  /* As it was typed. */
    const char *after; /* A revision, or "". */
    bool json, list, ready;

    char *real;       /* The path without symbolic links. Owned. */
    size_t mount_len; /* The mount point is so many of its bytes. */
    int fd;
    struct stat st;          /* Of `real`. */
    struct listing *listing; /* NULL without --list. */
    struct buf input;        /* The beginning of a line. */
};

static int complain(const char *path, const char *sentence, int code)
{
    struct buf name = {0};
    quote_name(&name, bytes_str(path));
    (void)fprintf(stderr, "rgkvfs: %s: %s\n", buf_string(&name), sentence);
    buf_release(&name);
    return code;
}

static int fail(const struct watch_command *w, int number)
{
    switch (number) {
    case ERANGE:
        return complain(w->path,
                        "the watch cannot resume: the cluster does not have the changes of this path after that "
                        "revision, and never has them for its root. Start again with --list",
                        COMMAND_REFUSED);
    case ENOBUFS:
        return complain(w->path,
                        "the watch fell behind or its shard was abandoned or recovered, and it has lost changes. Start "
                        "again with --list",
                        COMMAND_REFUSED);
    case EHOSTDOWN:
    case ETIMEDOUT:
        return complain(w->path, "the cluster does not answer. This says why: rgkvfs health", COMMAND_DOWN);
    case EKEYREJECTED:
        return complain(w->path, "the cluster refuses this machine's credential or secret: see rgkvfs health",
                        COMMAND_DOWN);
    case ENOTCONN:
    case ECONNABORTED:
        return complain(w->path, "the mount has ended", COMMAND_WRONG);
    }
    return complain(w->path, strerror(number), COMMAND_REFUSED);
}

/* ---- arguments ---- */

static int refuse(const char *sentence)
{
    (void)fprintf(stderr, "rgkvfs: %s; see rgkvfs watch --help\n", sentence);
    return COMMAND_WRONG;
}

/* The mount point is the topmost directory of the path that is on the same device. */
static size_t mount_len_of(char *real, dev_t device)
{
    size_t len = strlen(real);
    for (char *slash; (slash = memrchr(real, '/', len)) && slash > real; len = (size_t)(slash - real)) {
        struct stat st;
        *slash = '\0';
        bool same = !stat(real, &st) && st.st_dev == device;
        *slash = '/';
        if (!same)
            break;
    }
    return len;
}

/* From the mount's root. */
static const char *within_mount(const struct watch_command *w)
{
    return w->real + w->mount_len + (w->real[w->mount_len] == '/');
}

/* Returns a descriptor, or -1 and errno. */
static int open_after(const struct watch_command *w, const char *watched, const char *after)
{
    struct buf path = {0};
    buf_printf(&path, "%.*s/.ctrl/watch/%s@%s", (int)w->mount_len, w->real, watched, after);
    int fd = open(buf_string(&path), O_RDONLY | O_CLOEXEC), number = errno;
    buf_release(&path);
    errno = number;
    return fd;
}

/* These two return 0 or an errno. Only the start of a watch has a time limit. */
static int find_path(struct watch_command *w, struct stat *ret_typed)
{
    struct patience p;
    patience_begin(&p, PATIENCE_READS);
    w->real = realpath(w->path, NULL);
    int number = !w->real || stat(w->real, &w->st) || stat(w->path, ret_typed) ? errno : 0;
    if (!number)
        w->mount_len = mount_len_of(w->real, w->st.st_dev);
    return patience_end(&p, number || !p.expired ? number : EINTR); /* A failed stat() has cut `mount_len` short. */
}

static int open_first(struct watch_command *w)
{
    struct patience p;
    patience_begin(&p, PATIENCE_READS);
    w->fd = open_after(w, within_mount(w), w->after);
    return patience_end(&p, w->fd < 0 ? errno : 0);
}

/* Returns an exit code. */
static int open_watch(struct watch_command *w)
{
    struct stat typed = {0};
    struct buf path = {0}, why = {0};
    if (find_path(w, &typed))
        return fail(w, errno);
    if (S_ISDIR(w->st.st_mode) && w->st.st_ino != typed.st_ino) /* The kernel still has its old path. */
        return complain(w->path, "the working directory was renamed: change to it again", COMMAND_REFUSED);
    buf_printf(&path, "%.*s", (int)w->mount_len, w->real);
    int code = COMMAND_OK;
    if (command_mount_check(buf_string(&path), &why) || !reply_begin(buf_string(&path), &why))
        code = complain(w->path, buf_string(&why), COMMAND_WRONG);
    if (!code && open_first(w))
        code = fail(w, errno);
    buf_release(&path);
    buf_release(&why);
    return code;
}

/* ---- lines ---- */

/* `line` has no newline. */
static void print_line(void *arg, struct bytes line)
{
    const struct watch_command *w = arg;
    struct buf text = {0};
    if (!w->json || !watch_line_print_json(line, &text)) {
        buf_put(&text, line);
        buf_put_u8(&text, '\n');
    }
    (void)fwrite(text.data, 1, text.len, stdout);
    buf_release(&text);
}

static int open_now(void *arg, const char *path) { return open_after(arg, path, ""); }

static int list(struct watch_command *w, uint64_t revision)
{
    w->listing = listing_new(bytes_of(w->real, w->mount_len), within_mount(w), &w->st,
                             &(struct listing_hooks){print_line, open_now, w});
    return listing_begin(w->listing, revision);
}

/* The watch runs already, so no change falls between the listing and the lines that follow. Returns 0 or an errno. */
static int announce(struct watch_command *w, const char *revision_text)
{
    uint64_t revision = strtoull(revision_text, NULL, 10);
    int number = w->list ? list(w, revision) : 0;
    struct buf line = {0};
    watch_line_print(WATCH_LINE_READY, revision, bytes_str(within_mount(w)), NULL, &line);
    if (w->ready && !number)
        print_line(w, bytes_of(line.data, line.len - 1));
    buf_release(&line);
    return number;
}

/* Prints the whole lines of the input. Returns 0 or an errno. */
static int print_input(struct watch_command *w)
{
    static const char ready[] = WATCH_LINE_READY " ";
    struct bytes rest = buf_bytes(&w->input);
    int number = 0;
    while (!number && memchr(rest.data, '\n', rest.len)) {
        struct bytes line = bytes_take_word(&rest, "\n");
        rest = bytes_from(rest, rest.len && rest.data[0] == '\n');
        if (bytes_starts(line, bytes_str(ready))) {
            number = announce(w, (const char *)line.data + strlen(ready));
        } else {
            print_line(w, line);
            number = w->listing ? listing_follow(w->listing, line) : 0;
        }
    }
    memmove(w->input.data, rest.data, rest.len);
    w->input.len = rest.len;
    return number;
}

/* `rgkvfs watch DIR | head -n 1` ends without a second change. */
static bool output_is_closed(const struct watch_command *w)
{
    struct pollfd fds[] = {{.fd = w->fd, .events = POLLIN}, {.fd = STDOUT_FILENO}};
    return poll(fds, ARRAY_LEN(fds), -1) > 0 && fds[1].revents;
}

static int follow(struct watch_command *w)
{
    uint8_t block[READ_BYTES];
    int number = *w->after ? announce(w, w->after) : 0;
    while (!number) {
        if (w->listing)
            listing_settle(w->listing);
        if (fflush(stdout))
            return complain("standard output", strerror(errno), COMMAND_REFUSED);
        ssize_t n = output_is_closed(w) ? 0 : read(w->fd, block, sizeof block);
        if (n == 0)
            return COMMAND_OK;
        if (n < 0) {
            number = errno == EINTR ? 0 : errno;
            continue;
        }
        buf_put(&w->input, bytes_of(block, (size_t)n));
        number = print_input(w);
    }
    return fail(w, number);
}

int command_watch(const struct invocation *in)
{
    struct watch_command w = {.path = in->words[0],
                              .after = in->after ? in->after : "",
                              .json = in->json,
                              .list = in->given & ARG_LIST,
                              .ready = in->given & (ARG_READY | ARG_LIST),
                              .fd = -1};
    if (in->n_words != 1)
        return refuse("watch needs one directory or file in a mount");
    if (w.list && in->after)
        return refuse("--list shows the current state, so it cannot be used with --after");
    int code = open_watch(&w);
    if (code == COMMAND_OK)
        code = follow(&w);
    if (w.fd >= 0)
        close(w.fd);
    listing_free(w.listing);
    free(w.real);
    buf_release(&w.input);
    return code;
}
