#include "node/health/mend_wait.h"

#define FAILED_ATTEMPTS_MAX 5u

/* Only a member that runs with its table sends these two messages. */
void mend_wait_note_message(struct mend_wait *w, enum raft_message_kind kind)
{
    w->other_runs |= kind == RAFT_PRE_VOTE || kind == RAFT_HEARTBEAT;
}

/* A running member may have deleted the row, by an entry that the halted member never reaches. While no other member
 * runs, a new copy is impossible, and a silent member with the good row may just be rebooting. So an attempt counts
 * as failed only if another member runs, or all have answered. */
void mend_wait_note_attempt(struct mend_wait *w, bool all_answered)
{
    w->failed_attempts += all_answered || w->other_runs;
    w->other_runs = false;
}

static bool all_rows_were_tried(const struct mend_wait *w, const struct mender *m)
{
    return w->is_active && !m->rows.n_in[BAD_ROW_NEW];
}

/* Opening the table again would discard a mend that is not flushed. */
bool mend_wait_has_ended(const struct mend_wait *w, const struct mender *m)
{
    return all_rows_were_tried(w, m) && m->resolved != w->resolved && !m->must_flush;
}

bool mend_wait_has_failed(const struct mend_wait *w, const struct mender *m)
{
    return all_rows_were_tried(w, m) && m->resolved == w->resolved && w->failed_attempts >= FAILED_ATTEMPTS_MAX;
}
