/* The name of the top-level directory in which an import or a clone is built (fuse/catalog/staging.h). */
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

#endif
