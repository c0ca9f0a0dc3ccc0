/* A group with a full disk logs no silence (silences.h), so its state shows a dead volume owner as alive. The leader
 * then reports the silence by its own clock. Takeovers, failovers and the removal of a volume depend on that figure. */
#ifndef RGKV_NODE_OWNER_SILENCE_H
#define RGKV_NODE_OWNER_SILENCE_H

#include "kv/kv.h"
#include "node/node.h"

/* Corrects the leader's reply to KV_VOLUME_STAT or KV_VOLUME_LIST, and ignores other replies. The data of a corrected
 * reply points into `room`, an empty buffer that the caller releases. */
void owner_silence_report(const struct node *n, const struct replica *r, const struct kv_request *q,
                          struct kv_reply *reply, struct buf *room);

#endif
