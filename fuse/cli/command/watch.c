/* rgkvfs watch: prints the lines of files below .ctrl/watch.
 *
 * The command keeps one watch for each symbolic link in its path, and one for the file that the path resolves to. These
 * are the *stops* of the path's *route* (watch_route.h). A line that may have changed the route is printed only after
 * the watches of the new route have begun. A program that reads the path after each line therefore misses no change. */
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/command/watch_list.h"
#include "fuse/cli/command/watch_route.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/virtual/watch/line.h"

#define READ_BYTES 65536u
#define LINE_BYTES 8192u /* A read of this size returns at most one line. */
#define RETRY_US 200000u

struct stream {
    int fd;           /* -1: the stop is not in a mount. */
    struct buf input; /* The lines that were read and not printed. The last may be incomplete. */
};

struct watch_command {
    const char *path;  /* As it was typed. */
    const char *after; /* A revision, or "". */
    bool json, list, ready, waits;

    struct route *route;
    struct stream streams[ROUTE_STOPS_MAX]; /* One for each stop of the route. */
    uint64_t revision;                      /* Of the last line from the route's end, or of the start of that watch. */
    struct listing *listing;                /* NULL without --list, or while the path is missing. */
    bool has_ended;
};

struct line {
    struct bytes text; /* Without the newline. */
    struct bytes word, paths;
    uint64_t revision;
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

static int refuse(const char *sentence)
{
    (void)fprintf(stderr, "rgkvfs: %s; see rgkvfs watch --help\n", sentence);
    return COMMAND_WRONG;
}

/* ---- lines ---- */

/* Removes and parses the first line of `rest`, which must contain a newline. */
static struct line take_line(struct bytes *rest)
{
    struct line l = {.text = bytes_take_word(rest, "\n")};
    *rest = bytes_from(*rest, rest->len && rest->data[0] == '\n');
    l.paths = l.text;
    l.word = bytes_take_word(&l.paths, " ");
    l.revision = strtoull((const char *)bytes_take_word(&l.paths, " ").data, NULL, 10);
    return l;
}

static bool has_line(struct bytes text) { return text.len && memchr(text.data, '\n', text.len); }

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

/* Prints a line that the command generates itself, rather than one from a watch. */
static void print_event(struct watch_command *w, const char *word, uint64_t revision, const char *path)
{
    struct buf line = {0};
    watch_line_print(word, revision, bytes_str(path), NULL, &line);
    print_line(w, bytes_of(line.data, line.len - 1));
    buf_release(&line);
}

/* ---- the watches. Functions that return an int return 0 or an errno. ---- */

/* Returns a descriptor, or -1 and errno. */
static int open_watch(const char *mount, const char *inner, const char *after)
{
    struct buf path = {0};
    buf_printf(&path, "%s/.ctrl/watch/%s@%s", mount, inner, after);
    int fd = open(buf_string(&path), O_RDONLY | O_CLOEXEC), number = errno;
    buf_release(&path);
    errno = number;
    return fd;
}

/* Appends up to `size` bytes from the watch to s->input. ENODATA: the watch has ended. */
static int read_stream(struct stream *s, size_t size)
{
    uint8_t block[READ_BYTES];
    ssize_t n = read(s->fd, block, size);
    if (n <= 0)
        return n ? errno : ENODATA;
    buf_put(&s->input, bytes_of(block, (size_t)n));
    return 0;
}

/* Opens the watch of a stop, and finds the revision at which it begins. */
static int open_stream(struct stream *s, const struct mount_path *place, const char *after, uint64_t *ret_revision)
{
    int number = (s->fd = open_watch(place->mount, place->inner, after)) < 0 ? errno : 0;
    while (!number && !*after && !has_line(buf_bytes(&s->input)))
        number = read_stream(s, LINE_BYTES);
    struct bytes ready = buf_bytes(&s->input);
    if (!number)
        *ret_revision = *after ? strtoull(after, NULL, 10) : take_line(&ready).revision;
    buf_clear(&s->input);
    return number;
}

static void close_streams(struct watch_command *w)
{
    ARRAY_FOR_EACH(struct stream, s, w->streams, ROUTE_STOPS_MAX) {
        if (s->fd >= 0)
            close(s->fd);
        s->fd = -1;
        buf_release(&s->input);
    }
    listing_free(w->listing);
    w->listing = NULL;
}

/* Opens a watch for each stop of the route. The end is opened last, so w->revision becomes the end's revision. */
static int open_streams(struct watch_command *w, const char *after)
{
    int number = 0;
    close_streams(w);
    for (unsigned i = 0; i < w->route->n_stops && !number; i++)
        if (w->route->stops[i].has_watch)
            number = open_stream(&w->streams[i], &w->route->stops[i].place,
                                 route_shares_shard(w->route, i) ? after : "", &w->revision);
    return number;
}

/* Opens the watches of w->route, and resolves the path again. Repeats this until the route has not changed
 * meanwhile. */
static int watch_route(struct watch_command *w, const char *after)
{
    for (;;) {
        struct route *now;
        int number = open_streams(w, after);
        bool missing = number == ENOENT || number == ENOTDIR || number == ESTALE;
        if ((number && !missing) || (number = route_find(w->route->path, &now)))
            return number;
        bool is_same = route_equals(w->route, now) && (!missing || route_end_equals(w->route, now));
        route_free(is_same ? now : w->route);
        if (is_same)
            return missing ? ENOENT : 0;
        w->route = now;
    }
}

static int open_now(void *arg, const char *path)
{
    const struct watch_command *w = arg;
    return open_watch(route_end(w->route)->place.mount, path, "");
}

/* Prints `exists` for everything at the end of the route. The watch is already running, so no change is lost between
 * the listing and the lines that follow. */
static int list(struct watch_command *w)
{
    const struct stop *end = route_end(w->route);
    if (w->route->missing || !end->has_watch)
        return 0;
    w->listing = listing_new(bytes_str(end->place.mount), end->place.inner, &end->st,
                             &(struct listing_hooks){print_line, open_now, w});
    int number = listing_begin(w->listing, w->revision);
    if (!w->list) {
        listing_free(w->listing);
        w->listing = NULL;
    }
    return number;
}

/* ---- a change of the route ---- */

static bool is_temporary(int number)
{
    return number == EHOSTDOWN || number == ETIMEDOUT || number == EINTR || number == ENOENT;
}

/* Resolves the path again, and reopens the watches if the route has changed or `must` is set. Retries during an outage.
 * While the path stays missing, the old watch is kept, so that no line is lost between two watches. */
static int reroute(struct watch_command *w, bool must, bool *ret_moved)
{
    for (*ret_moved = false;; usleep(RETRY_US)) {
        struct route *now;
        int number = route_find(w->route->path, &now);
        if (!number && !must && !*ret_moved && route_equals(w->route, now)) {
            route_free(now);
            return 0;
        }
        if (!number) {
            route_free(w->route);
            w->route = now;
            *ret_moved = true;
            number = watch_route(w, "");
        }
        if (!is_temporary(number))
            return number;
    }
}

/* Prints the lines for the file at the end of a new route. If the path was missing and `announces` is set, no line has
 * reported its creation yet, so this function prints one. */
static int show_new_end(struct watch_command *w, bool was_missing, bool announces)
{
    const struct stop *end = route_end(w->route);
    bool is_dir = S_ISDIR(end->st.st_mode);
    if (w->route->missing || !end->has_watch)
        return 0;
    if (was_missing && announces)
        print_event(w, watch_op_word(is_dir ? WATCH_MKDIR : WATCH_CREATE), w->revision, end->place.inner);
    return w->list || (was_missing && is_dir) ? list(w) : 0;
}

/* Handles a line from a link's watch. The line is printed with a revision from which a watch of the route's end can
 * resume. */
static int link_changed(struct watch_command *w, unsigned stop, struct line l, bool *ret_moved)
{
    struct buf line = {0}, paths = {0}; /* Copies, because the stream may be closed. */
    bool was_missing = w->route->missing, is_comparable = route_shares_shard(w->route, stop);
    buf_put(&line, l.word);
    buf_put(&paths, l.paths);
    int number = reroute(w, false, ret_moved);
    buf_printf(&line, " %" PRIu64, is_comparable && !*ret_moved ? l.revision : w->revision);
    buf_put(&line, buf_bytes(&paths));
    print_line(w, buf_bytes(&line));
    buf_release(&line);
    buf_release(&paths);
    return number || !*ret_moved ? number : show_new_end(w, was_missing, false);
}

/* Handles a line from the deepest existing ancestor of a missing path. Only lines about that path are printed. */
static int ancestor_changed(struct watch_command *w, struct line l, bool *ret_moved)
{
    struct buf text = {0};
    enum route_relation relation = route_relation_of(w->route, l.paths);
    bool is_shown = relation == RELATION_AWAITED;
    if (relation == RELATION_NONE)
        return 0;
    buf_put(&text, l.text); /* The stream may be closed. */
    bool is_gone = relation == RELATION_WATCHED && !bytes_eq(l.word, bytes_str(watch_op_word(WATCH_ATTR)));
    int number = reroute(w, is_gone, ret_moved);
    w->has_ended = is_gone && !w->waits && w->route->missing;
    if (is_shown)
        print_line(w, buf_bytes(&text));
    buf_release(&text);
    return number || !*ret_moved ? number : show_new_end(w, true, !is_shown);
}

/* Handles the end of a watch, whose directory was removed or renamed. The command goes on if it waits for the path, or
 * if a link leads elsewhere by now. */
static int stream_ended(struct watch_command *w)
{
    bool moved;
    w->has_ended = !w->waits && w->route->n_stops == 1;
    if (w->has_ended)
        return 0;
    int number = reroute(w, true, &moved);
    w->has_ended = !w->waits && w->route->missing;
    return number ? number : show_new_end(w, true, true);
}

/* Reads from the watch of a stop, and handles the whole lines. */
static int serve(struct watch_command *w, unsigned stop)
{
    struct stream *s = &w->streams[stop];
    bool moved = false;
    int number = read_stream(s, READ_BYTES);
    if (number)
        return number == ENODATA ? stream_ended(w) : number == EINTR ? 0 : number;
    struct bytes rest = buf_bytes(&s->input);
    while (!number && !moved && has_line(rest)) {
        struct line l = take_line(&rest);
        if (stop + 1 < w->route->n_stops) {
            number = link_changed(w, stop, l, &moved);
        } else if (w->route->missing) {
            number = ancestor_changed(w, l, &moved);
        } else {
            w->revision = l.revision;
            print_line(w, l.text);
            number = w->listing ? listing_follow(w->listing, l.text) : 0;
        }
    }
    if (!moved) {
        memmove(s->input.data, rest.data, rest.len);
        s->input.len = rest.len;
    }
    return number;
}

/* Waits for input, and serves the first watch that has lines, so that a link is handled before its old target. The
 * command ends when its output is closed, so `rgkvfs watch DIR | head -n 1` exits without a second change. */
static int serve_next(struct watch_command *w)
{
    struct pollfd fds[ROUTE_STOPS_MAX + 1];
    unsigned n = w->route->n_stops, stop = 0;
    for (unsigned i = 0; i < n; i++)
        fds[i] = (struct pollfd){.fd = w->streams[i].fd, .events = POLLIN};
    fds[n] = (struct pollfd){.fd = STDOUT_FILENO};
    if (poll(fds, n + 1, -1) < 0)
        return errno == EINTR ? 0 : errno;
    w->has_ended = fds[n].revents;
    while (stop < n && !fds[stop].revents)
        stop++;
    return w->has_ended ? 0 : serve(w, stop);
}

/* ---- the command. These functions return an exit code. ---- */

static int follow(struct watch_command *w)
{
    int number = w->list ? list(w) : 0;
    if (w->ready && !number)
        print_event(w, WATCH_LINE_READY, w->revision, route_shown_path(w->route));
    while (!number && !w->has_ended) {
        if (w->listing)
            listing_settle(w->listing);
        if (fflush(stdout))
            return complain("standard output", strerror(errno), COMMAND_REFUSED);
        number = serve_next(w);
    }
    return number ? fail(w, number) : COMMAND_OK;
}

/* Refuses a route that cannot be watched. */
static int check_route(const struct watch_command *w)
{
    const struct stop *first = route_first_watched(w->route);
    const char *mount = (first ? first : route_end(w->route))->place.mount;
    struct buf why = {0};
    int code = COMMAND_OK;
    if (w->route->is_outdated)
        return complain(w->path, "the working directory was renamed: change to it again", COMMAND_REFUSED);
    if (w->route->missing && !w->waits && (*w->after || !first || !w->route->is_link))
        return w->route->missing == ENOENT && first && !*w->after
                   ? complain(w->path, "No such file or directory; --wait waits for it", COMMAND_REFUSED)
                   : fail(w, w->route->missing);
    if (command_mount_is_stale(mount))
        return complain(w->path, STALE_REFUSAL, COMMAND_WRONG);
    if (command_mount_check(mount, &why) || !reply_begin(mount, &why))
        code = complain(w->path, buf_string(&why), COMMAND_WRONG);
    buf_release(&why);
    return code;
}

/* Resolves the path and opens its watches. Only this phase of the command has a time limit. */
static int begin(struct watch_command *w)
{
    struct patience p;
    patience_begin(&p, PATIENCE_READS);
    int number = patience_end(&p, route_find(w->path, &w->route)), code = number ? fail(w, number) : check_route(w);
    if (code)
        return code;
    patience_begin(&p, PATIENCE_READS);
    number = patience_end(&p, watch_route(w, w->after));
    return number ? fail(w, number) : COMMAND_OK;
}

int command_watch(const struct invocation *in)
{
    struct watch_command w = {.path = in->words[0],
                              .after = in->after ? in->after : "",
                              .json = in->json,
                              .list = in->given & ARG_LIST,
                              .ready = in->given & (ARG_READY | ARG_LIST),
                              .waits = in->awaits_path};
    if (in->n_words != 1)
        return refuse("watch needs one directory or file in a mount");
    if (w.list && in->after)
        return refuse("--list shows the current state, so it cannot be used with --after");
    if (w.waits && in->after)
        return refuse("only the watch of an existing path can resume, so --wait cannot be used with --after");
    ARRAY_FOR_EACH(struct stream, s, w.streams, ROUTE_STOPS_MAX)
        s->fd = -1;
    int code = begin(&w);
    if (code == COMMAND_OK)
        code = follow(&w);
    close_streams(&w);
    route_free(w.route);
    return code;
}
