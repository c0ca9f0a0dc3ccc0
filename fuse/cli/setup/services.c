#include "fuse/cli/setup/services.h"

#include <dirent.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/mountpoint.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/cli/setup/unit.h"
#include "fuse/host/instance.h"
#include "fuse/host/program.h"

#define NODE_UNIT "rgkvd.service"

/* ---- checks ---- */

static bool is_rgkvfs(const char *path)
{
    struct mounted there;
    return mountpoint_probe(path, &there) && there.rgkvfs;
}

bool services_is_mounted(const struct services *s) { return is_rgkvfs(s->mountpoint); }

static enum rgkv_err check_empty(const char *path, struct buf *why)
{
    unsigned n = 0;
    DIR *dir = opendir(path);
    if (!dir)
        return file_failure(path, "a mount point", why);
    for (const struct dirent *e; !n && (e = readdir(dir));)
        n += strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0;
    closedir(dir);
    return n ? FAILURE(why, RGKV_NOT_EMPTY, "the mount point %s is not empty: a mount would hide its files", path)
             : RGKV_OK;
}

/* A dead mount fails at once. A live one answers for this file even while its cluster is down. */
static void detach_if_dead(const char *mountpoint)
{
    if (is_rgkvfs(mountpoint) && !file_exists(mountpoint, ".ctrl/health") && errno == ENOTCONN)
        mountpoint_detach(mountpoint);
}

static enum rgkv_err find_mountpoint(struct services *s, const char *given, struct buf *why)
{
    if (!given[0] || !quote_is_safe(bytes_str(given)))
        return FAILURE(why, RGKV_INVALID, "the name of the mount point is empty, or has a control character");
    detach_if_dead(given);
    enum rgkv_err err = file_make_dirs(given, 0755, why);
    if (!err && !realpath(given, s->mountpoint))
        err = file_failure(given, "a mount point", why);
    return err || services_is_mounted(s) ? err : check_empty(s->mountpoint, why);
}

static enum rgkv_err name_unit(struct services *s, struct buf *why)
{
    struct buf name = {0};
    instance_put_name(s->mountpoint, &name);
    int len = snprintf(s->mount_unit, sizeof s->mount_unit, "rgkvfs@%s.service", buf_string(&name));
    buf_release(&name);
    return len > NAME_MAX ? FAILURE(why, RGKV_INVALID, "the mount point is too long for the name of a unit") : RGKV_OK;
}

enum rgkv_err services_init(struct services *s, const char *mountpoint, bool with_node, struct buf *why)
{
    *s = (struct services){.has_systemd = program_has_systemd()};
    enum rgkv_err err = find_mountpoint(s, mountpoint, why);
    if (err || !s->has_systemd)
        return err;
    err = name_unit(s, why);
    if (!err)
        err = unit_check_installed(s->mount_unit, "rgkvfs", why);
    return err || !with_node ? err : unit_check_installed(NODE_UNIT, "rgkvd", why);
}

enum rgkv_err services_check_no_others(const struct services *s, struct buf *why)
{
    glob_t links = {0};
    enum rgkv_err err = RGKV_OK;
    if (!s->has_systemd || glob(UNITS_DIR "/*.wants/rgkvfs@*.service", 0, NULL, &links))
        return RGKV_OK;
    for (size_t i = 0; i < links.gl_pathc && !err; i++) {
        const char *unit = strrchr(links.gl_pathv[i], '/') + 1;
        if (strcmp(unit, s->mount_unit) != 0)
            err = FAILURE(why, RGKV_EXISTS,
                          "another mount uses " SETUP_MOUNT_FILE ", and could change to the new cluster. This ends it: "
                          "systemctl disable --now '%s'",
                          unit);
    }
    globfree(&links);
    return err;
}

enum rgkv_err services_check_mount_is_own(const struct services *s, const struct host *h, struct buf *why)
{
    struct buf options = {0};
    if (!services_is_mounted(s))
        return RGKV_OK;
    (void)reply_read(s->mountpoint, "mount/options", &options);
    uint64_t cluster = strtoull(reply_field(buf_bytes(&options), "cluster").text, NULL, 16);
    bool has_own_key = h->has_key && reply_has(buf_bytes(&options), "key", SETUP_KEY_FILE);
    buf_release(&options);
    if (h->node.cluster ? cluster == h->node.cluster : has_own_key)
        return RGKV_OK;
    return FAILURE(
        why, RGKV_EXISTS,
        "%s is mounted already, and its files would not be copied to the cluster. Choose another mount point, "
        "or mount them elsewhere first: see \"From the quick start to a cluster\" in rgkv-install(7)",
        s->mountpoint);
}

/* ---- start and stop ---- */

enum rgkv_err services_start_node(const struct services *s, struct buf *why)
{
    bool runs = host_node_runs();
    if (!s->has_systemd)
        return runs ? RGKV_OK : RGKV_PENDING;
    if (!runs)
        puts("Starting the node.");
    return unit_start("start", NODE_UNIT, runs, why);
}

static enum rgkv_err start_mount(const struct services *s, bool waits, struct buf *why)
{
    bool runs = services_is_mounted(s);
    if (!s->has_systemd)
        return runs ? RGKV_OK : RGKV_PENDING;
    enum rgkv_err err = unit_enable(s->mount_unit, why);
    if (err || runs)
        return err;
    printf("Mounting %s.\n", s->mountpoint);
    /* The immutable flag prevents writes to the bare mount point. Some file systems lack the flag. */
    (void)PROGRAM_RUN(PROGRAM_QUIET, "chattr", "+i", s->mountpoint);
    /* The unit may still wait since the boot, for the cluster of its former settings. */
    if (waits)
        return unit_run("restart", s->mount_unit, why);
    if (!PROGRAM_RUN(PROGRAM_LOUD, "systemctl", "--no-block", "restart", s->mount_unit))
        return FAILURE(why, RGKV_IO, "systemctl cannot start %s", s->mount_unit);
    return RGKV_OK;
}

enum rgkv_err services_start_mount(const struct services *s, struct buf *why) { return start_mount(s, true, why); }
enum rgkv_err services_queue_mount(const struct services *s, struct buf *why) { return start_mount(s, false, why); }

/* The unit may not be installed, so the callers check the outcome themselves. */
static void stop(const struct services *s, const char *unit)
{
    if (s->has_systemd && PROGRAM_RUN(PROGRAM_QUIET, "systemctl", "disable", "--now", unit))
        file_sync_all(UNITS_DIR);
}

enum rgkv_err services_stop_node(const struct services *s, struct buf *why)
{
    stop(s, NODE_UNIT);
    if (host_node_runs())
        return FAILURE(why, RGKV_BUSY, "a node still uses %s: stop rgkvd, and repeat the command", host_data_dir());
    return RGKV_OK;
}

/* Unlike the end of the service, umount(2) does not take the files away from running programs. */
enum rgkv_err services_stop_mount(const struct services *s, struct buf *why)
{
    if (services_is_mounted(s) && umount(s->mountpoint))
        return FAILURE(why, RGKV_BUSY,
                       "%s cannot be unmounted (%s): end the programs that use it, and repeat the command",
                       s->mountpoint, strerror(errno));
    stop(s, s->mount_unit);
    return RGKV_OK;
}

/* ---- without systemd ---- */

static void put_command(const char *program, const char *arguments, const char *path, struct buf *out)
{
    char found[PATH_MAX];
    program_find(program, found);
    buf_printf(out, "\n    ");
    quote_shell(out, bytes_str(found));
    buf_printf(out, " %s ", arguments);
    quote_shell(out, bytes_str(path));
}

void services_print_commands(const struct services *s, bool node, bool mount, const char *next)
{
    struct buf text = {0};
    buf_printf(&text, "The files are written, but this machine has no systemd. Run this now, and at each boot:\n");
    if (node && !host_node_runs()) {
        put_command("rgkvd", "--config " SETUP_NODE_FILE " --data", host_data_dir(), &text);
        buf_printf(&text, " &");
    }
    if (mount && !services_is_mounted(s))
        put_command("rgkvfs", "--config " SETUP_MOUNT_FILE, s->mountpoint, &text);
    buf_printf(&text, "\n\nThen continue with:\n");
    put_command("rgkvfs", next, s->mountpoint, &text);
    puts(buf_string(&text));
    buf_release(&text);
}
