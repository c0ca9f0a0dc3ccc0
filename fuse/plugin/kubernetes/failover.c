#include "fuse/plugin/kubernetes/failover.h"

#include <unistd.h>

#include "client/volume_list/volume_list.h"
#include "ctrl/verify/verify_text.h"
#include "fuse/catalog/records.h"
#include "fuse/catalog/spec.h"
#include "fuse/core/state/space.h"
#include "fuse/host/local.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/kubernetes/failover_engine.h"
#include "fuse/plugin/kubernetes/node_ids.h"
#include "loop/clock.h"

#define OUTAGE_US 5000000u /* The timeout of a request. A change of leader is shorter. */
#define REPLY_EVERY_US 1000000u
#define SPACE_EVERY_US 10000000u
#define SPACE_ASK_US 1000000u /* The controller may have died with a machine, and the fail-over must not wait for it. */

static json_t *own_host(void)
{
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host);
    return json_text(bytes_str(host));
}

static void stop_loop(uv_timer_t *timer) { uv_stop(timer->loop); }

/* Runs the loop while it sleeps, so that the client keeps its connections. */
static void sleep_for(struct cluster *c, uint64_t sleep_us)
{
    uv_timer_t timer;
    if (!c->client) {
        (void)usleep((useconds_t)sleep_us);
        return;
    }
    (void)uv_timer_init(&c->loop, &timer);
    clock_arm(&timer, stop_loop, clock_now_us() + sleep_us);
    (void)uv_run(&c->loop, UV_RUN_DEFAULT);
    uv_close((uv_handle_t *)&timer, NULL);
    (void)uv_run(&c->loop, UV_RUN_NOWAIT);
}

/* ---- effects in the store ---- */

static json_t *describe(const struct volume_list *l)
{
    json_t *volumes = json_object();
    struct volume_entry e;
    for (struct reader r = reader_of(buf_bytes(&l->entries)); volume_entry_next(&r, &e);) {
        json_t *name = json_text(e.name);
        if (spec_name_is_valid(json_string_value(name)))
            json_put(volumes, json_string_value(name),
                     json_pack("{so si}", "host", json_text(e.host), "silence_us", (int)e.silence_us));
        json_decref(name);
    }
    return volumes;
}

/* A silent group is left out. If none answers, the next listing connects anew, because the settings may be new. */
static enum rgkv_err list_volumes(struct cluster *c, json_t **ret_volumes, struct buf *why)
{
    struct volume_list l;
    bool has_reply = false;
    enum rgkv_err err = c->client ? RGKV_OK : settings_connect(c, OUTAGE_US, why);
    volume_list_init(&l, err ? 0 : c->view.nshards);
    for (struct kv_request q; volume_list_request(&l, &q);)
        if (!cluster_ask_kv(c, q, why) && volume_list_reply(&l, buf_bytes(&c->reply.data)))
            has_reply = true;
        else
            volume_list_skip_group(&l, &c->view);
    *ret_volumes = describe(&l);
    volume_list_release(&l);
    if (!has_reply)
        cluster_close(c);
    return err;
}

static enum rgkv_err ping(struct cluster *c, const char *name, json_t **ret_record, struct buf *why)
{
    enum rgkv_err err = records_get(c, name, ret_record, why);
    if (err != RGKV_NOT_FOUND && err != RGKV_DAMAGED)
        return err;
    *ret_record = json_pack("{so}", "id", json_id(clock_random()));
    return (err == RGKV_DAMAGED ? records_put : records_add)(c, name, *ret_record, why);
}

/* Takes and releases the volume, which evicts only a silent owner. KV_VOLUME_END would also evict one that is back. */
static enum rgkv_err fence(struct cluster *c, const char *volume, struct buf *why)
{
    json_t *host = own_host();
    struct kv_request q = {.op = KV_VOLUME_TAKE, .key = bytes_str(volume), .data = bytes_str(json_string_value(host))};
    enum rgkv_err err = store_change(c, q, why);
    json_decref(host);
    q = (struct kv_request){.op = KV_VOLUME_RELEASE, .key = bytes_str(volume)};
    return err == RGKV_OWNED ? err : store_change(c, q, why);
}

/* ---- the watch ---- */

/* Adds the times to an Event, because failover_engine.c has no wall clock. */
static void stamp(json_t *event)
{
    struct buf now = {0};
    verify_print_time(clock_wall_us() / 1000000, &now);
    json_put(event, "firstTimestamp", json_text(buf_bytes(&now)));
    json_put(event, "lastTimestamp", json_text(buf_bytes(&now)));
    buf_release(&now);
}

static enum rgkv_err perform(struct cluster *c, const char *config, const struct failover_effect *e, json_t **reply,
                             struct buf *why)
{
    switch (e->action) {
    case FAILOVER_SLEEP:
        sleep_for(c, e->sleep_us);
        return RGKV_OK;
    case FAILOVER_LIST:
        return list_volumes(c, reply, why);
    case FAILOVER_READ:
        return c->client ? records_get(c, e->target, reply, why) : RGKV_UNREACHABLE;
    case FAILOVER_PING:
        return c->client ? ping(c, e->target, reply, why) : RGKV_UNREACHABLE;
    case FAILOVER_FENCE:
        return c->client ? fence(c, e->target, why) : RGKV_UNREACHABLE;
    case FAILOVER_REQUEST:
        if (!strcmp(json_get_string(e->body, "kind"), "Event"))
            stamp(e->body);
        return kubectl_request(config, e->verb, e->target, e->body, reply, why);
    case FAILOVER_DELETE:
        return kubectl_delete_pod(config, e->pod, KUBECTL_AT_ONCE, why);
    }
    return RGKV_INVALID;
}

struct space_watch {
    uint64_t due_us;
    bool is_full;
};

static bool has_full_group(const struct ctrl_view *v, const struct space_disks *disks)
{
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        if (space_of_group(disks, g->n, g->gid).fill == FILL_FULL)
            return true;
    return false;
}

/* Logs when the disks become full, and when they have room again. With full disks the cluster cannot record an owner's
 * silence, so the fail-over would miss a dead machine without noticing. */
static void watch_space(struct cluster *c, struct space_watch *w)
{
    struct buf unused = {0};
    struct space_disks disks = {0};
    if (!c->client || clock_now_us() < w->due_us)
        return;
    w->due_us = clock_now_us() + SPACE_EVERY_US;
    c->timeout_us = SPACE_ASK_US;
    if (!cluster_ask(c, &(struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_NODES}, &unused) &&
        space_disks_parse(buf_bytes(&c->reply.data), &disks) &&
        w->is_full != has_full_group(client_view(net_client_engine(c->client)), &disks)) {
        w->is_full = !w->is_full;
        local_log("%s", w->is_full ? "the fail-over of pods must wait: the cluster's disks are full"
                                   : "the cluster's disks have room again for the fail-over of pods");
    }
    c->timeout_us = OUTAGE_US;
    space_disks_release(&disks);
    buf_release(&unused);
}

bool failover_can_watch(void) { return kubectl_admin_config(); }

void failover_watch(void)
{
    struct failover *f = failover_new();
    struct cluster c = {0};
    struct space_watch space = {0};
    struct buf why = {0};
    for (const char *config; (config = kubectl_admin_config()); buf_clear(&why)) {
        json_t *reply = NULL;
        const struct failover_effect *e = failover_next(f, clock_now_us());
        if (e->action == FAILOVER_SLEEP && e->is_idle)
            watch_space(&c, &space);
        enum rgkv_err err = perform(&c, config, e, &reply, &why);
        failover_reply(f, clock_now_us(), err, reply, buf_string(&why));
        json_t *lines = failover_take_log(f);
        for (size_t i = 0; i < json_array_size(lines); i++)
            local_log("%s", json_string_value(json_array_get(lines, i)));
        json_decref(lines);
    }
    buf_release(&why);
    cluster_close(&c);
    failover_free(f);
}

/* ---- replies to pings ---- */

static enum rgkv_err reply_as(struct cluster *c, const char *host, struct buf *why)
{
    json_t *record = NULL;
    struct buf name = {0};
    failover_print_ping_name(host, &name);
    enum rgkv_err err = records_get(c, buf_string(&name), &record, why);
    if (!err || err == RGKV_DAMAGED)
        err = records_delete(c, (const char *)name.data, why);
    json_decref(record);
    buf_release(&name);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

enum rgkv_err failover_reply_to_ping(struct cluster *c, struct buf *why)
{
    json_t *names = node_ids_read(), *host = own_host(), *value;
    enum rgkv_err err = RGKV_OK;
    const char *name;
    json_put(names, json_string_value(host), json_true());
    json_object_foreach(names, name, value)
        if (!err)
            err = reply_as(c, name, why);
    json_decref(host);
    json_decref(names);
    return err;
}

bool failover_is_node(void)
{
    json_t *ids = node_ids_read();
    bool has_id = json_object_size(ids);
    json_decref(ids);
    return has_id || !access(kubectl_node_config(), F_OK);
}

void failover_keep_replying(void)
{
    struct cluster c;
    struct buf why = {0};
    bool goes_on = !settings_connect(&c, OUTAGE_US, &why) && !failover_reply_to_ping(&c, &why);
    if (goes_on && !failover_can_watch())
        local_log("this machine has no administrator's kubeconfig, so only other machines can move pods away from a "
                  "dead one");
    for (; goes_on; goes_on = failover_is_node() && !failover_reply_to_ping(&c, &why))
        sleep_for(&c, REPLY_EVERY_US);
    cluster_close(&c);
    buf_release(&why);
}
