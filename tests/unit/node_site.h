/* The leader of a group of two that serves all four shards, and mounts that lock and cache files there. The test is the
 * other member, the other groups and the mounts. The id of a mount is also that of its connection. */
#ifndef RGKV_TESTS_NODE_SITE_H
#define RGKV_TESTS_NODE_SITE_H

#include "tests/unit/node_outside.h"

#include "kv/lock/listing.h"

enum { ALICE = 1, BOB, CAROL, MOUNTS_END };
#define SHARDS 4u
#define NO_REPLY RGKV_ERR_COUNT

struct test_mount {
    uint64_t seq[SHARDS], serial;
    enum rgkv_err err; /* Of the last request, or NO_REPLY. */
    struct kv_attr attr;
    struct buf data;           /* Of the last reply. */
    struct lock_status status; /* The last one in a reply to KV_LOCK, or in a notice. */
    enum kv_op op;             /* Of the last request. */
    unsigned notices;
    struct buf facts;             /* Of the last reply. */
    struct stream_renewal stream; /* Its next renewal of read leases. */
    struct read_recall recall;    /* The last one in a MSG_RECALL, without its name. */
    uint64_t newest_recall;       /* Its number. */
};

struct sent_bar {
    uint64_t id;
    uint32_t shard;
    struct lock_target target;
};

struct site {
    struct outside w;
    struct test_mount mounts[MOUNTS_END];
    bool holds_entries, holds_rounds; /* The other member does not acknowledge them. */
    struct sent_bar bars[64];         /* Not answered yet. */
    unsigned n_bars;
};

struct test_file {
    const char *key;
    uint64_t ino;
    uint32_t shard;
};

int site_setup(void **state); /* For cmocka. */
int site_teardown(void **state);
struct replica *site_replica(struct site *s);
void site_settle(struct site *s);                             /* The other member acknowledges what it does not hold. */
void site_wait(struct site *s, uint64_t us);                  /* Ticks the node at its deadlines. */
void site_reelect(struct site *s);                            /* The other member leads for one term. */
void site_take_view(struct site *s, struct ctrl_shard shard); /* The next view says this of all shards. */
void site_propose(struct site *s, struct kv_command c);       /* The node does not collect it yet. */
unsigned site_sessions(struct site *s);
uint64_t site_metric(struct site *s, enum ctrl_metric id);
void site_answer_bar(struct site *s, unsigned i, enum rgkv_err err); /* Removes it; the last one takes its place. */

void mount_submit(struct site *s, uint64_t client, struct kv_request q); /* The node does not collect it yet. */
enum rgkv_err mount_request(struct site *s, uint64_t client, struct kv_request q);
struct test_file mount_create(struct site *s, enum kv_op op, const char *key);
/* Asks for the flock of the file, and returns the status in the reply. */
const struct lock_status *mount_lock(struct site *s, uint64_t client, struct test_file f);
void mount_unlock(struct site *s, uint64_t client, struct test_file f); /* Gives up the claim. */
/* Renews the session of the mount's last status, with `n_reports` reports that equal `report`. */
void mount_send_renewal(struct site *s, uint64_t client, uint32_t n_locks, unsigned n_reports,
                        struct lock_report report);
enum session_verdict mount_renew(struct site *s, uint64_t client);
/* Scans the cluster, and returns the number of requests. The caller releases the scan. */
unsigned mount_list(struct site *s, uint64_t client, struct lock_list_request limits, uint64_t within,
                    struct lock_scan *ret_scan);

#endif
