/* Converts POLL and VIEW to and from the encoding of the previous release.
 *
 * That encoding has no fields for some values, called *facts* here, such as a node's machine id. They are *disguised*
 * instead: a report sends them as additional rows of metrics, and a view as *false tombstones*, which name no node.
 *
 * Decoders accept both encodings at any time. A poll sets `fields`, and uses the new encoding, once its sender knows
 * that the cluster has FORMAT_FIELDS. A view uses the encoding of the poll that it answers, because mounts of the
 * previous release stay connected after the switch.
 *
 * Delete this file, and the branches that call it, when the floor reaches FORMAT_FIELDS. */
#ifndef RGKV_WIRE_DISGUISES_H
#define RGKV_WIRE_DISGUISES_H

#include "wire/body.h"
#include "wire/msg.h"

/* Writes the report's metrics and its facts as rows, and returns their number. Rows that do not fit are left out. */
unsigned report_disguise(const struct ctrl_report *r,
                         struct ctrl_report_metric ret_rows[static METRICS_PER_REPORT_MAX]);
/* Moves the facts from the metrics of a decoded report into its fields. `replicas` and `rows` are the report's own
 * arrays of replicas and metrics, which this function changes. */
void report_reveal(struct body_in *in, struct ctrl_report *r, struct ctrl_report_replica *replicas,
                   struct ctrl_report_metric *rows);

/* Returns the number of false tombstones, which precede the real ones. At most VIEW_TOMBSTONES_MAX + 1. */
unsigned view_count_disguises(const struct ctrl_view *v);
/* Writes the facts of the view as false tombstones into `table`. */
void view_disguise(struct body_out *o, unsigned table, const struct ctrl_view *v);
/* Moves the facts from the first tombstones of a decoded view into its fields. */
void view_reveal(struct body_in *in, struct ctrl_view *v);

#endif
