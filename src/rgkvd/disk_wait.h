/* The service waits for its data disk (loop/data_disk.h). The node's sandbox can neither see nor make mounts, so
 * rgkvd-disk.service does that as root, before each start of the node:
 *
 *     the disk is there:  bind it, record it, end          ──▶ rgkvd.service runs the node
 *     it is missing:      write the notice, keep polling   ──▶ rgkvd.service only shows the notice
 *     it appears:         restart both units
 *
 * The node also waits while rgkvd-move-data copies the data. Both units report "started" at once in each case, so
 * nothing that is ordered after them waits for the disk. */
#ifndef RGKV_RGKVD_DISK_WAIT_H
#define RGKV_RGKVD_DISK_WAIT_H

#include "base/bytes.h"

int disk_wait_run(void); /* rgkvd --await-disk. Returns the exit status. */
/* True if `data` is the service's directory and must not be used now. The notice is then appended to `why`. */
bool disk_wait_is_on(const char *data, struct buf *why);
/* Reports the service as started, with the notice as its status, and sleeps until a signal ends the process. */
[[noreturn]] void disk_wait_idle(const char *notice);

#endif
