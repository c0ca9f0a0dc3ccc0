/* Snapshots of the file system in the judgement and its outputs. */
#ifndef RGKV_CTRL_STATUS_SNAPSHOTS_H
#define RGKV_CTRL_STATUS_SNAPSHOTS_H

#include "base/json.h"
#include "ctrl/status/status.h"

/* Adds its own problems, and advice to those of full disks. So it comes after judge_disks(). */
void judge_snapshots(struct status *s);
void snapshots_print_line(const struct status *s, struct buf *out); /* Nothing without snapshots and schedule. */
void snapshots_print_metrics(const struct status *s, struct buf *out);
json_t *snapshots_json(const struct status *s); /* null without a plan. */

#endif
