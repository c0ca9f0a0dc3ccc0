/* The volumes of the cluster. A volume is a top-level directory that has a record (records.h). Names must be valid. */
#ifndef RGKV_FUSE_CATALOG_REGISTRY_H
#define RGKV_FUSE_CATALOG_REGISTRY_H

#include "fuse/catalog/records.h"
#include "fuse/catalog/spec.h"
#include "kv/volume/protocol.h"

struct top_dir {
    uint64_t cluster;               /* The id of the cluster to which `ino` belongs. */
    uint64_t ino, bytes, max_bytes; /* `max_bytes` is 0 if the directory has no limit. */
    uint64_t used_bytes;            /* What counts against the limit. */
    struct {
        uint64_t token; /* The owner's fencing token. 0: no mount owns the directory. */
        bool expired;   /* The owner's lease has run out, so any other mount could take the directory now. */
        bool is_alive;  /* The owner has renewed its lease just now. */
        char host[LOCK_HOST_BYTES_MAX + 1];
    } owner;
    struct rollback_mark mark; /* `mark.source.id` is 0 unless a rollback is running or unfinished. */
};

struct registry_entry {
    struct top_dir dir;
    bool shared;
    bool adopted;    /* The directory existed before the volume. */
    bool unfinished; /* The creation was interrupted before it set the options. registry_create() completes it. */
    uint64_t created_s;
    struct volume_claim claim;
};

MUST_USE enum rgkv_err registry_stat(struct cluster *c, const char *name, struct top_dir *ret_d, struct buf *why);
/* NOT_PERMITTED: the directory has a rollback marker, and `why` names the command that resumes the rollback. */
MUST_USE enum rgkv_err registry_check_unmarked(const char *name, const struct top_dir *d, struct buf *why);
/* Ends the ownership with that fencing token. It does nothing for the token 0. */
MUST_USE enum rgkv_err registry_end_owner(struct cluster *c, const char *name, uint64_t token, struct buf *why);
/* BUSY: a mount owns the directory. An owner whose lease has run out is ended. */
MUST_USE enum rgkv_err registry_check_no_owner(struct cluster *c, const char *name, const struct top_dir *d,
                                               struct buf *why);
/* Looks a volume up. NOT_FOUND: its directory is missing. NO_DATA: the directory exists, but has no record. */
MUST_USE enum rgkv_err registry_find(struct cluster *c, const char *name, struct registry_entry *ret_e,
                                     struct buf *why);
static inline bool registry_is_absent(enum rgkv_err err) { return err == RGKV_NOT_FOUND || err == RGKV_NO_DATA; }
/* What registry_create() does to an existing volume. Container engines repeat the creation for each machine and pod. */
enum registry_existing {
    EXISTING_STAYS, /* Nothing is written, so the call needs neither space nor the secret. */
    EXISTING_FAILS, /* EXISTS, unless its creation is unfinished. */
};
/* Makes the volume, or adopts the directory of that name. EXISTS: the volume exists with another value of `shared` than
 * the spec demands, or a file has the name. */
MUST_USE enum rgkv_err registry_create(struct cluster *c, const char *name, const struct spec *s,
                                       enum registry_existing existing, struct buf *why);

/* NOT_PERMITTED: an option needs the cluster secret. */
MUST_USE enum rgkv_err registry_check_options(const struct cluster *c, const struct spec *s, struct buf *why);
/* Applies the `size=`, `private=` and `snapshots=` of the spec to the top-level directory. */
MUST_USE enum rgkv_err registry_set_options(struct cluster *c, const char *name, const struct spec *s, struct buf *why);

json_t *registry_record(const struct registry_entry *e);
/* Returns NAMESPACE/CLAIM from a volume's record, borrowed. It is "" if there is none. */
const char *registry_claim_name(const json_t *record);

#endif
