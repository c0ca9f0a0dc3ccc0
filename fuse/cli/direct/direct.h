/* Reads the state of the cluster without a mount, as a client that lives for one request. */
#ifndef RGKV_FUSE_DIRECT_DIRECT_H
#define RGKV_FUSE_DIRECT_DIRECT_H

#include "fuse/host/target.h"

enum direct_form {
    DIRECT_OVERVIEW, /* The text of `status`. */
    DIRECT_DETAILS,  /* The text of `status --verbose`. */
    DIRECT_STATE,    /* STATUS_JSON_STATE */
    DIRECT_ALL,      /* STATUS_JSON_ALL_MOVES */
};

enum direct_outcome {
    DIRECT_JUDGED,    /* The state is that of the controller's leader. */
    DIRECT_NO_LEADER, /* No leader answers, so the state rests on a roll call of the machines. */
    DIRECT_FAILED,    /* The key is missing or refused, or the cluster is too old. The output is a sentence. */
};

/* Appends the state, within about 4 s. The target must have an address. A credential for one directory gets only the
 * state and the problems. */
enum direct_outcome direct_read(const struct target *t, enum direct_form form, struct buf *out);

#endif
