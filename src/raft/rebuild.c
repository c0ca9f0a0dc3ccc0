/* A marked member, whose table is being replaced in place (P65).
 *
 * It takes no entries, because it could not lead with them: if it had the only copy of a committed entry, nobody could
 * be elected. So a leader may be unable to commit anything until this member has a table again, and a restarted leader
 * may not know that the mark's entry is committed. The member reports that. */
#include "base/mutant.h"
#include "raft/internal.h"

bool raft_mark_refuses(struct raft *r, const struct raft_message *m)
{
    if (!r->mark_index || (m->kind == RAFT_SNAPSHOT && m->log_index >= r->mark_index))
        return false;
    struct raft_message reply = raft_message_new(r, RAFT_SNAPSHOT_WANTED, m->from);
    reply.log_index = r->mark_index;
    reply.log_term = r->mark_term;
    raft_send(r, &reply);
    return true;
}

void raft_mark_learn(struct raft *r, struct raft_peer *p, const struct raft_message *m)
{
    p->mark_index = MAX(p->mark_index, m->log_index);
    if (raft_term_at(r, m->log_index) == m->log_term && !MUTANT(mark_uncommitted))
        raft_commit_to(r, m->log_index);
}
