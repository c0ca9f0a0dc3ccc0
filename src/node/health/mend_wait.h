/* A replica that a bad row has halted waits for its mender (P131). This file decides when that wait ends. */
#ifndef RGKV_NODE_MEND_WAIT_H
#define RGKV_NODE_MEND_WAIT_H

#include "node/health/mender.h"

struct mend_wait {
    bool is_active;    /* The replica has halted, and the cause is a bad row. */
    uint64_t resolved; /* The mender's count at the halt. */
    unsigned failed_attempts;
    bool other_runs; /* A running member was heard since the last attempt. */
};

void mend_wait_note_message(struct mend_wait *w, enum raft_message_kind kind);
void mend_wait_note_attempt(struct mend_wait *w, bool all_answered);          /* At the end of each attempt. */
bool mend_wait_has_ended(const struct mend_wait *w, const struct mender *m);  /* The entry is worth another try. */
bool mend_wait_has_failed(const struct mend_wait *w, const struct mender *m); /* The member needs a new copy. */

#endif
