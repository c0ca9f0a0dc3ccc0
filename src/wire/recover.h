/* What a node tells `rgkvfs recover` about itself and its copies. Each MSG_RECOVER of a client is answered with this
 * state, as JSON in a MSG_CTRL_TEXT. Keys are only ever added. */
#ifndef RGKV_WIRE_RECOVER_H
#define RGKV_WIRE_RECOVER_H

#include "wire/msg.h"

/* Why a copy cannot continue its group. The numbers are sent. */
enum copy_defect {
    DEFECT_NONE,
    DEFECT_GONE,       /* It has neither a log nor a table. */
    DEFECT_TABLE,      /* Its table does not open, or is older than its log. */
    DEFECT_LOG,        /* Its log is missing, or the disk cannot read it. */
    DEFECT_INCOMPLETE, /* It was still being copied. */
    DEFECT_COUNT,
};
const char *copy_defect_phrase(uint64_t defect); /* Such as "its table does not open". */

/* The result of reading a copy's files (node/log/inspection.h). */
struct copy_findings {
    uint64_t defect; /* An enum copy_defect. */
    bool log_is_damaged, table_is_damaged;
    struct raft_entry_id reach;   /* The last entry with which the copy could continue. */
    struct raft_entry_id promise; /* The last entry that its log has ever held. Term UINT64_MAX: unknown. */
    struct raft_entry_id change;  /* No later entry of its log changes a file or a setting. */
    struct raft_config config;    /* The newest one in the table or the log. */
};

struct copy_state {
    uint64_t gid, incarnation, member;
    uint64_t history;       /* The id of the last recovery that the copy has taken part in, or 0. */
    uint64_t applied, last; /* Indexes in the log of a running copy. */
    uint64_t bad_rows;
    uint64_t stamp;  /* An order is obeyed only if it has the copy's current stamp (P147). */
    uint64_t ticket; /* Of the last order that the copy has obeyed. */
    bool leads;      /* It leads a quorum that stores entries. */
    bool is_healthy; /* It runs with its table and its whole log, and has free space. */
    bool is_starting, is_old, is_removed, has_files;
    bool lacks_space;      /* Its disk takes no write. */
    bool needs_lost_block; /* It has halted at an entry that needs a block which no member supplies. */
    bool has_failed;       /* It was chosen to continue, and has halted on damage since. */
    bool is_inspected;     /* `found` is valid. */
    struct copy_findings found;
};

struct peer_state {
    uint64_t node; /* 0: only the address is known. */
    char addr[ADDR_BYTES_MAX];
    bool is_given_up, is_heard;
};

struct group_state_in_view {
    uint64_t gid, incarnation;
    struct raft_config members;
};

struct node_state { /* {0} is empty. */
    uint64_t node, cluster, format, now_us, election_us, view;
    char addr[ADDR_BYTES_MAX], host[HOST_BYTES_MAX];
    bool is_saving; /* The manifest is not durable yet. */
    struct copy_state *copies;
    struct peer_state *peers;
    struct group_state_in_view *groups; /* Those that the cluster needs, by the node's view. */
    unsigned n_copies, n_peers, n_groups;
};

void node_state_encode(const struct node_state *s, struct buf *out);
MUST_USE bool node_state_decode(struct bytes text, struct node_state *ret_s); /* `text` may be any bytes. */
void node_state_release(struct node_state *s);

#endif
