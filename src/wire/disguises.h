/* The shapes of POLL and VIEW that the previous release knows, in which facts travel as metrics and as tombstones.
 *
 * Decoders accept both shapes at any time. A poll has `fields` once its sender knows that the cluster has
 * FORMAT_FIELDS, and a view has the shape of the poll that it answers, because older mounts stay connected.
 *
 * Delete this file, and the branches that call it, when the floor reaches FORMAT_FIELDS. */
#ifndef RGKV_WIRE_DISGUISES_H
#define RGKV_WIRE_DISGUISES_H

#include "wire/body.h"
#include "wire/msg.h"

/* Writes the report's metrics and its facts as rows, and returns their number. Rows that do not fit are left out. */
unsigned report_disguise(const struct ctrl_report *r,
                         struct ctrl_report_metric ret_rows[static METRICS_PER_REPORT_MAX]);
/* Moves the facts from the metrics of a decoded report into its fields. `replicas` and `rows` are its arrays. */
void report_reveal(struct body_in *in, struct ctrl_report *r, struct ctrl_report_replica *replicas,
                   struct ctrl_report_metric *rows);

/* Returns the number of false tombstones, which precede the real ones. At most VIEW_TOMBSTONES_MAX + 1. */
unsigned view_count_disguises(const struct ctrl_view *v);
void view_disguise(struct body_out *o, unsigned table, const struct ctrl_view *v);
/* Moves the facts from the first tombstones of a decoded view into its fields. */
void view_reveal(struct body_in *in, struct ctrl_view *v);

#endif
