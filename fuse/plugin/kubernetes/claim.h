/* The rules by which a claim of Kubernetes, or any request of the Container Storage Interface, gets a volume. Pure.
 *
 * Sizes are bytes. A size of 0 is unspecified in a request, and means no limit for a volume. */
#ifndef RGKV_FUSE_PLUGIN_KUBERNETES_CLAIM_H
#define RGKV_FUSE_PLUGIN_KUBERNETES_CLAIM_H

#include "fuse/catalog/spec.h"

#define CLAIM_ID_MAX 63u /* Two such ids and an "@" fit into the interface's 128 bytes. */
#define CLAIM_TOKEN_PREFIX "after:"

/* Gives the name in the store for a volume's or a snapshot's name in a request. It is valid (spec.h), and equal only
 * for equal names. A short and plain name stays as it is. INVALID. */
MUST_USE enum rgkv_err claim_id_for(const char *name, char ret_id[static CLAIM_ID_MAX + 1], struct buf *why);

/* Adds one capability of a request to `*modes`, which begins as zeros. `mode` is the interface's number. INVALID. */
MUST_USE enum rgkv_err claim_add_access(bool is_block, bool is_mount, int mode, struct claim_modes *modes,
                                        struct buf *why);
bool claim_is_shared(struct claim_modes modes); /* True if several machines may use the volume at once. */
/* The modes of a PersistentVolume of Kubernetes. They are unknown if the object is NULL, or is not that of `volume`. */
struct claim_modes claim_modes_of(const json_t *persistent_volume, const char *volume);

enum claim_role {
    CLAIM_READER,
    CLAIM_ONLY_WRITER,    /* No other machine may write meanwhile. */
    CLAIM_SHARING_WRITER, /* Other machines may write, too. */
    CLAIM_UNKNOWN_WRITER,
};
/* The role of a pod that mounts a shared volume without asking for a read-only mount. `sent` is the request's mode.
 * `recorded` are the modes at the volume's creation, and `present` those of its PersistentVolume. */
enum claim_role claim_role_of(enum claim_mode sent, struct claim_modes recorded, struct claim_modes present);

/* Parses the object of a StorageClass's parameters. The result has its `claim`, but no size and no sharing. INVALID. */
MUST_USE enum rgkv_err claim_parse(json_t *parameters, struct spec *ret_s, struct buf *why);
/* A snapshot has no parameters but those that the sidecar adds. INVALID. */
MUST_USE enum rgkv_err claim_check_snapshot_parameters(json_t *parameters, struct buf *why);
bool claim_has_same_class(const struct volume_claim *a, const struct volume_claim *b);

struct claim_range {
    int64_t required, limit;
};
/* Chooses a new volume's size. `source` is the size of what it copies, or 0. INVALID. RANGE: the source is larger. */
MUST_USE enum rgkv_err claim_size(struct claim_range r, uint64_t source, uint64_t *ret_size, struct buf *why);
/* Chooses the size after an expansion, which is never a smaller one. INVALID. RANGE: `size` exceeds the limit. */
MUST_USE enum rgkv_err claim_grow(struct claim_range r, uint64_t size, uint64_t *ret_size, struct buf *why);

/* Compares a request with the volume that has its name. Of each spec the claim and the sharing count, and of `existing`
 * also the size. EXISTS: the volume is not what the request asks for. */
MUST_USE enum rgkv_err claim_check_repetition(const char *id, const struct spec *existing, const struct spec *wanted,
                                              struct claim_range r, struct buf *why);

/* A list's token is the prefix and the key of the last entry so far, so it holds while entries come and go. Gives that
 * key, borrowed, or "" for the first page. INVALID: `max_entries` is negative. ABORTED: the token is malformed. */
MUST_USE enum rgkv_err claim_page_start(const char *token, int32_t max_entries, const char **ret_after,
                                        struct buf *why);

#endif
