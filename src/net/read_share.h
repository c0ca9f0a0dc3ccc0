/* Limits the time for which one turn of the loop reads from clients. Pure.
 *
 * A CPU-starved node needs seconds to read from a hundred clients, and a handshake takes several turns. So the clients
 * are read in rounds. A round is one turn, unless the time runs out. The round then continues in the next turns, with
 * the clients that have not been read yet. */
#ifndef RGKV_NET_READ_SHARE_H
#define RGKV_NET_READ_SHARE_H

#include "base/base.h"

#define READ_SHARE_US 100000u

struct read_share {    /* {0} is the beginning. */
    uint64_t rounds;   /* The number of rounds that have ended. */
    uint64_t since_us; /* Time of the first read in this turn. 0: there was none. */
    bool ran_out;      /* The time of this turn has run out. */
    bool resumed;      /* This turn continues a round. */
};

/* False: the client must wait for a later turn. `last_round` is that client's own counter, which begins at 0. */
bool read_share_allows(struct read_share *s, uint64_t *last_round, uint64_t now_us);
void read_share_end_turn(struct read_share *s); /* Further calls before the next read do nothing. */

#endif
