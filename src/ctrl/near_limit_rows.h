/* A directory near its limit, as rows of a node's report. Controllers of older releases ignore such rows.
 *
 *     CTRL_METRIC_NEAR_LIMIT        label: the used bytes, and in bit 63 whether it is full; value: the limit
 *     CTRL_METRIC_NEAR_LIMIT_NAME   label and value: the next 16 bytes of the name, little-endian, padded with zeros
 *     CTRL_METRIC_ROLLBACK          begins an unfinished rollback instead. Its name is VOLUME/SNAPSHOT
 *     CTRL_METRIC_LARGEST_DIRECTORY begins the largest directory of a shard. Label: the shard; value: the used bytes
 *     CTRL_METRIC_SILENT_OWNER      begins a volume whose owner is silent
 *
 * The name rows directly follow the first row. All rows have the scope of the group's replica. */
#ifndef RGKV_CTRL_NEAR_LIMIT_ROWS_H
#define RGKV_CTRL_NEAR_LIMIT_ROWS_H

#include "base/near_limit.h"
#include "ctrl/metric.h"

/* The numbers of the rows that carry facts, and are not printed. */
#define CTRL_METRIC_NEAR_LIMIT ((enum ctrl_metric)45)
#define CTRL_METRIC_NEAR_LIMIT_NAME ((enum ctrl_metric)46)
#define CTRL_METRIC_ROLLBACK ((enum ctrl_metric)49)
#define CTRL_METRIC_DISK_FLAGS ((enum ctrl_metric)50)
#define CTRL_METRIC_DISK_WAIT_READS ((enum ctrl_metric)51)
#define CTRL_METRIC_DISK_WRITE_MIN ((enum ctrl_metric)52)
#define CTRL_METRIC_DISK_WRITE_MAX ((enum ctrl_metric)53)
#define CTRL_METRIC_MACHINE_ID ((enum ctrl_metric)55)
#define CTRL_METRIC_RETURNING_STAMP ((enum ctrl_metric)57)
#define CTRL_METRIC_LARGEST_DIRECTORY ((enum ctrl_metric)59)
#define CTRL_METRIC_SILENT_OWNER ((enum ctrl_metric)60)
#define CTRL_METRIC_AWAITS_SPACE ((enum ctrl_metric)61)
#define CTRL_METRIC_MENDED_BOOT ((enum ctrl_metric)65)
#define CTRL_METRIC_COPIES_ON_WRITE ((enum ctrl_metric)69)
#define CTRL_METRIC_OLD_COPY ((enum ctrl_metric)70)
#define CTRL_METRIC_FORK_PARENT ((enum ctrl_metric)71)
#define CTRL_METRIC_FORK_INDEX ((enum ctrl_metric)72)
#define CTRL_METRIC_FORK_TERM ((enum ctrl_metric)73)
#define CTRL_METRIC_DROPPED_EPOCH ((enum ctrl_metric)75)

/* Returns the number of rows. 0: more than `room` rows would be needed. */
unsigned near_limit_to_rows(const struct near_limit *d, uint32_t scope, struct ctrl_report_metric *ret_rows,
                            unsigned room);
/* Reads the directory that begins at the first of the `n` rows. False: none begins there. */
bool near_limit_from_rows(const struct ctrl_report_metric *rows, unsigned n, struct near_limit *ret_d);

/* The same for an unfinished rollback. */
unsigned rollback_to_rows(const struct unfinished_rollback *u, uint32_t scope, struct ctrl_report_metric *ret_rows,
                          unsigned room);
bool rollback_from_rows(const struct ctrl_report_metric *rows, unsigned n, struct unfinished_rollback *ret_u);

/* The same for the largest directory of a shard. */
unsigned largest_directory_to_rows(const struct largest_directory *d, uint32_t scope,
                                   struct ctrl_report_metric *ret_rows, unsigned room);
bool largest_directory_from_rows(const struct ctrl_report_metric *rows, unsigned n, struct largest_directory *ret_d);

/* The same for the name of a volume whose owner is silent. */
unsigned silent_owner_to_rows(struct bytes volume, uint32_t scope, struct ctrl_report_metric *ret_rows, unsigned room);
bool silent_owner_from_rows(const struct ctrl_report_metric *rows, unsigned n,
                            char ret_volume[static KEY_COMPONENT_BYTES_MAX + 1]);

#endif
