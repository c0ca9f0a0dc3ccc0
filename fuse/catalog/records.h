/* The catalog's records: ordinary files with a line of JSON, in the top-level directory .volumes. They are outside of
 * the volumes, so that neither a container nor a copy of its files can change them.
 *
 *     NAME                 The top-level directory NAME is a volume, if it exists (registry.h).
 *     NAME@HOST@RANDOM     That machine has mounted the shared volume (shares.h).
 *     .creator-ID          One machine has created the volume with that identity, and no other uses it (creator.h).
 *     .removed-NAME-TIME   The top-level directory of the same name was the volume NAME (removal.h).
 *     .staging-RANDOM      The top-level directory of the same name is to become a volume (staging.h).
 *     .snapshot-NAME       The snapshot of that name outlives its volume (lasting.h).
 *     .ping-HASH           The machine with that name's hash replies by deleting it (kubernetes/failover_engine.h).
 *     .defaults            Only releases before 0.17.0 use it, to make new volumes private.
 *
 * The programs of all releases share these files, so a field keeps its meaning. */
#ifndef RGKV_FUSE_CATALOG_RECORDS_H
#define RGKV_FUSE_CATALOG_RECORDS_H

#include "base/json.h"
#include "fuse/host/cluster.h"
#include "fuse/host/origin.h"

MUST_USE enum rgkv_err records_prepare(struct cluster *c, struct buf *why); /* Makes the directory if needed. */
/* Gives the log time of the records' shard, which a wrong wall clock cannot advance. It costs a log entry. */
MUST_USE enum rgkv_err records_time(struct cluster *c, uint64_t *ret_logged_s, struct buf *why);
/* Gives a sorted array of the names that begin with `prefix`. */
MUST_USE enum rgkv_err records_list(struct cluster *c, const char *prefix, json_t **ret_names, struct buf *why);
/* NOT_FOUND; DAMAGED: the file has no JSON object. */
MUST_USE enum rgkv_err records_get(struct cluster *c, const char *name, json_t **ret_record, struct buf *why);
MUST_USE enum rgkv_err records_put(struct cluster *c, const char *name, json_t *record, struct buf *why);
MUST_USE enum rgkv_err records_add(struct cluster *c, const char *name, json_t *record, struct buf *why); /* EXISTS */
MUST_USE enum rgkv_err records_delete(struct cluster *c, const char *name, struct buf *why); /* It may be missing. */

struct new_directory {
    uint32_t uid, gid;
    bool is_private;
};
/* Each of these four is one transaction. It fails with EXISTS if the cluster's root has an entry called `name`. */
MUST_USE enum rgkv_err records_put_with_directory(struct cluster *c, const char *name, json_t *record,
                                                  const struct new_directory *dir, struct buf *why);
MUST_USE enum rgkv_err records_put_if_free(struct cluster *c, const char *name, json_t *record, struct buf *why);
/* It also fails unless the record has that version, which records_get() leaves in the reply. 0: there is no record. */
MUST_USE enum rgkv_err records_replace_if_free(struct cluster *c, const char *name, uint64_t version, json_t *record,
                                               struct buf *why);
MUST_USE enum rgkv_err records_delete_if_free(struct cluster *c, const char *name, struct buf *why);
/* Like records_delete_if_free(), but ignores errors: a leftover record without its directory does no harm. */
void records_drop_if_free(struct cluster *c, const char *name);

/* Sends a change as cluster_ask_kv() does, stamped with the present time. OWNED: a mount owns the target's volume. */
MUST_USE enum rgkv_err store_change(struct cluster *c, struct kv_request q, struct buf *why);

#endif
