/* The logged silence of sessions (KV_SILENCES, since FORMAT_RECOVERY). It lets the next leader, or the next group of a
 * shard, go on counting where the last one stopped. node/lock/silences.h says when it is logged. */
#ifndef RGKV_KV_LOCK_SILENCE_H
#define RGKV_KV_LOCK_SILENCE_H

#include "kv/kv.h"

#define SILENCES_MAX 65536u /* In one command. */

struct session_silence {
    uint32_t shard;
    uint64_t token;
    uint32_t silence_us; /* The new lock_session.silence_us. */
};
void session_silence_put(struct buf *out, const struct session_silence *s);
bool session_silence_next(struct reader *r, struct session_silence *ret_s); /* False: no whole one is left. */

/* It skips sessions that have ended or are not served, and reads no row. INVALID: the group lacks the format. */
enum rgkv_err lock_silences_apply(struct kv *k, const struct kv_command *c);

#endif
