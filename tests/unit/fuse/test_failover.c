/* The fail-over's engine against a model of the store and of Kubernetes. The model checks each effect. Its scheduler
 * prefers kv1, which is the machine that fails. An effect takes time, in which other engines go on. */
#include "tests/unit/unit.h"

#include "fuse/plugin/kubernetes/failover_engine.h"
#include "fuse/plugin/kubernetes/failover_pods.h"
#include "kv/lock/protocol.h"

#define S 1000000ull
#define STEP_US (S / 10)
#define N_MACHINES 3
#define N_ENGINES 3
#define NOBODY (-1)
#define SWEEPS(seconds) ((seconds) / 60) /* Each costs one request. */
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

static json_t *parse(const char *format, ...) PRINTF(1, 2);
static json_t *parse(const char *format, ...)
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

static const char *name_of(const json_t *object) { return KUBE_TEXT(object, "metadata", "name"); }
static json_t *node(int machine) { return KUBE_AT(w.nodes, nodes[machine]); }
static json_t *pod(const char *name) { return KUBE_AT(w.pods, name); }
static int machine_of(const json_t *p) { return KUBE_TEXT(p, "spec", "nodeName")[1] - '1'; }

static void put_serial(json_t *object, const char *key)
{
    json_put(KUBE_AT(object, "metadata"), key, json_sprintf("%u", ++w.serial));
}

/* Takes the patch. */
static void edit(json_t *object, json_t *patch)
{
    assert_int_equal(json_object_update_recursive(object, patch), 0);
    put_serial(object, "resourceVersion");
    json_decref(patch);
}

static struct volume *volume(const char *name)
{
    ARRAY_FOR_EACH(struct volume, v, w.volumes, w.n_volumes)
        if (!strcmp(v->name, name))
            return v;
    return NULL;
}

/* The pod's volume number i, if it is an owned one. The model's volume, claim and pod's volume have one name. */
static struct volume *volume_of(const json_t *p, size_t i)
{
    const char *name = KUBE_TEXT(json_array_get(KUBE_AT(p, "spec", "volumes"), i), "name");
    return json_is_false(KUBE_AT(w.records, name, "shared")) ? volume(name) : NULL;
}
#define FOR_VOLUMES(v, p)                                                                                              \
    for (size_t i_ = 0; i_ < json_array_size(KUBE_AT(p, "spec", "volumes")); i_++)                                     \
        for (struct volume * (v) = volume_of(p, i_); (v); (v) = NULL)

/* ---- the world by itself ---- */

static void schedule_successor(json_t *p)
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

static void mount_volumes(const json_t *p)
{
    int machine = machine_of(p);
    FOR_VOLUMES(v, p)
    if (!w.machines[machine].is_cut && w.machines[machine].has_kubelet && !v->is_killed &&
        (v->owner == NOBODY || (v->owner != machine && v->silence_us == LEASE_EXPIRY_US)))
        *v = (struct volume){.name = v->name, .owner = machine, .taken_us = w.now_us};
}

static void tick(void)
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

static void power(int machine, bool is_on)
{
    w.machines[machine].is_cut = !is_on;
    w.machines[machine].has_kubelet = is_on;
}

/* ---- effects ---- */

static json_t *list_of(json_t *objects, const char *node_name)
{
    json_t *items = json_array(), *object;
    const char *name;
    json_object_foreach(objects, name, object)
        if (!node_name || !strcmp(KUBE_TEXT(object, "spec", "nodeName"), node_name))
            json_add(items, json_deep_copy(object));
    return json_pack("{so}", "items", items);
}

static json_t *get(const char *path)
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

static enum rgkv_err replace_node(const struct failover_effect *e, json_t **reply)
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

static enum rgkv_err create_event(const struct failover_effect *e)
{
    assert_string_equal(e->target, "/api/v1/namespaces/shop/events");
    if (w.refuses_events)
        return RGKV_UNKNOWN;
    if (KUBE_AT(w.events, name_of(e->body)))
        return RGKV_CONFLICT;
    json_put(w.events, name_of(e->body), json_deep_copy(e->body));
    return RGKV_OK;
}

static unsigned n_events_of(const char *uid)
{
    unsigned n = 0;
    const char *name;
    json_t *event;
    json_object_foreach(w.events, name, event)
        n += !strcmp(KUBE_TEXT(event, "involvedObject", "uid"), uid);
    return n;
}

/* A machine that has returned may take a volume again between the last listing and the deletion. */
static void delete_pod(const struct kubectl_pod *target, uint64_t decided_us)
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

static enum rgkv_err fence(struct volume *v)
{
    assert_int_not_equal(w.n_taints, 0);
    if (v->owner != NOBODY && v->silence_us < LEASE_EXPIRY_US)
        return RGKV_OWNED;
    w.n_fences += v->owner != NOBODY;
    *v = (struct volume){.name = v->name, .owner = NOBODY};
    return RGKV_OK;
}

static const char *mount_host_of(int machine)
{
    return w.machines[machine].new_name ? w.machines[machine].new_name : hosts[machine];
}

static json_t *list_volumes(void)
{
    json_t *all = json_object();
    ARRAY_FOR_EACH(const struct volume, v, w.volumes, w.n_volumes)
        json_put(all, v->name,
                 json_pack("{ss si}", "host", v->owner == NOBODY ? "" : mount_host_of(v->owner), "silence_us",
                           (int)v->silence_us));
    return all;
}

static bool is_for_kubernetes(const struct failover_effect *e)
{
    return e->action == FAILOVER_REQUEST || e->action == FAILOVER_DELETE;
}

static enum rgkv_err perform(const struct engine *en, json_t **reply)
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

static void start_engine(struct engine *en) { *en = (struct engine){.f = failover_new()}; }

static void end_engine(struct engine *en)
{
    if (en->f)
        failover_free(en->f);
    *en = (struct engine){0};
}

static void complete_effect(struct engine *en)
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

static void run_engine(struct engine *en)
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

static void run(unsigned seconds)
{
    for (uint64_t until_us = w.now_us + seconds * S; w.now_us < until_us; tick())
        ARRAY_FOR_EACH(struct engine, en, w.engines, N_ENGINES)
            run_engine(en);
}

/* ---- setting up ---- */

static int clear(void **state)
{
    json_t *all[] = {w.records, w.nodes, w.csi_nodes, w.pods, w.persistent, w.events, w.log};
    for (size_t i = 0; i < ARRAY_LEN(all); i++)
        json_decref(all[i]);
    ARRAY_FOR_EACH(struct engine, en, w.engines, N_ENGINES)
        end_engine(en);
    w = (struct world){0};
    return 0;
}

static json_t *add_claim(const char *name, const char *driver, bool is_shared)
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

/* Takes the source. NULL stands for the claim of that name. */
static void add_use(json_t *p, const char *name, json_t *source, bool is_read_only)
{
    source = source ? source : parse("{'persistentVolumeClaim': {'claimName': '%s'}}", name);
    json_put(source, "name", json_string(name));
    json_add(KUBE_AT(p, "spec", "volumes"), source);
    json_add(KUBE_AT(json_array_get(KUBE_AT(p, "spec", "containers"), 0), "volumeMounts"),
             json_pack("{ss sb}", "name", name, "readOnly", is_read_only));
}

static json_t *add_pod(const char *name, const char *claim)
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
static void begin(unsigned n_engines)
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

static void cut_power(void)
{
    run(10);
    w.n_requests = w.n_steps = 0;
    power(0, false);
}

static bool has_moved(const char *name)
{
    FOR_VOLUMES(v, pod(name))
    if (v->owner != machine_of(pod(name)))
        return false;
    return machine_of(pod(name)) != 0;
}

static unsigned n_lines(const char *text)
{
    unsigned n = 0;
    for (size_t i = 0; i < json_array_size(w.log); i++)
        n += strstr(json_string_value(json_array_get(w.log, i)), text) != NULL;
    return n;
}

static void assert_untouched(void) { assert_int_equal(w.n_taints + w.n_fences + w.n_deletions, 0); }

static void assert_moves(void)
{
    cut_power();
    run(13);
    assert_true(has_moved("db"));
}

static void assert_stays(const char *reason)
{
    cut_power();
    run(200);
    assert_untouched();
    assert_int_equal(n_lines(reason), 1);
}

static void assert_taint_goes(void)
{
    power(0, true);
    run(40);
    assert_false(failover_is_tainted(node(0)));
}

/* ---- moves ---- */

static void a_pod_leaves_a_dead_machine_after_seven_requests(void **state)
{
    begin(1);
    cut_power();
    run(9);
    assert_int_equal(w.n_requests, 0);
    while (!w.n_deletions && w.now_us < 21 * S) {
        run_engine(w.engines);
        tick();
    }
    assert_true(has_moved("db"));
    assert_int_equal(w.n_requests, 7);
    const char *message = KUBE_TEXT(json_object_iter_value(json_object_iter(w.events)), "message");
    assert_true(strstr(message, "kv1.example") && strstr(message, "volume data"));
    assert_taint_goes();
    w.n_requests = 0;
    run(600);
    assert_in_range(w.n_requests, SWEEPS(600) - 1, SWEEPS(600));
}

/* Two pods share one volume, and one of them has a second. False: the move had fewer steps. */
static bool survives(enum accident accident, unsigned at, unsigned n_engines)
{
    begin(n_engines);
    (void)add_claim("wal", "rgkvfs", false);
    add_use(pod("db"), "wal", NULL, false);
    (void)add_pod("backup", "data");
    cut_power();
    w.accident = accident;
    w.accident_at = at;
    run(13);
    bool has_struck = w.n_steps >= at;
    w.accident = has_struck ? accident : NONE;
    run(accident == STALL ? 45 : 13);
    if (accident != RETURN || !has_struck) {
        assert_true(has_moved("db") && has_moved("backup"));
        assert_int_equal(w.n_deletions, 2);
        assert_int_equal(json_object_size(w.events), 2);
    }
    assert_taint_goes();
    assert_int_equal(KUBE_AT(node(0), "metadata", "labels") != NULL, accident == EDIT && has_struck);
    return has_struck;
}

static void a_move_survives_an_accident_at_each_step(void **state)
{
    for (enum accident accident = RESTART; accident < N_ACCIDENTS; accident++)
        for (unsigned n_engines = accident == DEATH ? 2 : 1; n_engines <= N_ENGINES; n_engines += 2) {
            unsigned at = 1;
            while (survives(accident, at, n_engines))
                at++;
            assert_in_range(at, 40, 200);
        }
}

static void a_taint_goes_after_an_accident_at_each_step(void **state)
{
    for (enum accident accident = RESTART; accident < N_ACCIDENTS; accident++)
        for (unsigned at = 1; at < 50; at++) {
            begin(accident == DEATH ? 2 : 1);
            assert_moves();
            w.accident = accident;
            w.accident_at = w.n_steps + at;
            power(0, true);
            run(80);
            assert_false(failover_is_tainted(node(0)));
            assert_int_equal(w.n_deletions, 1);
        }
}

static void shut_down(void)
{
    cut_power();
    volume("data")->owner = NOBODY;
}

static void a_pod_leaves_a_machine_that_was_shut_down(void **state)
{
    for (unsigned late_s = 0; late_s < 30; late_s += 5) { /* The plug-in outlives the mount. */
        begin(1);
        run(10);
        w.machines[0].has_kubelet = false;
        volume("data")->owner = NOBODY;
        run(late_s);
        power(0, false);
        run(9);
        assert_untouched();
        run(late_s ? late_s + 8 : 5);
        assert_true(has_moved("db"));
        assert_taint_goes();
    }
}

static void a_new_engine_finds_a_shutdown_by_its_node(void **state)
{
    begin(0);
    shut_down();
    edit(node(0), parse("{'status': {'conditions': []}}"));
    start_engine(w.engines);
    run(15);
    assert_true(has_moved("db"));
}

static void an_ordinary_release_asks_kubernetes_nothing(void **state)
{
    begin(1);
    run(10);
    json_object_clear(w.pods);
    volume("data")->owner = NOBODY;
    w.n_requests = 0;
    run(300);
    assert_int_equal(w.n_requests, SWEEPS(300));
    assert_in_range(w.n_pings, 1, 8);
}

static void a_release_does_not_move_a_starting_pod(void **state)
{
    begin(1);
    edit(pod("db"), parse("{'status': {'phase': 'Pending'}}"));
    shut_down();
    run(300);
    assert_untouched();
    assert_int_equal(w.n_requests, 4 + SWEEPS(300));
}

static void the_sweep_moves_a_pod_that_came_to_a_dead_machine(void **state)
{
    for (int is_dead = 0; is_dead < 2; is_dead++) { /* Otherwise only its kubelet has stopped. */
        begin(1);
        json_object_clear(w.pods);
        edit(node(2), parse("{'status': {'conditions': []}}")); /* An old fault must not hide the new one. */
        run(10);
        w.machines[0] = (struct machine){.is_cut = is_dead, .has_plugin = true};
        edit(add_pod("db", "data"), parse("{'status': {'phase': 'Pending'}}"));
        run(55);
        edit(node(0), parse("{'status': {'conditions': []}}"));
        run(75);
        assert_int_equal(has_moved("db"), is_dead);
        assert_int_equal(w.n_taints + w.n_deletions, 2 * is_dead);
    }
}

static void a_node_that_stays_not_ready_costs_little(void **state)
{
    for (int is_dead = 0; is_dead < 2; is_dead++) {
        begin(1);
        edit(pod("db"), parse("{'metadata': {'ownerReferences': []}}"));
        shut_down();
        w.machines[0].is_cut = is_dead;
        edit(node(0), parse("{'status': {'conditions': []}}"));
        run(200);
        assert_int_equal(n_lines("no controller") > 0, is_dead);
        (void)json_array_clear(w.log);
        w.n_requests = w.n_pings = 0;
        run(400);
        assert_int_equal(w.n_pings, 0);
        run(3200);
        assert_untouched();
        assert_int_equal(json_array_size(w.log), 0);
        assert_in_range(w.n_requests, 55, 60 + 6 * 5);
        assert_in_range(w.n_pings, !is_dead, is_dead ? 0 : 6 * 6);
    }
}

static void an_old_ping_does_not_count_against_a_live_machine(void **state)
{
    struct buf name = {0};
    begin(1);
    run(10);
    volume("data")->is_killed = true;
    failover_print_ping_name(hosts[0], &name);
    w.machines[0].has_plugin = false;
    json_put(w.records, buf_string(&name), parse("{'id': 'old'}"));
    buf_release(&name);
    run(6);
    w.machines[0].has_plugin = true;
    run(100);
    assert_untouched();
}

static void a_refused_event_does_not_keep_a_pod(void **state)
{
    begin(1);
    w.refuses_events = true;
    assert_moves();
}

static void nothing_is_fenced_while_kubernetes_is_silent(void **state)
{
    begin(1);
    cut_power();
    w.lacks_kubernetes = true;
    run(300);
    assert_untouched();
    assert_in_range(w.n_requests, 1, 2 * 12); /* The machine's rounds and the sweeps pause alike. */
    assert_int_equal(n_lines("must wait"), 2);
    w.lacks_kubernetes = false;
    run(65);
    assert_true(has_moved("db"));
}

static void harmless_volumes_do_not_keep_a_pod(void **state)
{
    begin(1);
    (void)add_claim("web", "rgkvfs", true);
    (void)add_claim("films", "nfs", false);
    add_use(pod("db"), "web", NULL, true);
    add_use(pod("db"), "films", parse("{'persistentVolumeClaim': {'claimName': 'films', 'readOnly': true}}"), false);
    add_use(pod("db"), "tmp", parse("{'emptyDir': {}}"), false);
    add_use(pod("db"), "zone", parse("{'hostPath': {'path': '/etc/localtime'}}"), true);
    json_put(w.persistent, "old",
             parse("{'status': {'phase': 'Released'}, 'spec': {'nfs': {}, 'claimRef':"
                   "{'namespace': 'shop', 'name': 'data'}}}"));
    assert_moves();
}

static void a_generic_ephemeral_volume_is_a_claim(void **state)
{
    begin(1);
    edit(add_claim("scratch", "rgkvfs", false), parse("{'spec': {'claimRef': {'name': 'db-scratch'}}}"));
    add_use(pod("db"), "scratch", parse("{'ephemeral': {}}"), false);
    assert_moves();
    assert_int_equal(w.n_fences, 2);
}

static void a_terminating_pod_goes_without_a_controller(void **state)
{
    begin(1);
    edit(pod("db"), parse("{'metadata': {'ownerReferences': [], 'deletionTimestamp': 'now'}}"));
    assert_moves();
}

static void a_pod_that_has_ended_keeps_nothing(void **state)
{
    begin(1);
    edit(add_pod("job", "data"), parse("{'metadata': {'ownerReferences': []}, 'status': {'phase': 'Succeeded'}}"));
    edit(add_pod("final", "data"), parse("{'metadata': {'deletionGracePeriodSeconds': 0}}"));
    assert_moves();
    assert_int_equal(w.n_deletions, 1);
}

static void a_pod_that_came_just_before_the_taint_moves_too(void **state)
{
    begin(1);
    (void)add_claim("new", "rgkvfs", false);
    assert_moves();
    (void)add_pod("late", "new");
    run(10);
    assert_true(has_moved("late"));
}

static void a_pod_that_only_waits_is_not_called_fenced(void **state)
{
    begin(1);
    (void)add_claim("rolling", "rgkvfs", false);
    volume("rolling")->owner = 1;
    edit(add_pod("waiting", "rolling"), parse("{'status': {'phase': 'Pending'}}"));
    assert_moves();
    assert_int_equal(w.n_fences, 1);
    assert_int_equal(n_lines("cannot write to the volume rolling, so the pod shop/waiting is deleted"), 1);
    assert_int_equal(n_lines("fenced"), 0);
}

static void a_pod_with_the_node_in_its_template_is_deleted_once(void **state)
{
    begin(1);
    json_put(pod("db"), "pinned", json_true());
    cut_power();
    run(300);
    assert_int_equal(w.n_deletions, 1);
}

/* ---- pods that stay ---- */

static void a_pod_with_unfenced_storage_stays(void **state)
{
    static const char *const sources[] = {"{'persistentVolumeClaim': {'claimName': 'foreign'}}",
                                          "{'persistentVolumeClaim': {'claimName': 'shared'}}",
                                          "{'persistentVolumeClaim': {'claimName': 'unbound'}}",
                                          "{'ephemeral': {}}",
                                          "{'hostPath': {}}",
                                          "{'flexVolume': {'driver': 'rgkvfs/volume'}}",
                                          "{'invented': {}}"};
    for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
        begin(1);
        (void)add_claim("foreign", "nfs", false);
        (void)add_claim("shared", "rgkvfs", true);
        add_use(pod("db"), "more", parse("%s", sources[i]), false);
        assert_stays("shop/db stays on the machine kv1.example: it can write to \"more\"");
    }
}

static void a_pod_without_a_successor_elsewhere_stays(void **state)
{
    static const char *const cases[][2] = {
        {"{'metadata': {'ownerReferences': []}}", "no controller"},
        {"{'metadata': {'ownerReferences': [{'kind': 'ConfigMap'}]}}", "no controller"},
        {"{'metadata': {'ownerReferences': [{'kind': 'DaemonSet', 'controller': true}]}}", "no controller"},
        {"{'spec': {'tolerations': [{'operator': 'Exists'}]}}", "it tolerates"},
        {"{'spec': {'tolerations': [{'key': '" FAILOVER_TAINT "'}]}}", "it tolerates"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        begin(1);
        edit(pod("db"), parse("%s", cases[i][0]));
        assert_stays(cases[i][1]);
    }
}

static void a_job_stays_until_kubernetes_evicts_it(void **state)
{
    begin(1);
    edit(pod("db"), parse("{'metadata': {'ownerReferences': [{'kind': 'Job', 'controller': true}]}}"));
    assert_stays("its Job");
    edit(pod("db"), parse("{'metadata': {'deletionTimestamp': 'now'}}"));
    run(65);
    assert_true(has_moved("db"));
}

static void a_pod_whose_template_names_the_node_stays(void **state)
{
    begin(1);
    edit(pod("db"), parse("{'metadata': {'managedFields': [{'fieldsV1': {'f:spec': {'f:nodeName': {}}}}]}}"));
    assert_stays("nodeName");
}

static void a_pod_with_only_ephemeral_volumes_stays(void **state)
{
    begin(1);
    edit(KUBE_AT(w.persistent, "data"), parse("{'spec': {'claimRef': {'name': 'db-data'}}}"));
    edit(pod("db"), parse("{'spec': {'volumes': [{'name': 'data', 'ephemeral': {}}]}}"));
    (void)add_claim("web", "rgkvfs", true);
    add_use(pod("db"), "web", NULL, true);
    assert_stays("ephemeral");
    edit(pod("db"), parse("{'metadata': {'deletionTimestamp': 'now'}}"));
    run(65);
    assert_true(has_moved("db"));
}

#define TERMS(terms)                                                                                                   \
    "'affinity': {'nodeAffinity': {'requiredDuringSchedulingIgnoredDuringExecution': {'nodeSelectorTerms': [" terms    \
    "]}}}"
#define RULE(key, operator, values) "{'key': '" key "', 'operator': '" operator"', 'values': [" values "]}"
#define LABELS(rules) "{'matchExpressions': [" rules "]}"
#define FIELDS(rules) "{'matchFields': [" rules "]}"

/* Only n2 takes pods. */
static void a_pod_moves_only_if_another_node_matches(void **state)
{
    static const struct {
        bool moves;
        const char *spec;
    } cases[] = {
        {true, "'nodeSelector': {'disk': 'ssd', 'cores': '8'}"},
        {false, "'nodeSelector': {'disk': 'ssd', 'cores': '4'}"},
        {false, "'nodeSelector': {'gpu': ''}"},
        {false, "'nodeSelector': {'disk': 'hdd'}, " TERMS(LABELS(RULE("disk", "Exists", "")))},
        {true, "'affinity': {'nodeAffinity': {'preferredDuringSchedulingIgnoredDuringExecution': [{}]}}"},
        {true, TERMS(LABELS(RULE("disk", "In", "'hdd', 'ssd'")))},
        {false, TERMS(LABELS(RULE("disk", "In", "'hdd'")))},
        {true, TERMS(LABELS(RULE("gpu", "NotIn", "''")))},
        {false, TERMS(LABELS(RULE("disk", "NotIn", "'ssd'")))},
        {true, TERMS(LABELS(RULE("disk", "Exists", "") "," RULE("gpu", "DoesNotExist", "")))},
        {false, TERMS(LABELS(RULE("disk", "Exists", "") "," RULE("gpu", "Exists", "")))},
        {false, TERMS(LABELS(RULE("disk", "DoesNotExist", "")))},
        {true, TERMS(LABELS(RULE("cores", "Gt", "'7'") "," RULE("cores", "Lt", "'10'")))},
        {false, TERMS(LABELS(RULE("cores", "Gt", "'8'")) "," LABELS(RULE("cores", "Lt", "'8'")))},
        {false, TERMS(LABELS(RULE("disk", "Lt", "'8'")) "," LABELS(RULE("gpu", "Lt", "'8'")))},
        {true, TERMS(LABELS(RULE("gpu", "Exists", "")) "," FIELDS(RULE("metadata.name", "In", "'n2'")))},
        {false, TERMS(FIELDS(RULE("metadata.name", "In", "'n1'")))},
        {false, TERMS(FIELDS(RULE("metadata.name", "In", "'n3'")))},
        {false, TERMS("{}")},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        begin(1);
        edit(node(1), parse("{'metadata': {'labels': {'disk': 'ssd', 'cores': '8'}}}"));
        edit(node(2), parse("{'spec': {'unschedulable': true}}"));
        edit(pod("db"), parse("{'spec': {%s}}", cases[i].spec));
        if (cases[i].moves)
            assert_moves();
        else
            assert_stays("no other node");
    }
}

static void a_bound_pod_stays_on_a_tainted_node(void **state)
{
    begin(1);
    (void)add_claim("local", "rgkvfs", false);
    edit(node(0), parse("{'metadata': {'labels': {'usb': 'yes'}}}"));
    edit(add_pod("bound", "local"), parse("{'spec': {'nodeSelector': {'usb': 'yes'}}}"));
    shut_down();
    volume("local")->owner = NOBODY;
    run(100);
    assert_true(has_moved("db"));
    assert_int_equal(w.n_deletions, 1);
    assert_int_equal(n_lines("shop/bound stays on the machine kv1.example: no other node matches"), 1);
    edit(pod("bound"), parse("{'metadata': {'deletionTimestamp': 'now'}}"));
    run(65);
    assert_int_equal(w.n_deletions, 2);
}

static void the_class_can_turn_it_off(void **state)
{
    begin(1);
    edit(KUBE_AT(w.persistent, "data"), parse("{'spec': {'csi': {'volumeAttributes': {'failover': 'false'}}}}"));
    assert_stays("failover=false");
}

static void a_pod_with_one_live_owner_stays(void **state)
{
    begin(1);
    (void)add_claim("wal", "rgkvfs", false);
    add_use(pod("db"), "wal", NULL, false);
    run(1);
    volume("wal")->is_renewed_anyway = true;
    assert_stays("the owner of its volume wal still has its lease");
}

static void a_pod_that_stays_keeps_its_neighbours_and_theirs(void **state)
{
    begin(1);
    (void)add_claim("wal", "rgkvfs", false);
    (void)add_claim("apart", "rgkvfs", false);
    add_use(add_pod("middle", "data"), "wal", NULL, true);
    edit(add_pod("bare", "wal"), parse("{'metadata': {'ownerReferences': []}}"));
    (void)add_pod("free", "apart");
    cut_power();
    run(100);
    assert_true(has_moved("free"));
    assert_int_equal(w.n_fences + w.n_deletions, 2);
    assert_int_equal(n_lines("shop/db stays on the machine kv1.example: it shares the volume data with the pod mid"),
                     1);
}

static void the_last_schedulable_node_gets_no_taint(void **state)
{
    static const char *const patches[] = {"{'spec': {'unschedulable': true}}", "{'status': {'conditions': []}}",
                                          "{'spec': {'taints': [{'key': 'gpu', 'effect': 'NoSchedule'}]}}"};
    for (size_t i = 0; i < ARRAY_LEN(patches); i++) {
        begin(1);
        edit(node(1), parse("%s", patches[i]));
        (void)json_object_del(w.csi_nodes, "n3");
        assert_stays("no other node");
    }
}

/* ---- faults that move nothing ---- */

static void a_short_freeze_moves_nothing(void **state)
{
    begin(3);
    for (int i = 0; i < 5; i++) {
        cut_power();
        run(8);
        power(0, true);
    }
    run(20);
    assert_untouched();
    assert_int_equal(json_array_size(w.log), 0);
}

static void an_owner_gets_a_full_lease_after_an_outage(void **state)
{
    begin(1);
    cut_power();
    run(8);
    w.has_outage = true;
    run(100);
    assert_int_equal(n_lines("cannot list the volumes: "), 1);
    w.has_outage = false;
    run(9);
    assert_untouched();
    run(5);
    assert_true(has_moved("db"));
}

/* A real cluster does not even record the silence: failover-chore.sh. */
static void full_disks_move_nothing_until_they_have_room(void **state)
{
    begin(1);
    cut_power();
    w.is_full = true;
    run(200);
    assert_untouched();
    assert_int_equal(n_lines("cannot ping the machine kv1.example: "), 1);
    w.is_full = false;
    run(10);
    assert_true(has_moved("db"));
    assert_taint_goes();
}

static void a_fence_that_full_disks_refuse_keeps_the_pod(void **state)
{
    begin(1);
    cut_power();
    run(6);
    w.is_full = true;
    run(200);
    assert_int_equal(w.n_taints, 1);
    assert_int_equal(w.n_fences + w.n_deletions, 0);
    w.is_full = false;
    run(65);
    assert_true(has_moved("db"));
}

static void a_killed_mount_on_a_healthy_machine_gives_no_taint(void **state)
{
    begin(1);
    run(10);
    w.machines[0].reply_every_s = 4;
    volume("data")->is_killed = true;
    run(60);
    w.n_requests = w.n_pings = 0;
    run(500);
    assert_untouched();
    assert_int_equal(w.n_requests, SWEEPS(500));
    assert_in_range(w.n_pings, 1, 10);
    assert_int_equal(n_lines("the plug-in answers"), 1);
    power(0, false);
    run(75);
    assert_true(has_moved("db"));
}

static void a_dead_machine_without_a_node_costs_next_to_nothing(void **state)
{
    begin(1);
    (void)json_object_del(w.nodes, "n1");
    assert_stays("no node has the CSI driver there");
    assert_int_equal(w.n_requests, 2 + SWEEPS(200));
}

/* ---- machines with another host name ---- */

static void a_renamed_machine_keeps_its_pods_even_without_a_plugin(void **state)
{
    begin(1);
    w.machines[0].new_name = "attic";
    w.machines[0].has_plugin = false;
    edit(node(0), parse("{'status': {'conditions': []}}"));
    run(200);
    assert_untouched();
    assert_int_equal(n_lines("shop/db stays on the machine kv1.example: the owner of its volume data still has its "
                             "lease, on attic"),
                     1);
}

static void a_pod_leaves_a_renamed_machine_after_its_fence(void **state)
{
    begin(1);
    w.machines[0].new_name = "attic";
    cut_power();
    run(26);
    assert_true(has_moved("db"));
    assert_int_equal(w.n_fences, 1);
    assert_taint_goes();
}

static void a_killed_mount_on_a_renamed_machine_moves_nothing(void **state)
{
    begin(1);
    w.machines[0].new_name = "attic";
    run(10);
    volume("data")->is_killed = true;
    run(700);
    assert_untouched();
}

static void the_writer_of_a_shared_volume_stays_with_a_word(void **state)
{
    begin(1);
    run(1);
    json_put(w.records, "data", json_pack("{sb}", "shared", true));
    assert_stays("shop/db stays on the machine kv1.example: it can write to");
}

/* ---- taints ---- */

static void a_taint_needs_both_the_plugin_and_the_kubelet_to_go(void **state)
{
    begin(1);
    assert_moves();
    w.machines[0].has_kubelet = true;
    run(100);
    assert_true(failover_is_tainted(node(0)));
    w.machines[0] = (struct machine){.has_plugin = true};
    run(100);
    assert_true(failover_is_tainted(node(0)));
    w.machines[0].has_kubelet = true;
    run(80);
    assert_false(failover_is_tainted(node(0)));
}

static void a_taint_goes_from_a_machine_that_answers_slowly(void **state)
{
    begin(1);
    w.machines[0].reply_every_s = 30;
    assert_moves();
    power(0, true);
    run(65);
    assert_false(failover_is_tainted(node(0)));
}

static void a_machine_that_never_returns_costs_a_round_a_minute(void **state)
{
    begin(1);
    assert_moves();
    run(120);
    w.n_requests = w.n_pings = 0;
    run(300);
    assert_in_range(w.n_requests, 1, 5 * 4 + SWEEPS(300));
    assert_int_equal(w.n_pings, 0);
    (void)json_object_del(w.nodes, "n1");
    run(65);
    w.n_requests = 0;
    run(600);
    assert_in_range(w.n_requests, SWEEPS(600) - 1, SWEEPS(600));
}

static void a_taint_goes_from_the_last_node_and_from_one_without_the_driver(void **state)
{
    begin(1);
    assert_moves();
    for (int i = 1; i < N_MACHINES; i++)
        edit(node(i), parse("{'spec': {'unschedulable': true}}"));
    run(10);
    assert_false(failover_is_tainted(node(0)));
    begin(1);
    assert_moves();
    (void)json_object_del(w.csi_nodes, "n1");
    run(10);
    assert_false(failover_is_tainted(node(0)));
}

static void a_taint_by_hand_moves_no_live_pod_and_goes(void **state)
{
    begin(1);
    w.machines[0].has_plugin = false;
    run(10);
    edit(node(0), parse("{'spec': {'taints': [{'key': '" FAILOVER_TAINT "', 'value': '../x'}, 7, {'key': []}]}}"));
    run(650);
    assert_untouched();
    w.machines[0].has_plugin = true;
    assert_taint_goes();
    assert_int_equal(json_array_size(KUBE_AT(node(0), "spec", "taints")), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pod_leaves_a_dead_machine_after_seven_requests),
        cmocka_unit_test(a_move_survives_an_accident_at_each_step),
        cmocka_unit_test(a_taint_goes_after_an_accident_at_each_step),
        cmocka_unit_test(a_pod_leaves_a_machine_that_was_shut_down),
        cmocka_unit_test(a_new_engine_finds_a_shutdown_by_its_node),
        cmocka_unit_test(an_ordinary_release_asks_kubernetes_nothing),
        cmocka_unit_test(a_release_does_not_move_a_starting_pod),
        cmocka_unit_test(the_sweep_moves_a_pod_that_came_to_a_dead_machine),
        cmocka_unit_test(a_node_that_stays_not_ready_costs_little),
        cmocka_unit_test(an_old_ping_does_not_count_against_a_live_machine),
        cmocka_unit_test(a_refused_event_does_not_keep_a_pod),
        cmocka_unit_test(nothing_is_fenced_while_kubernetes_is_silent),
        cmocka_unit_test(harmless_volumes_do_not_keep_a_pod),
        cmocka_unit_test(a_generic_ephemeral_volume_is_a_claim),
        cmocka_unit_test(a_terminating_pod_goes_without_a_controller),
        cmocka_unit_test(a_pod_that_has_ended_keeps_nothing),
        cmocka_unit_test(a_pod_that_came_just_before_the_taint_moves_too),
        cmocka_unit_test(a_pod_that_only_waits_is_not_called_fenced),
        cmocka_unit_test(a_pod_with_the_node_in_its_template_is_deleted_once),
        cmocka_unit_test(a_pod_with_unfenced_storage_stays),
        cmocka_unit_test(a_pod_without_a_successor_elsewhere_stays),
        cmocka_unit_test(a_job_stays_until_kubernetes_evicts_it),
        cmocka_unit_test(a_pod_whose_template_names_the_node_stays),
        cmocka_unit_test(a_pod_with_only_ephemeral_volumes_stays),
        cmocka_unit_test(a_pod_moves_only_if_another_node_matches),
        cmocka_unit_test(a_bound_pod_stays_on_a_tainted_node),
        cmocka_unit_test(the_class_can_turn_it_off),
        cmocka_unit_test(a_pod_with_one_live_owner_stays),
        cmocka_unit_test(a_pod_that_stays_keeps_its_neighbours_and_theirs),
        cmocka_unit_test(the_last_schedulable_node_gets_no_taint),
        cmocka_unit_test(a_short_freeze_moves_nothing),
        cmocka_unit_test(an_owner_gets_a_full_lease_after_an_outage),
        cmocka_unit_test(full_disks_move_nothing_until_they_have_room),
        cmocka_unit_test(a_fence_that_full_disks_refuse_keeps_the_pod),
        cmocka_unit_test(a_killed_mount_on_a_healthy_machine_gives_no_taint),
        cmocka_unit_test(a_dead_machine_without_a_node_costs_next_to_nothing),
        cmocka_unit_test(a_renamed_machine_keeps_its_pods_even_without_a_plugin),
        cmocka_unit_test(a_pod_leaves_a_renamed_machine_after_its_fence),
        cmocka_unit_test(a_killed_mount_on_a_renamed_machine_moves_nothing),
        cmocka_unit_test(the_writer_of_a_shared_volume_stays_with_a_word),
        cmocka_unit_test(a_taint_needs_both_the_plugin_and_the_kubelet_to_go),
        cmocka_unit_test(a_taint_goes_from_a_machine_that_answers_slowly),
        cmocka_unit_test(a_machine_that_never_returns_costs_a_round_a_minute),
        cmocka_unit_test(a_taint_goes_from_the_last_node_and_from_one_without_the_driver),
        cmocka_unit_test(a_taint_by_hand_moves_no_live_pod_and_goes),
    };
    return cmocka_run_group_tests(tests, NULL, clear);
}
