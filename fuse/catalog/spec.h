/* The names and options of volumes, as users type them. Pure.
 *
 * Every function of this folder that returns an error also leaves a sentence in `why`. */
#ifndef RGKV_FUSE_CATALOG_SPEC_H
#define RGKV_FUSE_CATALOG_SPEC_H

#include "base/json.h"

#define SPEC_NAME_MAX 180u /* A volume's name must fit into the names of its systemd unit and its records. */

/* The access modes of the Container Storage Interface, with its numbers. */
enum claim_mode {
    CLAIM_MODE_NONE,
    CLAIM_SINGLE_NODE_WRITER, /* ReadWriteOnce of older kubelets */
    CLAIM_SINGLE_NODE_READER_ONLY,
    CLAIM_MULTI_NODE_READER_ONLY, /* ReadOnlyMany */
    CLAIM_MULTI_NODE_SINGLE_WRITER,
    CLAIM_MULTI_NODE_MULTI_WRITER,   /* ReadWriteMany */
    CLAIM_SINGLE_NODE_SINGLE_WRITER, /* ReadWriteOncePod */
    CLAIM_SINGLE_NODE_MULTI_WRITER,  /* ReadWriteOnce */
    CLAIM_MODES,
};

/* A list of access modes. It is zeros if the list is unknown, as in the records of release 0.13.0. */
struct claim_modes {
    enum claim_mode first; /* The kubelet sends only this one. */
    unsigned all;          /* Bit number `mode` for each mode. */
};

/* What the CSI driver has made a volume for (claim.h). It stays in the volume's record, also through a removal. */
struct volume_claim {
    bool is_set;         /* False: the driver did not make the volume, and the rest is zeros. */
    bool is_discarded;   /* keep=0 */
    bool lacks_failover; /* failover=false */
    char name[320];      /* NAMESPACE/CLAIM, or "". */
    char options[64];    /* The StorageClass's other parameters, normalized. */
    char source[448];    /* The id of the volume or the snapshot that it was copied from, or "". */
    struct claim_modes modes;
};

struct spec {
    enum { SPEC_DEFAULT, SPEC_OWNED, SPEC_SHARED } sharing;
    enum { SPEC_PRIVACY_STAYS, SPEC_PRIVATE, SPEC_PUBLIC } privacy; /* A new volume is private unless SPEC_PUBLIC. */
    enum { SPEC_SNAPSHOTS_STAY, SPEC_SNAPSHOTS_ON, SPEC_SNAPSHOTS_OFF } snapshots; /* The scheduled ones. */
    uint64_t max_bytes;                                                            /* 0: none is given. */
    bool unlimited;                                                                /* size=none */
    uint32_t uid, gid;
    struct volume_claim claim;
};

/* A valid name is safe as one part of a path, a mount option or a unit's name. It has no "@" and no leading dot. */
bool spec_name_is_valid(const char *name);
MUST_USE enum rgkv_err spec_check_name(const char *name, struct buf *why); /* INVALID */
/* Appends a hint to the refusal of a name, if `word` looks like NAMESPACE/CLAIM. */
void spec_explain_claim(const char *word, struct buf *why);
/* `options` is an object of strings, JSON's null or NULL. INVALID. */
MUST_USE enum rgkv_err spec_parse(json_t *options, struct spec *ret_s, struct buf *why);
bool spec_parse_truth(const char *text, bool *ret_true); /* False: the text is neither true nor false. */

#endif
