#include "fuse/plugin/kubernetes/failover_pods.h"

#include <stdlib.h>

#define DRIVER "rgkvfs"

json_t *kube_at(const json_t *object, const char *const *keys)
{
    json_t *member = json_object_get(object, *keys);
    return keys[1] ? kube_at(member, keys + 1) : member;
}

const char *kube_text(const json_t *object, const char *const *keys)
{
    const char *text = json_string_value(kube_at(object, keys));
    return text ? text : "";
}

static bool has_text(const json_t *object, const char *key, const char *text)
{
    return !strcmp(KUBE_TEXT(object, key), text);
}

/* Returns the first element that has this text under the key, or NULL. */
static json_t *find(const json_t *array, const char *key, const char *text)
{
    for (size_t i = 0; i < json_array_size(array); i++)
        if (has_text(json_array_get(array, i), key, text))
            return json_array_get(array, i);
    return NULL;
}

static bool has_condition(const json_t *object, const char *type)
{
    return has_text(find(KUBE_AT(object, "status", "conditions"), "type", type), "status", "True");
}

/* ---- nodes ---- */

const char *failover_host_of(const struct failover_view *v, const json_t *node)
{
    json_t *csi_node;
    size_t i;
    json_array_foreach(v->csi_nodes, i, csi_node)
        if (json_equal(KUBE_AT(csi_node, "metadata", "name"), KUBE_AT(node, "metadata", "name")))
            return KUBE_TEXT(find(KUBE_AT(csi_node, "spec", "drivers"), "name", DRIVER), "nodeID");
    return "";
}

bool failover_is_tainted(const json_t *node) { return find(KUBE_AT(node, "spec", "taints"), "key", FAILOVER_TAINT); }

bool failover_is_well(const json_t *node) { return has_condition(node, "Ready") && !failover_is_tainted(node); }

static json_t *new_taint(void) { return json_pack("{ss ss}", "key", FAILOVER_TAINT, "effect", "NoSchedule"); }

json_t *failover_with_taint(const json_t *node, bool is_tainted)
{
    json_t *copy = json_deep_copy(node), *taints = json_array(), *taint;
    size_t i;
    json_array_foreach(KUBE_AT(node, "spec", "taints"), i, taint)
        if (!has_text(taint, "key", FAILOVER_TAINT))
            json_add(taints, json_incref(taint));
    if (is_tainted)
        json_add(taints, new_taint());
    (void)json_object_set_new(KUBE_AT(copy, "spec"), "taints", taints);
    return copy;
}

static bool tolerates(const json_t *pod, const json_t *taint)
{
    json_t *t;
    size_t i;
    json_array_foreach(KUBE_AT(pod, "spec", "tolerations"), i, t)
        if ((has_text(t, "effect", "") || has_text(t, "effect", KUBE_TEXT(taint, "effect"))) &&
            (has_text(t, "key", "") || has_text(t, "key", KUBE_TEXT(taint, "key"))) &&
            (has_text(t, "operator", "Exists") || has_text(t, "value", KUBE_TEXT(taint, "value"))))
            return true;
    return false;
}

static bool is_other_schedulable(const struct failover_view *v, const json_t *node)
{
    return node != v->node && failover_is_well(node) && !json_is_true(KUBE_AT(node, "spec", "unschedulable"));
}

bool failover_is_last_node(const struct failover_view *v)
{
    for (size_t i = 0; i < json_array_size(v->nodes); i++)
        if (is_other_schedulable(v, json_array_get(v->nodes, i)))
            return false;
    return true;
}

/* `value` is NULL if the node lacks the label. */
static bool meets(const json_t *rule, const json_t *value)
{
    const json_t *values = KUBE_AT(rule, "values");
    if (has_text(rule, "operator", "Exists") || has_text(rule, "operator", "DoesNotExist"))
        return has_text(rule, "operator", "Exists") == (value != NULL);
    if (has_text(rule, "operator", "Gt") || has_text(rule, "operator", "Lt")) {
        const char *text = json_string_value(value), *limit = json_string_value(json_array_get(values, 0));
        char *end;
        if (!text || !*text || !limit)
            return false;
        long long n = strtoll(text, &end, 10), bound = strtoll(limit, NULL, 10);
        return !*end && (has_text(rule, "operator", "Gt") ? n > bound : n < bound);
    }
    bool is_listed = false;
    for (size_t i = 0; i < json_array_size(values); i++)
        is_listed |= json_equal(json_array_get(values, i), value) != 0;
    return is_listed == has_text(rule, "operator", "In");
}

/* matchFields can only test the node's name. An empty term matches nothing. */
static bool matches_term(const json_t *node, const json_t *term)
{
    const json_t *on_labels = KUBE_AT(term, "matchExpressions"), *on_fields = KUBE_AT(term, "matchFields"), *rule;
    size_t i;
    json_array_foreach(on_labels, i, rule)
        if (!meets(rule, KUBE_AT(node, "metadata", "labels", KUBE_TEXT(rule, "key"))))
            return false;
    json_array_foreach(on_fields, i, rule)
        if (!meets(rule, KUBE_AT(node, "metadata", "name")))
            return false;
    return json_array_size(on_labels) || json_array_size(on_fields);
}

static bool is_terminating(const json_t *pod) { return KUBE_AT(pod, "metadata", "deletionTimestamp"); }

static bool is_other_match(const struct failover_view *v, const json_t *node, const json_t *pod)
{
    const json_t *required =
        KUBE_AT(pod, "spec", "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution");
    const char *key;
    json_t *member;
    size_t i;
    if (node == v->node)
        return false;
    json_object_foreach(KUBE_AT(pod, "spec", "nodeSelector"), key, member)
        if (!json_equal(member, KUBE_AT(node, "metadata", "labels", key)))
            return false;
    json_array_foreach(KUBE_AT(required, "nodeSelectorTerms"), i, member)
        if (matches_term(node, member))
            return true;
    return !required;
}

static bool takes_pod(const struct failover_view *v, const json_t *node, const json_t *pod)
{
    json_t *taint;
    size_t i;
    json_array_foreach(KUBE_AT(node, "spec", "taints"), i, taint)
        if (!has_text(taint, "effect", "PreferNoSchedule") && !tolerates(pod, taint))
            return false;
    return is_other_schedulable(v, node) && *failover_host_of(v, node) &&
           (is_terminating(pod) || is_other_match(v, node, pod));
}

static bool has_node(const struct failover_view *v, const json_t *pod,
                     bool (*suits)(const struct failover_view *v, const json_t *node, const json_t *pod))
{
    for (size_t i = 0; i < json_array_size(v->nodes); i++)
        if (suits(v, json_array_get(v->nodes, i), pod))
            return true;
    return false;
}

/* ---- volumes ---- */

/* Skips volumes that are not Bound: a released volume still names its claim, and a new claim may have that name. */
json_t *failover_claims(const json_t *persistent_volumes)
{
    json_t *claims = json_object(), *pv;
    struct buf key = {0};
    size_t i;
    json_array_foreach(persistent_volumes, i, pv) {
        const json_t *claim = KUBE_AT(pv, "spec", "claimRef");
        buf_clear(&key);
        buf_printf(&key, "%s/%s", KUBE_TEXT(claim, "namespace"), KUBE_TEXT(claim, "name"));
        if (has_text(KUBE_AT(pv, "status"), "phase", "Bound"))
            (void)json_object_set(claims, buf_string(&key), KUBE_AT(pv, "spec"));
    }
    buf_release(&key);
    return claims;
}

enum failover_owner failover_owner_of(const struct failover_view *v, const char *volume)
{
    const json_t *entry = json_object_get(v->volumes, volume);
    if (!entry)
        return OWNER_UNKNOWN;
    return has_text(entry, "host", v->host) ? (enum failover_owner)json_get_count(entry, "owner") : OWNER_NONE;
}

static bool is_node_id(const struct failover_view *v, const char *host)
{
    for (size_t i = 0; i < json_array_size(v->nodes); i++)
        if (!strcmp(failover_host_of(v, json_array_get(v->nodes, i)), host))
            return true;
    return false;
}

/* The machine may have had another host name when it mounted the volume. So an owner counts as the node's own, unless
 * it has the name of another node. */
static enum failover_owner possible_owner_of(const struct failover_view *v, const char *volume)
{
    const json_t *entry = json_object_get(v->volumes, volume);
    if (*KUBE_TEXT(entry, "host") && !is_node_id(v, KUBE_TEXT(entry, "host")))
        return (enum failover_owner)json_get_count(entry, "owner");
    return failover_owner_of(v, volume);
}

/* Returns the "csi" of the PersistentVolume behind a pod's volume, or NULL. */
static const json_t *csi_source_of(const struct failover_view *v, const json_t *pod, const json_t *volume)
{
    struct buf key = {0};
    buf_printf(&key, "%s/", KUBE_TEXT(pod, "metadata", "namespace"));
    if (KUBE_AT(volume, "ephemeral"))
        buf_printf(&key, "%s-%s", KUBE_TEXT(pod, "metadata", "name"), KUBE_TEXT(volume, "name"));
    else
        buf_printf(&key, "%s", KUBE_TEXT(volume, "persistentVolumeClaim", "claimName"));
    const json_t *source = KUBE_AT(v->claims, buf_string(&key), "csi");
    buf_release(&key);
    return source;
}

static bool container_writes(const json_t *container, const char *name)
{
    json_t *mount;
    size_t i;
    json_array_foreach(KUBE_AT(container, "volumeMounts"), i, mount)
        if (has_text(mount, "name", name) && !json_is_true(KUBE_AT(mount, "readOnly")))
            return true;
    return find(KUBE_AT(container, "volumeDevices"), "name", name);
}

/* True if the pod can write to the volume, and the volume is storage. An unknown kind of volume counts as storage. */
static bool needs_fence(const json_t *pod, json_t *volume)
{
    static const char *const harmless[] = {"emptyDir", "configMap", "secret", "projected", "downwardAPI", "image"};
    static const char *const lists[] = {"containers", "initContainers", "ephemeralContainers"};
    const char *kind;
    json_t *member;
    size_t i;
    for (i = 0; i < ARRAY_LEN(harmless); i++)
        if (KUBE_AT(volume, harmless[i]))
            return false;
    json_object_foreach(volume, kind, member)
        if (json_is_true(KUBE_AT(member, "readOnly")))
            return false;
    for (size_t list = 0; list < ARRAY_LEN(lists); list++)
        json_array_foreach(KUBE_AT(pod, "spec", lists[list]), i, member)
            if (container_writes(member, KUBE_TEXT(volume, "name")))
                return true;
    return false;
}

bool kube_only_reads(const json_t *pod, const char *claim)
{
    bool has_claim = false, writes = false;
    json_t *volume;
    size_t i;
    json_array_foreach(KUBE_AT(pod, "spec", "volumes"), i, volume)
        if (*claim && has_text(KUBE_AT(volume, "persistentVolumeClaim"), "claimName", claim)) {
            has_claim = true;
            writes |= needs_fence(pod, volume);
        }
    return has_claim && !writes;
}

/* ---- verdicts ---- */

/* The first reason counts. */
#define STAY(verdict, ...) (KUBE_AT(verdict, "stays") ? (void)0 : json_put(verdict, "stays", json_sprintf(__VA_ARGS__)))

/* A pod that has not started counts only if its node is not Ready either, because it may be about to start. */
static bool is_left_behind(const struct failover_view *v, const json_t *pod)
{
    return v->is_gone && (has_text(KUBE_AT(pod, "status"), "phase", "Running") ||
                          (has_condition(pod, "PodScheduled") && !has_condition(v->node, "Ready")));
}

static void judge_owner(const struct failover_view *v, const char *name, json_t *verdict)
{
    enum failover_owner owner = possible_owner_of(v, name);
    json_add(KUBE_AT(verdict, "volumes"), json_string(name));
    if (owner == OWNER_DEAD || (owner == OWNER_NONE && is_left_behind(v, KUBE_AT(verdict, "pod"))))
        json_put(verdict, "stranded", json_true());
    if (owner == OWNER_DEAD)
        json_put(verdict, "dead", json_string(name));
    else if (owner == OWNER_UNKNOWN)
        STAY(verdict, "the cluster does not list its volume %s", name);
    else if (owner != OWNER_NONE)
        STAY(verdict, "the owner of its volume %s still has its lease, on %s", name,
             KUBE_TEXT(v->volumes, name, "host"));
}

/* Returns true for an owned volume that outlives the pod. */
static bool judge_volume(const struct failover_view *v, const json_t *pod, json_t *volume, json_t *verdict)
{
    const json_t *source = csi_source_of(v, pod, volume);
    const char *name = KUBE_TEXT(source, "volumeHandle");
    bool is_ours = has_text(source, "driver", DRIVER);
    const json_t *record = is_ours ? json_object_get(v->records, name) : json_null();
    bool is_owned = json_is_object(record) && !json_is_true(KUBE_AT(record, "shared"));
    if (is_ours && has_text(KUBE_AT(source, "volumeAttributes"), "failover", "false"))
        STAY(verdict, "its volume %s has failover=false", name);
    if (json_is_object(record) && !is_owned && possible_owner_of(v, name) == OWNER_DEAD && needs_fence(pod, volume))
        judge_owner(v, name, verdict); /* The writer of a shared volume (writer.h) stays, and the log says so. */
    if (!record)
        json_put(verdict, "unread", json_string(name));
    else if (is_owned)
        judge_owner(v, name, verdict);
    else if (needs_fence(pod, volume))
        STAY(verdict, "it can write to \"%s\", which is not an owned volume of the CSI driver",
             KUBE_TEXT(volume, "name"));
    return is_owned && !KUBE_AT(volume, "ephemeral");
}

static const char *controller_kind_of(const json_t *pod)
{
    json_t *owner;
    size_t i;
    json_array_foreach(KUBE_AT(pod, "metadata", "ownerReferences"), i, owner)
        if (json_is_true(KUBE_AT(owner, "controller")))
            return KUBE_TEXT(owner, "kind");
    return "";
}

/* True if the pod's template sets nodeName. The scheduler's binding leaves no entry in managedFields. */
static bool names_its_node(const json_t *pod)
{
    json_t *manager;
    size_t i;
    json_array_foreach(KUBE_AT(pod, "metadata", "managedFields"), i, manager)
        if (KUBE_AT(manager, "fieldsV1", "f:spec", "f:nodeName"))
            return true;
    return false;
}

static void judge_successor(const struct failover_view *v, const json_t *pod, bool has_lasting_volume, json_t *verdict)
{
    json_t *taint = new_taint();
    const char *kind = controller_kind_of(pod);
    if (!*kind || !strcmp(kind, "DaemonSet") || !strcmp(kind, "Node"))
        STAY(verdict, "no controller would start it on another node");
    if (!strcmp(kind, "Job"))
        STAY(verdict, "its Job would count the deletion as a failure");
    if (!has_lasting_volume)
        STAY(verdict, "its owned volumes are ephemeral, so a successor would get none of their files");
    if (tolerates(pod, taint))
        STAY(verdict, "it tolerates the taint " FAILOVER_TAINT);
    if (names_its_node(pod))
        STAY(verdict, "its template has a nodeName");
    if (!has_node(v, pod, is_other_match))
        STAY(verdict, "no other node matches its nodeSelector and node affinity");
    json_decref(taint);
}

static void judge_pod(const struct failover_view *v, const json_t *pod, json_t *verdict)
{
    bool has_lasting_volume = false;
    json_t *volume;
    size_t i;
    json_array_foreach(KUBE_AT(pod, "spec", "volumes"), i, volume)
        has_lasting_volume |= judge_volume(v, pod, volume, verdict);
    if (!is_terminating(pod)) /* A terminating pod waits for its dead kubelet, so it needs no successor. */
        judge_successor(v, pod, has_lasting_volume, verdict);
    if ((KUBE_AT(verdict, "dead") || !failover_is_tainted(v->node)) && !has_node(v, pod, takes_pod))
        STAY(verdict, "no other node with the CSI driver is schedulable for it");
}

/* A deleted pod with a grace period of 0 waits only for its finalizers. */
static bool has_ended(const json_t *pod)
{
    const json_t *grace = KUBE_AT(pod, "metadata", "deletionGracePeriodSeconds"), *status = KUBE_AT(pod, "status");
    return (grace && !json_integer_value(grace)) || has_text(status, "phase", "Succeeded") ||
           has_text(status, "phase", "Failed");
}

/* Returns a volume that the pod's move would take from a pod that stays, or NULL. */
static const char *kept_volume_of(const struct failover_view *v, const json_t *verdict, const json_t *kept)
{
    json_t *name;
    size_t i;
    json_array_foreach(KUBE_AT(verdict, "volumes"), i, name)
        if (KUBE_AT(kept, json_string_value(name)) && possible_owner_of(v, json_string_value(name)) != OWNER_NONE)
            return json_string_value(name);
    return NULL;
}

/* A node's pods share a volume's mount. So if one pod stays, all pods that share its volumes stay, transitively. */
static void keep_neighbours(const struct failover_view *v, json_t *verdicts)
{
    json_t *kept = json_object(), *verdict, *name;
    size_t i, j, n_kept;
    do {
        n_kept = json_object_size(kept);
        json_array_foreach(verdicts, i, verdict) {
            const char *volume = kept_volume_of(v, verdict, kept);
            if (volume)
                STAY(verdict, "it shares the volume %s with the pod %s, which stays", volume,
                     KUBE_TEXT(kept, volume, "metadata", "name"));
            json_array_foreach(KUBE_AT(verdict, "volumes"), j, name)
                if (KUBE_AT(verdict, "stays") && !KUBE_AT(kept, json_string_value(name)))
                    (void)json_object_set(kept, json_string_value(name), KUBE_AT(verdict, "pod"));
        }
    } while (json_object_size(kept) > n_kept);
    json_decref(kept);
}

json_t *failover_judge(const struct failover_view *v)
{
    json_t *verdicts = json_array(), *pod;
    size_t i;
    json_array_foreach(v->pods, i, pod) {
        json_t *verdict = json_pack("{sO s[]}", "pod", pod, "volumes");
        judge_pod(v, pod, verdict);
        if (!has_ended(pod) && (json_array_size(KUBE_AT(verdict, "volumes")) || KUBE_AT(verdict, "unread")))
            json_add(verdicts, json_incref(verdict));
        json_decref(verdict);
    }
    keep_neighbours(v, verdicts);
    return verdicts;
}

/* On a tainted node, pods that are not stranded move too: they are fenced already, or came too late for a mount. A pod
 * that bypassed the scheduler stays: its template names the node, so each successor would be deleted, too. */
bool failover_moves(const struct failover_view *v, const json_t *verdict)
{
    if (KUBE_AT(verdict, "stays"))
        return false;
    return KUBE_AT(verdict, "stranded") ||
           (failover_is_tainted(v->node) && has_condition(KUBE_AT(verdict, "pod"), "PodScheduled"));
}
