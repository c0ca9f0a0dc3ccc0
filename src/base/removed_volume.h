/* A removal gives the top-level directory of a volume a name with this prefix (fuse/catalog/removal.h). */
#ifndef RGKV_BASE_REMOVED_VOLUME_H
#define RGKV_BASE_REMOVED_VOLUME_H

#include "base/bytes.h"

#define REMOVED_PREFIX ".removed-"

/* True if a removal of the volume `name` gives such a directory. */
static inline bool removed_volume_was(const char *directory, const char *name)
{
    return text_starts(directory, REMOVED_PREFIX) && text_starts(directory + strlen(REMOVED_PREFIX), name) &&
           strlen(directory) == strlen(REMOVED_PREFIX "-YYYYmmddTHHMMSS.micros") + strlen(name);
}

#endif
