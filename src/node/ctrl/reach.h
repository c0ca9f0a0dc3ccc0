/* Which peers this node can connect to. Followers send each other nothing, so a closed port between them would show
 * only at the next election. The node therefore probes the members of its groups. A spare probes all members, and the
 * controller's leader probes the spares. The report names the peers that do not reply (ctrl/status/judge_ports.c).
 * While no controller leads, the log names them. survey.h covers all other pairs of nodes. */
#ifndef RGKV_NODE_REACH_H
#define RGKV_NODE_REACH_H

#include "node/node.h"

#define REACH_ROUND_US 2000000u
#define REACH_PEERS_MAX 32u      /* Further peers are left to the survey. */
#define REACH_MISSES_REPORTED 5u /* A count and not a time: this process may stand still. */

struct reach_peer {
    uint64_t node; /* 0: only the address is known. */
    char addr[ADDR_BYTES_MAX];
    unsigned misses; /* Probes since the last reply. */
    bool replied;    /* It has replied at some time. */
};

struct reach {
    struct reach_peer peers[REACH_PEERS_MAX];
    unsigned n;
    uint64_t next_us;
    uint64_t logged_hash; /* Hash of the last line in the log, or 0. */
};

void reach_tick(struct node *n);
uint64_t reach_deadline_us(const struct node *n);
void reach_replied(struct node *n, const struct msg_found_state *reply);
bool reach_has_peer(const struct reach *r, uint64_t node);
void reach_probe(struct node *n, struct reach_peer *p); /* Sends a probe, and counts a miss. */

#endif
