#include "fuse/host/stale.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/program.h"
#include "loop/data_disk.h"

#define READY "ready on "

/* Starts the server with `out` as its standard output. The server inherits none of our other streams, because our
 * caller may wait for EOF on them. */
static pid_t start_server(const char *data_dir, const char *key_file, int out)
{
    char rgkvd[PATH_MAX];
    program_find("rgkvd", rgkvd);
    const pid_t child = program_fork();
    if (child)
        return child;
    const int null = open("/dev/null", O_RDWR);
    if (null < 0 || setsid() < 0 || dup2(null, STDIN_FILENO) < 0 || dup2(out, STDOUT_FILENO) < 0 ||
        dup2(null, STDERR_FILENO) < 0)
        _exit(PROGRAM_NOT_RUN);
    closefrom(STDERR_FILENO + 1);
    program_exec(PROGRAM_ARGV(rgkvd, "--serve-stale", "--data", data_dir, "--key", key_file));
}

static void warn(struct bytes line)
{
    struct buf safe = {0};
    quote_text(&safe, line);
    (void)fprintf(stderr, "rgkvfs: warning: %s\n", buf_string(&safe));
    buf_release(&safe);
}

/* Reads the server's output into `text`, prints its warnings, and returns its last line. */
static struct bytes read_report(int in, struct buf *text)
{
    uint8_t some[4096];
    for (ssize_t n; (n = TEMP_FAILURE_RETRY(read(in, some, sizeof some))) > 0;)
        buf_put(text, bytes_of(some, (size_t)n));
    struct bytes rest = buf_bytes(text), line = bytes_take_field(&rest, '\n');
    for (; rest.len; line = bytes_take_field(&rest, '\n'))
        warn(line);
    return line;
}

static enum rgkv_err await_server(pid_t child, int in, char ret_addr[static ADDR_BYTES_MAX], struct buf *why)
{
    struct buf text = {0};
    const struct bytes last = read_report(in, &text);
    const bool is_ready = bytes_starts(last, bytes_str(READY));
    if (is_ready)
        (void)snprintf(ret_addr, ADDR_BYTES_MAX, "%.*s", (int)(last.len - strlen(READY)), last.data + strlen(READY));
    else if (program_wait(child) == PROGRAM_NOT_RUN)
        buf_printf(why, "rgkvd cannot be run: only a node's machine has a stale copy");
    else
        buf_put(why, last.len ? last : bytes_str("rgkvd has failed to open the stale copy"));
    buf_release(&text);
    return is_ready ? RGKV_OK : RGKV_IO;
}

enum rgkv_err stale_start(const char *data_dir, const char *key_file, struct target *ret_t, struct buf *why)
{
    struct target t = {.n = 1};
    int ends[2];
    if (geteuid())
        return FAILURE(why, RGKV_NOT_PERMITTED, "only root can read a stale copy");
    if (key_file && *key_file)
        (void)snprintf(t.key, sizeof t.key, "%s", key_file);
    else
        key_file_default(t.key);
    if (pipe2(ends, O_CLOEXEC))
        return FAILURE(why, RGKV_IO, "rgkvd cannot be started: %s", strerror(errno));
    const pid_t child = start_server(data_dir && *data_dir ? data_dir : data_disk_service_dir(), t.key, ends[1]);
    close(ends[1]);
    enum rgkv_err err = await_server(child, ends[0], t.addrs[0], why);
    close(ends[0]);
    if (err)
        return err;
    if (access(t.key, F_OK)) /* The cluster has no keys. */
        t.key[0] = '\0';
    warn(bytes_str("this is a stale copy: acknowledged changes may be missing, and unacknowledged ones may appear"));
    *ret_t = t;
    return RGKV_OK;
}
