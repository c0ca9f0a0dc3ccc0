/* Decides whether input/output errors are damage (P122). After such an error the node repeats NODE_RECHECK, which
 * tests the disk and reads the files that have failed. A block that stays unreadable while the disk passes each test is
 * damage. That verdict ends if the block becomes readable again. */
#ifndef RGKV_NODE_RECHECK_H
#define RGKV_NODE_RECHECK_H

#include "node/node.h"

struct recheck {
    uint64_t due_us; /* Time of the next recheck. 0: none is needed. */
    bool is_running;
    unsigned unreadable; /* Rechecks in a row that have found an unreadable block on a working disk. */
    bool found_damage;
};

void recheck_request(const struct node *n, struct replica *r);
void recheck_tick(struct node *n, struct replica *r);
void recheck_ended(struct node *n, struct replica *r, const struct node_input *i);

#endif
