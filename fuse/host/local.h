/* The plug-in's files on this machine, and helpers for them. Only root can enter these directories. */
#ifndef RGKV_FUSE_HOST_LOCAL_H
#define RGKV_FUSE_HOST_LOCAL_H

#include <limits.h>

#include "base/json.h"

#define LOCAL_MOUNTS_DIR "/run/rgkvfs-volumes"     /* A mount point exists here only while its volume is mounted. */
#define LOCAL_RUN_DIR "/run/rgkvfs-plugin"         /* The stored settings (settings.h), and the server's lock. */
#define LOCAL_SLOTS_DIR LOCAL_RUN_DIR "/slots"     /* slot.h */
#define LOCAL_PODS_DIR LOCAL_RUN_DIR "/pods"       /* pod_file.h */
#define LOCAL_WANTED_DIR LOCAL_RUN_DIR "/wanted"   /* wanted.h */
#define LOCAL_STATE_DIR "/var/lib/rgkvfs-plugin"   /* It survives a reboot. */
#define LOCAL_KNOWN_DIR LOCAL_STATE_DIR "/known"   /* known.h */
#define LOCAL_SHARES_DIR LOCAL_STATE_DIR "/shares" /* shares.h */

struct local_path {
    char text[PATH_MAX];
};
struct local_path local_path(const char *dir, const char *name);

/* Checks for root, and makes the directories. NOT_PERMITTED, IO. */
MUST_USE enum rgkv_err local_prepare(struct buf *why);
json_t *local_list(const char *dir);                   /* A sorted array of the names that have no leading dot. */
json_t *local_read(const char *dir, const char *name); /* NULL: the file is missing, or has no JSON. */
/* Replaces the file durably, and takes the value. Two writers at once may leave it without JSON. IO. */
MUST_USE enum rgkv_err local_write(const char *dir, const char *name, json_t *value, struct buf *why);

void local_log(const char *format, ...) PRINTF(1, 2); /* A line on the standard error. Unsafe text is escaped. */

#endif
