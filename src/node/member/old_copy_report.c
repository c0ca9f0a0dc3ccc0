#include "node/member/old_copy_report.h"

#include "node/internal.h"

static bool is_reported(const struct replica *r)
{
    return r->desc.old && !r->desc.alone &&
           (r->desc.kept || (r->files != FILES_DISCARDED && r->state != REPLICA_DELETED));
}

static struct old_copy describe(const struct node *n, const struct replica *r)
{
    const struct copy_findings *f = inspector_findings(n, r, 0);
    return (struct old_copy){
        .gid = r->desc.gid,
        .incarnation = r->desc.incarnation,
        .member = r->desc.member,
        .history = r->desc.history.id,
        .stamp = inspector_stamp(n, r),
        .change_index = f ? f->change.index : 0,
        .change_term = f ? f->change.term : 0,
        .flags = (f ? OLD_COPY_INSPECTED : 0) | (f && !f->defect ? OLD_COPY_USABLE : 0) |
                 (replica_has_files(r) ? 0 : OLD_COPY_DELETING),
    };
}

static void remove_kept_copies(const struct node *n, struct arena *a, struct ctrl_report *report)
{
    const struct ctrl_report all = *report;
    uint32_t scopes[REPLICAS_MAX + 1] = {0}; /* The new scope of each old one. 0: the replica is left out. */
    struct ctrl_report_replica *replicas = arena_alloc(a, all.n_replicas * sizeof(*replicas));
    struct ctrl_report_metric *rows = arena_alloc(a, all.n_metrics * sizeof(*rows));
    report->replicas = replicas;
    report->metrics = rows;
    report->n_replicas = report->n_metrics = 0;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        if (n->replicas[i]->desc.kept)
            continue;
        replicas[report->n_replicas++] = all.replicas[i];
        scopes[i + 1] = report->n_replicas;
    }
    ARRAY_FOR_EACH(const struct ctrl_report_metric, row, all.metrics, all.n_metrics)
        if (!row->scope || scopes[row->scope])
            rows[report->n_metrics++] =
                (struct ctrl_report_metric){scopes[row->scope], row->id, row->label, row->value};
}

void old_copy_report(const struct node *n, struct arena *a, struct ctrl_report *report)
{
    struct old_copy *copies = arena_alloc(a, n->n_replicas * sizeof(*copies));
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (is_reported(n->replicas[i]))
            copies[report->n_old_copies++] = describe(n, n->replicas[i]);
    report->old_copies = copies;
    if (report->n_old_copies)
        remove_kept_copies(n, a, report);
}
