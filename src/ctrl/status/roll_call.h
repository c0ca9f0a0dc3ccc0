/* A roll call finds the state while no leader of the controller answers: it asks each node for its own account. The
 * accounts name further machines, so one known address is enough. Pure; net/roll_caller.h sends the requests.
 *
 * An account is JSON, and keys are only ever added:
 *     {"shards": their number in the cluster, or 0, "serves": [the shards that the node serves as a leader],
 *      "full": true if it refuses writes to some of them, "replicas": [the gids of its working replicas],
 *      "intact": [the gids of those whose table is in use], "commits": [the gids that it leads, if a majority stores],
 *      "format": the newest data format that the node knows,
 *      "follows": true if it is a controller and knows their leader,
 *      "writes_wait": true, only if it serves a shard whose group has no majority that stores,
 *      "sick": an ailment_phrase(), only if its disk keeps a replica from storing,
 *      "stutterer": the address of a controller whose messages keep pausing, only if a majority needs that one,
 *      "hosts": {address: host name}, only from a controller,
 *      "groups": [{"gid", "rank", "voters": [address], "others": [address]}]} */
#ifndef RGKV_CTRL_STATUS_ROLL_CALL_H
#define RGKV_CTRL_STATUS_ROLL_CALL_H

#include "base/json.h"
#include "ctrl/status/status.h"

#define ROLL_CALL_MACHINES_MAX 128u /* Further machines are neither asked nor listed. */
#define ROLL_CALL_FRESH_US 2500000u /* A machine without a reply for so long is silent. */

/* The source of a list of members. The list with the highest rank counts. */
enum {
    ROLL_CALL_RANK_OPTIONS,
    ROLL_CALL_RANK_MANIFEST,
    ROLL_CALL_RANK_VIEW,
    ROLL_CALL_RANK_RAFT, /* The index of the configuration is added. */
};

struct roll_call_group {
    uint64_t gid, rank;
    unsigned n;
    char addrs[MEMBERS_MAX][ADDR_BYTES_MAX];
    bool votes[MEMBERS_MAX];
};

struct roll_call_machine {
    char addr[ADDR_BYTES_MAX];
    uint64_t fresh_until_us;  /* 0: it has never replied. */
    json_t *account;          /* NULL: the node has sent none that can be read. */
    uint64_t proven_until_us; /* It has ended a handshake, and not replied since. */
};

struct roll_call {
    struct roll_call_group *groups; /* The controller comes first. */
    unsigned n_groups;
    struct roll_call_machine *machines; /* All addresses to ask. Some may belong to no group. */
    unsigned n_machines;
};

void roll_call_init(struct roll_call *s, uint64_t rank, const char (*controllers)[ADDR_BYTES_MAX],
                    unsigned n_controllers);
void roll_call_release(struct roll_call *s);
void roll_call_group_add(struct roll_call_group *g, const char *addr,
                         bool votes); /* It ignores NULL, "" and an overflow. */
void roll_call_add_group(struct roll_call *s, const struct roll_call_group *g);
void roll_call_add_view_group(struct roll_call *s, const struct ctrl_group *from);
void roll_call_add_view(struct roll_call *s, const struct ctrl_view *v);
/* Records a reply. `account` may be any text. */
void roll_call_add_reply(struct roll_call *s, const char *addr, struct bytes account, uint64_t now_us);
/* Without a majority a node cannot check a credential, and sends no reply. Its handshake shows that it runs. */
void roll_call_add_handshake(struct roll_call *s, const char *addr, uint64_t valid_until_us);
json_t *roll_call_groups_json(const struct roll_call *s); /* The value of "groups". */

/* ---- conclusions (roll_call_judge.c) ---- */

bool roll_call_has_replies(const struct roll_call *s);
bool roll_call_finds_all_served(const struct roll_call *s, uint64_t now_us);
/* Appends "answering: A; silent: B C; start rgkvd on 1 of B C". */
void roll_call_print(const struct roll_call *s, uint64_t now_us, struct buf *out);

/* What a client knows while no leader of the controller answers it. */
struct unreached {
    const struct ctrl_view *view;  /* Its last view, or NULL. */
    const char *leader, *refusing; /* As for problems_explain_no_controller(). */
    const struct roll_call *roll_call;
    bool is_complete; /* The machines have had the time to reply. */
    bool serves;      /* All shards are served, so the state is degraded and not down. */
    uint64_t now_us;
};
void status_init_roll_call(struct status *s, const struct unreached *u); /* It borrows only the view. */

#endif
