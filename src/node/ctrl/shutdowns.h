/* What a node knows about machines that shut down (wire/shutdown.h). The node only reports, and decides nothing. */
#ifndef RGKV_NODE_SHUTDOWNS_H
#define RGKV_NODE_SHUTDOWNS_H

#include "base/json.h"
#include "node/node.h"

#define SHUTDOWN_NOTICES_MAX 64u  /* A further notice replaces the oldest. */
#define SHUTDOWN_RENEWALS_MAX 64u /* The same for renewals. One live owner is enough to delay a node's stop. */

struct shutdown_notice {
    uint64_t conn, until_us;
};

struct shutdown_renewal {
    uint64_t client, arrived_us;
};

struct shutdowns {          /* {0} is empty. */
    uint64_t held_until_us; /* `request_id` and `leaving` are valid until this time. */
    uint64_t request_id;    /* Of the newest request of this machine's hold. */
    bool leaving;
    struct shutdown_notice notices[SHUTDOWN_NOTICES_MAX];
    struct shutdown_renewal renewals[SHUTDOWN_RENEWALS_MAX]; /* The last renewal of each volume owner. */
};

/* Takes the id and the number of a CTRL_READ_NODES. False: wire/shutdown.h does not define the number. */
bool shutdowns_receive(struct node *n, uint64_t conn, uint64_t request_id, uint64_t number);
void shutdowns_note_renewal(struct node *n, uint64_t client); /* Any volume request counts, even a refused one. */
void shutdowns_add_to_account(const struct node *n, json_t *account);

#endif
