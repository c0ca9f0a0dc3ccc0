#include "fuse/command_files.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fuse/control/lock_text.h"
#include "fuse/json.h"
#include "fuse/lock_json.h"

bool command_read_file(const char *mount, const char *name, struct buf *out)
{
    char path[4200];
    ssize_t n = -1;
    snprintf(path, sizeof path, "%s/.ctrl/%s", mount, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    while (fd >= 0 && (n = read(fd, buf_grow(out, 65536), 65536)) > 0)
        out->len -= 65536 - (size_t)n;
    if (fd < 0 || n < 0)
        fprintf(stderr, "rgkvfs: %s: %s%s\n", path, strerror(errno),
                errno == EHOSTDOWN || errno == EKEYREJECTED ? ". This says why: rgkvfs health" : "");
    if (fd >= 0) {
        out->len -= 65536;
        close(fd);
    }
    return fd >= 0 && n == 0;
}

/* Prints the message of the newest line of `error`, without its time, operation, path and errno. */
static void print_last_error(const char *mount)
{
    struct buf log = {0};
    if (command_read_file(mount, "error", &log) && log.len > 1) {
        log.data[log.len - 1] = '\0';
        const char *last = strrchr((char *)log.data, '\n');
        last = last ? last + 1 : (char *)log.data;
        for (unsigned i = 0; i < 4 && strchr(last, ' '); i++)
            last = strchr(last, ' ') + 1;
        fprintf(stderr, "rgkvfs: %s\n", last);
    }
    buf_release(&log);
}

int command_write_file(const char *mount, const char *name, char *const *words, int n)
{
    char path[4200];
    struct buf text = {0};
    for (int i = 0; i < n; i++)
        buf_printf(&text, "%s%s", i ? " " : "", words[i]);
    buf_printf(&text, "\n");
    snprintf(path, sizeof path, "%s/.ctrl/%s", mount, name);
    int fd = open(path, O_WRONLY | O_CLOEXEC), code = COMMAND_OK;
    if (fd < 0 || write(fd, text.data, text.len) != (ssize_t)text.len) {
        code = errno == EHOSTDOWN || errno == ETIMEDOUT || errno == EKEYREJECTED ? COMMAND_DOWN : COMMAND_REFUSED;
        if (fd < 0)
            fprintf(stderr, "rgkvfs: %s: %s\n", path, strerror(errno));
        else
            print_last_error(mount);
    }
    if (fd >= 0)
        close(fd);
    buf_release(&text);
    return code;
}

int command_write(const struct invocation *in)
{
    return command_write_file(in->mount, in->name, in->words, in->n_words);
}

static int code_of_health(const struct buf *text)
{
    struct bytes t = buf_bytes(text);
    return bytes_starts(t, bytes_str("ok\n"))         ? COMMAND_OK
           : bytes_starts(t, bytes_str("degraded\n")) ? COMMAND_REFUSED
                                                      : COMMAND_DOWN;
}

/* JSON has no place for the notes, so they go to the standard error. */
static int code_of_locks(struct bytes text, bool json)
{
    int code = COMMAND_OK;
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;) {
        if (bytes_starts(line, bytes_str(LOCK_TEXT_INCOMPLETE)))
            code = COMMAND_DOWN;
        if (json && line.data[0] == '#')
            fprintf(stderr, "rgkvfs:%.*s\n", (int)line.len - 1, (const char *)line.data + 1);
    }
    return code;
}

int command_show(const struct invocation *in)
{
    const char *mount = in->mount;
    bool json = in->json;
    struct buf text = {0}, out = {0}, nodes = {0}, moves = {0};
    bool status = !strcmp(in->name, "status"), locks = !strcmp(in->name, "locks");
    int code = command_read_file(mount, json && status ? "health" : in->name, &text) ? COMMAND_OK : COMMAND_DOWN;
    if (locks && code && errno == EACCES)
        code = COMMAND_REFUSED;
    if (locks && !code)
        code = code_of_locks(buf_bytes(&text), json);
    if (!code && !strcmp(in->name, "health"))
        code = code_of_health(&text);
    if (!code && json && status &&
        (!command_read_file(mount, "nodes", &nodes) || !command_read_file(mount, "moves", &moves)))
        code = COMMAND_DOWN;
    if (!json)
        buf_put(&out, buf_bytes(&text));
    else if (status)
        json_status(buf_bytes(&text), buf_bytes(&nodes), buf_bytes(&moves), &out);
    else if (!strcmp(in->name, "health"))
        json_health(buf_bytes(&text), &out);
    else if (locks)
        lock_json(buf_bytes(&text), &out);
    else
        json_rows(in->name, buf_bytes(&text), &out);
    fwrite(out.data, 1, out.len, stdout);
    buf_release(&text);
    buf_release(&out);
    buf_release(&nodes);
    buf_release(&moves);
    return code;
}
