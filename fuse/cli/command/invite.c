/* `rgkvfs invite`: writes a line to .ctrl/invite, and prints the key file that it reads from the same descriptor. */
#include <stdio.h>

#include "base/quote.h"
#include "fuse/cli/command/files.h"
#include "fuse/cli/command/table.h"
#include "fuse/host/mountpoint.h"

#define OWN_KEY_RELEASE "0.17.0" /* An older mount returns the latest key of any program. */

static bool is_quota(const struct invocation *in, int i)
{
    return i < in->n_words && text_starts(in->words[i], "max=");
}

/* Checks the operands, and counts those before MOUNTPOINT. `read` and `write` require PATH, because a line without it
 * gives access to all files. Otherwise an empty variable, or a PATH that is mistaken for MOUNTPOINT, could widen the
 * credential. */
enum rgkv_err command_invite_operands(const struct invocation *in, int *ret_n, struct buf *why)
{
    struct mounted there;
    bool is_admin = in->n_words >= 2 && !strcmp(in->words[1], "admin");
    int n = is_admin ? 2 : 3;
    if (in->n_words < n || (!is_admin && is_quota(in, 2)))
        return FAILURE(why, RGKV_INVALID,
                       "write rgkvfs invite NAME read|write PATH (/ means all files), or rgkvfs invite NAME admin");
    for (int i = 0; i < n; i++)
        if (!*in->words[i] || strpbrk(in->words[i], " \t\n\v\f\r"))
            return FAILURE(why, RGKV_INVALID, "the arguments of invite cannot be empty, or contain spaces");
    if (!is_admin && in->words[2][0] == '/' && mountpoint_probe(in->words[2], &there) && there.rgkvfs) {
        quote_name(why, bytes_str(in->words[2]));
        return FAILURE(why, RGKV_INVALID,
                       " is on a mount, but PATH begins at the cluster's root: write it as projects/web, or as / for "
                       "all files");
    }
    *ret_n = n + is_quota(in, n);
    return RGKV_OK;
}

int command_invite(const struct invocation *in)
{
    struct buf version = {0}, key = {0};
    if (!command_read_file(in->mount, "version", &version))
        return COMMAND_DOWN;
    bool is_safe = reply_version_is_since(buf_string(&version), OWN_KEY_RELEASE);
    buf_release(&version);
    if (!is_safe) {
        fprintf(stderr, "rgkvfs: the running mount is of an older release: restart it, or run rgkvfs upgrade\n");
        return COMMAND_REFUSED;
    }
    int code = command_ask_file(in->mount, "invite", in->words, in->n_words, &key);
    if (key.len) {
        fwrite(key.data, 1, key.len, stdout);
        explicit_bzero(key.data, key.len);
    }
    buf_release(&key);
    return code;
}
