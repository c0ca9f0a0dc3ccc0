/* A member whose disk has lost entries that the member may have acknowledged (P118).
 *
 * A leader may have committed those entries with this member's help. So the member votes as if it still had them, and
 * does not campaign, until its log is at least as up to date again. It takes entries like any follower.
 *
 * Votes may be lost with the entries, so the member also skips all terms in which it may have voted. The higher term
 * deposes the leader, which would never send acknowledged entries again. */
#include "base/mutant.h"
#include "raft/internal.h"

static struct raft_entry_id last_entry(const struct raft *r)
{
    return (struct raft_entry_id){raft_log_last(&r->log), raft_log_last_term(&r->log)};
}

bool raft_lacks_entries(const struct raft *r) { return raft_entry_is_before(last_entry(r), r->lost); }

struct raft_entry_id raft_last_promised(const struct raft *r)
{
    return MUTANT(loser_votes_freely) ? last_entry(r) : raft_later_entry(last_entry(r), r->lost);
}

/* A heartbeat names an entry that this member has acknowledged. The entry's term is 0 if it has left the leader's
 * memory; the leader's own term is then an upper bound. */
bool raft_loss_is_shown(struct raft *r, const struct raft_message *heartbeat)
{
    if (heartbeat->log_index <= raft_log_last(&r->log) || MUTANT(loss_unnoticed))
        return false;
    if (MUTANT(heartbeat_unverified)) /* That bug's heartbeats name entries that nobody has acknowledged. */
        return false;
    struct raft_entry_id named = {heartbeat->log_index, heartbeat->log_term ? heartbeat->log_term : heartbeat->term};
    r->lost = raft_later_entry(r->lost, named);
    return true;
}

/* Forget the loss once the log has caught up. Otherwise a leader that later truncates the log would make
 * raft_lacks_entries() true again. */
void raft_loss_collect(struct raft *r, struct raft_ready *ready)
{
    if (!raft_lacks_entries(r))
        r->lost = (struct raft_entry_id){0};
    ready->lost = r->lost;
}
