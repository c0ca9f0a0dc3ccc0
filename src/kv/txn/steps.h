/* Two-phase commit, for a transaction with lines in several shards. The shard of the KV_TXN is the coordinator, and the
 * others are participants. The coordinator's leader drives it. Each step is a KV_TXN_STEP and one log entry, and may
 * come late or twice.
 *
 *     coordinator                                        each participant
 *     KV_TXN    checks and reserves; PENDING; OPEN
 *                      ── PREPARE ──────────────────▶    checks, rehearses, reserves; PREPARED. It replies its vote
 *     DECIDE    executes or discards its lines, and records the client's result; COMMITTED or ABORTED
 *                      ── FINISH ───────────────────▶    executes or discards its lines, and records the outcome
 *     FORGET    deletes its row
 *
 * The driver's duties:
 *
 *   - It commits only after every participant has replied OK to PREPARE. Until then it may abort at any time, and does
 *     after TXN_TIMEOUT_US.
 *   - It sends FINISH to every participant, also to one that has refused, and logs FORGET after all have replied OK.
 *   - A PREPARE has change facts (cache/facts.h) for all that it will change, and its reply waits for those recalls.
 *     A DECIDE has the facts of its changes, and FINISH and the client's reply wait for those recalls.
 *   - It lets commits finish before a snapshot: KV_BARRIER is BUSY while a served shard has a COMMITTED transaction.
 *   - A participant's leader sends QUERY for a transaction that has been PREPARED for TXN_TIMEOUT_US. After NOT_FOUND
 *     it logs a FINISH with ABORTED itself. Only an abandoned coordinator leaves such a transaction behind.
 *
 * A change of a reserved name or inode is MOVING until DECIDE or FINISH. So is a read of something that a participant
 * will change, and such a shard grants no read leases. */
#ifndef RGKV_KV_TXN_STEPS_H
#define RGKV_KV_TXN_STEPS_H

#include "kv/txn/txn.h"

#define TXN_TIMEOUT_US 10000000u

/* Any step may also be WRONG_GROUP or MOVING, and is then sent again. */
enum txn_step_kind {
    TXN_PREPARE = 1, /* OK is a yes. Any other txn_result_of the reply is a no. */
    TXN_DECIDE,      /* `result` has the votes. The reply is the client's result, or STALE if it was decided before. */
    TXN_FINISH,      /* `result` OK commits. The reply is OK. */
    TXN_FORGET,      /* The reply is OK. An OPEN transaction stays. */
    TXN_QUERY,       /* At the coordinator: OK, or NOT_FOUND if it does not have the transaction. */
};

struct txn_id {
    uint32_t coordinator;
    uint64_t number; /* The revision of its KV_TXN there. */
};

/* The data of a KV_TXN_STEP. */
struct txn_step {
    enum txn_step_kind kind;
    struct txn_id id;
    uint64_t floor;           /* PREPARE, FINISH: this participant has finished all lower numbers of the coordinator. */
    struct txn_result result; /* DECIDE, FINISH */
    struct bytes txn;         /* PREPARE: the caller, and the participant's lines. Borrowed. */
};
void txn_step_put(struct buf *out, const struct txn_step *s);
MUST_USE bool txn_step_parse(struct bytes in, struct txn_step *ret_s);
/* The request for a step at `shard`. Its data replaces the contents of `out`. */
struct kv_request txn_step_request(uint32_t shard, const struct txn_step *s, struct buf *out);

/* Combines two votes. The coordinator's DECIDE adds its own, so even OK may end as an abort. */
struct txn_result txn_votes_merge(struct txn_result a, struct txn_result b);
/* True if the other votes need not be awaited. A failed change does not suffice: a condition elsewhere may be false. */
bool txn_vote_suffices(struct txn_result vote);

bool txn_request_valid(const struct kv_request *q, uint32_t nshards); /* For kv_request_check, of both operations. */

enum txn_state { TXN_OPEN = 1, TXN_COMMITTED, TXN_ABORTED, TXN_PREPARED };

/* One shard's part in a transaction. The shard is the coordinator unless the state is PREPARED. */
struct kv_txn {
    uint32_t shard;
    struct txn_id id;
    enum txn_state state;
    uint64_t client, seq;    /* Of the KV_TXN. */
    unsigned n_participants; /* 0 if PREPARED. */
    const uint32_t *participants;
};
/* Those of all shards that serve or are frozen. NULL: no more. Valid until the next apply. */
const struct kv_txn *kv_txn_at(const struct kv *k, unsigned i);
/* The step that the coordinator owes a participant: PREPARE while `t` is OPEN, and then FINISH. The request borrows
 * from `t`, and its data replaces the contents of `out`. */
struct kv_request kv_txn_step_for(const struct kv *k, const struct kv_txn *t, uint32_t participant, struct buf *out);

/* A line that has passed its check, and then failed. That takes a bug, names with equal hashes in a group without
 * FORMAT_RECOVERY, or a `within` that is a file which an earlier line removes. */
struct txn_failure {
    uint32_t shard;
    struct txn_result result;
    bool left_out; /* The transaction had been committed, and its other lines were executed. Else it was undone. */
};
struct txn_failures {
    uint64_t count; /* Since the machine was opened. */
    struct txn_failure last;
};
const struct txn_failures *kv_txn_failures(const struct kv *k);

#endif
