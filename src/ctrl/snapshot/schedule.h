/* Schedules of snapshots: their text, when one is due, and which ones are kept.
 *
 * A rule divides time since 1970 into periods, and keeps the first scheduled snapshot of each of the newest `keep`
 * periods that have one. One snapshot may serve several rules. Retention counts snapshots and ignores their age, so
 * an outage drops nothing. From format RESTORES on, the periods that a jump of the clock adds do not count. */
#ifndef RGKV_CTRL_SNAPSHOT_SCHEDULE_H
#define RGKV_CTRL_SNAPSHOT_SCHEDULE_H

#include "ctrl/snapshot/snapshot.h"

/* Parses "every 1h keep 24, every 1d keep 30", or "off". INVALID or RANGE, with a sentence in `why`. */
MUST_USE enum rgkv_err fs_schedule_parse(struct bytes text, struct fs_schedule *ret_s, struct buf *why);
MUST_USE enum rgkv_err fs_schedule_check(const struct fs_schedule *s, struct buf *why); /* The same errors. */
void fs_schedule_print(const struct fs_schedule *s, struct buf *out); /* One line, which fs_schedule_parse() takes. */

/* The time at which the next scheduled snapshot is due. It may have passed. UINT64_MAX: there is no schedule. */
uint64_t fs_schedule_due_s(const struct fs_snapshots *all, uint64_t now_s);
/* Fills in one flag for each complete snapshot. Snapshots that were taken by hand are always kept. */
void fs_schedule_retain(const struct fs_snapshots *all, uint32_t format, bool ret_kept[static FS_SNAPSHOT_COUNT_MAX]);
/* "@GMT-2027.01.31-14.00.00", the default of Samba's shadow_copy2. */
void fs_schedule_name(uint64_t time_s, char ret_name[static FS_SNAPSHOT_NAME_BYTES_MAX + 1]);

/* Appends a number with s, m, h, d or w, which all releases can parse. */
void fs_period_print(uint32_t period_s, struct buf *out);

#endif
