/* Probes of silent nodes. A node reports over a connection that it opens. If it replies on one that the controller's
 * leader opened, it runs, and only its own connections fail. */
#ifndef RGKV_CTRL_PLAN_PROBE_H
#define RGKV_CTRL_PLAN_PROBE_H

#include "ctrl/plan/plan.h"

#define PROBES_MAX 16u /* Further silent nodes just count as lost. */

struct plan_probes {
    struct plan_probe {
        uint64_t node;
        char addr[ADDR_BYTES_MAX];
        uint64_t first_reply_us, last_reply_us; /* Of an unbroken series. 0: there is none. */
        uint64_t other_secret_us;               /* Time of the last handshake that failed for that reason, or 0. */
    } all[PROBES_MAX];
    unsigned n;
    uint64_t next_us;
};

/* Returns the nodes to probe now, or NULL if no probe is due. */
const struct plan_probes *plan_probes_due(struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us);
void plan_probe_replied(struct ctrl_plan *p, uint64_t node, uint64_t now_us);
bool plan_answers_probes(const struct ctrl_plan *p, uint64_t node, uint64_t now_us);
/* A handshake has shown that the process at this address has another cluster secret. */
void plan_probe_refused(struct ctrl_plan *p, const char *addr, uint64_t now_us);
bool plan_has_other_secret(const struct ctrl_plan *p, uint64_t node, uint64_t now_us);

#endif
