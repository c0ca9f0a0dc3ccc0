/* A model of the store and of Kubernetes for the fail-over engine. The model checks each effect. Its pod scheduler
 * prefers kv1, the machine that fails. An effect takes time, during which the other machines' engines keep running. */
#ifndef RGKV_TESTS_FAILOVER_WORLD_H
#define RGKV_TESTS_FAILOVER_WORLD_H

#include "tests/unit/unit.h"

#include "fuse/plugin/kubernetes/failover_engine.h"
#include "fuse/plugin/kubernetes/failover_pods.h"
#include "kv/lock/protocol.h"

#define S 1000000ull
#define STEP_US (S / 10)
#define N_MACHINES 3
#define N_ENGINES 3
#define NOBODY (-1)
#define SWEEPS(seconds) ((seconds) / 60) /* Each sweep costs one request. */
#define CONTROLLED "'ownerReferences': [{'kind': 'StatefulSet', 'controller': true}]"

enum accident { NONE, RESTART, DEATH, LOST_REQUEST, LOST_REPLY, STALL, RETURN, EDIT, N_ACCIDENTS };

static struct world {
    uint64_t now_us;
    struct machine {
        bool is_cut, has_kubelet, has_plugin;
        unsigned reply_every_s; /* 0: each second. */
        uint64_t renewed_s;
        const char *new_name; /* The host name of its mounts, if that is not the id of its node. */
    } machines[N_MACHINES];
    struct volume {
        const char *name;
        int owner;
        bool is_killed, is_renewed_anyway;
        uint64_t silence_us, taken_us;
    } volumes[8];
    size_t n_volumes;
    bool has_outage, is_full, lacks_kubernetes, refuses_events;
    json_t *records, *nodes, *csi_nodes, *pods, *persistent, *events, *log;
    struct engine {
        struct failover *f;
        const struct failover_effect *effect;
        uint64_t decided_us, due_us;
    } engines[N_ENGINES];
    enum accident accident; /* It strikes at the first engine's step number `accident_at`. */
    unsigned accident_at, n_steps;
    unsigned serial, n_requests, n_taints, n_fences, n_deletions, n_pings;
} w;

static const char *const hosts[] = {"kv1.example", "kv2.example", "kv3.example"}, *const nodes[] = {"n1", "n2", "n3"};

static inline json_t *parse(const char *format, ...) PRINTF(1, 2);
static inline json_t *parse(const char *format, ...)
{
    char text[2048];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    for (char *quote = text; (quote = strchr(quote, '\''));)
        *quote = '"';
    json_t *value = json_loads(text, JSON_DECODE_ANY, NULL);
    assert_non_null(value);
    return value;
}

static inline const char *name_of(const json_t *object) { return KUBE_TEXT(object, "metadata", "name"); }
static inline json_t *node(int machine) { return KUBE_AT(w.nodes, nodes[machine]); }
static inline json_t *pod(const char *name) { return KUBE_AT(w.pods, name); }
static inline int machine_of(const json_t *p) { return KUBE_TEXT(p, "spec", "nodeName")[1] - '1'; }

static inline void put_serial(json_t *object, const char *key)
{
    json_put(KUBE_AT(object, "metadata"), key, json_sprintf("%u", ++w.serial));
}

/* Applies `patch` to `object`, and takes over the reference to `patch`. */
static inline void edit(json_t *object, json_t *patch)
{
    assert_int_equal(json_object_update_recursive(object, patch), 0);
    put_serial(object, "resourceVersion");
    json_decref(patch);
}

static inline struct volume *volume(const char *name)
{
    ARRAY_FOR_EACH(struct volume, v, w.volumes, w.n_volumes)
        if (!strcmp(v->name, name))
            return v;
    return NULL;
}

/* The pod's volume number i, or NULL unless it is an owned volume. Volume, claim and pod's volume share a name. */
static inline struct volume *volume_of(const json_t *p, size_t i)
{
    const char *name = KUBE_TEXT(json_array_get(KUBE_AT(p, "spec", "volumes"), i), "name");
    return json_is_false(KUBE_AT(w.records, name, "shared")) ? volume(name) : NULL;
}
#define FOR_VOLUMES(v, p)                                                                                              \
    for (size_t i_ = 0; i_ < json_array_size(KUBE_AT(p, "spec", "volumes")); i_++)                                     \
        for (struct volume * (v) = volume_of(p, i_); (v); (v) = NULL)

/* ---- the world by itself ---- */

static inline void schedule_successor(json_t *p)
{
    int machine = 0;
    bool is_pinned = KUBE_AT(p, "pinned");
    while (!is_pinned && machine < N_MACHINES - 1 && (!node(machine) || failover_is_tainted(node(machine))))
        machine++;
    put_serial(p, "uid");
    (void)json_object_del(KUBE_AT(p, "metadata"), "deletionTimestamp");
    json_put(KUBE_AT(p, "spec"), "nodeName", json_string(nodes[machine]));
    if (is_pinned)
        json_put(p, "status", json_object());
}

static inline void mount_volumes(const json_t *p)
{
    int machine = machine_of(p);
    FOR_VOLUMES(v, p)
    if (!w.machines[machine].is_cut && w.machines[machine].has_kubelet && !v->is_killed &&
        (v->owner == NOBODY || (v->owner != machine && v->silence_us == LEASE_EXPIRY_US)))
        *v = (struct volume){.name = v->name, .owner = machine, .taken_us = w.now_us};
}

static inline void tick(void)
{
    const char *name;
    json_t *p;
    w.now_us += STEP_US;
    for (int i = 0; i < N_MACHINES; i++) {
        struct buf ping = {0};
        failover_print_ping_name(hosts[i], &ping);
        bool is_due = w.now_us % (MAX(w.machines[i].reply_every_s, 1u) * S) == 0;
        if (is_due && !w.has_outage && !w.machines[i].is_cut && w.machines[i].has_plugin)
            (void)json_object_del(w.records, buf_string(&ping));
        if (w.now_us % (10 * S) == 0 && w.machines[i].has_kubelet)
            w.machines[i].renewed_s = w.now_us / S;
        buf_release(&ping);
    }
    if (w.has_outage)
        return;
    ARRAY_FOR_EACH(struct volume, v, w.volumes, w.n_volumes) {
        bool is_silent = v->owner != NOBODY && (v->is_killed || w.machines[v->owner].is_cut) && !v->is_renewed_anyway;
        v->silence_us = is_silent ? MIN(v->silence_us + STEP_US, LEASE_EXPIRY_US) : 0;
    }
    json_object_foreach(w.pods, name, p)
        mount_volumes(p);
}

static inline void power(int machine, bool is_on)
{
    w.machines[machine].is_cut = !is_on;
    w.machines[machine].has_kubelet = is_on;
}

/* ---- effects ---- */

static inline json_t *list_of(json_t *objects, const char *node_name)
{
    json_t *items = json_array(), *object;
    const char *name;
    json_object_foreach(objects, name, object)
        if (!node_name || !strcmp(KUBE_TEXT(object, "spec", "nodeName"), node_name))
            json_add(items, json_deep_copy(object));
    return json_pack("{so}", "items", items);
}

static inline json_t *get(const char *path)
{
    if (text_starts(path, "/api/v1/pods?fieldSelector=spec.nodeName%3D"))
        return list_of(w.pods, strchr(path, 'D') + 1);
    if (text_starts(path, "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/n"))
        return parse("{'spec': {'renewTime': '%u'}}", (unsigned)w.machines[path[strlen(path) - 1] - '1'].renewed_s);
    if (!strcmp(path, "/api/v1/nodes"))
        return list_of(w.nodes, NULL);
    if (!strcmp(path, "/api/v1/persistentvolumes"))
        return list_of(w.persistent, NULL);
    assert_string_equal(path, "/apis/storage.k8s.io/v1/csinodes");
    return list_of(w.csi_nodes, NULL);
}

static inline enum rgkv_err replace_node(const struct failover_effect *e, json_t **reply)
{
    json_t *old = KUBE_AT(w.nodes, e->target + strlen("/api/v1/nodes/"));
    if (!old)
        return RGKV_NOT_FOUND;
    if (!json_equal(KUBE_AT(old, "metadata", "resourceVersion"), KUBE_AT(e->body, "metadata", "resourceVersion")))
        return RGKV_CONFLICT;
    json_t *before = failover_with_taint(old, false), *after = failover_with_taint(e->body, false);
    assert_true(json_equal(before, after));
    assert_int_not_equal(failover_is_tainted(old), failover_is_tainted(e->body));
    json_decref(before);
    json_decref(after);
    w.n_taints += failover_is_tainted(e->body);
    edit(old, json_deep_copy(e->body));
    *reply = json_deep_copy(old);
    return RGKV_OK;
}

static inline enum rgkv_err create_event(const struct failover_effect *e)
{
    assert_string_equal(e->target, "/api/v1/namespaces/shop/events");
    if (w.refuses_events)
        return RGKV_UNKNOWN;
    if (KUBE_AT(w.events, name_of(e->body)))
        return RGKV_CONFLICT;
    json_put(w.events, name_of(e->body), json_deep_copy(e->body));
    return RGKV_OK;
}

static inline unsigned n_events_of(const char *uid)
{
    unsigned n = 0;
    const char *name;
    json_t *event;
    json_object_foreach(w.events, name, event)
        n += !strcmp(KUBE_TEXT(event, "involvedObject", "uid"), uid);
    return n;
}

/* A machine that has returned may take a volume again between the last listing and the deletion. */
static inline void delete_pod(const struct kubectl_pod *target, uint64_t decided_us)
{
    json_t *p = pod(target->name);
    assert_string_equal(target->namespace, "shop");
    assert_string_not_equal(target->uid, "");
    if (strcmp(KUBE_TEXT(p, "metadata", "uid"), target->uid) != 0)
        return;
    assert_int_equal(machine_of(p), 0);
    FOR_VOLUMES(v, p)
    assert_true(v->owner != 0 || (w.n_fences && v->taken_us > decided_us));
    assert_int_equal(n_events_of(target->uid), !w.refuses_events);
    w.n_deletions++;
    schedule_successor(p);
}

static inline enum rgkv_err fence(struct volume *v)
{
    assert_int_not_equal(w.n_taints, 0);
    if (v->owner != NOBODY && v->silence_us < LEASE_EXPIRY_US)
        return RGKV_OWNED;
    w.n_fences += v->owner != NOBODY;
    *v = (struct volume){.name = v->name, .owner = NOBODY};
    return RGKV_OK;
}

static inline const char *mount_host_of(int machine)
{
    return w.machines[machine].new_name ? w.machines[machine].new_name : hosts[machine];
}

static inline json_t *list_volumes(void)
{
    json_t *all = json_object();
    ARRAY_FOR_EACH(const struct volume, v, w.volumes, w.n_volumes)
        json_put(all, v->name,
                 json_pack("{ss si}", "host", v->owner == NOBODY ? "" : mount_host_of(v->owner), "silence_us",
                           (int)v->silence_us));
    return all;
}

static inline bool is_for_kubernetes(const struct failover_effect *e)
{
    return e->action == FAILOVER_REQUEST || e->action == FAILOVER_DELETE;
}

static inline enum rgkv_err perform(const struct engine *en, json_t **reply)
{
    const struct failover_effect *e = en->effect;
    w.n_requests += is_for_kubernetes(e);
    if (is_for_kubernetes(e) ? w.lacks_kubernetes : w.has_outage)
        return RGKV_UNKNOWN;
    bool is_new_ping = e->action == FAILOVER_PING && !KUBE_AT(w.records, e->target);
    if (w.is_full && (is_new_ping || e->action == FAILOVER_FENCE))
        return RGKV_NO_SPACE;
    if (is_new_ping)
        json_put(w.records, e->target, parse("{'id': %u}", ++w.n_pings));
    switch (e->action) {
    case FAILOVER_SLEEP:
        break;
    case FAILOVER_LIST:
        *reply = list_volumes();
        break;
    case FAILOVER_READ:
    case FAILOVER_PING:
        return (*reply = json_deep_copy(KUBE_AT(w.records, e->target))) ? RGKV_OK : RGKV_NOT_FOUND;
    case FAILOVER_FENCE:
        return fence(volume(e->target));
    case FAILOVER_REQUEST:
        if (strcmp(e->verb, "get") != 0)
            return strcmp(e->verb, "create") != 0 ? replace_node(e, reply) : create_event(e);
        *reply = get(e->target);
        break;
    case FAILOVER_DELETE:
        delete_pod(&e->pod, en->decided_us);
        break;
    }
    return RGKV_OK;
}

/* ---- engines ---- */

static inline void start_engine(struct engine *en) { *en = (struct engine){.f = failover_new()}; }

static inline void end_engine(struct engine *en)
{
    if (en->f)
        failover_free(en->f);
    *en = (struct engine){0};
}

static inline void complete_effect(struct engine *en)
{
    enum accident accident = en == w.engines && ++w.n_steps == w.accident_at ? w.accident : NONE;
    json_t *reply = NULL;
    if (accident == STALL) {
        en->due_us = w.now_us + 40 * S;
        return;
    }
    if (accident == RETURN) {
        power(0, true);
        tick();
    }
    if (accident == EDIT)
        edit(node(0), parse("{'metadata': {'labels': {'edited': 'yes'}}}"));
    enum rgkv_err err = accident == LOST_REQUEST ? RGKV_UNKNOWN : perform(en, &reply);
    failover_reply(en->f, w.now_us, accident == LOST_REPLY ? RGKV_UNKNOWN : err, reply, "");
    en->effect = NULL;
    json_t *lines = failover_take_log(en->f);
    assert_int_equal(json_array_extend(w.log, lines), 0);
    json_decref(lines);
    if (accident == RESTART || accident == DEATH)
        end_engine(en);
    if (accident == RESTART)
        start_engine(en);
}

static inline void run_engine(struct engine *en)
{
    for (unsigned n = 0; en->f && en->due_us <= w.now_us; n++) {
        assert_in_range(n, 0, 100);
        if (en->effect) {
            complete_effect(en);
        } else {
            en->effect = failover_next(en->f, w.now_us);
            en->decided_us = w.now_us;
            bool is_slow = is_for_kubernetes(en->effect) || en->effect->action == FAILOVER_FENCE;
            en->due_us = w.now_us + (is_slow ? 2 * STEP_US : en->effect->sleep_us);
        }
    }
}

static inline void run(unsigned seconds)
{
    for (uint64_t until_us = w.now_us + seconds * S; w.now_us < until_us; tick())
        ARRAY_FOR_EACH(struct engine, en, w.engines, N_ENGINES)
            run_engine(en);
}

/* ---- setting up ---- */

static inline int clear(void **state)
{
    json_t *all[] = {w.records, w.nodes, w.csi_nodes, w.pods, w.persistent, w.events, w.log};
    for (size_t i = 0; i < ARRAY_LEN(all); i++)
        json_decref(all[i]);
    ARRAY_FOR_EACH(struct engine, en, w.engines, N_ENGINES)
        end_engine(en);
    w = (struct world){0};
    return 0;
}

static inline json_t *add_claim(const char *name, const char *driver, bool is_shared)
{
    json_t *pv = parse("{'metadata': {}, 'status': {'phase': 'Bound'}, 'spec': {'claimRef': {'namespace': 'shop',"
                       "'name': '%s'}, 'csi': {'driver': '%s', 'volumeHandle': '%s'}}}",
                       name, driver, name);
    json_put(w.persistent, name, pv);
    if (strcmp(driver, "rgkvfs") != 0)
        return pv;
    w.volumes[w.n_volumes++] = (struct volume){.name = name, .owner = NOBODY};
    json_put(w.records, name, json_pack("{sb}", "shared", is_shared));
    return pv;
}

/* Adds a volume to the pod, and takes over the reference to `source`. NULL stands for the claim `name`. */
static inline void add_use(json_t *p, const char *name, json_t *source, bool is_read_only)
{
    source = source ? source : parse("{'persistentVolumeClaim': {'claimName': '%s'}}", name);
    json_put(source, "name", json_string(name));
    json_add(KUBE_AT(p, "spec", "volumes"), source);
    json_add(KUBE_AT(json_array_get(KUBE_AT(p, "spec", "containers"), 0), "volumeMounts"),
             json_pack("{ss sb}", "name", name, "readOnly", is_read_only));
}

static inline json_t *add_pod(const char *name, const char *claim)
{
    json_t *p =
        parse("{'metadata': {'namespace': 'shop', 'name': '%s', " CONTROLLED "}, 'spec': {'nodeName': 'n1',"
              "'volumes': [], 'containers': [{'volumeMounts': []}], 'tolerations': [{'operator': 'Exists',"
              "'key': 'node.kubernetes.io/unreachable', 'effect': 'NoExecute'}]}, 'status': {'phase': 'Running',"
              "'conditions': [{'type': 'PodScheduled', 'status': 'True'}]}}",
              name);
    put_serial(p, "uid");
    json_put(w.pods, name, p);
    add_use(p, claim, NULL, false);
    add_use(p, "token", parse("{'projected': {}}"), false);
    return p;
}

/* The pod db has the volume data on kv1. */
static inline void begin(unsigned n_engines)
{
    (void)clear(NULL);
    w = (struct world){.records = json_object(),
                       .nodes = json_object(),
                       .csi_nodes = json_object(),
                       .pods = json_object(),
                       .persistent = json_object(),
                       .events = json_object(),
                       .log = json_array()};
    for (int i = 0; i < N_MACHINES; i++) {
        w.machines[i] = (struct machine){.has_kubelet = true, .has_plugin = true};
        json_put(w.nodes, nodes[i],
                 parse("{'metadata': {'name': '%s', 'resourceVersion': '0'}, 'spec': {'taints': [{'key': 'slow',"
                       "'effect': 'PreferNoSchedule'}]}, 'status': {'conditions': [{'type': 'Ready', 'status':"
                       "'True'}]}}",
                       nodes[i]));
        json_put(w.csi_nodes, nodes[i],
                 parse("{'metadata': {'name': '%s'}, 'spec': {'drivers': [{'name': 'other', 'nodeID': 'kv1.example'},"
                       "{'name': 'rgkvfs', 'nodeID': '%s'}]}}",
                       nodes[i], hosts[i]));
    }
    (void)add_claim("data", "rgkvfs", false);
    (void)add_pod("db", "data");
    for (unsigned i = 0; i < n_engines; i++) {
        start_engine(&w.engines[i]);
        w.engines[i].due_us = i * STEP_US;
    }
}

static inline void cut_power(void)
{
    run(10);
    w.n_requests = w.n_steps = 0;
    power(0, false);
}

static inline void shut_down(void)
{
    cut_power();
    volume("data")->owner = NOBODY;
}

static inline bool has_moved(const char *name)
{
    FOR_VOLUMES(v, pod(name))
    if (v->owner != machine_of(pod(name)))
        return false;
    return machine_of(pod(name)) != 0;
}

static inline unsigned n_lines(const char *text)
{
    unsigned n = 0;
    for (size_t i = 0; i < json_array_size(w.log); i++)
        n += strstr(json_string_value(json_array_get(w.log, i)), text) != NULL;
    return n;
}

static inline void assert_untouched(void) { assert_int_equal(w.n_taints + w.n_fences + w.n_deletions, 0); }

static inline void assert_moves(void)
{
    cut_power();
    run(13);
    assert_true(has_moved("db"));
}

static inline void assert_stays(const char *reason)
{
    cut_power();
    run(200);
    assert_untouched();
    assert_int_equal(n_lines(reason), 1);
}

static inline void assert_taint_goes(void)
{
    power(0, true);
    run(40);
    assert_false(failover_is_tainted(node(0)));
}

#endif
