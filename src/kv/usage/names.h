/* The extended attributes that show the usage of a top-level directory (FORMAT_LARGE). They are never listed.
 *
 *     user.rgkv.files     the number of names below the directory
 *     user.rgkv.bytes     the allocated bytes of their files
 *     user.rgkv.max       the limit for those bytes plus USAGE_NAME_BYTES for each name. It is set like "10G"
 *     user.rgkv.counting  1 while a count in the background changes the numbers, else 0. Setting it to 1 counts all
 *                         directories of the shard anew
 *     user.rgkv.snapshots "off": scheduled snapshots leave the directory out (snapshot/off.h; FORMAT_ROLLBACK).
 *                         Setting it to "on" removes it, and is no error if it is missing */
#ifndef RGKV_KV_USAGE_NAMES_H
#define RGKV_KV_USAGE_NAMES_H

#include "base/bytes.h"
#include "base/format.h"

#define USAGE_FILES_XATTR "user.rgkv.files"
#define USAGE_BYTES_XATTR "user.rgkv.bytes"
#define USAGE_MAX_XATTR "user.rgkv.max"
#define USAGE_COUNTING_XATTR "user.rgkv.counting"
#define USAGE_SNAPSHOTS_XATTR "user.rgkv.snapshots"
#define USAGE_SNAPSHOTS_OFF "off"
#define USAGE_SNAPSHOTS_ON "on"
/* For statfs(2), of any directory: le64 limit, le64 used. NO_DATA: the directory has no limit. */
#define USAGE_SPACE_XATTR "rgkvfs.quota"
/* For rollbacks, of any file: an empty value if a range beyond the file's end is reserved. NO_DATA: there is no such
 * range, or the node is older than release 0.14.0. */
#define USAGE_RESERVED_XATTR "rgkvfs.reserved"

#define USAGE_NAME_BYTES 1024u
#define USAGE_WAIT_US 500000u /* A write waits so long for a count. With the client's backoff that is below a second. */

/* True for the attributes that root may change, with the cluster secret. */
static inline bool usage_is_setting(struct bytes name)
{
    return bytes_eq(name, bytes_str(USAGE_MAX_XATTR)) || bytes_eq(name, bytes_str(USAGE_COUNTING_XATTR)) ||
           bytes_eq(name, bytes_str(USAGE_SNAPSHOTS_XATTR));
}

/* Before this format the name is an ordinary attribute, so a client must not set it. */
static inline enum format usage_xattr_format(struct bytes name)
{
    return bytes_eq(name, bytes_str(USAGE_SNAPSHOTS_XATTR)) ? FORMAT_ROLLBACK : FORMAT_LARGE;
}

static inline bool usage_is_xattr(struct bytes name)
{
    return usage_is_setting(name) || bytes_eq(name, bytes_str(USAGE_FILES_XATTR)) ||
           bytes_eq(name, bytes_str(USAGE_BYTES_XATTR));
}

#endif
