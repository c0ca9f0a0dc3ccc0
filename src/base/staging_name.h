/* The name of the top-level directory in which an import or a clone is built (fuse/catalog/staging.h), or into which a
 * restore extracts a backup (fuse/cli/restore/restore.h). Backups omit such directories. */
#ifndef RGKV_BASE_STAGING_NAME_H
#define RGKV_BASE_STAGING_NAME_H

#include <ctype.h>

#include "base/bytes.h"

#define STAGING_PREFIX ".staging-" /* 16 hex digits and a dash follow. */

static inline bool staging_is_name(struct bytes name)
{
    size_t at = sizeof STAGING_PREFIX - 1, dash = at + 16;
    if (name.len <= dash || !bytes_starts(name, bytes_str(STAGING_PREFIX)))
        return false;
    while (at < dash && isxdigit(name.data[at]))
        at++;
    return at == dash && name.data[at] == '-';
}

/* In the names of a restore's directories, RESTORE_SUFFIX follows the hex digits. A restore and a rehearsal each have
 * one *workspace* of a fixed name, which exists while they are running or unfinished. */
#define RESTORE_SUFFIX "-restore"
#define RESTORE_WORKSPACE STAGING_PREFIX "0000000000000000" RESTORE_SUFFIX
#define REHEARSAL_WORKSPACE STAGING_PREFIX "0000000000000001" RESTORE_SUFFIX

static inline bool staging_is_of_restore(struct bytes name)
{
    return staging_is_name(name) &&
           bytes_starts(bytes_from(name, sizeof STAGING_PREFIX - 1 + 16), bytes_str(RESTORE_SUFFIX));
}

/* A mount of a restore's directory does not apply a setting SETTING_XATTR_PREFIX NAME, but *holds* it: the mount stores
 * the value in the unlisted attribute HELD_XATTR_PREFIX NAME, which has no effect. A restored limit therefore cannot
 * stop the extraction, and the restore can find out afterwards which directories were private. */
#define SETTING_XATTR_PREFIX "trusted.rgkv."
#define HELD_XATTR_PREFIX "security.rgkv.held."

#endif
