/* The accounts (quota.h) of the limited directories that have no usage counter, and the counts that they need. */
#ifndef RGKV_SERVER_QUOTAS_H
#define RGKV_SERVER_QUOTAS_H

#include "net/net_client.h"
#include "node/request/peek.h"

struct quotas;

struct quotas *quotas_new(net_client_sender *send, void *arg);
void quotas_free(struct quotas *s); /* None of its requests may be in flight. */

/* A directory with a limit, at the leader of its group. */
struct quotas_target {
    struct bytes dir;  /* Its key: its number, or its path while the number is unknown. */
    struct bytes path; /* That of the credential. */
    uint64_t max_bytes;
    struct node *node;
    uint64_t gid;
    struct peek_group group;
};
/* OK: charged. QUOTA, which for a transaction sets `ret_line`. STALE: as for KV_CLONE. BUSY: not known yet, retry.
 * The request has passed kv_request_check. */
MUST_USE enum rgkv_err quotas_charge(struct quotas *s, const struct quotas_target *p, const struct kv_request *r,
                                     uint32_t *ret_line);
void quotas_bypass(struct quotas *s, struct bytes dir); /* A request is not charged, so the account is out of date. */
bool quotas_have_margin(struct quotas *s, const struct quotas_target *p); /* quota_has_margin */
/* BUSY: not known yet. */
MUST_USE enum rgkv_err quotas_used(struct quotas *s, const struct quotas_target *p, uint64_t *ret_bytes);

#endif
