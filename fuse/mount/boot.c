#include "fuse/mount/boot.h"

#include <errno.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/quote.h"
#include "fuse/host/instance.h"
#include "fuse/host/output.h"
#include "fuse/mount/contact.h"
#include "loop/notify.h"

#define ATTEMPT_US 5000000u

static bool is_booting(void)
{
    const char *const *state = PROGRAM_ARGV("systemctl", "is-system-running");
    return program_has_systemd() && (output_is(state, "initializing") || output_is(state, "starting"));
}

/* Reads /etc/fstab, because systemd does not pass nofail on. Without nofail, logins would wait for the mount. */
static bool is_optional_in_fstab(const struct options *o)
{
    char path[PATH_MAX];
    bool is_optional = false;
    FILE *fstab = options_choice(o, "_netdev", NULL) > 0 ? setmntent(_PATH_MNTTAB, "re") : NULL;
    if (!fstab)
        return false;
    for (const struct mntent *line; !is_optional && (line = getmntent(fstab));)
        is_optional = strstr(line->mnt_type, "rgkvfs") && hasmntopt(line, "nofail") && realpath(line->mnt_dir, path) &&
                      !strcmp(path, o->mountpoint);
    endmntent(fstab);
    return is_optional;
}

static bool is_silent(uv_loop_t *loop, struct net_client *client, const struct options *o, struct buf *why)
{
    const char *directory = o->volume[0] ? o->volume : o->prefix;
    enum rgkv_err err = contact(loop, client, &(struct embedded){0}, ATTEMPT_US, &(uint32_t){0}, why);
    if (!err && *directory)
        err = contact_directory(loop, client, directory, ATTEMPT_US, &(struct kv_attr){0}, why);
    return rgkv_err_errno(err) == ETIMEDOUT || rgkv_err_errno(err) == EHOSTDOWN;
}

void boot_await_cluster(uv_loop_t *loop, struct net_client *client, const struct options *o)
{
    struct buf why = {0}, safe = {0};
    if (o->embedded || !(instance_is_this_process() || is_optional_in_fstab(o)) || !is_booting())
        return;
    while (is_silent(loop, client, o, &why)) {
        notify_systemd("STATUS=waiting for the cluster\nEXTEND_TIMEOUT_USEC=90000000");
        if (safe.len)
            continue;
        quote_text(&safe, buf_bytes(&why));
        (void)fprintf(stderr, "rgkvfs: %s; waiting for the other machines to boot\n", buf_string(&safe));
    }
    notify_systemd("STATUS=");
    buf_release(&why);
    buf_release(&safe);
}
