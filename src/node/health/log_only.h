/* A member whose table is unusable goes on with its log alone, if its group needs that member (P133). Such a *log-only*
 * member votes and takes entries. It never leads, applies nothing, and drops no entry from its disk.
 *
 *     halted on damage ── the group has no sound majority ──▶ OPENING ──▶ LOG_ONLY
 *     any state ── MSG_DELETE_TABLE ──▶ HALTING ──▶ OPENING, which deletes the table ──▶ LOG_ONLY
 *
 * The next start of the node tries the table again, unless the manifest forbids that. This file decides, and
 * node/lifecycle.c opens the files. */
#ifndef RGKV_NODE_LOG_ONLY_H
#define RGKV_NODE_LOG_ONLY_H

#include "node/node.h"

struct log_only {               /* Kept while the replica is halted. */
    enum replica_files_use use; /* Of the last opening. */
    bool is_needed;             /* The group has needed this member while it was halted. */
    uint64_t leaderless_us;     /* Time of the first pre-vote since the last heartbeat, or 0. */
    uint64_t first_log_bytes;   /* Size of the log's files when it was first known. 0: not known yet. */
};

void log_only_heard(struct node *n, struct replica *r, enum raft_message_kind kind); /* Of a replica in any state. */
void log_only_delete_table(struct node *n, struct replica *r);                       /* Handles MSG_DELETE_TABLE. */
/* True if the files must be opened again with another `use`. */
bool log_only_must_reopen(const struct node *n, const struct replica *r);
enum replica_files_use log_only_begin_opening(const struct node *n, struct replica *r);
/* Takes the place of applying, after each collect: committed and durable entries leave the memory. */
void log_only_collected(struct node *n, struct replica *r);

#endif
