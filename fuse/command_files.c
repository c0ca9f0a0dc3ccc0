#include "fuse/command_files.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

int command_try_file(const char *mount, const char *name, struct buf *out)
{
    char path[4200], block[16384];
    ssize_t n = -1;
    size_t before = out->len;
    snprintf(path, sizeof path, "%s/.ctrl/%s", mount, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    while (fd >= 0 && (n = read(fd, block, sizeof block)) > 0)
        buf_put(out, bytes_of(block, (size_t)n));
    int number = n < 0 ? errno : 0;
    if (fd >= 0)
        close(fd);
    if (number)
        out->len = before;
    return errno = number;
}

void command_complain(const char *mount, const char *name, int number)
{
    fprintf(stderr, "rgkvfs: %s/.ctrl/%s: %s%s\n", mount, name, strerror(number),
            number == EHOSTDOWN || number == EKEYREJECTED ? ". This says why: rgkvfs health" : "");
}

bool command_read_file(const char *mount, const char *name, struct buf *out)
{
    int number = command_try_file(mount, name, out);
    if (number)
        command_complain(mount, name, number);
    return !number;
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

int command_show(const struct invocation *in)
{
    struct buf text = {0};
    bool ok = command_read_file(in->mount, in->name, &text);
    fwrite(text.data, 1, text.len, stdout);
    buf_release(&text);
    return ok ? COMMAND_OK : COMMAND_DOWN;
}
