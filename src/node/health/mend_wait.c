#include "node/health/mend_wait.h"

#define FAILED_ATTEMPTS_MAX 5u

/* Only a member that runs with its table sends these two messages. */
void mend_wait_note_message(struct mend_wait *w, enum raft_message_kind kind)
{
    w->other_runs |= kind == RAFT_PRE_VOTE || kind == RAFT_HEARTBEAT;
}

/* Counts a repair attempt as failed if all members have replied, or if another member is running. A running member can
 * replace the whole table, and may have deleted the row by an entry that the halted member never applies. Otherwise the
 * wait continues: nobody can replace the table, and an unreachable member with the intact row may only be rebooting. */
void mend_wait_note_attempt(struct mend_wait *w, bool all_answered)
{
    w->failed_attempts += all_answered || w->other_runs;
    w->other_runs = false;
}

static bool all_rows_were_tried(const struct mend_wait *w, const struct mender *m)
{
    return w->is_active && !m->rows.n_in[BAD_ROW_NEW];
}

/* The wait ends only after the flush, because reopening the table would discard an unflushed repair. */
bool mend_wait_has_ended(const struct mend_wait *w, const struct mender *m)
{
    return all_rows_were_tried(w, m) && m->resolved != w->resolved && !m->must_flush;
}

bool mend_wait_has_failed(const struct mend_wait *w, const struct mender *m)
{
    return all_rows_were_tried(w, m) && m->resolved == w->resolved && w->failed_attempts >= FAILED_ATTEMPTS_MAX;
}
