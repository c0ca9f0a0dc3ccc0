/* Prefetch of uncached rows, so that entries and reads do not make the loop wait for the disk. */
#ifndef RGKV_NODE_PREFETCH_H
#define RGKV_NODE_PREFETCH_H

#include "node/node.h"

#define PREFETCH_READ_JOBS_MAX 8u /* Of one node: the queue depth that reads give its disk. */

enum prefetch_kind { PREFETCH_ENTRIES, PREFETCH_READS, PREFETCH_KINDS };

struct prefetch_wait {  /* The state of one entry or read. */
    uint64_t job;       /* The job that it waits for. 0: none. */
    unsigned attempts;  /* Prefetches so far. */
    uint64_t rows_hash; /* Hash of its last miss list. */
};
struct prefetch_list {
    struct buf rows; /* Miss list for one job. */
    uint64_t job;    /* Number of that job. 0: the list is empty. */
    bool fetches;    /* A read waits for the job, and takes its data rows from the result. */
};
struct prefetch_queue {
    unsigned waiting, in_flight;                        /* Jobs. */
    struct prefetch_list lists[PREFETCH_READ_JOBS_MAX]; /* Those of the waiting jobs come first, oldest first. */
};
struct prefetch {
    struct prefetch_queue queues[PREFETCH_KINDS];
    struct prefetch_wait entry; /* State of the entry at entry_index. */
    uint64_t entry_index;
};

/* True if the entry `e`, decoded as `c`, must wait for rows. Those of the `behind` entries after it are read too. */
bool prefetch_entry(struct node *n, struct replica *r, const struct kv_command *c, const struct raft_entry *e,
                    unsigned behind);
/* Serves a read into n->scratch: as kv_read_now(), or as kv_read() if `misses` is NULL. */
typedef enum rgkv_err prefetch_reader(struct node *n, struct replica *r, const struct kv_request *q,
                                      struct kv_reply *ret_reply, struct buf *misses);
prefetch_reader prefetch_read_keys; /* The reader of ordinary requests. */
/* Calls `reader`. PENDING: the read must be repeated when prefetch_wake() has cleared wait->job. */
enum rgkv_err prefetch_read(struct node *n, struct replica *r, prefetch_reader *reader, const struct kv_request *q,
                            struct prefetch_wait *wait, struct kv_reply *ret_reply);
/* As prefetch_read(), for the node's own work, which clients' reads must not starve. `misses` is as for a reader. */
typedef enum rgkv_err prefetch_task(void *arg, struct buf *misses);
enum rgkv_err prefetch_run(struct node *n, struct replica *r, prefetch_task *task, void *arg,
                           struct prefetch_wait *wait);
/* Ends a turn: frees the fetched rows of served reads, and starts jobs for the miss lists, within the limits. */
void prefetch_start(struct node *n);
void prefetch_done(struct replica *r, uint64_t job, struct buf *fetched);
void prefetch_wake(struct prefetch_wait *wait, uint64_t job); /* Clears wait->job if the read waited for this job. */
void prefetch_release(struct replica *r);

#endif
