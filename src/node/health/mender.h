/* Mends a member's bad rows from the other members (P131, P132). One *attempt* covers a few rows:
 *
 *     member                                   each other member (mend_supply.h)
 *     MEND_EXAMINE: is the row still bad?
 *     MSG_MEND ──────────────────────────────▶ reads its newest table
 *              ◀────────────────────────────── MSG_MEND_REPLY, with the rows that it could read
 *     MEND_STORE, if the fingerprint matches
 *
 * An attempt needs no leader and no majority. The mender outlasts a halt, and works on the files that stay open. */
#ifndef RGKV_NODE_MENDER_H
#define RGKV_NODE_MENDER_H

#include "kv/damage/search.h"
#include "kv/unapplied.h"
#include "node/health/bad_row_set.h"
#include "node/node.h"

struct mender {
    struct bad_row_set rows;
    struct mend_job job; /* Has the rows of the attempt. */
    struct {
        uint64_t id; /* 0: no reply is awaited. */
        struct member_set awaited;
        uint64_t until_us;
    } request;
    unsigned timeouts;      /* Consecutive attempts in which a member was silent. */
    uint64_t rest_until_us; /* Until then only new rows get an attempt. */
    uint64_t resolved;      /* Counts the rows that have left the set. */
    uint64_t changed_us;    /* When an attempt last changed the state of a row. */
    uint64_t salvage_index; /* The log's last entry at a start after `rgkvd --salvage`, or 0 (P135). */
    bool holds_apply;       /* The next entry waits for the end of an attempt. */
    bool has_overflowed;    /* The set was full, so the copy is damaged. */
    bool must_flush;
    uint64_t flush_retry_us;
    struct {
        uint64_t mended, lost, next_us;
    } unlogged; /* Rows for the next line in the node's log. */
};

/* Moves the bad rows that reads have found into the mender's set, and returns the last of them, or NULL. Called
 * directly after a failed read on the loop, it therefore tells whether a bad row was the cause. The result is valid
 * until the next input. */
const struct bad_row *mender_collect(struct node *n, struct replica *r);
/* True if the miss list (rows/cold.h) covers a new bad row. That row is then mended first. */
bool mender_delays(struct node *n, struct replica *r, struct bytes misses);
void mender_hold_apply(struct replica *r); /* After mender_delays() for the next entry. */
/* Call this when applying the next entry has failed on the row `needed`. Decides whether the mender may replace the
 * row with a placeholder if no member supplies it, and returns that decision. Only a group's sole voter may do so, and
 * only for entries that were in its log when it started after `rgkvd --salvage` (P135). */
bool mender_salvages(struct replica *r, const struct bad_row *needed);
/* Calls kv_check_bad_chunks(). DAMAGED: the change needs a lost row. BUSY: it needs a row that may be mended. */
MUST_USE enum rgkv_err mender_check_change(struct node *n, struct replica *r, const struct kv_request *q,
                                           struct unapplied *ahead, struct buf *misses);

bool mender_is_busy(const struct replica *r); /* True while a row is BAD_ROW_NEW. That ends unless the disk hangs. */
/* True if each row has had an attempt, and the controller has had time to learn the results. */
bool mender_has_settled(const struct node *n, const struct replica *r);
uint64_t mender_bad_rows(const struct replica *r);
/* True while a bad extent lies in a segment of the log. The next start would then find the log damaged (P131). */
bool mender_log_has_bad_block(const struct node *n, const struct replica *r);

size_t mender_lost_rows(const struct replica *r, struct lost_row **ret_rows); /* By key. The caller frees them. */

/* ---- in any state of the replica ---- */

bool mender_has_table(const struct replica *r); /* True if NODE_MEND may begin. */
void mender_start_job(struct node *n, const struct replica *r, struct mend_job *j, enum mend_work work);
void mender_job_done(struct node *n, struct replica *r, enum rgkv_err err); /* Of r->mender.job. */
void mender_reply(struct node *n, struct replica *r, const struct msg_mend *m);
void mender_tick(struct node *n, struct replica *r);
uint64_t mender_deadline_us(const struct node *n, const struct replica *r);
void mender_release(struct replica *r);

#endif
