/* The open uploads of each shard (value/upload.c), in memory, and the rules for those whose mount is silent (P27).
 *
 * A mount renews each upload every few seconds. Nobody can tell whether a silent mount was killed or is asleep, so
 * since FORMAT_ABSENCES its upload is kept for 25 hours, unless another writer needs the space:
 *
 *     the last piece ──▶ in doubt ──UPLOAD_IDLE_US──▶ idle ──UPLOAD_KEPT_US──▶ collected
 *                                                      └──a disk or a limit needs its space──▶ KV_EVICT
 *
 * An upload is *in doubt* if its renewal is overdue, or if it has shown no sign of life since another client began to
 * wait for space. That client waits until the upload is renewed or evicted. The leader chooses which upload to evict
 * (node/space/evictions.h). */
#ifndef RGKV_KV_OPEN_UPLOADS_H
#define RGKV_KV_OPEN_UPLOADS_H

#include "kv/kv.h"

/* All times are those of the shard. */
struct open_upload {
    /* These follow from the rows, so commands may depend on them. */
    uint64_t id, client;
    uint64_t owner; /* The top-level directory whose counter includes it, or 0. */
    uint64_t bytes, last_us;
    /* Hints for the leader. No command depends on them, and each piece resets them. */
    uint64_t refused_us; /* When a request for the upload was last refused for lack of disk space. */
    uint64_t retry_us;   /* The upload waits at a limit, and its pieces are not logged before this time. */
    bool is_wanted;      /* A limit needs its space. */
};

struct open_uploads {
    struct open_upload *at; /* Sorted by id. */
    unsigned n;
};

/* `wait_began_us` is 0 for an upload of the waiting client itself, because that client is known to be alive. */
static inline bool upload_is_in_doubt(uint64_t last_us, uint64_t wait_began_us, uint64_t now_us)
{
    return last_us < wait_began_us || last_us + UPLOAD_OVERDUE_US < now_us;
}

/* ---- for the state machine ---- */

void open_uploads_put(struct kv *k, uint32_t shard, const struct open_upload *u); /* Adds or replaces it. */
void open_uploads_remove(struct kv *k, uint32_t shard, uint64_t id);
void open_uploads_forget_shard(struct kv *k, uint32_t shard);
void open_uploads_forget_owners(struct kv *k, uint32_t shard); /* For a shard whose usage rows are deleted. */
bool open_uploads_include_client(const struct kv *k, uint32_t shard, uint64_t client);
/* True if the uploads of `owner` that are in doubt could free `excess_bytes` for this piece. */
bool open_uploads_may_free(const struct kv *k, const struct kv_request *piece, uint64_t owner, uint64_t excess_bytes);
/* Sets the hints for a piece that waits at a limit. If idle uploads can free enough, it marks the largest as wanted. */
void open_uploads_note_wait(struct kv *k, const struct kv_request *piece, uint64_t owner, uint64_t excess_bytes);

/* ---- for the leader. `time_us` is the group's time. ---- */

bool kv_has_uploads(const struct kv *k); /* False before FORMAT_ABSENCES. */
/* Counts a request that was refused for lack of disk space as a sign of life of its upload, if it has one. */
void kv_upload_refused(struct kv *k, const struct kv_request *q, uint64_t time_us);
/* True for a piece that waits at a limit, and was logged a moment ago. */
bool kv_upload_waits(const struct kv *k, const struct kv_request *q, uint64_t time_us);
void kv_upload_want(struct kv *k, uint32_t shard, uint64_t id); /* A credential's limit needs its space. */
/* Returns the total size of the uploads that are in doubt for a write of `client` that has waited for `silence_us`. */
uint64_t kv_doubtful_upload_bytes(const struct kv *k, uint64_t client, uint64_t silence_us, uint64_t time_us);
/* Makes the KV_EVICT for the largest idle upload that is wanted, or has been silent for `silence_us`. False: none. */
bool kv_next_eviction(const struct kv *k, uint64_t silence_us, uint64_t time_us, struct kv_command *ret_c);

#endif
