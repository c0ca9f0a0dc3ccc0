#include "fuse/cli/command/outcome.h"

#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "base/quote.h"

int command_end(enum rgkv_err err, struct buf *why)
{
    struct bytes rest = buf_bytes(why);
    for (struct bytes line; err && (line = bytes_take_word(&rest, "\n")).len;) {
        struct buf safe = {0};
        quote_text(&safe, line);
        fprintf(stderr, "rgkvfs: %s\n", buf_string(&safe));
        buf_release(&safe);
    }
    buf_release(why);
    if (err == RGKV_INVALID)
        return COMMAND_WRONG;
    return !err ? COMMAND_OK : err == RGKV_UNREACHABLE ? COMMAND_DOWN : COMMAND_REFUSED;
}

/* A reader that has left, as head(1) does, is no failure. */
int command_finish(int code)
{
    struct pollfd out = {.fd = STDOUT_FILENO};
    int number = fflush(stdout) ? errno : 0;
    if (code || !ferror(stdout) || (poll(&out, 1, 0) > 0 && out.revents & (POLLERR | POLLHUP)))
        return code;
    fprintf(stderr, "rgkvfs: the standard output cannot be written%s%s\n", number ? ": " : "",
            number ? strerror(number) : "");
    return COMMAND_WRONG;
}
