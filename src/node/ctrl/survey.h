/* The *survey* finds closed ports between nodes that do not probe each other all the time (reach.h, P142).
 *
 * In each round the controller's leader assigns to each running node one other running node, so N nodes have tried all
 * pairs in both directions after N - 1 rounds. A node probes an assigned peer until the peer replies, or the assignment
 * expires. The leader renews the assignment as long as the node reports a running peer as unreached. */
#ifndef RGKV_NODE_SURVEY_H
#define RGKV_NODE_SURVEY_H

#include "node/ctrl/reach.h"

#define SURVEY_PEERS_MAX 16u /* Further assignments are dropped. */
#define SURVEY_ASSIGNMENT_ROUNDS (2 * REACH_MISSES_REPORTED)

struct survey_assignment {
    struct reach_peer peer;
    unsigned rounds_left; /* 0: the slot is free. */
};

struct survey {
    struct survey_assignment assignments[SURVEY_PEERS_MAX];
    uint64_t rounds; /* The leader chooses the pairs by this count. */
    uint64_t next_us;
};

void survey_tick(struct node *n);
uint64_t survey_deadline_us(const struct node *n);
void survey_receive(struct node *n, const struct msg_survey *m);
void survey_replied(struct node *n, uint64_t node);

#endif
