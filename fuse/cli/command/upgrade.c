/* rgkvfs upgrade: orders mounts to execute a new program (handover.h). The command never sends a request to the file
 * system, so it also works on a mount that hangs or has no control files. */
#include <dirent.h>
#include <glob.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/command/table.h"
#include "fuse/mount/handover/socket.h"
#include "fuse/host/mount_table.h"
#include "fuse/host/mountpoint.h"

#define REPLY_MS 30000
#define CONNECT_AGAIN_US 50000u
#define CONNECT_TRIES 40u

struct order {
    enum upgrade_scope scope;
    bool only_outdated;
    char program[PATH_MAX];
};

struct target {
    dev_t device;
    uid_t owner;
    char path[PATH_MAX];
};

/* ---- the mounts ---- */

static struct target *find(struct target *all, size_t n, dev_t device)
{
    for (size_t i = 0; i < n; i++)
        if (all[i].device == device)
            return &all[i];
    return NULL;
}

/* A mount that is bound to several places is listed once. The caller frees the list. */
static struct target *list_mounts(size_t *ret_n)
{
    struct target *all = NULL, t;
    size_t n = 0, cap = 0;
    struct mount_table table = mount_table_open();
    for (struct mount_entry e; mount_table_next(&table, &e);)
        if (e.rgkvfs && mount_table_parse_device(e.device, &t.device) && !find(all, n, t.device)) {
            t.owner = e.owner;
            memcpy(t.path, e.path, sizeof t.path);
            ARRAY_RESERVE_ONE(all, n, cap);
            all[n++] = t;
        }
    mount_table_close(&table);
    *ret_n = n;
    return all;
}

/* False for the socket of a mount that has ended, or that was started in another mount namespace. */
static bool runs_here(int dir, dev_t device)
{
    int fd = upgrade_socket_connect(dir, device);
    if (fd < 0)
        return false;
    bool here = upgrade_socket_trusts(fd);
    close(fd);
    return here;
}

/* Adds this user's mounts that were unmounted here, but still serve a container or an open file. */
static struct target *add_detached(struct target *all, size_t *n)
{
    struct target t = {.owner = getuid()};
    struct dirent **names = NULL;
    size_t cap = *n;
    int dir = upgrade_socket_dir(t.owner, false);
    if (dir < 0)
        return all;
    for (int i = 0, count = scandirat(dir, ".", &names, NULL, alphasort); i < count; i++) {
        if (mount_table_parse_device(names[i]->d_name, &t.device) && !find(all, *n, t.device) &&
            runs_here(dir, t.device)) {
            (void)snprintf(t.path, sizeof t.path, "detached mount %s", names[i]->d_name);
            ARRAY_RESERVE_ONE(all, *n, cap);
            all[(*n)++] = t;
        }
        free(names[i]);
    }
    free(names);
    close(dir);
    return all;
}

static bool device_at(const char *path, dev_t *ret_device)
{
    struct mounted there;
    return mountpoint_probe(path, &there) && mount_table_parse_device(there.device, ret_device);
}

/* ---- one upgrade ---- */

static int report(const char *path, int code, const char *sentence)
{
    struct buf line = {0};
    quote_text(&line, bytes_str(path));
    buf_printf(&line, ": ");
    quote_text(&line, bytes_str(sentence));
    (void)fprintf(code ? stderr : stdout, "%s%s\n", code ? "rgkvfs: " : "", buf_string(&line));
    (void)fflush(stdout);
    buf_release(&line);
    return code;
}

/* The mount would wait for itself when it opens such a program. */
static bool leads_through(const char *program, dev_t device)
{
    char path[PATH_MAX];
    dev_t there;
    (void)snprintf(path, sizeof path, "%s", program);
    for (char *end = path + strlen(path); end && end > path; end = strrchr(path, '/')) {
        *end = '\0';
        if (device_at(path, &there) && there == device)
            return true;
    }
    return false;
}

/* The kernel marks a mapping whose file has been replaced or removed. Mounts of all releases can be judged this way. A
 * mount whose mappings cannot be read counts as outdated, because a needless upgrade does no harm. */
static bool is_outdated(pid_t mount)
{
    char path[64], modes[5], *line = NULL;
    size_t room = 0;
    (void)snprintf(path, sizeof path, "/proc/%d/maps", mount);
    FILE *maps = fopen(path, "re");
    if (!maps)
        return true;
    bool found = false;
    while (!found && getline(&line, &room, maps) > 0)
        found = sscanf(line, "%*s %4s", modes) == 1 && strchr(modes, 'x') && strstr(line, " (deleted)\n");
    free(line);
    (void)fclose(maps);
    return found;
}

static int exchange(int fd, const struct order *o, const struct target *t)
{
    char packet[1 + PATH_MAX + 512];
    int len = snprintf(packet, sizeof packet, "%c%s", o->scope, o->program);
    if (!upgrade_socket_is_of(fd, t->owner)) /* A user may have put a link to another socket there. */
        return report(t->path, COMMAND_REFUSED, "not upgraded: its socket belongs to another user");
    if (o->only_outdated && !is_outdated(upgrade_socket_peer(fd)))
        return COMMAND_OK;
    (void)send(fd, packet, (size_t)len, MSG_NOSIGNAL);
    if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, REPLY_MS) <= 0)
        return report(t->path, COMMAND_REFUSED, "the mount does not reply");
    ssize_t n = recv(fd, packet, sizeof packet - 1, 0);
    if (n <= 0)
        return report(t->path, COMMAND_REFUSED, "the mount has ended without a reply");
    packet[n] = '\0';
    bool fine = packet[0] == UPGRADE_DONE || packet[0] == UPGRADE_SKIPPED;
    return report(t->path, fine ? COMMAND_OK : COMMAND_REFUSED, packet + 1);
}

static const char *sentence_of(int number)
{
    switch (number) {
    case ENOENT:
    case ECONNREFUSED:
        return "not upgraded: it needs a remount. It is too old, has ended, has lost its socket, or was started in "
               "another container; see rgkv-upgrade-spec(7)";
    case EACCES:
        return "not upgraded: only root and the mount's owner may upgrade it";
    case EPERM:
        return "not upgraded: the directory of its socket is not private; see rgkv-upgrade-spec(7)";
    default:
        return strerror(number);
    }
}

/* The socket is named after the device, so a new mount can make it only a moment after it has appeared. */
static int connect_patiently(int dir, dev_t device)
{
    for (unsigned tries = 1;; tries++) {
        int fd = upgrade_socket_connect(dir, device);
        if (fd >= 0 || (errno != ENOENT && errno != ECONNREFUSED) || tries == CONNECT_TRIES)
            return fd;
        (void)usleep(CONNECT_AGAIN_US);
    }
}

static int upgrade(const struct order *o, const struct target *t)
{
    if (leads_through(o->program, t->device))
        return report(t->path, COMMAND_REFUSED, "not upgraded: the new program is on this very mount");
    int dir = upgrade_socket_dir(t->owner, false), fd = dir >= 0 ? connect_patiently(dir, t->device) : -1;
    int code = fd >= 0 ? exchange(fd, o, t) : report(t->path, COMMAND_REFUSED, sentence_of(errno));
    if (fd >= 0)
        close(fd);
    if (dir >= 0)
        close(dir);
    return code;
}

/* ---- standbys: they wait for their volume, and are not in the table of mounts yet ---- */

/* Returns false for a standby that has ended, or that was started in another mount namespace. */
static bool upgrade_standby(const struct order *o, int dir, uint64_t id, const struct target *t, int *ret_code)
{
    int fd = standby_socket_connect(dir, id);
    bool runs = fd >= 0 && (t->owner != getuid() || upgrade_socket_trusts(fd));
    if (runs && exchange(fd, o, t))
        *ret_code = COMMAND_REFUSED;
    if (fd >= 0)
        close(fd);
    return runs;
}

static unsigned upgrade_standbys_of(uid_t owner, const struct order *o, const char *only, int *ret_code)
{
    struct target t = {.owner = owner};
    struct dirent **names = NULL;
    unsigned n = 0;
    uint64_t id;
    int dir = upgrade_socket_dir(owner, false);
    if (dir < 0)
        return 0;
    for (int i = 0, count = scandirat(dir, ".", &names, NULL, alphasort); i < count; i++) {
        if (standby_socket_describe(dir, names[i]->d_name, &id, t.path) && (!only || !strcmp(only, t.path)))
            n += upgrade_standby(o, dir, id, &t, ret_code);
        free(names[i]);
    }
    free(names);
    close(dir);
    return n;
}

/* Upgrades this user's standbys, and for root those of all users. `only` is NULL, or their real mount point. Returns
 * their number, and sets *ret_code only after a failure. */
static unsigned upgrade_standbys(const struct order *o, const char *only, int *ret_code)
{
    glob_t dirs = {0};
    unsigned n = upgrade_standbys_of(getuid(), o, only, ret_code);
    if (getuid() || glob(UPGRADE_USER_DIR "[1-9]*", 0, NULL, &dirs))
        return n;
    for (size_t i = 0; i < dirs.gl_pathc; i++) {
        char *end;
        uid_t owner = (uid_t)strtoul(dirs.gl_pathv[i] + strlen(UPGRADE_USER_DIR), &end, 10);
        n += *end ? 0 : upgrade_standbys_of(owner, o, only, ret_code);
    }
    globfree(&dirs);
    return n;
}

/* ---- the command ---- */

static bool is_mounted(const char *path)
{
    struct mounted there;
    return mountpoint_probe(path, &there) && there.rgkvfs;
}

/* Upgrades the mount or the standbys at `path`. realpath(3) would send requests to a mount, so only a path without one
 * is resolved. */
static int upgrade_one(const struct order *o, const char *path)
{
    char real[PATH_MAX];
    int code = COMMAND_OK;
    dev_t device;
    size_t n;
    bool has_standby = !is_mounted(path) && realpath(path, real) && upgrade_standbys(o, real, &code);
    struct target *all = list_mounts(&n);
    const struct target *t = device_at(path, &device) ? find(all, n, device) : NULL;
    if (t)
        code = upgrade(o, t);
    else if (!has_standby)
        code = report(path, COMMAND_WRONG, "this is not an rgkvfs mount");
    mem_free(all);
    return code;
}

/* Upgrades all mounts and standbys; for a user other than root, only that user's own. The standbys go first, so that
 * the list of mounts has a standby that has taken its volume meanwhile. */
static int upgrade_all(const struct order *o)
{
    int code = COMMAND_OK;
    size_t n;
    bool any = upgrade_standbys(o, NULL, &code);
    struct target *all = list_mounts(&n);
    all = add_detached(all, &n);
    for (size_t i = 0; i < n; i++)
        if (!getuid() || all[i].owner == getuid()) {
            any = true;
            code = upgrade(o, &all[i]) ? COMMAND_REFUSED : code;
        }
    if (!any && o->scope == UPGRADE_ANY)
        (void)printf("there is no mount to upgrade%s\n", n ? ": the mounts belong to other users" : "");
    mem_free(all);
    return code;
}

int command_upgrade(const struct invocation *in)
{
    struct order o = {.scope = in->given & ARG_SAME_PATH ? UPGRADE_SAME_PATH : UPGRADE_ANY,
                      .only_outdated = in->given & ARG_OUTDATED};
    const char *program = in->program ? in->program : "/proc/self/exe";
    if (in->n_words > 1)
        return report(in->words[1], COMMAND_WRONG, "upgrade takes only one mount point");
    if (!realpath(program, o.program))
        return report(program, COMMAND_WRONG, strerror(errno));
    return in->n_words ? upgrade_one(&o, in->words[0]) : upgrade_all(&o);
}
