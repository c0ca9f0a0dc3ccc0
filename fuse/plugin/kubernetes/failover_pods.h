/* Which pods may leave a dead machine. The functions read objects of Kubernetes, in which any field may be missing.
 * Pure. */
#ifndef RGKV_FUSE_PLUGIN_KUBERNETES_FAILOVER_PODS_H
#define RGKV_FUSE_PLUGIN_KUBERNETES_FAILOVER_PODS_H

#include "base/json.h"

#define FAILOVER_TAINT "rgkvfs/unreachable" /* Its effect is NoSchedule. */

/* A nested member, borrowed. A missing one is NULL, or "" as text. */
json_t *kube_at(const json_t *object, const char *const *keys);
const char *kube_text(const json_t *object, const char *const *keys);
#define KUBE_AT(object, ...) kube_at(object, (const char *const[]){__VA_ARGS__, NULL})
#define KUBE_TEXT(object, ...) kube_text(object, (const char *const[]){__VA_ARGS__, NULL})

/* True if the pod has the claim of that name, and none of its containers can write to it. */
bool kube_only_reads(const json_t *pod, const char *claim);

enum failover_owner {
    OWNER_UNKNOWN, /* The volume's group does not answer. */
    OWNER_NONE,    /* No mount of this machine owns the volume. */
    OWNER_ALIVE,
    OWNER_SILENT,
    OWNER_DEAD, /* Its lease has run out while the cluster answered. */
};

/* What is known about one node. */
struct failover_view {
    const char *host;
    bool is_gone; /* The machine has not answered a ping for the length of a lease. */
    json_t *node;
    json_t *nodes, *csi_nodes, *pods; /* Arrays of objects. The pods are those of the node. */
    json_t *claims;                   /* From failover_claims(). */
    json_t *records;                  /* By a volume's name: its record (records.h), or null. */
    json_t *volumes;                  /* By name: {"host", "owner": an enum failover_owner}. */
};

json_t *failover_claims(const json_t *persistent_volumes); /* Indexes the bound ones by NAMESPACE/CLAIM. */
enum failover_owner failover_owner_of(const struct failover_view *v, const char *volume);
const char *failover_host_of(const struct failover_view *v, const json_t *node); /* "": it has no driver. */
bool failover_is_tainted(const json_t *node);
bool failover_is_well(const json_t *node);                        /* True if it is Ready, and lacks our taint. */
json_t *failover_with_taint(const json_t *node, bool is_tainted); /* Returns a copy. */
bool failover_is_last_node(const struct failover_view *v);        /* True if no other node takes pods. */

/* Returns an array with a verdict for each pod that has volumes of ours:
 *
 *     "pod"      The pod.
 *     "volumes"  The names of its owned volumes.
 *     "dead"     One of them whose owner is dead, if there is any.
 *     "stranded" Present if there is such a volume, or if the pod is left without a mount on a machine that is gone.
 *     "stays"    The reason for which the pod must stay, if there is any.
 *     "unread"   A volume that `records` lacks. While any verdict has this field, all are provisional. */
json_t *failover_judge(const struct failover_view *v);
/* True if the pod is to be deleted, as soon as the node has the taint and the verdict has no dead owner. */
bool failover_moves(const struct failover_view *v, const json_t *verdict);

#endif
