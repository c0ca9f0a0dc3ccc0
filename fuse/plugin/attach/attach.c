#include "fuse/plugin/attach/attach.h"

#include <poll.h>
#include <unistd.h>

#include "fuse/catalog/creator.h"
#include "fuse/catalog/removal.h"
#include "fuse/catalog/shares.h"
#include "fuse/host/listener.h"
#include "fuse/plugin/attach/containers.h"
#include "fuse/plugin/attach/known.h"
#include "fuse/plugin/attach/readdress.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/attach/shared.h"
#include "fuse/plugin/attach/supervisor.h"
#include "fuse/plugin/attach/users.h"
#include "loop/clock.h"

#define ATTACH_US 50000000u
#define OWNER_WAIT_US (WAIT_S_DEFAULT * 1000000ull)
#define DEADLOCK_CHECK_US 700000u
#define DEADLOCK_CHECKS 3u /* In a row, so that a container that has all its volumes can start meanwhile. */

struct attach {
    struct slot slot;
    const struct attach_user *user;
    uint64_t since_us;
    struct cluster cluster;
    struct registry_entry volume;
};

static bool mounts_shared(const struct attach *a) { return a->volume.shared && !slot_is_writer(&a->slot); }

static enum rgkv_err check_wanted(const struct attach *a, struct buf *why)
{
    if (poll(&(struct pollfd){.fd = a->user->connection}, 1, 0) <= 0)
        return RGKV_OK;
    return FAILURE(why, RGKV_CANCELLED, "the engine has stopped waiting for the volume %s", a->slot.volume);
}

/* The wait for an owner counts from the request's arrival, so that several requests do not wait one after the other. */
static enum rgkv_err write_order(const struct attach *a, struct buf *why)
{
    struct settings settings;
    struct buf controllers = {0}, options = {0};
    enum rgkv_err err = settings_load(&settings, why);
    if (!err)
        err = readdress_note(&a->slot, &settings.controllers, a->volume.dir.cluster, why);
    if (err)
        return err;
    uint64_t left_us = OWNER_WAIT_US - MIN(clock_now_us() - a->since_us, OWNER_WAIT_US);
    addr_list_print(&settings.controllers, &controllers);
    settings_print_options(settings.options, a->slot.volume, mounts_shared(a), (left_us + 999999) / 1000000, &options);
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
        buf_printf(why, "the mount of the volume %s has ended at its start", s->volume);
    json_decref(failure);
    return RGKV_IO;
}

/* True if an engine has just mounted another volume, which no container uses yet. */
static bool holds_unused_volume(const struct attach *a)
{
    json_t *names = local_list(LOCAL_SLOTS_DIR), *used = containers_sources();
    bool holds = false;
    for (size_t i = 0; i < json_array_size(names) && !holds; i++) {
        char source[NAME_MAX + 1];
        struct slot other;
        slot_init(&other, json_string_value(json_array_get(names, i)));
        const struct users users = users_of(&other);
        holds = users.any && users.used_us + OWNER_WAIT_US > a->since_us && !shares_is_noted(other.name) &&
                slot_source(&other, source) && !json_object_get(used, source) && slot_serves(&other);
    }
    json_decref(names);
    json_decref(used);
    return holds;
}

/* Container engines mount the volumes of a container one by one, in any order. So two machines may each hold a volume
 * for which the other waits. The machine with the greater host name gives way. */
static bool should_give_way(struct attach *a)
{
    char host[HOST_NAME_MAX + 1] = "";
    struct buf unused = {0};
    struct top_dir now;
    bool gives_way = !mounts_shared(a) && !gethostname(host, sizeof host) && holds_unused_volume(a) &&
                     !registry_stat(&a->cluster, a->slot.volume, &now, &unused) && now.owner.is_alive &&
                     strcmp(host, now.owner.host) > 0;
    if (gives_way)
        a->volume.dir.owner = now.owner;
    buf_release(&unused);
    return gives_way;
}

static enum rgkv_err await_mount(struct attach *a, struct buf *why)
{
    const struct slot *s = &a->slot;
    uint64_t check_us = clock_now_us() + DEADLOCK_CHECK_US;
    unsigned n_checks = 0;
    while (!slot_is_mounted(s)) {
        if (clock_now_us() >= check_us) {
            n_checks = should_give_way(a) ? n_checks + 1 : 0;
            check_us = clock_now_us() + DEADLOCK_CHECK_US;
        }
        if (n_checks == DEADLOCK_CHECKS)
            return FAILURE(why, RGKV_OWNED, "the volume %s is owned by a mount on %s, which may wait for another one",
                           s->volume, a->volume.dir.owner.host);
        if (!slot_supervisor(s))
            return explain_failure(s, why);
        if (check_wanted(a, why))
            return RGKV_CANCELLED;
        if (clock_now_us() > a->since_us + ATTACH_US)
            return FAILURE(why, RGKV_UNREACHABLE, "the cluster does not answer for the volume %s", s->volume);
        (void)usleep(SLOT_POLL_US);
    }
    return RGKV_OK;
}

/* The volume may have been removed or replaced while the mount waited for it. */
static enum rgkv_err check_same_volume(struct attach *a, struct buf *why)
{
    struct registry_entry now;
    enum rgkv_err err = known_find(&a->cluster, a->slot.volume, &now, why);
    if (!err && now.dir.ino == a->volume.dir.ino && now.shared != a->volume.shared)
        return FAILURE(why, RGKV_BUSY, "the volume %s got another shared= while it was being mounted", a->slot.volume);
    if (!err && now.dir.ino == a->volume.dir.ino) /* A rollback sets its marker, then looks for shares. */
        return registry_check_unmarked(a->slot.volume, &now.dir, why);
    if (err && !registry_is_absent(err))
        return err;
    buf_clear(why);
    return FAILURE(why, RGKV_NOT_FOUND, "the volume %s was removed while it was being mounted", a->slot.volume);
}

static enum rgkv_err check_sharing(const struct attach *a, bool is_shared, struct buf *why)
{
    if (is_shared || !a->user->needs_shared)
        return RGKV_OK;
    return FAILURE(why, RGKV_CONFLICT, "the volume %s has shared=false, so it serves one machine at a time",
                   a->slot.volume);
}

static enum rgkv_err mount_anew(struct attach *a, struct buf *why)
{
    const struct slot *s = &a->slot;
    if (!slot_await_end(s, a->since_us + SETTINGS_REQUEST_US))
        return FAILURE(why, RGKV_BUSY,
                       "the last mount of the volume %s has not ended yet: it is still in use, or "
                       "waits for the cluster to store its changes",
                       s->volume);
    shared_end(s); /* The volume may no longer be shared. */
    enum rgkv_err err = settings_connect(&a->cluster, SETTINGS_REQUEST_US, why);
    if (!err && (err = known_find(&a->cluster, s->volume, &a->volume, why)) == RGKV_NOT_FOUND)
        removal_suggest_restore(&a->cluster, s->volume, why);
    if (!err)
        err = registry_check_unmarked(s->volume, &a->volume.dir, why);
    if (!err)
        err = check_sharing(a, a->volume.shared, why);
    if (!err)
        err = creator_note_use(&a->cluster, &a->volume.dir, why);
    if (!err && mounts_shared(a))
        err = shared_begin(&a->cluster, s->volume, why);
    if (!err)
        err = users_reset(s, a->volume.dir.ino, why);
    if (!err)
        err = write_order(a, why);
    if (!err)
        err = supervisor_start(s, why);
    if (!err)
        err = await_mount(a, why);
    if (!err)
        err = check_same_volume(a, why);
    if (!err)
        err = creator_note_use(&a->cluster, &a->volume.dir, why);
    if (err)
        slot_stop_supervisor(s);
    return err;
}

enum rgkv_err attach_volume(const char *name, const struct attach_user *user, struct buf *why)
{
    struct attach a = {.user = user, .since_us = clock_now_us()};
    slot_init(&a.slot, name);
    enum rgkv_err err = slot_lock(&a.slot, a.since_us + ATTACH_US, why);
    if (!err)
        (void)slot_await_release(&a.slot, a.since_us + SETTINGS_REQUEST_US);
    if (!err && !(slot_serves(&a.slot) && shared_check(&a.slot)))
        err = mount_anew(&a, why);
    else if (!err && !(err = readdress_check_cluster(name, why)))
        err = check_sharing(&a, shares_is_noted(name), why);
    if (!err)
        err = check_wanted(&a, why);
    if (!err)
        err = users_add(&a.slot, user->id, user->counted, listener_peer(user->connection).pid, why);
    cluster_close(&a.cluster);
    slot_unlock(&a.slot);
    return err;
}
