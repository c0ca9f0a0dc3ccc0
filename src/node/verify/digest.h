/* The digests of a check in a snapshot of a table (ctrl/verify/verify.h). The outside computes them in steps, on a
 * thread of its pool (NODE_DIGEST). The node touches the struct only between steps.
 *
 * The digests cover fingerprints (P129), and the range ends at the first row behind the budget. Rows
 * count with their whole length, so equal members find the same end, however they store the rows. */
#ifndef RGKV_NODE_DIGEST_H
#define RGKV_NODE_DIGEST_H

#include "ctrl/verify/verify.h"
#include "kv/usage/audit.h"
#include "rows/table.h"

enum digest_stage {
    DIGEST_ROWS,
    DIGEST_COUNTERS, /* The last check of a large shard audits the usage counters of that whole shard (P71). */
    DIGEST_ENDED,
};

struct digest {
    struct table *table;
    struct table_snapshot *snapshot;       /* NULL after digest_release_extents(). */
    struct table_snapshot *plain_snapshot; /* The same moment of table_unresolved(). It keeps no extent alive. */
    /* Set by the caller: */
    bool of_controller;        /* The table is the controller's. All its rows count as one shard. */
    struct verify_check check; /* Before the first step. */
    uint64_t step_bytes;       /* A step ends after about so many bytes of rows. */
    bool disk_is_short;        /* The member's disk is nearly full. */
    /* The results so far: */
    enum digest_stage stage;
    bool is_stuck; /* An error has ended the digest, and `end` means nothing. */
    struct verify_end end;
    uint64_t digests[VERIFY_SHARDS_MAX];
    uint64_t miscounted; /* As in struct verify_reading. */
    uint64_t bytes;      /* The used part of the budget. */
    uint64_t disk_bytes; /* Estimated reads of the disk that count against the rate. */
    uint64_t bad_rows;   /* Counted by `scrub_extents`. */
    /* Between steps: */
    struct usage_audit audit;  /* Of the current shard. */
    uint64_t shard_bytes;      /* The part of `bytes` in the current shard. */
    struct buf next;           /* The first unread key. */
    struct buf unscrubbed;     /* The first key that `scrub_files` has not covered. */
    uint64_t unscrubbed_bytes; /* Stored bytes of the rows since that key. */
};

/* How the outside reads the keys [from, to) of d->snapshot from the disk itself. */
typedef enum rgkv_err digest_scrub(struct digest *d, struct bytes from, struct bytes to, struct buf *why);
struct digest_disk {
    digest_scrub *scrub_files; /* NULL: the table has no files. */
    digest_scrub *scrub_extents;
};

struct digest *digest_new(struct table *t); /* Takes the snapshots. */
void digest_free(struct digest *d);         /* Before the table is closed. NULL is fine. */
/* Errors are the table's and the disk's. Further steps may follow an error, until DIGEST_ENDED. */
MUST_USE enum rgkv_err digest_step(struct digest *d, const struct digest_disk *disk, struct buf *why);
/* True if `scrub_files` must look for the table's files again before the next step. That costs as much as the table has
 * files, so the later checks of a shard keep the files of its first check: newer rows are left to the next run anyway.
 * But open files keep their space after a compaction, which a nearly full disk cannot afford. */
bool digest_needs_fresh_files(const struct digest *d);
void digest_release_extents(struct digest *d); /* After DIGEST_ROWS. It may be repeated. */

#endif
