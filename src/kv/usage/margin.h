/* The margin and the overdraft let write(2) on a shared mount succeed before the store has the bytes (P144). They
 * apply to new values and to writes in place alike.
 *
 * A reply reports a *margin*: the bytes that the mount's buffered writes may add. The margin is a share of the free
 * space, on the disks and below the limits, where open uploads count as used. These requests may ask for it:
 *
 *     PUT, PATCH     the margin of the file's top-level directory after the write
 *     UPLOAD_WRITE   the margin of this upload, which may also use the space of the file that it will replace
 *     STAT           a *probe* before the first write. An unused name gets a margin with its NOT_FOUND. The probe
 *                    fails with OWNED where a write would, and a read-only credential gets no margin.
 *
 * A margin reserves nothing, so the space may be gone when those writes arrive. They are marked `acknowledged`, and may
 * then use the disks' reserve and exceed a limit by an *overdraft*. An acknowledged piece of an upload is accepted if
 * the upload's commit would be, and only that commit is charged. A refused piece changes nothing, so it can be sent
 * again. */
#ifndef RGKV_KV_USAGE_MARGIN_H
#define RGKV_KV_USAGE_MARGIN_H

#include "base/base.h"

#define OVERDRAFT_BYTES (64u << 20) /* For each top-level directory. A volume's write-back uses it, too (V10). */
#define MARGIN_BYTES_MAX (OVERDRAFT_BYTES / 2)
#define MARGIN_SHARES 32u /* A margin is small, because other mounts go on using the same free space. */

static inline uint64_t margin_of(uint64_t free_bytes) { return MIN(free_bytes / MARGIN_SHARES, MARGIN_BYTES_MAX); }

#endif
