/* Which groups this mount reaches, kept fresh by asking: a group that holds shards and was not heard of within the last second is asked
 * for its time. So `/.ctrl/health` is right without waiting, on a mount that does nothing and on one that just began. */
#ifndef RGKV_FUSE_HEALTH_H
#define RGKV_FUSE_HEALTH_H

#include "base/json.h"
#include "ctrl/status/status.h"
#include "fuse/core/state/mount.h"

struct health;

/* Asks every group, and runs the loop until all are known or a moment has passed. `changed` is called with a line's worth of
 * text, `NAME KEY=VALUE …`, when a group or the controller becomes reachable or stops being so. */
struct health *health_new(struct mount *m, void (*changed)(struct mount *m, const char *line));
void health_look(struct health *h);    /* the placement has changed: do not wait for the next round */
bool health_reaches_controller(const struct health *h);
enum group_health { HEALTH_UNKNOWN, HEALTH_OK, HEALTH_DOWN, HEALTH_EMPTY /* It holds no shard. */ };
enum group_health health_of_group(const struct health *h, uint64_t gid); /* The mount must have a view. */
const json_t *health_verdict(const struct health *h, uint64_t *ret_age_us); /* See verdict_get(). */
/* The judgement while no controller answers. The caller releases it before the loop runs. */
void health_judge_unreached(const struct health *h, struct status *ret_s);
/* If the embedded node has ever died, replaces the advice with that of its last log line and returns true. */
bool health_advise_on_embedded(const struct health *h, struct problem *p);
void health_print_losses(const struct health *h, struct buf *out);
uint64_t health_probes(const struct health *h); /* asked so far: requests of the client that are not the user's */
/* No more is asked. The memory is freed from the loop; probes that are under way must end before (net_client_close ends them). */
void health_close(struct health *h);

#endif
