/* Derives struct disk_signs from the times and errors of the node's disk jobs (P84). */
#ifndef RGKV_NODE_DISK_WATCH_H
#define RGKV_NODE_DISK_WATCH_H

#include "node/health/recheck.h"

#define DISK_WRITES_KEPT 5u
#define DISK_SIGN_LASTS_US 30000000u /* An error or a slow job is forgotten after this long without another one. */

struct disk_watch { /* Of a node. */
    struct disk_job_in_flight *jobs;
    unsigned n_jobs, jobs_cap;
    uint64_t write_us[DISK_WRITES_KEPT]; /* Times of the last log writes, the newest first. 0: none. */
    uint64_t written_us;                 /* Time at which the newest log write ended. */
    uint64_t reads_slow_until_us;
    struct disk_signs signs; /* As of the last disk_watch_update(), without the flags of single replicas. */
    bool waits_for_read;     /* The job of signs.wait_us is a read. */
};

struct replica_faults { /* Of a replica. Kept while the replica is halted. */
    bool damaged;       /* A checksum was wrong, or a file was missing or short. */
    bool lacks_entries; /* raft_lacks_entries(), as it was last logged. */
    struct recheck recheck;
    /* Times at which DISK_FAILS, DISK_SHORTAGE and DISK_UNUSABLE expire. */
    uint64_t fails_until_us, shortage_until_us, unusable_until_us;
};

void disk_watch_begun(struct node *n, const struct node_effect *e); /* For every effect that is handed out. */
void disk_watch_ended(struct node *n, const struct node_input *i);  /* For every input. */
void disk_watch_clock_stepped(struct node *n, uint64_t step_us);
void disk_watch_update(struct node *n);
bool disk_watch_has_jobs(const struct node *n, const struct replica *r); /* Including jobs that are still queued. */
void disk_watch_release(struct disk_watch *w);

/* Records DAMAGED, IO or NO_MEMORY, and no other result. Logs the first error of a series unless `why` is NULL. */
void disk_watch_error(struct node *n, struct replica *r, enum rgkv_err err, const char *why);
/* The same for an error after which the replica cannot use its files. */
void disk_watch_refused(struct node *n, struct replica *r, enum rgkv_err err);
void disk_watch_job_failed(struct node *n, struct replica *r, const struct node_input *i);
void disk_watch_rechecked(struct node *n, struct replica *r, const struct node_input *i);
/* True if a read with this result has met damage. IO counts only while a block of the replica stays unreadable. */
bool disk_watch_means_damage(const struct replica *r, enum rgkv_err err);
void disk_watch_tick(struct node *n, struct replica *r);
void disk_watch_table(struct node *n, struct replica *r); /* Records the errors of all reads of the replica's table. */
void disk_watch_reads_slow(struct node *n);
struct disk_signs disk_watch_signs(const struct node *n, const struct replica *r);

#endif
