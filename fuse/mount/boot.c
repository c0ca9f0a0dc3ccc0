#include "fuse/mount/boot.h"

#include <errno.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/instance.h"
#include "fuse/host/mountpoint.h"
#include "fuse/host/output.h"
#include "fuse/mount/contact.h"
#include "loop/notify.h"

#define ATTEMPT_US 5000000u

static bool is_booting(void)
{
    const char *const *state = PROGRAM_ARGV("systemctl", "is-system-running");
    return program_has_systemd() && (output_is(state, "initializing") || output_is(state, "starting"));
}

/* True if /etc/fstab has a line for this mount point that `matches`. systemd does not pass all options of a line on. */
static bool is_in_fstab(const struct options *o, bool (*matches)(const struct mntent *line))
{
    char path[PATH_MAX];
    bool found = false;
    FILE *fstab = setmntent(_PATH_MNTTAB, "re");
    if (!fstab)
        return false;
    for (const struct mntent *line; !found && (line = getmntent(fstab));)
        found = strstr(line->mnt_type, "rgkvfs") && matches(line) && realpath(line->mnt_dir, path) &&
                !strcmp(path, o->mountpoint);
    endmntent(fstab);
    return found;
}

static bool has_nofail(const struct mntent *line) { return hasmntopt(line, "nofail"); }

static bool is_for_root(const struct mntent *line)
{
    return !hasmntopt(line, "user") && !hasmntopt(line, "users") && !hasmntopt(line, "owner") &&
           !hasmntopt(line, "group");
}

/* Without nofail, logins would wait for the mount. */
static bool is_optional_in_fstab(const struct options *o)
{
    return options_choice(o, "_netdev", NULL) > 0 && is_in_fstab(o, has_nofail);
}

void boot_seal_mountpoint(const struct options *o)
{
    if (o->volume[0] && !geteuid() && (instance_is_this_process() || is_in_fstab(o, is_for_root)))
        mountpoint_seal(o->mountpoint);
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
