/* Proposes the commands of shard moves. Callers repeat a command until it has had its effect. */
#ifndef RGKV_NODE_SHARD_LOG_H
#define RGKV_NODE_SHARD_LOG_H

#include "node/node.h"

bool shard_log_has_view(const struct node *n, const struct replica *r); /* The newest view describes this group. */
uint64_t shard_log_position(uint64_t round, struct bytes cursor);       /* A hash that identifies a place in a copy. */
/* Sets the command's time. False: the command is refused, or was proposed a moment ago. */
bool shard_log_propose(struct node *n, struct replica *r, struct kv_command *c);
/* True if the copy's last round was short, so that a freeze would be short too. */
bool shard_log_is_calm(const struct node *n, const struct replica *r, uint32_t shard);
bool shard_log_was_thawed(const struct replica *r, uint32_t shard); /* The shard's last move was aborted. */

#endif
