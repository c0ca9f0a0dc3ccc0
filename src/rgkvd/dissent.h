/* Decides which machine has the wrong cluster secret, for a node that belongs to no cluster yet. The secret that a
 * majority of the controllers have is the right one. Pure. */
#ifndef RGKV_RGKVD_DISSENT_H
#define RGKV_RGKVD_DISSENT_H

#include "base/bytes.h"

#define DISSENT_WAIT_US 2000000u /* The other controllers have so long to answer before an undecided case is logged. */

enum dissent_verdict {
    DISSENT_WAIT,      /* It is too early to say. */
    DISSENT_UNDECIDED, /* Neither secret has a majority among the controllers that run. */
    DISSENT_PEER,      /* A majority share this node's secret. */
    DISSENT_SELF,      /* A majority have another secret. */
};

enum dissent_vote { VOTE_NONE, VOTE_SAME, VOTE_OTHER };

struct dissent {
    const char (*controllers)[ADDR_BYTES_MAX]; /* Borrowed. */
    unsigned n;
    enum dissent_vote votes[MEMBERS_MAX];
    uint64_t since_us; /* The time of the first mismatch; 0: there was none. */
};

/* `self` is this node's address. A node calls this again when it has adopted another secret. */
void dissent_init(struct dissent *d, const char controllers[][ADDR_BYTES_MAX], unsigned n, const char *self);
void dissent_agreed(struct dissent *d, const char *addr);
enum dissent_verdict dissent_differed(struct dissent *d, const char *addr, uint64_t now_us);
/* Returns true once the other nodes have had the time to notice the mismatch, and to log it. */
bool dissent_has_lasted(const struct dissent *d, uint64_t now_us);

#endif
