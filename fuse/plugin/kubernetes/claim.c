#include "fuse/plugin/kubernetes/claim.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/quote.h"
#include "base/utf8.h"
#include "tls/digest.h"

#define NAME_BYTES_MAX 128u
#define DIGEST_PREFIX "csi-"
#define DIGEST_BYTES 20u
#define SIDECAR_PREFIX "csi.storage.k8s.io/"

/* ---- names ---- */

static bool has_banned_character(struct bytes name)
{
    while (name.len) {
        uint32_t c = utf8_take(&name);
        if ((c < ' ' && c != '\t' && c != '\n' && c != '\r') || (c >= 0x7f && c < 0xa0))
            return true;
    }
    return false;
}

/* A name that looks like a digest gets a digest, too. Otherwise two names could share an id. */
enum rgkv_err claim_id_for(const char *name, char ret_id[static CLAIM_ID_MAX + 1], struct buf *why)
{
    uint8_t digest[SHA256_BYTES];
    size_t len = strlen(name), prefix = strlen(DIGEST_PREFIX);
    if (!len || len > NAME_BYTES_MAX || has_banned_character(bytes_str(name)))
        return FAILURE(why, RGKV_INVALID, "the name must have 1 to %u bytes, and no control character", NAME_BYTES_MAX);
    bool is_like_digest = text_starts(name, DIGEST_PREFIX) && len == prefix + 2 * (size_t)DIGEST_BYTES;
    if (spec_name_is_valid(name) && len <= CLAIM_ID_MAX && !is_like_digest) {
        memcpy(ret_id, name, len + 1);
        return RGKV_OK;
    }
    sha256_of(bytes_str(name), digest);
    memcpy(ret_id, DIGEST_PREFIX, sizeof DIGEST_PREFIX);
    for (size_t i = 0; i < DIGEST_BYTES; i++)
        (void)snprintf(ret_id + prefix + 2 * i, 3, "%02x", digest[i]);
    return RGKV_OK;
}

/* ---- access ---- */

#define READER_MODES (1u << CLAIM_SINGLE_NODE_READER_ONLY | 1u << CLAIM_MULTI_NODE_READER_ONLY)

static bool has_mode(struct claim_modes modes, enum claim_mode mode) { return modes.all >> mode & 1; }

static void add_mode(struct claim_modes *modes, enum claim_mode mode)
{
    modes->first = modes->all ? modes->first : mode;
    modes->all |= 1u << mode;
}

enum rgkv_err claim_add_access(bool is_block, bool is_mount, int mode, struct claim_modes *modes, struct buf *why)
{
    if (is_block)
        return FAILURE(why, RGKV_INVALID, "rgkvfs has no block volumes: write volumeMode: Filesystem");
    if (!is_mount || mode <= CLAIM_MODE_NONE || mode >= CLAIM_MODES)
        return FAILURE(why, RGKV_INVALID, "a volume capability needs the type mount and a known access mode");
    add_mode(modes, (enum claim_mode)mode);
    return RGKV_OK;
}

bool claim_is_shared(struct claim_modes modes)
{
    return has_mode(modes, CLAIM_MULTI_NODE_READER_ONLY) || has_mode(modes, CLAIM_MULTI_NODE_SINGLE_WRITER) ||
           has_mode(modes, CLAIM_MULTI_NODE_MULTI_WRITER);
}

struct claim_modes claim_modes_of(const json_t *persistent_volume, const char *volume)
{
    static const char *const names[CLAIM_MODES] = {[CLAIM_MULTI_NODE_READER_ONLY] = "ReadOnlyMany",
                                                   [CLAIM_MULTI_NODE_MULTI_WRITER] = "ReadWriteMany",
                                                   [CLAIM_SINGLE_NODE_SINGLE_WRITER] = "ReadWriteOncePod",
                                                   [CLAIM_SINGLE_NODE_MULTI_WRITER] = "ReadWriteOnce"};
    const json_t *spec = json_object_get(persistent_volume, "spec"), *name;
    const char *handle = json_string_value(json_object_get(json_object_get(spec, "csi"), "volumeHandle"));
    struct claim_modes modes = {0};
    size_t i;
    if (!handle || strcmp(handle, volume) != 0)
        return modes;
    json_array_foreach(json_object_get(spec, "accessModes"), i, name)
        for (enum claim_mode mode = 0; mode < CLAIM_MODES; mode++)
            if (names[mode] && json_is_string(name) && !strcmp(json_string_value(name), names[mode]))
                add_mode(&modes, mode);
    return modes;
}

/* The kubelet sends only the claim's first mode, for every pod, so a request with ReadOnlyMany can come from a writer.
 * Release 0.13.0 made all pods of such a claim readers. Volumes of that release keep this rule, because their pods may
 * lack readOnly. The PersistentVolume's modes override the recorded ones, because an administrator can change or
 * replace that object. */
enum claim_role claim_role_of(enum claim_mode sent, struct claim_modes recorded, struct claim_modes present)
{
    const struct claim_modes modes = present.all ? present : recorded;
    bool may_stand_for_writer = sent == CLAIM_MULTI_NODE_READER_ONLY && recorded.first == sent;
    if (1u << sent & READER_MODES && !(may_stand_for_writer && modes.all & ~READER_MODES))
        return CLAIM_READER;
    if (sent == CLAIM_MULTI_NODE_SINGLE_WRITER)
        return CLAIM_ONLY_WRITER;
    if (sent == CLAIM_MULTI_NODE_MULTI_WRITER || has_mode(modes, CLAIM_MULTI_NODE_MULTI_WRITER))
        return CLAIM_SHARING_WRITER;
    return modes.all ? CLAIM_ONLY_WRITER : CLAIM_UNKNOWN_WRITER;
}

/* ---- parameters ---- */

static enum rgkv_err refuse_parameter(const char *name, const char *advice, struct buf *why)
{
    buf_printf(why, "the class has the unknown parameter ");
    quote_name(why, bytes_of(name, strnlen(name, NAME_BYTES_MAX)));
    return FAILURE(why, RGKV_INVALID, ": %s", advice);
}

/* Leaves the options of plain volumes in `options`. */
static enum rgkv_err parse_parameter(const char *name, json_t *value, struct volume_claim *claim, json_t *options,
                                     struct buf *why)
{
    const char *text = json_string_value(value);
    bool is_on;
    if (!strcmp(name, "keep")) {
        claim->is_discarded = !strcmp(text, "0");
        if (!claim->is_discarded)
            return FAILURE(why, RGKV_INVALID, "keep can only be \"0\"; without it a deleted volume stays seven days");
    } else if (!strcmp(name, "failover")) {
        if (!spec_parse_truth(text, &is_on))
            return FAILURE(why, RGKV_INVALID, "failover must be \"true\" or \"false\"");
        claim->lacks_failover = !is_on;
    } else if (!strcmp(name, "uid") || !strcmp(name, "gid") || !strcmp(name, "private") || !strcmp(name, "snapshots")) {
        json_put(options, name, json_incref(value));
    } else if (!strcmp(name, "size") || !strcmp(name, "shared")) {
        return refuse_parameter(name, "each claim has its own size and access mode", why);
    } else if (!text_starts(name, SIDECAR_PREFIX)) {
        return refuse_parameter(name, "rgkvfs knows keep, failover, uid, gid, private and snapshots", why);
    }
    return RGKV_OK;
}

static enum rgkv_err parse_name(const json_t *parameters, struct volume_claim *claim, struct buf *why)
{
    const char *space = json_string_value(json_object_get(parameters, SIDECAR_PREFIX "pvc/namespace"));
    const char *name = json_string_value(json_object_get(parameters, SIDECAR_PREFIX "pvc/name"));
    if (space && name && (size_t)snprintf(claim->name, sizeof claim->name, "%s/%s", space, name) >= sizeof claim->name)
        return FAILURE(why, RGKV_INVALID, "the claim's namespace and name are too long");
    return RGKV_OK;
}

enum rgkv_err claim_parse(json_t *parameters, struct spec *ret_s, struct buf *why)
{
    struct volume_claim claim = {.is_set = true};
    json_t *options = json_object(), *value;
    const char *name;
    enum rgkv_err err = parse_name(parameters, &claim, why);
    json_object_foreach(parameters, name, value)
        if (!err)
            err = parse_parameter(name, value, &claim, options, why);
    if (!err)
        err = spec_parse(options, ret_s, why);
    json_decref(options);
    if (err)
        return err;
    (void)snprintf(claim.options, sizeof claim.options, "uid=%" PRIu32 ",gid=%" PRIu32 "%s%s", ret_s->uid, ret_s->gid,
                   ret_s->privacy == SPEC_PRIVATE  ? ",private=true"
                   : ret_s->privacy == SPEC_PUBLIC ? ",private=false"
                                                   : "",
                   ret_s->snapshots == SPEC_SNAPSHOTS_OFF ? ",snapshots=off" : "");
    ret_s->claim = claim;
    return RGKV_OK;
}

enum rgkv_err claim_check_snapshot_parameters(json_t *parameters, struct buf *why)
{
    const char *name;
    json_t *value;
    json_object_foreach(parameters, name, value)
        if (!text_starts(name, SIDECAR_PREFIX))
            return refuse_parameter(name, "a snapshot of rgkvfs has none", why);
    return RGKV_OK;
}

bool claim_has_same_class(const struct volume_claim *a, const struct volume_claim *b)
{
    return a->is_discarded == b->is_discarded && a->lacks_failover == b->lacks_failover &&
           !strcmp(a->options, b->options);
}

/* ---- sizes ---- */

static bool exceeds(uint64_t size, struct claim_range r) { return r.limit && size > (uint64_t)r.limit; }

enum rgkv_err claim_size(struct claim_range r, uint64_t source, uint64_t *ret_size, struct buf *why)
{
    if (r.required < 0 || r.limit < 0 || exceeds((uint64_t)r.required, r))
        return FAILURE(why, RGKV_INVALID, "the capacity range is negative or empty");
    uint64_t most = (uint64_t)(r.limit ? r.limit : r.required);
    if (most && most < source)
        return FAILURE(why, RGKV_RANGE, "the source has %" PRIu64 " bytes: ask for at least that size", source);
    *ret_size = r.required || source ? MAX((uint64_t)r.required, source) : most;
    return RGKV_OK;
}

/* A volume without a limit keeps none, because a first limit would shrink it. */
enum rgkv_err claim_grow(struct claim_range r, uint64_t size, uint64_t *ret_size, struct buf *why)
{
    uint64_t wanted;
    if (claim_size(r, 0, &wanted, why))
        return RGKV_INVALID;
    if (!wanted)
        return FAILURE(why, RGKV_INVALID, "an expansion needs a capacity range");
    if (exceeds(size, r))
        return FAILURE(why, RGKV_RANGE, "the volume has %" PRIu64 " bytes already, and does not shrink", size);
    *ret_size = size ? MAX(size, wanted) : 0;
    return RGKV_OK;
}

/* ---- repetitions and pages ---- */

enum rgkv_err claim_check_repetition(const char *id, const struct spec *existing, const struct spec *wanted,
                                     struct claim_range r, struct buf *why)
{
    const struct volume_claim *has = &existing->claim;
    uint64_t size = existing->max_bytes ? existing->max_bytes : UINT64_MAX;
    if (!has->is_set)
        return FAILURE(why, RGKV_EXISTS, "the cluster has a directory %s, which the driver did not make", id);
    const char *other = size < (uint64_t)r.required || exceeds(size, r) ? "another size"
                        : existing->sharing != wanted->sharing          ? "another access mode"
                        : !claim_has_same_class(has, &wanted->claim)    ? "other parameters"
                        : strcmp(has->source, wanted->claim.source)     ? "another source"
                        : strcmp(has->name, wanted->claim.name)         ? "another claim"
                                                                        : NULL;
    return other ? FAILURE(why, RGKV_EXISTS, "the volume %s exists with %s", id, other) : RGKV_OK;
}

enum rgkv_err claim_page_start(const char *token, int32_t max_entries, const char **ret_after, struct buf *why)
{
    if (max_entries < 0)
        return FAILURE(why, RGKV_INVALID, "max_entries is negative");
    if (*token && !(text_starts(token, CLAIM_TOKEN_PREFIX) && spec_name_is_valid(token + strlen(CLAIM_TOKEN_PREFIX))))
        return FAILURE(why, RGKV_ABORTED, "the starting token is not from this list: begin again without one");
    *ret_after = *token ? token + strlen(CLAIM_TOKEN_PREFIX) : "";
    return RGKV_OK;
}
