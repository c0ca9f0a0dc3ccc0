/* The controller's record of mended rows (P131). Mending needs no order, so the record only keeps the
 * event visible, and counts it against the disk like a damage (damages.h).
 *
 * All rows that a node mends during one run of verification are one *incident*. Between runs an incident lasts a day.
 * Until a run has been completed, a run that starts within that day finds the rest of the same incident. */
#ifndef RGKV_CTRL_REPAIR_MENDS_H
#define RGKV_CTRL_REPAIR_MENDS_H

#include "ctrl/verify/record.h"

#define ROW_MENDS 'E' /* The key of the record's row. */

struct mend_incident {
    uint64_t node;
    uint64_t wall_s; /* Its start, in seconds since 1970. */
    uint64_t run;    /* The newest run of verification when the incident last grew. */
    uint64_t rows;
    struct mend_count counted; /* The node's count when the incident last grew. */
    bool spare_called;         /* As in struct copy_damage. */
};

struct mends { /* The oldest incident first. {0} is empty. */
    struct mend_incident *all;
    unsigned n;
};

const struct mends *ctrl_mends(const struct ctrl *c); /* The pointer lives as long as `c`. */
void mends_encode(const struct mends *m, struct buf *out);
void mends_decode(struct reader *in, struct mends *m); /* `m` is empty. Errors clear in->ok. */

/* In these three `m` may be NULL. */
struct mend_incident *mends_newest(const struct mends *m, uint64_t node);                 /* Or NULL. */
uint64_t mends_unrecorded(const struct mends *m, uint64_t node, struct mend_count count); /* Rows. */
unsigned mends_incidents(const struct mends *m, uint64_t node, uint64_t wall_s);          /* In DAMAGES_PERIOD_S. */
/* Records the unrecorded rows, or returns false if there are none. Pointers to incidents become invalid. */
bool mends_note(struct mends *m, const struct verify_record *runs, uint64_t node, struct mend_count count,
                uint64_t wall_s);
uint64_t mend_age_s(const struct mend_incident *i, uint64_t wall_s); /* The absolute difference of the times. */

#endif
