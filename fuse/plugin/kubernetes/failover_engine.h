/* Decides how pods leave a dead machine. Pure: the caller performs each effect, and reports its result.
 *
 *     list the volumes ──an owner is silent──▶ ping its machine ──it answers──▶ its kubelet renews ──▶ remove the taint
 *                                                     │ it does not, and the owner's lease has run out
 *                                                     ▼
 *                              judge the pods ──▶ taint the node ──▶ fence a pod's volumes ──▶ Event ──▶ delete it
 *
 * A *ping* is a record that the machine's plug-in deletes. It distinguishes a killed mount from a dead machine, and
 * shows when a machine reaches the cluster again. A shutdown leaves no silent owner, so a release starts pings, too.
 * A *sweep* lists the nodes at the start and every minute. It pings a node that has become tainted or not Ready, and
 * again every ten minutes while the node stays so.
 *
 * A node is known by the host name at its registration, and an owner by the host name at its mount. These differ after
 * the machine is renamed, so an owner whose name matches no node may be on any node. When such an owner dies, all nodes
 * are pinged.
 *
 * The taint is the only lasting state. A pod on a tainted node moves even if its volumes have no owner any more, so one
 * machine's fail-over can finish another's. Each change has a precondition, so several can run at once. */
#ifndef RGKV_FUSE_PLUGIN_KUBERNETES_FAILOVER_ENGINE_H
#define RGKV_FUSE_PLUGIN_KUBERNETES_FAILOVER_ENGINE_H

#include "fuse/plugin/kubernetes/kubectl.h"

enum failover_action {
    FAILOVER_SLEEP,   /* For `sleep_us`. */
    FAILOVER_LIST,    /* The reply has {"host", "silence_us"} by the name of each volume, and {} without an owner. */
    FAILOVER_READ,    /* The reply is the record `target`. NOT_FOUND. */
    FAILOVER_PING,    /* Like FAILOVER_READ, but creates a missing record, with a unique content. */
    FAILOVER_FENCE,   /* Ends the ownership of the volume `target`, unless the owner has its lease at that moment. */
    FAILOVER_REQUEST, /* kubectl_request() with `verb`, the path `target`, and `body`. */
    FAILOVER_DELETE,  /* kubectl_delete_pod() with `pod`, at once. */
};

/* It borrows from the engine until failover_reply(). */
struct failover_effect {
    enum failover_action action;
    const char *verb, *target;
    json_t *body;
    struct kubectl_pod pod;
    uint64_t sleep_us;
    bool is_idle; /* For a sleep: no lease is running out, so the caller may do other work. */
};

struct failover *failover_new(void);
void failover_free(struct failover *f);

const struct failover_effect *failover_next(struct failover *f, uint64_t now_us);
/* Takes the reply, which may be NULL. `why` explains an error. */
void failover_reply(struct failover *f, uint64_t now_us, enum rgkv_err err, json_t *reply, const char *why);
json_t *failover_take_log(struct failover *f); /* An array of the new lines for the log. */

void failover_print_ping_name(const char *host, struct buf *out);

#endif
