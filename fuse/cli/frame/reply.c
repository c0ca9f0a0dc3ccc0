#include "fuse/cli/frame/reply.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/format.h"
#include "base/quote.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/core/state/errlog.h"
#include "fuse/virtual/control/reasons.h"

#define POLL_US 200000u
#define BLOCK_BYTES 16384u

struct path {
    char text[PATH_MAX + 1]; /* So that a truncated path fails with ENAMETOOLONG. */
};

static struct path path_of(const char *mount, const char *name)
{
    struct path path;
    snprintf(path.text, sizeof path.text, "%s/.ctrl/%s", mount, name);
    return path;
}

int reply_open(const char *mount, const char *name, int flags)
{
    struct patience p;
    patience_begin(&p, PATIENCE_READS);
    int fd = open(path_of(mount, name).text, flags | O_CLOEXEC);
    patience_end(&p, fd < 0 ? errno : 0);
    return fd;
}

int reply_probe(const char *mount, const char *name)
{
    struct patience p;
    patience_begin(&p, PATIENCE_READS);
    return patience_end(&p, access(path_of(mount, name).text, F_OK) ? errno : 0);
}

/* Retries after EINTR unless the time limit has expired, because Ctrl-Z causes EINTR, too. */
static int read_to_end(int fd, const struct patience *p, struct buf *out)
{
    char block[BLOCK_BYTES];
    size_t before = out->len;
    int number = 0;
    for (ssize_t n; !number && (n = read(fd, block, sizeof block));)
        if (n > 0)
            buf_put(out, bytes_of(block, (size_t)n));
        else if (errno != EINTR || (p && p->expired))
            number = errno;
    if (number)
        out->len = before;
    return number;
}

static int read_file(const char *path, const struct patience *p, struct buf *out)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int number = read_to_end(fd, p, out);
    close(fd);
    return errno = number;
}

int reply_read(const char *mount, const char *name, struct buf *out)
{
    struct patience p;
    patience_begin(&p, PATIENCE_READS);
    return patience_end(&p, read_file(path_of(mount, name).text, &p, out));
}

int reply_read_unlimited(const char *mount, const char *name, struct buf *out)
{
    return read_file(path_of(mount, name).text, NULL, out);
}

json_t *reply_read_json(const char *mount, const char *name)
{
    struct buf text = {0};
    int number = reply_read(mount, name, &text);
    json_t *value = number ? NULL : json_parse(buf_bytes(&text));
    buf_release(&text);
    errno = number || value ? number : EPROTO;
    return value;
}

static uint64_t read_number(const char *mount, const char *name, const char *field)
{
    struct buf text = {0};
    (void)reply_read(mount, name, &text);
    uint64_t number = reply_number(buf_bytes(&text), field);
    buf_release(&text);
    return number;
}

/* A mount that does not answer is not asked twice. The command's own calls then report the failure. */
bool reply_begin(const char *mount, struct buf *why)
{
    struct buf version = {0};
    bool answers = !reply_read(mount, "version", &version);
    bool is_too_old = answers && !reply_version_is_since(buf_string(&version), FLOOR_RELEASE);
    buf_release(&version);
    if (is_too_old) {
        buf_printf(why, "the mount at ");
        quote_name(why, bytes_str(mount));
        buf_printf(why, " runs a release before %s: see \"Older mounts\" in rgkv-one-stop(7)", FLOOR_RELEASE);
    } else if (answers) {
        patience_extend(read_number(mount, "mount/options", "timeout"));
    }
    return !is_too_old;
}

int reply_await(const char *mount, const char *name, bool (*goes_on)(void *arg, struct bytes text, int number),
                void *arg, struct buf *text)
{
    for (;; usleep(POLL_US)) {
        buf_clear(text);
        int number = reply_read(mount, name, text);
        if (!goes_on(arg, buf_bytes(text), number))
            return number;
    }
}

struct field reply_field(struct bytes text, const char *name)
{
    struct field f = {""};
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;)
        for (const uint8_t *start = line.data; line.len;) {
            struct bytes word = bytes_take_word(&line, " =");
            bool is_wanted = bytes_eq(word, bytes_str(name)), is_quoted = bytes_starts(line, bytes_str("=\""));
            if (!line.len || (line.data[0] != '=' && !(is_wanted && word.data == start)))
                continue;
            line = bytes_from(line, 1 + is_quoted);
            struct bytes value = bytes_take_field(&line, is_quoted ? '"' : ' ');
            if (is_wanted) {
                snprintf(f.text, sizeof f.text, "%.*s", (int)value.len, (const char *)value.data);
                return f;
            }
        }
    return f;
}

uint64_t reply_number(struct bytes text, const char *name) { return strtoull(reply_field(text, name).text, NULL, 10); }

bool reply_has(struct bytes text, const char *name, const char *value)
{
    struct field f = reply_field(text, name);
    return f.text[0] && (!value || !strcmp(f.text, value));
}

struct bytes reply_take_line(struct bytes *text, const char *name, const char *value)
{
    for (struct bytes line; (line = bytes_take_word(text, "\n")).len;)
        if (reply_has(line, name, value))
            return line;
    return BYTES_EMPTY;
}

struct bytes reply_line(struct bytes text, const char *name, const char *value)
{
    return reply_take_line(&text, name, value);
}

/* ---- the file `error` ---- */

/* Reads the count before the log; reply_read_reasons() reads it after the log. So the counts span all new lines. */
struct error_log reply_mark_log(const char *mount)
{
    struct error_log log = {.failures = read_number(mount, "mount/stats", "failures_recorded")};
    (void)reply_read(mount, "error", &log.text);
    return log;
}

void reply_read_reasons(const char *mount, const struct error_log *before, struct logged_call call, struct buf *out)
{
    struct error_log after = {0};
    (void)reply_read(mount, "error", &after.text);
    after.failures = read_number(mount, "mount/stats", "failures_recorded");
    reply_find_reasons(before, &after, call, out);
    buf_release(&after.text);
}

/* Finds the lines that are new, and returns false if some may be missing. A full log drops its oldest lines, and
 * anybody may clear it. No line is missing if the log still begins with a tail of `before`. Otherwise the log must have
 * a line for each counted failure, and must not be full, since warnings are not counted. */
static bool find_new_lines(const struct error_log *before, const struct error_log *after, struct bytes *ret_lines)
{
    struct bytes tail = buf_bytes(&before->text), all = buf_bytes(&after->text);
    while (tail.len && !bytes_starts(all, tail))
        (void)bytes_take_field(&tail, '\n');
    *ret_lines = bytes_from(all, tail.len);
    uint64_t lines = 0, failures = 0;
    for (struct bytes line; (line = bytes_take_word(&all, "\n")).len; lines++)
        failures += !memmem(line.data, line.len, " " ERRLOG_WARNING " ", strlen(" " ERRLOG_WARNING " "));
    return tail.len || (lines < ERRLOG_LINES_MAX && after->failures - before->failures <= failures);
}

/* A line has the time, the operation, the path, the errno and the sentence. */
void reply_find_reasons(const struct error_log *before, const struct error_log *after, struct logged_call call,
                        struct buf *out)
{
    char fields[256];
    struct bytes lines;
    size_t start = out->len, found = 0;
    const char *kind = strerrorname_np(call.number);
    snprintf(fields, sizeof fields, " %s /.ctrl/%s %s ", call.op, call.name, kind ? kind : "-");
    bool is_complete = find_new_lines(before, after, &lines);
    for (struct bytes line; (line = bytes_take_word(&lines, "\n")).len;) {
        bytes_take_word(&line, " ");
        if (!bytes_starts(line, bytes_str(fields)))
            continue;
        buf_put(out, bytes_from(line, strlen(fields)));
        buf_put_u8(out, '\n');
        found++;
    }
    if (found > 1 || !is_complete)
        out->len = start;
}

/* ---- changes ---- */

bool reply_version_is_since(const char *version, const char *release)
{
    return strverscmp(version + strcspn(version, "0123456789"), release) >= 0;
}

static void read_own_reasons(int fd, struct buf *out)
{
    char block[BLOCK_BYTES];
    struct patience p;
    patience_begin(&p, PATIENCE_READS);
    ssize_t n = pread(fd, block, sizeof block, REASONS_OFFSET);
    patience_end(&p, 0);
    buf_put(out, bytes_of(block, (size_t)MAX(n, 0)));
}

/* Here "interrupted" means a timeout: a command catches only the signal of its time limit. The mount also uses that
 * word for a call that it gives up behind another one. */
void reply_explain_silence(int number, struct buf *reason)
{
    static const char word[] = "interrupted;";
    const uint8_t *at = reason->len ? memmem(reason->data, reason->len, word, strlen(word)) : NULL;
    if ((number != EHOSTDOWN && number != ETIMEDOUT) || (reason->len && !at))
        return;
    reason->len = at ? (size_t)(at - reason->data) : 0;
    buf_printf(reason, PATIENCE_SILENT "; %s\n", number == ETIMEDOUT ? PATIENCE_UNKNOWN : "nothing was applied");
}

struct written reply_ask(const char *mount, const char *name, struct bytes text, struct buf *answer)
{
    struct patience p;
    struct error_log before = reply_mark_log(mount);
    int fd = reply_open(mount, name, O_RDWR);
    struct written w = {.number = fd < 0 ? errno : 0, .opened = fd >= 0};
    if (w.opened) {
        patience_begin(&p, PATIENCE_CHANGES);
        w.number = patience_end(&p, write(fd, text.data, text.len) < 0 ? errno : 0);
        read_own_reasons(fd, &w.reasons);
    } else {
        reply_read_reasons(mount, &before, (struct logged_call){"ctrl-open", name, w.number}, &w.reasons);
    }
    if (answer && !w.number) {
        patience_begin(&p, PATIENCE_READS);
        w.number = patience_end(&p, read_to_end(fd, &p, answer));
    }
    if (w.opened) {
        reply_explain_silence(w.number, &w.reasons);
        close(fd);
    }
    buf_release(&before.text);
    return w;
}

struct written reply_write(const char *mount, const char *name, struct bytes text)
{
    return reply_ask(mount, name, text, NULL);
}
