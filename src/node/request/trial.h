/* A leader whose read fails or is slow lets the other voters try the same read (P86). Their answers contain no data:
 * they only show whether another leader would do better. A group has one trial at a time.
 *
 *     the leader's read     the others' answers        the result
 *     fails                 one has succeeded          that member becomes leader, and the client retries there
 *     fails                 all have failed, too       the client gets DAMAGED
 *     fails                 some are missing           the client retries
 *     is slow               one was far faster         after some such reads the disk counts as slow (P84) */
#ifndef RGKV_NODE_TRIAL_H
#define RGKV_NODE_TRIAL_H

#include "node/core/reads.h"

struct trial {
    uint64_t id;          /* 0: no trial runs. */
    struct pending *read; /* The leader's read. */
    bool failed;          /* Else the read is only slow so far. */
    uint64_t until_us;    /* Later answers are not awaited. */
    struct trial_answer {
        uint64_t member;
        enum rgkv_err err; /* PENDING: the member has not answered. */
        uint64_t took_us;
    } answers[MEMBERS_MAX];
    unsigned n_answers;
    uint64_t lost_us,
        lost_at_us;   /* Total time of the consecutive reads that were far slower here, and when the last one ended. */
    uint64_t next_us; /* Earliest time for the next trial of a slow read. */
};

/* ---- at the leader. `read` waits among the confirmed reads, and is tried again after each answer ---- */

/* The read has waited HEALTH_SLOW_US for the disk. */
void trial_read_is_slow(struct node *n, struct replica *r, struct read_wait *read, const struct kv_request *q);
/* The read has failed with `err`. Returns PENDING, or the client's error: DAMAGED is final, and IO is not. */
enum rgkv_err trial_read_failed(struct node *n, struct replica *r, struct read_wait *read, const struct kv_request *q,
                                enum rgkv_err err);
void trial_read_served(struct node *n, struct replica *r, const struct pending *read, uint64_t disk_us);
void trial_read_ended(struct replica *r, const struct pending *read); /* Called whenever any read ends. */
void trial_answered(struct replica *r, const struct msg_trial_reply *m);

/* ---- at another voter ---- */

void trial_request(struct node *n, struct replica *r, uint64_t conn, const struct msg_trial *m);
void trial_prefetched(struct replica *r, uint64_t job);

#endif
