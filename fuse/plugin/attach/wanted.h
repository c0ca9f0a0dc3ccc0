/* A volume is *wanted* if a container of this machine may be down because the volume was unavailable. resume.h starts
 * such containers. Each wanted volume has a file in /run. Names must be valid. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_WANTED_H
#define RGKV_FUSE_PLUGIN_ATTACH_WANTED_H

#include "fuse/host/local.h"

struct wanted {
    uint64_t since_us;      /* Podman's events count from this time of the wall clock. 0: it is not wanted. */
    uint64_t noted_us;      /* The last note, by clock_now_us(). */
    bool by_podman_restart; /* podman-restart.service has failed to get the volume. */
};

struct wanted wanted_of(const char *name);
void wanted_note(const char *name, bool by_podman_restart); /* A failure is logged. */
void wanted_drop(const char *name, uint64_t before_us);     /* Only if the last note is older than `before_us`. */

#endif
