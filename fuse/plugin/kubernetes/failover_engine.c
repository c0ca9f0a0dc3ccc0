#include "fuse/plugin/kubernetes/failover_engine.h"

#include <inttypes.h>

#include "fuse/plugin/kubernetes/failover_pods.h"
#include "kv/lock/protocol.h"

#define LIST_US 2000000u       /* Between two listings of the volumes. */
#define LIST_SILENT_US 250000u /* The same while a lease is running out. */
#define SILENT_US 2000000u     /* After this silence of an owner, its machine is pinged. */
#define REPLY_US 5000000u      /* The time that a machine has for its reply. */
#define PAUSE_MIN_US 1000000u  /* The first pause between two rounds for one machine. */
#define PAUSE_MAX_US 60000000u /* The pause doubles up to this. */
#define SWEEP_US 60000000u     /* Between two sweeps. */
#define REVISIT_US 600000000u  /* Between two visits to a node that stays tainted or not Ready. */
#define SUSPECT_US 30000000u   /* A machine is pinged for so long after it has released a volume. */
#define TRIES_MAX 3u           /* Of a taint or an Event, in one round. */
static_assert(SILENT_US + LIST_US + REPLY_US <= LEASE_EXPIRY_US, "the ping does not delay a fail-over");

/* A machine with a silent owner, a released volume or a taint. The first one has the host "", and is the sweep. */
struct machine {
    json_t *host;
    json_t *ping; /* The record that awaits its reply, or NULL. */
    uint64_t pinged_us;
    bool has_replied; /* The outcome of the last ping. */
    bool may_be_tainted;
    uint64_t suspect_until_us; /* 0: nothing suggests a shutdown. */
    json_t *renewal;           /* renewTime of its kubelet's Lease, as first read after a reply; or NULL. */
    uint64_t due_us, pause_us;
    json_t *logged; /* The keys of the lines that log_once() has logged. */
};

/* One visit to Kubernetes for one machine. It fetches each part of the view when it needs it. */
struct round {
    bool is_open, has_node, leaves_taint;
    size_t at; /* In view.nodes. */
    struct failover_view view;
    json_t *lease, *verdicts;
    json_t *tries; /* A count for each kind of change and its object. */
};

enum step {
    STEP_SLEEP,
    STEP_LIST,
    STEP_PING,
    STEP_GET,
    STEP_RECORD,
    STEP_TAINT,
    STEP_FENCE,
    STEP_EVENT,
    STEP_DELETE,
};

struct failover {
    json_t *volumes; /* As in a view. "listed_us" is the time since which each listing has had the volume. */
    bool is_listed;  /* False: `volumes` is too old for a decision. */
    struct machine *machines;
    size_t n_machines, cap_machines, at;
    json_t *unwell;      /* For each node that a sweep found tainted or not Ready: its machine's `logged`. */
    uint64_t revisit_us; /* Until then, a sweep acts only if it finds a node that `unwell` lacks. */
    struct round round;
    enum step step; /* The effect that is under way. */
    json_t **part;  /* The place for the reply to STEP_GET. */
    struct failover_effect effect;
    struct buf target;
    json_t *log;
};

static void replace(json_t **place, json_t *value)
{
    json_decref(*place);
    *place = value;
}

/* ---- machines ---- */

static const char *host_of(const struct machine *m) { return json_string_value(m->host); }
static struct machine *current(const struct failover *f) { return &f->machines[f->at]; }

static struct machine *watch(struct failover *f, const char *host)
{
    ARRAY_FOR_EACH(struct machine, m, f->machines, f->n_machines)
        if (!strcmp(host_of(m), host))
            return m;
    ARRAY_RESERVE_ONE(f->machines, f->n_machines, f->cap_machines);
    f->machines[f->n_machines] = (struct machine){.host = json_string(host), .logged = json_object()};
    return &f->machines[f->n_machines++];
}

/* Pings the machine for SUSPECT_US. This detects a shutdown, which releases the volumes and leaves no silent owner. */
static void suspect(struct failover *f, uint64_t now_us, const char *host)
{
    struct machine *m = watch(f, host);
    m->suspect_until_us = now_us + SUSPECT_US;
    m->due_us = m->pause_us = 0;
}

static bool is_gone(const struct machine *m, uint64_t now_us)
{
    return m->ping && !m->has_replied && now_us - m->pinged_us >= LEASE_EXPIRY_US;
}

static void forget(struct failover *f, size_t i)
{
    struct machine *m = &f->machines[i];
    json_decref(m->host);
    json_decref(m->ping);
    json_decref(m->renewal);
    json_decref(m->logged);
    *m = f->machines[--f->n_machines];
}

static bool has_owner(const struct failover *f, const struct machine *m, enum failover_owner wanted)
{
    const struct failover_view view = {.host = host_of(m), .volumes = f->volumes};
    const char *name;
    json_t *entry;
    json_object_foreach(f->volumes, name, entry)
        if (failover_owner_of(&view, name) == wanted)
            return true;
    return false;
}

/* Takes the line. It is logged once for each key, which is the line itself by default. */
static void log_once_for(struct failover *f, const struct machine *m, const char *key, json_t *line)
{
    key = key ? key : json_string_value(line);
    if (!KUBE_AT(m->logged, key)) {
        json_put(m->logged, key, json_true());
        json_add(f->log, json_incref(line));
    }
    json_decref(line);
}

static void log_once(struct failover *f, const char *key, json_t *line) { log_once_for(f, current(f), key, line); }

/* Logs the first of a series of failures. `what` names the step, and is the key. */
static void log_outcome(struct failover *f, const struct machine *m, const char *what, enum rgkv_err err,
                        const char *why)
{
    json_t *text = json_text(bytes_str(why));
    if (err)
        log_once_for(f, m, what,
                     json_sprintf("the fail-over of pods cannot %s%s: %s", what, host_of(m), json_string_value(text)));
    else
        (void)json_object_del(m->logged, what);
    json_decref(text);
}

/* An outage may have cut the owner off, too. So an owner is dead only after its volume was listed for a full lease. */
static enum failover_owner owner_state(uint64_t silence_us, uint64_t listed_for_us)
{
    if (silence_us < SILENT_US)
        return OWNER_ALIVE;
    return MIN(silence_us, listed_for_us) < LEASE_EXPIRY_US ? OWNER_SILENT : OWNER_DEAD;
}

static void take_listing(struct failover *f, uint64_t now_us, json_t *listing)
{
    json_t *volumes = json_object(), *entry;
    const char *name;
    json_object_foreach(listing, name, entry) {
        const json_t *old = json_object_get(f->volumes, name);
        const char *host = KUBE_TEXT(entry, "host");
        uint64_t listed_us = old ? json_get_count(old, "listed_us") : now_us;
        enum failover_owner owner =
            *host ? owner_state(json_get_count(entry, "silence_us"), now_us - listed_us) : OWNER_NONE;
        json_put(volumes, name,
                 json_pack("{ss si so}", "host", host, "owner", owner, "listed_us", json_count(listed_us)));
        if (*KUBE_TEXT(old, "host") && strcmp(KUBE_TEXT(old, "host"), host) != 0)
            suspect(f, now_us, KUBE_TEXT(old, "host"));
        struct machine *m = owner == OWNER_SILENT || owner == OWNER_DEAD ? watch(f, host) : NULL;
        if (owner == OWNER_SILENT) { /* Another machine may taint and fence before our next listing. */
            m->may_be_tainted = true;
            m->due_us = m->pause_us = 0;
            replace(&m->renewal, NULL);
        }
    }
    replace(&f->volumes, volumes);
    f->is_listed = true;
}

static void postpone(struct machine *m, uint64_t now_us)
{
    m->pause_us = MIN(MAX(2 * m->pause_us, PAUSE_MIN_US), PAUSE_MAX_US);
    m->due_us = now_us + m->pause_us;
}

/* ---- effects: each returns true ---- */

static bool emit(struct failover *f, enum step step, enum failover_action action, const char *target)
{
    f->step = step;
    f->effect.action = action;
    buf_printf(&f->target, "%s", target);
    f->effect.target = buf_string(&f->target);
    return true;
}

/* The path is `prefix` and `rest`. Takes the body. */
static bool request(struct failover *f, enum step step, const char *prefix, const char *rest, json_t *body)
{
    f->effect.verb = step == STEP_GET ? "get" : step == STEP_TAINT ? "replace" : "create";
    f->effect.body = body;
    buf_printf(&f->target, "%s", prefix);
    return emit(f, step, FAILOVER_REQUEST, rest);
}

static bool get(struct failover *f, json_t **part, const char *prefix, const char *rest)
{
    f->part = part;
    return request(f, STEP_GET, prefix, rest, NULL);
}

static const char *node_name(const struct failover *f) { return KUBE_TEXT(f->round.view.node, "metadata", "name"); }

/* The body includes the Node's resourceVersion, so the request fails if the Node has changed meanwhile. */
static bool set_taint(struct failover *f, bool is_tainted)
{
    return request(f, STEP_TAINT, "/api/v1/nodes/", node_name(f), failover_with_taint(f->round.view.node, is_tainted));
}

/* The text does not mention fencing: the machine may have released the volume, or never have owned it. */
static json_t *describe_move(const struct failover *f, const json_t *verdict)
{
    return json_sprintf("the machine %s does not answer rgkvfs, and its pod cannot write to the volume %s, so the pod "
                        "%s/%s is deleted",
                        f->round.view.host, json_string_value(json_array_get(KUBE_AT(verdict, "volumes"), 0)),
                        f->effect.pod.namespace, f->effect.pod.name);
}

/* Its name has the pod's UID, so a repeated request makes no second Event. The caller adds the times. */
static bool announce(struct failover *f, const json_t *verdict)
{
    const struct kubectl_pod *pod = &f->effect.pod;
    json_t *event =
        json_pack("{ss ss s{ss+} s{ss ss ss ss ss} ss ss so s{ss} si}", "apiVersion", "v1", "kind", "Event", "metadata",
                  "name", "rgkvfs-failover.", pod->uid, "involvedObject", "apiVersion", "v1", "kind", "Pod",
                  "namespace", pod->namespace, "name", pod->name, "uid", pod->uid, "type", "Warning", "reason",
                  "FailOver", "message", describe_move(f, verdict), "source", "component", "rgkvfs", "count", 1);
    buf_printf(&f->target, "/api/v1/namespaces/");
    return request(f, STEP_EVENT, pod->namespace, "/events", event);
}

/* ---- a round: each function returns true if it has emitted an effect ---- */

/* How often this round has tried the step. `key` is a name or a UID. */
static uint64_t tries_of(const struct round *r, enum step step, const char *key)
{
    return json_get_count(json_array_get(r->tries, step), key);
}
static void set_tries(struct round *r, enum step step, const char *key, uint64_t n)
{
    json_put(json_array_get(r->tries, step), key, json_count(n));
}

static void open_round(struct failover *f, uint64_t now_us)
{
    f->round = (struct round){.is_open = true, .view.records = json_object(), .tries = json_array()};
    f->round.view.is_gone = is_gone(current(f), now_us);
    while (json_array_size(f->round.tries) <= STEP_DELETE)
        json_add(f->round.tries, json_object());
}

static void release_round(struct round *r)
{
    json_t *parts[] = {r->view.nodes,   r->view.csi_nodes, r->view.pods, r->view.claims,
                       r->view.records, r->lease,          r->verdicts,  r->tries};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++)
        json_decref(parts[i]);
    *r = (struct round){0};
}

static void fail_round(struct failover *f, uint64_t now_us, const char *why)
{
    json_t *text = json_text(bytes_str(why));
    log_once(f, "failure", json_sprintf("the fail-over of pods must wait: %s", json_string_value(text)));
    json_decref(text);
    current(f)->may_be_tainted = true;
    postpone(current(f), now_us);
    release_round(&f->round);
    f->at++;
}

/* May reallocate f->machines, which invalidates pointers to machines. */
static void suspect_all_nodes(struct failover *f, uint64_t now_us)
{
    json_t *node;
    size_t i;
    json_array_foreach(f->round.view.nodes, i, node)
        if (*failover_host_of(&f->round.view, node))
            suspect(f, now_us, failover_host_of(&f->round.view, node));
}

static bool finish_round(struct failover *f, uint64_t now_us)
{
    struct machine *m = current(f);
    m->may_be_tainted = f->round.leaves_taint;
    if (f->round.view.is_gone)
        m->suspect_until_us = 0;
    postpone(m, now_us);
    (void)json_object_del(m->logged, "failure");
    if (!f->round.has_node || !f->at)
        m->due_us = now_us + (f->at ? REVISIT_US : SWEEP_US);
    if (!f->round.has_node && has_owner(f, m, OWNER_DEAD)) {
        log_once(f, NULL,
                 json_sprintf("the machine %s is silent, but no node has the CSI driver there: pods move only from a "
                              "node that is silent, too",
                              host_of(m)));
        suspect_all_nodes(f, now_us);
    }
    release_round(&f->round);
    f->at++;
    return false;
}

/* The Event comes first, because nobody could add it after the pod has gone. Its failure does not keep the pod. */
static bool move_pod(struct failover *f, uint64_t now_us, const json_t *verdict)
{
    const json_t *names = KUBE_AT(verdict, "pod", "metadata");
    const char *dead = KUBE_TEXT(verdict, "dead");
    f->effect.pod =
        (struct kubectl_pod){KUBE_TEXT(names, "namespace"), KUBE_TEXT(names, "name"), KUBE_TEXT(names, "uid")};
    if (!failover_is_tainted(f->round.view.node))
        return set_taint(f, true);
    if (*dead && tries_of(&f->round, STEP_FENCE, dead)) {
        fail_round(f, now_us, "the cluster does not end the ownership of a volume");
        return false;
    }
    if (*dead)
        return emit(f, STEP_FENCE, FAILOVER_FENCE, dead);
    if (tries_of(&f->round, STEP_EVENT, f->effect.pod.uid) < TRIES_MAX)
        return announce(f, verdict);
    log_once(f, f->effect.pod.uid, describe_move(f, verdict));
    return emit(f, STEP_DELETE, FAILOVER_DELETE, "");
}

static bool leave_node(struct round *r)
{
    r->leaves_taint |= failover_is_tainted(r->view.node);
    replace(&r->view.pods, NULL);
    replace(&r->lease, NULL);
    r->at++;
    return false;
}

static bool visit_dead_node(struct failover *f, uint64_t now_us)
{
    struct round *r = &f->round;
    json_t *verdict;
    size_t i;
    if (!r->view.pods)
        return get(f, &r->view.pods, "/api/v1/pods?fieldSelector=spec.nodeName%3D", node_name(f));
    if (!r->view.claims)
        return get(f, &r->view.claims, "/api/v1/persistentvolumes", "");
    replace(&r->verdicts, failover_judge(&r->view));
    json_array_foreach(r->verdicts, i, verdict)
        if (KUBE_AT(verdict, "unread"))
            return emit(f, STEP_RECORD, FAILOVER_READ, KUBE_TEXT(verdict, "unread"));
    json_array_foreach(r->verdicts, i, verdict) {
        const json_t *names = KUBE_AT(verdict, "pod", "metadata");
        if (KUBE_AT(verdict, "stays") && (KUBE_AT(verdict, "stranded") || r->view.is_gone))
            log_once(f, NULL,
                     json_sprintf("the pod %s/%s stays on the machine %s: %s", KUBE_TEXT(names, "namespace"),
                                  KUBE_TEXT(names, "name"), r->view.host, KUBE_TEXT(verdict, "stays")));
        if (failover_moves(&r->view, verdict) && !tries_of(r, STEP_DELETE, KUBE_TEXT(names, "uid")))
            return move_pod(f, now_us, verdict);
    }
    /* Never leave the last usable node tainted. It can have become the last since we tainted it, by other failures or
     * by another machine's fail-over. */
    return failover_is_tainted(r->view.node) && failover_is_last_node(&r->view) ? set_taint(f, false) : leave_node(r);
}

/* Kubernetes calls a node Ready for most of a minute after its death, so only a renewal shows a living kubelet. */
static bool visit_returned_node(struct failover *f)
{
    struct round *r = &f->round;
    struct machine *m = current(f);
    if (!r->lease)
        return get(f, &r->lease, "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/", node_name(f));
    const char *renewal = KUBE_TEXT(r->lease, "spec", "renewTime");
    if (!m->renewal)
        m->renewal = json_string(renewal);
    return strcmp(renewal, json_string_value(m->renewal)) != 0 ? set_taint(f, false) : leave_node(r);
}

/* Forgets the nodes that are deleted, or Ready and untainted. Returns true if the sweep has a node to suspect. */
static bool update_unwell(struct failover *f, uint64_t now_us)
{
    json_t *unwell = json_object(), *node;
    bool has_work = false;
    size_t i;
    json_array_foreach(f->round.view.nodes, i, node) {
        const char *name = KUBE_TEXT(node, "metadata", "name");
        if (failover_is_well(node))
            continue;
        if (KUBE_AT(f->unwell, name))
            json_put(unwell, name, json_incref(KUBE_AT(f->unwell, name)));
        has_work |= !KUBE_AT(unwell, name) || now_us >= f->revisit_us;
    }
    replace(&f->unwell, unwell);
    return has_work;
}

/* The struct machine is freed between two visits, so `unwell` keeps its set `logged`, and no line is logged twice. */
static void suspect_node(struct failover *f, uint64_t now_us)
{
    const char *host = f->round.view.host;
    if (!KUBE_AT(f->unwell, node_name(f)))
        json_put(f->unwell, node_name(f), *host ? json_incref(watch(f, host)->logged) : json_object());
    if (!*host)
        return;
    replace(&watch(f, host)->logged, json_incref(KUBE_AT(f->unwell, node_name(f))));
    suspect(f, now_us, host);
}

static bool continue_round(struct failover *f, uint64_t now_us)
{
    struct round *r = &f->round;
    bool is_sweep = !f->at;
    if (!r->view.nodes)
        return get(f, &r->view.nodes, "/api/v1/nodes", "");
    bool is_through = r->at >= json_array_size(r->view.nodes);
    if (is_sweep && is_through)
        f->revisit_us = now_us + REVISIT_US;
    if (is_through || (is_sweep && !r->at && !update_unwell(f, now_us)))
        return finish_round(f, now_us);
    if (!r->view.csi_nodes)
        return get(f, &r->view.csi_nodes, "/apis/storage.k8s.io/v1/csinodes", "");
    r->view.node = json_array_get(r->view.nodes, r->at);
    r->view.host = failover_host_of(&r->view, r->view.node);
    r->view.volumes = f->volumes;
    bool is_tainted = failover_is_tainted(r->view.node);
    if (is_tainted && !*r->view.host) /* Its kubelet lives, and has removed the driver. */
        return set_taint(f, false);
    if (is_tainted)
        watch(f, r->view.host)->may_be_tainted = true;
    if (is_sweep && !failover_is_well(r->view.node))
        suspect_node(f, now_us);
    if (is_sweep || strcmp(r->view.host, host_of(current(f))) != 0) {
        r->at++;
        return false;
    }
    r->has_node = true;
    if (current(f)->has_replied)
        return is_tainted ? visit_returned_node(f) : leave_node(r);
    bool is_dead = is_tainted || r->view.is_gone || has_owner(f, current(f), OWNER_DEAD);
    return is_dead ? visit_dead_node(f, now_us) : leave_node(r);
}

/* ---- the loop ---- */

void failover_print_ping_name(const char *host, struct buf *out)
{
    buf_printf(out, ".ping-%016" PRIx64, hash64(bytes_str(host)));
}

/* Checking a pending ping costs a read, a new ping two writes. So a machine that answers is pinged ever less often. */
static bool visit_machine(struct failover *f, uint64_t now_us)
{
    const struct machine *m = current(f);
    if (now_us < m->due_us && (!f->at || m->has_replied)) {
        f->at++;
        return false;
    }
    if (!f->at) {
        open_round(f, now_us);
        return false;
    }
    failover_print_ping_name(host_of(m), &f->target);
    return emit(f, STEP_PING, m->ping ? FAILOVER_READ : FAILOVER_PING, "");
}

static bool end_pass(struct failover *f)
{
    f->effect.sleep_us = LIST_US;
    for (size_t i = f->n_machines - 1; i; i--) {
        const struct machine *m = &f->machines[i];
        if (has_owner(f, m, OWNER_SILENT))
            f->effect.sleep_us = LIST_SILENT_US;
        else if (!m->may_be_tainted && !m->suspect_until_us && !has_owner(f, m, OWNER_DEAD))
            forget(f, i);
    }
    f->effect.is_idle = f->effect.sleep_us == LIST_US;
    f->at = 0;
    return emit(f, STEP_SLEEP, FAILOVER_SLEEP, "");
}

const struct failover_effect *failover_next(struct failover *f, uint64_t now_us)
{
    for (bool has_effect = false; !has_effect;) {
        json_decref(f->effect.body);
        f->effect = (struct failover_effect){0};
        buf_clear(&f->target);
        if (!f->is_listed)
            has_effect = emit(f, STEP_LIST, FAILOVER_LIST, "");
        else if (f->at == f->n_machines)
            has_effect = end_pass(f);
        else
            has_effect = f->round.is_open ? continue_round(f, now_us) : visit_machine(f, now_us);
    }
    return &f->effect;
}

/* ---- replies ---- */

/* False: the outcome is still open. A different record counts as a reply: another machine has pinged again since. */
static bool take_ping(struct machine *m, uint64_t now_us, enum rgkv_err err, json_t *record)
{
    if (!m->ping || (err && err != RGKV_NOT_FOUND)) {
        replace(&m->ping, json_incref(record));
        m->pinged_us = now_us;
        return false;
    }
    bool has_replied = !json_equal(record, m->ping);
    if (has_replied)
        replace(&m->ping, NULL);
    else if (now_us - m->pinged_us < REPLY_US)
        return false;
    if (has_replied != m->has_replied)
        m->due_us = m->pause_us = 0;
    m->has_replied = has_replied;
    return true;
}

/* The owners of a dead machine expire one by one, and the round waits for the last. */
static void after_ping(struct failover *f, uint64_t now_us, bool has_outcome)
{
    struct machine *m = current(f);
    bool is_due = has_outcome && now_us >= m->due_us && !has_owner(f, m, OWNER_SILENT);
    bool has_dead = has_owner(f, m, OWNER_DEAD);
    if (is_due && has_dead && m->has_replied)
        log_once(f, NULL,
                 json_sprintf("no pod leaves the machine %s: a mount is silent, but the plug-in answers", host_of(m)));
    if (is_due && m->has_replied && now_us >= m->suspect_until_us)
        m->suspect_until_us = 0;
    if (is_due && (m->may_be_tainted || (has_dead && !m->has_replied) || is_gone(m, now_us))) {
        open_round(f, now_us);
        return;
    }
    if (is_due && m->has_replied)
        postpone(m, now_us);
    f->at++;
}

static enum rgkv_err take_part(struct failover *f, enum rgkv_err err, json_t *reply)
{
    json_t *items = KUBE_AT(reply, "items");
    if (f->part == &f->round.lease && (!err || err == RGKV_NOT_FOUND)) {
        *f->part = err ? json_object() : json_incref(reply);
        return RGKV_OK;
    }
    if (err || !json_is_array(items))
        return err ? err : RGKV_PROTOCOL;
    *f->part = f->part == &f->round.view.claims ? failover_claims(items) : json_incref(items);
    return RGKV_OK;
}

static enum rgkv_err take_node(struct failover *f, enum rgkv_err err, json_t *node)
{
    struct round *r = &f->round;
    bool is_tainted = failover_is_tainted(f->effect.body);
    uint64_t n_tries = tries_of(r, STEP_TAINT, node_name(f)) + 1;
    if (n_tries > TRIES_MAX)
        return err ? err : RGKV_CONFLICT;
    set_tries(r, STEP_TAINT, node_name(f), n_tries);
    if (!err) {
        json_add(f->log,
                 json_sprintf("the node %s %s the taint " FAILOVER_TAINT, node_name(f), is_tainted ? "gets" : "loses"));
        (void)json_array_set(r->view.nodes, r->at, node);
    } else if (err == RGKV_CONFLICT || err == RGKV_NOT_FOUND) {
        replace(&r->view.nodes, NULL);
        replace(&r->view.pods, NULL);
        replace(&r->lease, NULL);
        r->at = 0;
        return RGKV_OK;
    }
    return err;
}

/* Returns an error if the round cannot go on. */
static enum rgkv_err take_reply(struct failover *f, uint64_t now_us, enum rgkv_err err, json_t *reply)
{
    struct round *r = &f->round;
    const char *uid = f->effect.pod.uid;
    switch (f->step) {
    case STEP_SLEEP:
        break;
    case STEP_LIST:
        take_listing(f, now_us, reply);
        break;
    case STEP_PING:
        after_ping(f, now_us, take_ping(current(f), now_us, err, reply));
        break;
    case STEP_GET:
        return take_part(f, err, reply);
    case STEP_RECORD:
        if (err && err != RGKV_NOT_FOUND && err != RGKV_DAMAGED)
            return err;
        json_put(r->view.records, f->effect.target, err ? json_null() : json_incref(reply));
        break;
    case STEP_TAINT:
        return take_node(f, err, reply);
    case STEP_FENCE: /* The next listing shows the outcome. */
        set_tries(r, STEP_FENCE, f->effect.target, 1);
        break;
    case STEP_EVENT:
        set_tries(r, STEP_EVENT, uid, err == RGKV_UNKNOWN ? tries_of(r, STEP_EVENT, uid) + 1 : TRIES_MAX);
        break;
    case STEP_DELETE:
        set_tries(r, STEP_DELETE, uid, 1);
        return err;
    }
    return RGKV_OK;
}

/* A new listing precedes each fence and each deletion. */
void failover_reply(struct failover *f, uint64_t now_us, enum rgkv_err err, json_t *reply, const char *why)
{
    why = *why || !err ? why : rgkv_err_sentence(err);
    if (f->step == STEP_LIST)
        log_outcome(f, f->machines, "list the volumes", err, why);
    if (f->step == STEP_PING) /* NOT_FOUND is a reply, and EXISTS is another machine's ping. */
        log_outcome(f, current(f), "ping the machine ", err == RGKV_NOT_FOUND || err == RGKV_EXISTS ? RGKV_OK : err,
                    why);
    f->is_listed &= f->step == STEP_PING || f->step == STEP_RECORD || f->step == STEP_GET;
    err = take_reply(f, now_us, err, err ? NULL : reply);
    if (err)
        fail_round(f, now_us, *why ? why : rgkv_err_sentence(err));
    json_decref(reply);
}

/* ---- the engine ---- */

json_t *failover_take_log(struct failover *f)
{
    json_t *lines = f->log;
    f->log = json_array();
    return lines;
}

struct failover *failover_new(void)
{
    struct failover *f = mem_zalloc(sizeof *f);
    f->log = json_array();
    (void)watch(f, "");
    return f;
}

void failover_free(struct failover *f)
{
    while (f->n_machines)
        forget(f, 0);
    release_round(&f->round);
    json_decref(f->volumes);
    json_decref(f->unwell);
    json_decref(f->effect.body);
    json_decref(f->log);
    buf_release(&f->target);
    mem_free(f->machines);
    mem_free(f);
}
