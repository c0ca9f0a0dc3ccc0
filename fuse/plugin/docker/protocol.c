#include "fuse/plugin/docker/protocol.h"

#include "base/quote.h"
#include "base/size.h"
#include "fuse/plugin/attach/attach.h"
#include "fuse/plugin/attach/known.h"
#include "fuse/plugin/attach/release.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/attach/wanted.h"
#include "fuse/plugin/docker/actions.h"
#include "fuse/plugin/docker/due.h"
#include "fuse/plugin/docker/engine.h"
#include "fuse/plugin/docker/resume.h"
#include "loop/clock.h"

#define READ_US 3000000u /* It is longer than an election, and shorter than the 5 s that Podman has by default. */
#define ID_BYTES_MAX 1024u
/* Podman sends this ID for all containers, and counts them itself. Docker repeats an ID, as for `docker cp`. */
#define PODMAN_ID "2f73349cfc4630255319c6c8dfc1b46a8996ace9d14d8e07563b165915918ec2"

struct request {
    const char *name, *id; /* The name is valid if the call has one. */
    json_t *options;
    int connection;
};

static void put_mountpoint(const char *name, json_t *out)
{
    struct slot s;
    slot_init(&s, name);
    json_put(out, "Mountpoint", json_string(slot_is_mounted(&s) ? s.mountpoint.text : ""));
}

static json_t *describe(const char *name)
{
    json_t *volume = json_pack("{ss}", "Name", name);
    put_mountpoint(name, volume);
    return volume;
}

static void put_status(const struct registry_entry *e, json_t *volume)
{
    json_t *status = json_pack("{sb so}", "shared", e->shared, "bytes", json_count(e->dir.bytes));
    if (e->dir.max_bytes)
        json_put(status, "limit", json_count(e->dir.max_bytes));
    struct buf warning = {0};
    if (size_warn(&warning, "size", e->dir.max_bytes))
        json_put(status, "warning", json_text(buf_bytes(&warning)));
    buf_release(&warning);
    if (e->adopted)
        json_put(status, "adopted", json_string("the directory existed before the volume, and keeps its files"));
    if (e->dir.owner.token)
        json_put(status, "owner", json_text(bytes_str(e->dir.owner.host)));
    json_put(volume, "Status", status);
    json_put(volume, "CreatedAt", json_time(e->created_s));
}

static enum rgkv_err call_activate(const struct request *q, json_t *reply, struct buf *why)
{
    json_put(reply, "Implements", json_pack("[s]", "VolumeDriver"));
    return RGKV_OK;
}

static enum rgkv_err call_capabilities(const struct request *q, json_t *reply, struct buf *why)
{
    json_put(reply, "Capabilities", json_pack("{ss}", "Scope", "global"));
    return RGKV_OK;
}

static enum rgkv_err call_create(const struct request *q, json_t *reply, struct buf *why)
{
    return action_create(q->name, q->options, why);
}

static enum rgkv_err call_remove(const struct request *q, json_t *reply, struct buf *why)
{
    return action_remove(q->name, why);
}

/* `podman volume ls` sends a Get for one volume after the other. Only the first waits for a silent cluster. */
static bool was_just_silent(void)
{
    json_t *outage = local_read(LOCAL_RUN_DIR, "outage");
    bool silent = clock_now_us() < json_get_count(outage, "until_us");
    json_decref(outage);
    return silent;
}

static enum rgkv_err find(const char *name, struct registry_entry *ret_e, struct buf *why)
{
    struct cluster c;
    struct buf unused = {0};
    if (known_has(name) && was_just_silent())
        return FAILURE(why, RGKV_UNREACHABLE, "the cluster does not answer");
    enum rgkv_err err = settings_connect(&c, READ_US, why);
    if (!err)
        err = known_find(&c, name, ret_e, why);
    cluster_close(&c);
    if (err == RGKV_UNREACHABLE)
        (void)!local_write(LOCAL_RUN_DIR, "outage", json_pack("{so}", "until_us", json_count(clock_now_us() + READ_US)),
                           &unused);
    buf_release(&unused);
    return err;
}

static enum rgkv_err call_get(const struct request *q, json_t *reply, struct buf *why)
{
    struct registry_entry e;
    enum rgkv_err err = find(q->name, &e, why);
    if (err && (registry_is_absent(err) || !known_has(q->name)))
        return err;
    json_t *volume = describe(q->name);
    if (err)
        json_put(volume, "Status", json_pack("{so}", "error", json_text(buf_bytes(why))));
    else
        put_status(&e, volume);
    json_put(reply, "Volume", volume);
    return RGKV_OK;
}

/* The call never fails, and leaves out no known volume in an outage: `podman volume reload` would drop those. */
static enum rgkv_err call_list(const struct request *q, json_t *reply, struct buf *why)
{
    struct cluster c;
    json_t *names = known_names(), *volumes = json_array(), *value;
    const char *name;
    if (settings_connect(&c, READ_US, why) || known_refresh(&c, names, why))
        local_log("the list of volumes may be old: %s", buf_string(why));
    cluster_close(&c);
    json_object_foreach(names, name, value)
        json_add(volumes, describe(name));
    json_decref(names);
    json_put(reply, "Volumes", volumes);
    return RGKV_OK;
}

static enum rgkv_err call_path(const struct request *q, json_t *reply, struct buf *why)
{
    put_mountpoint(q->name, reply);
    return RGKV_OK;
}

/* A starting engine must not wait for a volume, because its other containers and its commands would wait, too. */
static enum rgkv_err check_available(const char *name, struct buf *why)
{
    struct registry_entry e = {0};
    struct slot s;
    slot_init(&s, name);
    if (slot_serves(&s))
        return RGKV_OK;
    enum rgkv_err err = find(name, &e, why);
    if (!err)
        err = registry_check_unmarked(name, &e.dir, why);
    if (err || resume_is_available(name, &e))
        return err;
    return FAILURE(why, RGKV_OWNED, "the volume %s is owned by a mount on %s", name, e.dir.owner.host);
}

/* A user who starts a container while another machine owns its volume does not ask for a standby. */
static bool docker_start_is_repeated(const char *name, enum rgkv_err err)
{
    return err == RGKV_UNREACHABLE || err == RGKV_BUSY || wanted_of(name).since_us;
}

static enum rgkv_err call_mount(const struct request *q, json_t *reply, struct buf *why)
{
    bool is_podman = !strcmp(q->id, PODMAN_ID);
    const struct attach_user user = {q->id, .counted = !is_podman, .connection = q->connection};
    if (strlen(q->id) > ID_BYTES_MAX)
        return FAILURE(why, RGKV_INVALID, "the ID has more than %u bytes", ID_BYTES_MAX);
    bool engine_starts = engine_is_starting(is_podman ? ENGINE_PODMAN : ENGINE_DOCKER);
    enum rgkv_err err = engine_starts ? check_available(q->name, why) : RGKV_OK;
    if (!err)
        err = attach_volume(q->name, &user, why);
    if (err && !registry_is_absent(err) && (engine_starts || (!is_podman && docker_start_is_repeated(q->name, err)))) {
        wanted_note(q->name, is_podman);
        buf_printf(why, "; " DUE_PROMISE);
    }
    json_put(reply, "Mountpoint", json_string(local_path(LOCAL_MOUNTS_DIR, q->name).text));
    return err;
}

/* After an error Podman would count the container as a user for ever, and never send a Mount again. */
static enum rgkv_err call_unmount(const struct request *q, json_t *reply, struct buf *why)
{
    release_user(q->name, q->id);
    return RGKV_OK;
}

static const struct call {
    const char *path;
    enum rgkv_err (*run)(const struct request *q, json_t *reply, struct buf *why);
    bool has_name;
    bool logs_errors; /* Docker asks each plug-in for each new name, so a failed Get is normal. */
} calls[] = {
    {"/Plugin.Activate", call_activate, false, false},
    {"/VolumeDriver.Capabilities", call_capabilities, false, false},
    {"/VolumeDriver.Create", call_create, true, true},
    {"/VolumeDriver.Remove", call_remove, true, true},
    {"/VolumeDriver.Get", call_get, true, false},
    {"/VolumeDriver.List", call_list, false, false},
    {"/VolumeDriver.Path", call_path, true, false},
    {"/VolumeDriver.Mount", call_mount, true, true},
    {"/VolumeDriver.Unmount", call_unmount, true, true},
};

static enum rgkv_err run(const struct call *call, struct bytes body, int connection, json_t *reply, struct buf *why)
{
    json_t *fields = call->has_name ? json_parse(body) : json_object();
    const struct request q = {json_get_string(fields, "Name"), json_get_string(fields, "ID"),
                              json_object_get(fields, "Opts"), connection};
    enum rgkv_err err = json_is_object(fields) ? RGKV_OK : FAILURE(why, RGKV_INVALID, "the request is no JSON object");
    if (!err && call->has_name)
        err = spec_check_name(q.name, why);
    if (!err)
        err = call->run(&q, reply, why);
    json_decref(fields);
    return err;
}

/* Podman notices an error only by the status, and then needs JSON. */
unsigned protocol_call(const char *path, struct bytes body, int connection, struct buf *reply)
{
    const struct call *call = NULL;
    struct buf why = {0}, safe = {0};
    json_t *fields = json_object();
    for (size_t i = 0; i < ARRAY_LEN(calls); i++)
        call = strcmp(calls[i].path, path) ? call : &calls[i];
    enum rgkv_err err =
        call ? run(call, body, connection, fields, &why) : FAILURE(&why, RGKV_INVALID, "the plug-in has no such call");
    if (err) {
        quote_text(&safe, buf_bytes(&why));
        json_object_clear(fields);
    }
    json_put(fields, "Err", json_text(buf_bytes(&safe)));
    json_print(fields, reply);
    if (err && call && call->logs_errors)
        local_log("%s: %s", strchr(path, '.') + 1, buf_string(&safe));
    buf_release(&why);
    buf_release(&safe);
    return !err ? 200 : call ? 500 : 404;
}
