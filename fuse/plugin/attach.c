/* The engines count their users, but lose the count when they are killed, or when the plug-in is down at an Unmount.
 * So the mount tables have the last word (containers.h): a mount that a container has is never released, and one that
 * no container has is released after IDLE_US despite its users. That time bridges the start of a container. */
#include "fuse/plugin/attach.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include "fuse/plugin/binds.h"
#include "fuse/plugin/containers.h"
#include "fuse/plugin/known.h"
#include "fuse/plugin/settings.h"
#include "fuse/plugin/shares.h"
#include "fuse/plugin/supervisor.h"
#include "loop/clock.h"

#define ATTACH_US 50000000u
#define REQUEST_US 15000000u /* For each request to the cluster. */
#define OWNER_WAIT_US (WAIT_S_DEFAULT * 1000000ull)
#define DETACH_US 3000000u /* With BRIEF_US it stays below the 5 s that Podman has by default. */
#define BRIEF_US 1500000u  /* For a request that a later chore can repeat. */
#define IDLE_US 60000000u
#define POLL_US 10000u

/* ---- users ---- */

/* The file is {"ids": {ID: COUNT}, "used_us": TIME, "ino": that of the mounted directory}. */
static json_t *users_read(const struct slot *s)
{
    json_t *users = local_read(s->dir.text, "users");
    return users ? users : json_pack("{s{}}", "ids");
}

/* Takes `users`, and notes that the volume is in use now. */
static enum rgkv_err users_write(const struct slot *s, json_t *users, struct buf *why)
{
    json_put(users, "used_us", json_count(clock_now_us()));
    return local_write(s->dir.text, "users", users, why);
}

static enum rgkv_err users_add(const struct slot *s, const struct attach_user *user, struct buf *why)
{
    json_t *users = users_read(s), *ids = json_object_get(users, "ids");
    json_put(ids, user->id, json_count(user->counted ? json_get_count(ids, user->id) + 1 : 1));
    return users_write(s, users, why);
}

/* Returns true if no user is left. */
static bool users_remove(const struct slot *s, const char *id)
{
    struct buf why = {0};
    json_t *users = users_read(s), *ids = json_object_get(users, "ids");
    uint64_t count = json_get_count(ids, id);
    if (count > 1)
        json_put(ids, id, json_count(count - 1));
    else
        json_object_del(ids, id);
    bool none = !json_object_size(ids);
    if (users_write(s, users, &why))
        plugin_log("%s", buf_string(&why));
    buf_release(&why);
    return none;
}

/* ---- the end of a mount ---- */

static bool await_end(const struct slot *s, uint64_t until_us)
{
    while (slot_supervisor(s) && clock_now_us() < until_us)
        (void)usleep(POLL_US);
    return !slot_supervisor(s);
}

static void stop_supervisor(const struct slot *s)
{
    pid_t supervisor = slot_supervisor(s);
    if (supervisor)
        (void)kill(supervisor, SIGTERM);
}

/* `used` is the result of containers_sources(). */
static bool is_in_use(const struct slot *s, const json_t *used)
{
    char source[NAME_MAX + 1];
    struct binds host = {0};
    if (!slot_source(s, source))
        return false;
    binds_read(&host, mount_table_open());
    bool in_use = !used || json_object_get(used, source) || binds_has_further(&host, source);
    binds_release(&host);
    return in_use;
}

/* umount(2) fails while a program of the host has a file open, as an engine does while it copies an image's files. */
static bool release_if_unused(const struct slot *s)
{
    json_t *used = containers_sources();
    bool released = !is_in_use(s, used) && (!umount2(s->mountpoint.text, UMOUNT_NOFOLLOW) || errno != EBUSY);
    json_decref(used);
    if (released) /* The mount may not have begun yet. */
        stop_supervisor(s);
    return released;
}

/* A share that cannot be withdrawn now stays noted. */
static void withdraw_share(const struct slot *s)
{
    struct cluster c;
    struct buf why = {0};
    if (!settings_connect(&c, BRIEF_US, &why))
        (void)!shares_withdraw(&c, s->name, &why);
    cluster_close(&c);
    buf_release(&why);
}

/* For a slot without a supervisor. */
static void finish(struct slot *s)
{
    supervisor_clear_up_after(s);
    if (shares_is_noted(s->name))
        withdraw_share(s);
    slot_discard(s);
}

static bool lock_quietly(struct slot *s, const char *name, uint64_t until_us)
{
    struct buf unused = {0};
    slot_init(s, name);
    bool locked = !slot_lock(s, until_us, &unused);
    buf_release(&unused);
    return locked;
}

/* The last process of a container may outlive the engine's request by a moment. */
void detach_volume(const char *name, const char *id)
{
    struct slot s;
    uint64_t until_us = clock_now_us() + DETACH_US;
    if (!lock_quietly(&s, name, until_us))
        return;
    bool unused = users_remove(&s, id);
    while (unused && !release_if_unused(&s) && clock_now_us() < until_us)
        (void)usleep(10 * POLL_US);
    if (await_end(&s, unused ? until_us : 0))
        finish(&s);
    slot_unlock(&s);
}

void attach_settle(const char *name)
{
    struct slot s;
    uint64_t until_us = clock_now_us() + DETACH_US;
    if (lock_quietly(&s, name, until_us) && await_end(&s, slot_is_mounted(&s) ? 0 : until_us))
        finish(&s);
    slot_unlock(&s);
}

static void release_if_idle(const struct slot *s, const json_t *used)
{
    struct buf unused = {0};
    json_t *users = users_read(s);
    bool is_due = !json_object_size(json_object_get(users, "ids")) ||
                  clock_now_us() >= json_get_count(users, "used_us") + IDLE_US;
    bool was_mounted = slot_is_mounted(s);
    if (is_in_use(s, used) || (is_due && !release_if_unused(s)))
        (void)!users_write(s, json_incref(users), &unused);
    else if (is_due && was_mounted)
        plugin_log("no container uses the volume %s, so it is released", s->name);
    json_decref(users);
    buf_release(&unused);
}

void attach_tidy(void)
{
    json_t *names = local_list(LOCAL_SLOTS_DIR), *shares = local_list(LOCAL_SHARES_DIR), *name;
    json_t *used = json_array_size(names) ? containers_sources() : NULL;
    size_t i;
    json_array_extend(names, shares);
    json_array_foreach(names, i, name) {
        struct slot s;
        if (!spec_name_is_valid(json_string_value(name)) || !lock_quietly(&s, json_string_value(name), 0))
            continue;
        if (slot_supervisor(&s))
            release_if_idle(&s, used);
        else
            finish(&s);
        slot_unlock(&s);
    }
    json_decref(names);
    json_decref(shares);
    json_decref(used);
}

/* ---- shared volumes ---- */

/* On full disks a volume must still be mounted, so that its files can be deleted. Nobody can remove it then. */
static enum rgkv_err add_share(struct cluster *c, const char *name, struct buf *why)
{
    enum rgkv_err err = shares_add(c, name, why);
    return err == RGKV_NO_SPACE ? RGKV_OK : err;
}

/* The store protects only an owner's directory. A shared one can be removed by force or by hand, and its mount would
 * follow it or be empty. The supervisor takes the unmount for the end of the mount. Returns false in that case. */
static bool check_shared(struct cluster *c, const struct slot *s)
{
    struct buf why = {0};
    struct top_dir dir;
    json_t *users = users_read(s);
    enum rgkv_err err = registry_stat(c, s->name, &dir, &why);
    uint64_t ino = strtoull(json_get_string(users, "ino"), NULL, 16);
    bool is_gone = err == RGKV_NOT_FOUND || (!err && dir.ino != ino);
    if (is_gone) {
        plugin_log("the directory of the volume %s was removed or replaced, so its mount ends", s->name);
        (void)umount2(s->mountpoint.text, MNT_DETACH | UMOUNT_NOFOLLOW);
    } else if (!err) {
        (void)add_share(c, s->name, &why);
    }
    json_decref(users);
    buf_release(&why);
    return !is_gone;
}

void attach_check_shared(void)
{
    struct cluster c = {0};
    struct buf why = {0};
    json_t *names = local_list(LOCAL_SHARES_DIR);
    bool connected = json_array_size(names) && !settings_connect(&c, BRIEF_US, &why);
    for (size_t i = 0; connected && i < json_array_size(names); i++) {
        struct slot s;
        if (lock_quietly(&s, json_string_value(json_array_get(names, i)), 0) && slot_serves(&s))
            (void)check_shared(&c, &s);
        slot_unlock(&s);
    }
    cluster_close(&c);
    json_decref(names);
    buf_release(&why);
}

/* ---- the start of a mount ---- */

struct attach {
    struct slot slot;
    const struct attach_user *user;
    uint64_t since_us;
    struct cluster cluster;
    struct registry_entry volume;
};

static bool is_cancelled(const struct attach *a) { return poll(&(struct pollfd){.fd = a->user->connection}, 1, 0) > 0; }

/* The wait for an owner counts from the request's arrival, so that several requests do not wait one after the other. */
static enum rgkv_err write_order(const struct attach *a, struct buf *why)
{
    struct settings settings;
    struct buf controllers = {0}, options = {0};
    enum rgkv_err err = settings_load(&settings, why);
    if (err)
        return err;
    uint64_t left_us = OWNER_WAIT_US - MIN(clock_now_us() - a->since_us, OWNER_WAIT_US);
    addr_list_print(&settings.controllers, &controllers);
    settings_print_options(settings.options, a->slot.name, a->volume.shared, (left_us + 999999) / 1000000, &options);
    json_t *order = json_pack("{so so so}", "controllers", json_text(buf_bytes(&controllers)), "options",
                              json_text(buf_bytes(&options)), "key", json_text(bytes_str(settings.key)));
    buf_release(&controllers);
    buf_release(&options);
    return local_write(a->slot.dir.text, "order", order, why);
}

static enum rgkv_err explain_failure(const struct slot *s, struct buf *why)
{
    json_t *failure = local_read(s->dir.text, "failure");
    if (failure)
        buf_printf(why, "%s", json_get_string(failure, "why"));
    else
        buf_printf(why, "the mount of the volume %s has ended at its start", s->name);
    json_decref(failure);
    return RGKV_IO;
}

static enum rgkv_err await_mount(const struct attach *a, struct buf *why)
{
    const struct slot *s = &a->slot;
    while (!slot_is_mounted(s)) {
        if (!slot_supervisor(s))
            return explain_failure(s, why);
        if (is_cancelled(a))
            return FAILURE(why, RGKV_CANCELLED, "the engine has stopped waiting for the volume %s", s->name);
        if (clock_now_us() > a->since_us + ATTACH_US)
            return FAILURE(why, RGKV_UNREACHABLE, "the cluster does not answer for the volume %s", s->name);
        (void)usleep(POLL_US);
    }
    return RGKV_OK;
}

/* The volume may have been removed or replaced while the mount waited for it. */
static enum rgkv_err check_same_volume(struct attach *a, struct buf *why)
{
    struct registry_entry now;
    enum rgkv_err err = known_find(&a->cluster, a->slot.name, &now, why);
    if (!registry_is_absent(err) && (err || now.dir.ino == a->volume.dir.ino))
        return err;
    buf_clear(why);
    return FAILURE(why, RGKV_NOT_FOUND, "the volume %s was removed while it was being mounted", a->slot.name);
}

static enum rgkv_err mount_anew(struct attach *a, struct buf *why)
{
    const struct slot *s = &a->slot;
    if (!await_end(s, a->since_us + REQUEST_US))
        return FAILURE(why, RGKV_BUSY,
                       "the last mount of the volume %s has not ended yet: it is still in use, or "
                       "waits for the cluster to store its changes",
                       s->name);
    if (shares_is_noted(s->name)) /* The volume of that name may have one owner by now. */
        withdraw_share(s);
    enum rgkv_err err = settings_connect(&a->cluster, REQUEST_US, why);
    if (!err)
        err = known_find(&a->cluster, s->name, &a->volume, why);
    if (!err && a->volume.shared)
        err = add_share(&a->cluster, s->name, why);
    if (!err)
        err = users_write(s, json_pack("{s{} so}", "ids", "ino", json_id(a->volume.dir.ino)), why);
    if (!err)
        err = write_order(a, why);
    if (!err)
        err = supervisor_start(s, why);
    if (!err)
        err = await_mount(a, why);
    if (!err)
        err = check_same_volume(a, why);
    if (err)
        stop_supervisor(s);
    return err;
}

/* During an outage a further container gets the mount that is there. */
static bool can_share_mount(const struct slot *s)
{
    struct cluster c = {0};
    struct buf unused = {0};
    bool can =
        slot_serves(s) && (!shares_is_noted(s->name) || settings_connect(&c, BRIEF_US, &unused) || check_shared(&c, s));
    cluster_close(&c);
    buf_release(&unused);
    return can;
}

enum rgkv_err attach_volume(const char *name, const struct attach_user *user, struct buf *why)
{
    struct attach a = {.user = user, .since_us = clock_now_us()};
    slot_init(&a.slot, name);
    enum rgkv_err err = slot_lock(&a.slot, a.since_us + ATTACH_US, why);
    if (!err && !can_share_mount(&a.slot))
        err = mount_anew(&a, why);
    if (!err && !is_cancelled(&a))
        err = users_add(&a.slot, user, why);
    cluster_close(&a.cluster);
    slot_unlock(&a.slot);
    return err;
}
