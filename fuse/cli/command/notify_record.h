/* The fingerprint of the last report of `rgkvfs notify`, as 16 hex digits in the file `sent` of the state directory.
 *
 * That file is overwritten in place, which most full disks allow. While it cannot be created or written, a *spare* file
 * in /run has the fingerprint. A missing or damaged record costs only one more report. */
#ifndef RGKV_FUSE_COMMAND_NOTIFY_RECORD_H
#define RGKV_FUSE_COMMAND_NOTIFY_RECORD_H

#include <limits.h>

#include "base/bytes.h"

struct notify_record {
    uint64_t fingerprint; /* As it was at the opening; NOTICE_NEVER_SENT without a record. */
    int fd, spare_fd;     /* -1: the file is not open. */
    char spare_path[PATH_MAX];
};

/* Also takes a lock, which keeps two runs from sending the same report. Close the record after an error, too. */
MUST_USE enum rgkv_err notify_record_open(struct notify_record *ret_r, struct buf *why);
bool notify_record_write(struct notify_record *r, uint64_t fingerprint); /* False: errno has the cause. */
void notify_record_close(struct notify_record *r);

#endif
