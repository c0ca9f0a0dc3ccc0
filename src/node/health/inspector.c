#include "node/internal.h"

static struct raft_status status_of(const struct replica *r)
{
    struct raft_status s = {0};
    if (replica_votes(r) && !r->desc.old)
        raft_status(r->raft, &s);
    return s;
}

/* The stamp covers the commit index and the last term, but not the last index. A leader whose quorum cannot store keeps
 * logging requests, and sends them to its followers. Those entries are not acknowledged, so they must not change
 * the stamp. A new configuration does change it, because a new member may get a copy that nobody has inspected. */
uint64_t inspector_stamp(const struct node *n, const struct replica *r)
{
    const struct raft_status s = status_of(r);
    const uint64_t config_index = s.id ? raft_config_index(r->raft) : 0;
    const uint64_t state[] = {n->options.boot,    r->order.ticket,        r->desc.alone,
                              r->desc.history.id, r->halt.mend.is_active, s.commit,
                              s.last_term,        config_index,           r->inspector.late_writes};
    return hash64(bytes_of(state, sizeof(state)));
}

/* A result that has checked no rows of the table (`check_bytes` is 0) is returned only if `since_us` is 0, as in the
 * node's own calls. `rgkvfs recover` therefore never sees such a result. */
const struct copy_findings *inspector_findings(const struct node *n, const struct replica *r, uint64_t since_us)
{
    const struct inspector *i = &r->inspector;
    bool is_valid = i->job && !i->is_running && i->begun_us >= since_us && i->stamp == inspector_stamp(n, r) &&
                    (i->job->check_bytes || !since_us);
    return is_valid ? &i->job->found : NULL;
}

void inspector_request(struct node *n, struct replica *r, uint64_t since_us, uint64_t check_bytes)
{
    struct inspector *i = &r->inspector;
    if (i->is_running || inspector_findings(n, r, since_us) || r->state == REPLICA_NEW || !replica_has_files(r))
        return;
    mem_free(i->job);
    *i = (struct inspector){mem_alloc(sizeof(*i->job)), true,          n->now_us, inspector_stamp(n, r),
                            status_of(r).persisted,     i->late_writes};
    *i->job = (struct inspection){r->desc, n->manifest.cluster, check_bytes};
    out_effect(&n->out, &(struct node_effect){.kind = NODE_INSPECT, .replica = r->id, .inspection = i->job});
}

/* Ends the inspection. The table also counts as damaged if the node already knows of damage in a part that was not
 * checked. If the inspection found a defect or a damaged log while the log was being written, the whole result is
 * discarded, because a file that is being written can look damaged. */
void inspector_job_done(struct node *n, struct replica *r)
{
    struct inspector *i = &r->inspector;
    struct copy_findings *f = &i->job->found;
    i->is_running = false;
    f->table_is_damaged |=
        r->mender.has_overflowed || (i->job->check_err == RGKV_PENDING && r->faults.damaged && !f->log_is_damaged);
    if ((f->defect || f->log_is_damaged) && status_of(r).persisted != i->persisted)
        i->stamp = 0;
    node_report_soon(n);
}
