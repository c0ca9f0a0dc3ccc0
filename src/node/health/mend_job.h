/* The disk work of a mender (mender.h). The outside runs a job on any thread (NODE_MEND), and the node touches the job
 * only before and after. */
#ifndef RGKV_NODE_MEND_JOB_H
#define RGKV_NODE_MEND_JOB_H

#include "rows/bad_rows.h"

#define MEND_ROWS_MAX 4u /* In one job or message. */

enum mend_work {
    MEND_EXAMINE, /* Sets each row's condition and fingerprint. */
    MEND_STORE,   /* Mends each row that has a value, and sets its condition. */
    MEND_FLUSH,
    MEND_SUPPLY, /* Reads the values for another member. A row that cannot be read gets none. */
};

struct mend_row {
    struct buf key, value;
    bool reads;    /* MEND_EXAMINE: as in struct bad_row_ops. */
    bool gives_up; /* MEND_STORE: without a value, the row is given up. */
    enum row_condition condition;
    uint8_t fingerprint[ROW_FINGERPRINT_BYTES];
};

struct mend_job {
    enum mend_work work;
    uint64_t number; /* Of its effect. 0: the job does not run. */
    unsigned n;
    struct mend_row rows[MEND_ROWS_MAX];
};

struct mend_row *mend_job_add(struct mend_job *j, struct bytes key); /* The job must have room. The row is bad. */
void mend_job_release(struct mend_job *j);                           /* Leaves the job empty. */
/* Stops at the table's first error. `t` is NULL if the replica's files are closed, which gives PENDING. */
MUST_USE enum rgkv_err mend_job_run(struct mend_job *j, struct table *t);

#endif
