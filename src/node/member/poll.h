/* The node's long poll of the controller. The request carries a report, and the reply a view (P30). */
#ifndef RGKV_NODE_POLL_H
#define RGKV_NODE_POLL_H

#include "node/node.h"

/* What the log says about the missing controller. */
enum poll_complaint { COMPLAINT_NONE, COMPLAINT_SILENCE, COMPLAINT_OLD_FORMAT };

struct poll {
    uint64_t id; /* Request in flight. 0: none, and the next one is due at next_us. */
    uint64_t sent_us, deadline_us, next_us;
    uint64_t first_sent_us;    /* Time of the first request to this controller since its last reply. */
    uint64_t report_next_us;   /* Earliest time for the next report of a change. */
    unsigned member;           /* Position in the list of controllers. */
    char addr[ADDR_BYTES_MAX]; /* Hint at the leader. It overrides `member` unless it is "". */
    bool held;                 /* The controller has acknowledged the request. */
    unsigned silences;         /* Retransmissions of the request. */
    uint64_t round_trip_us;    /* Average time until that acknowledgement. */
    uint64_t replied_us;       /* Time of the last reply from the controller's leader. */
    uint64_t presence_next_us; /* Earliest time for the next MSG_PRESENCE, unless the view changes. */
    uint64_t presence_version; /* Of the view at the last one. */
    enum poll_complaint complaint;
};

void poll_start(struct node *n);
void poll_tick(struct node *n);
/* True if `m` is a valid reply that ends the poll. The caller applies its view, then calls poll_again(). */
bool poll_take_reply(struct node *n, const struct msg *m);
void poll_again(struct node *n);
void poll_peer_ended(struct node *n, const char *addr);
const char *poll_controller(const struct node *n);       /* The address that this node polls. */
bool poll_lists(const struct node *n, const char *addr); /* True if the manifest names this controller. */
uint64_t poll_deadline_us(const struct node *n);

#endif
