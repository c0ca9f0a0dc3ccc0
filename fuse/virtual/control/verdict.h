/* The controller's latest judgement of the cluster (STATUS_JSON_STATE). The mount polls it, so that a read of `health`
 * never waits. */
#ifndef RGKV_FUSE_CONTROL_VERDICT_H
#define RGKV_FUSE_CONTROL_VERDICT_H

#include "base/json.h"
#include "fuse/core/state/mount.h"

struct verdict;
struct verdict *verdict_new(struct mount *m);
void verdict_poll(struct verdict *v); /* Call it periodically. */
bool verdict_in_flight(const struct verdict *v);
/* Borrowed until the loop runs. NULL: the controller does not answer. */
const json_t *verdict_get(const struct verdict *v, uint64_t *ret_age_us);
void verdict_close(struct verdict *v); /* It is freed once no request is in flight. */

#endif
