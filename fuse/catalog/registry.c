#include "fuse/catalog/registry.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/quote.h"
#include "client/volume_list/volume_list.h"
#include "fuse/catalog/private.h"
#include "kv/usage/names.h"
#include "loop/clock.h"

#define ALIVE_US (3 * LEASE_RENEW_US)

json_t *registry_record(const struct registry_entry *e)
{
    json_t *record =
        json_pack("{sb sb so}", "shared", e->shared, "adopted", e->adopted, "created_s", json_count(e->created_s));
    if (e->dir.ino) {
        json_put(record, "ino", json_id(e->dir.ino));
        json_put(record, "cluster", json_id(e->dir.cluster));
    }
    if (e->claim.is_set)
        json_put(record, "claim",
                 json_pack("{so sb sb so so}", "name", json_text(bytes_str(e->claim.name)), "discard",
                           e->claim.is_discarded, "failover", !e->claim.lacks_failover, "options",
                           json_text(bytes_str(e->claim.options)), "source", json_text(bytes_str(e->claim.source))));
    if (e->claim.modes.all)
        json_put(json_object_get(record, "claim"), "modes",
                 json_pack("{si si}", "first", (int)e->claim.modes.first, "all", (int)e->claim.modes.all));
    return record;
}

const char *registry_claim_name(const json_t *record)
{
    return json_get_string(json_object_get(record, "claim"), "name");
}

static void parse_claim(const json_t *claim, struct volume_claim *ret_c)
{
    const json_t *modes = json_object_get(claim, "modes");
    *ret_c = (struct volume_claim){.is_set = json_is_object(claim),
                                   .is_discarded = json_is_true(json_object_get(claim, "discard")),
                                   .lacks_failover = json_is_false(json_object_get(claim, "failover")),
                                   .modes = {(enum claim_mode)(json_get_count(modes, "first") % CLAIM_MODES),
                                             (unsigned)json_get_count(modes, "all")}};
    (void)snprintf(ret_c->name, sizeof ret_c->name, "%s", json_get_string(claim, "name"));
    (void)snprintf(ret_c->options, sizeof ret_c->options, "%s", json_get_string(claim, "options"));
    (void)snprintf(ret_c->source, sizeof ret_c->source, "%s", json_get_string(claim, "source"));
}

static uint64_t id_in(const json_t *record, const char *key)
{
    return strtoull(json_get_string(record, key), NULL, 16);
}

/* A record of release 0.12.0 names no cluster. It is older than any restore, so it can only mean the oldest origin. */
static bool has_origin(struct bytes origins, uint64_t cluster, uint64_t ino)
{
    char wanted[ORIGIN_BYTES + 1];
    (void)snprintf(wanted, sizeof wanted, ORIGIN_FORMAT, cluster, ino);
    const char *part = cluster ? wanted : wanted + strcspn(wanted, ":");
    if (!cluster && origins.len > ORIGIN_BYTES)
        origins = bytes_from(origins, origins.len - ORIGIN_BYTES);
    return memmem(origins.data, origins.len, part, strlen(part));
}

/* Tells whether the top-level directory `name`, whose number is `ino`, is the one that the volume's record names by its
 * fields "cluster" and "ino", or was restored from that one (host/origin.h). */
static enum rgkv_err is_recorded(struct cluster *c, const char *name, uint64_t ino, const json_t *record, bool *ret_is,
                                 struct buf *why)
{
    const struct kv_request q = {.op = KV_XATTR_GET, .key = bytes_str(name), .xattr_name = bytes_str(ORIGINS_XATTR)};
    uint64_t cluster = id_in(record, "cluster"), recorded = id_in(record, "ino");
    *ret_is = recorded == ino;
    if (*ret_is && cluster == c->view.cluster)
        return RGKV_OK;
    enum rgkv_err err = cluster_ask_kv(c, q, why);
    if (!err)
        *ret_is = c->reply.data.len && has_origin(buf_bytes(&c->reply.data), cluster, recorded);
    if (err == RGKV_NO_DATA)
        *ret_is = *ret_is && !cluster;
    return cluster_forgive(err, err == RGKV_NO_DATA, why);
}

/* A directory that somebody has made in place of the volume's counts as adopted, unless a restore has made it. */
static enum rgkv_err parse_record(struct cluster *c, const char *name, const json_t *record, struct registry_entry *e,
                                  struct buf *why)
{
    bool is_own = json_is_false(json_object_get(record, "adopted"));
    e->shared = json_is_true(json_object_get(record, "shared"));
    e->unfinished = !*json_get_string(record, "ino");
    e->created_s = json_get_count(record, "created_s");
    enum rgkv_err err = is_own && !e->unfinished ? is_recorded(c, name, e->dir.ino, record, &is_own, why) : RGKV_OK;
    e->adopted = !is_own;
    parse_claim(is_own ? json_object_get(record, "claim") : NULL, &e->claim);
    return err;
}

enum rgkv_err registry_stat(struct cluster *c, const char *name, struct top_dir *ret_d, struct buf *why)
{
    struct volume_entry e;
    const struct kv_request q = {.op = KV_VOLUME_STAT, .key = bytes_str(name), .data = VOLUME_WITH_MARKS};
    enum rgkv_err err = cluster_ask_kv(c, q, why);
    if (err == RGKV_NOT_FOUND) {
        buf_clear(why);
        buf_printf(why, "no such volume: %s", name);
    }
    if (err)
        return err;
    struct reader r = reader_of(buf_bytes(&c->reply.data));
    if (!volume_entry_next(&r, &e))
        return FAILURE(why, RGKV_PROTOCOL, "a node sent a malformed description of %s", name);
    *ret_d = (struct top_dir){.cluster = c->view.cluster,
                              .ino = e.ino,
                              .bytes = e.bytes,
                              .max_bytes = e.max_bytes,
                              .used_bytes = volume_entry_used_bytes(&e),
                              .owner = {.token = e.token, .expired = e.silence_us >= LEASE_EXPIRY_US}};
    ret_d->owner.is_alive = e.token && e.silence_us < ALIVE_US;
    if (e.host.len)
        memcpy(ret_d->owner.host, e.host.data, MIN(e.host.len, LOCK_HOST_BYTES_MAX));
    rollback_mark_parse(e.mark, &ret_d->mark);
    return RGKV_OK;
}

enum rgkv_err registry_check_unmarked(const char *name, const struct top_dir *d, struct buf *why)
{
    if (!d->mark.source.id)
        return RGKV_OK;
    buf_printf(why, "the volume ");
    quote_name(why, bytes_str(name));
    buf_printf(why, ": ");
    rollback_mark_explain(why, bytes_str(name), &d->mark, d->owner.token && !d->owner.expired);
    return RGKV_NOT_PERMITTED;
}

enum rgkv_err registry_end_owner(struct cluster *c, const char *name, uint64_t token, struct buf *why)
{
    const struct kv_request q = {.op = KV_VOLUME_END, .key = bytes_str(name), .flags = KV_IF_VERSION, .version = token};
    return token ? store_change(c, q, why) : RGKV_OK;
}

/* An owner that has died stays the owner until somebody else wants the volume. */
enum rgkv_err registry_check_no_owner(struct cluster *c, const char *name, const struct top_dir *d, struct buf *why)
{
    if (!d->owner.token || d->owner.expired)
        return registry_end_owner(c, name, d->owner.token, why);
    return FAILURE(why, RGKV_BUSY, "the volume %s is in use on %s", name, d->owner.host);
}

enum rgkv_err registry_find(struct cluster *c, const char *name, struct registry_entry *ret_e, struct buf *why)
{
    json_t *record;
    enum rgkv_err err = registry_stat(c, name, &ret_e->dir, why);
    if (err)
        return err;
    err = records_get(c, name, &record, why);
    if (err == RGKV_NOT_FOUND) {
        buf_clear(why);
        return FAILURE(why, RGKV_NO_DATA, "no such volume: the plug-in did not make the directory %s", name);
    }
    if (err)
        return err;
    err = parse_record(c, name, record, ret_e, why);
    json_decref(record);
    return err;
}

/* `value` NULL removes the attribute, which may be missing. */
static enum rgkv_err set_attribute(struct cluster *c, const char *name, const char *attribute, const char *value,
                                   struct buf *why)
{
    const struct kv_request q = {.op = value ? KV_XATTR_SET : KV_XATTR_REMOVE,
                                 .key = bytes_str(name),
                                 .xattr_name = bytes_str(attribute),
                                 .data = bytes_str(value ? value : "")};
    enum rgkv_err err = store_change(c, q, why);
    return err == RGKV_NO_DATA && !value ? RGKV_OK : err;
}

static enum rgkv_err set_limit(struct cluster *c, const char *name, const struct spec *s, struct buf *why)
{
    char value[24];
    (void)snprintf(value, sizeof value, "%" PRIu64, s->max_bytes);
    if (!s->max_bytes && !s->unlimited)
        return RGKV_OK;
    return set_attribute(c, name, USAGE_MAX_XATTR, s->max_bytes ? value : NULL, why);
}

static enum rgkv_err set_snapshots(struct cluster *c, const char *name, const struct spec *s, struct buf *why)
{
    if (s->snapshots == SPEC_SNAPSHOTS_STAY)
        return RGKV_OK;
    return set_attribute(c, name, USAGE_SNAPSHOTS_XATTR,
                         s->snapshots == SPEC_SNAPSHOTS_OFF ? USAGE_SNAPSHOTS_OFF : USAGE_SNAPSHOTS_ON, why);
}

enum rgkv_err registry_check_options(const struct cluster *c, const struct spec *s, struct buf *why)
{
    if ((s->max_bytes || s->unlimited || s->snapshots) && net_client_has_own_key(c->client))
        return FAILURE(why, RGKV_NOT_PERMITTED, "%s= needs the cluster secret: create or set the volume on a node",
                       s->max_bytes || s->unlimited ? "size" : "snapshots");
    return RGKV_OK;
}

enum rgkv_err registry_set_options(struct cluster *c, const char *name, const struct spec *s, struct buf *why)
{
    enum rgkv_err err = s->privacy ? private_set(c, name, s->privacy == SPEC_PRIVATE, why) : RGKV_OK;
    if (!err)
        err = set_limit(c, name, s, why);
    return err ? err : set_snapshots(c, name, s, why);
}

/* Writes the directory's inode number last. A record without it is `unfinished`, so the next call completes it. */
static enum rgkv_err finish(struct cluster *c, const char *name, const struct registry_entry *e, struct buf *why)
{
    json_t *record = registry_record(e);
    enum rgkv_err err = records_put(c, name, record, why);
    json_decref(record);
    return err;
}

/* Creates the directory and its private flag in one transaction: a user who entered before the flag would stay in. */
static enum rgkv_err make_directory(struct cluster *c, const char *name, const struct spec *s, json_t *record,
                                    struct buf *why)
{
    struct new_directory dir = {.uid = s->uid, .gid = s->gid, .is_private = s->privacy != SPEC_PUBLIC};
    return records_put_with_directory(c, name, record, &dir, why);
}

/* Gives an unfinished volume, or the one that another machine has just made. */
static enum rgkv_err begin(struct cluster *c, const char *name, const struct spec *s, bool adopts,
                           struct registry_entry *ret_e, struct buf *why)
{
    json_t *record = registry_record(&(struct registry_entry){.shared = s->sharing == SPEC_SHARED,
                                                              .adopted = adopts,
                                                              .created_s = clock_wall_us() / 1000000});
    enum rgkv_err err = records_prepare(c, why);
    if (!err)
        err = adopts ? records_add(c, name, record, why) : make_directory(c, name, s, record, why);
    json_decref(record);
    if (err && err != RGKV_EXISTS)
        return err;
    enum rgkv_err found = registry_find(c, name, ret_e, why);
    if (!err || found != RGKV_NOT_FOUND)
        return found;
    buf_clear(why);
    return FAILURE(why, RGKV_EXISTS, "%s is a file in the cluster's root, and no directory", name);
}

enum rgkv_err registry_create(struct cluster *c, const char *name, const struct spec *s,
                              enum registry_existing existing, struct buf *why)
{
    struct registry_entry e;
    enum rgkv_err err = registry_find(c, name, &e, why);
    if (err && !registry_is_absent(err))
        return err;
    buf_clear(why);
    bool writes = err || e.unfinished;
    if (writes && registry_check_options(c, s, why))
        return RGKV_NOT_PERMITTED;
    if (err)
        err = begin(c, name, s, err == RGKV_NO_DATA, &e, why);
    if (err)
        return err;
    if (existing == EXISTING_FAILS && !e.unfinished)
        return FAILURE(why, RGKV_EXISTS, "the volume %s exists already; rgkvfs volume set changes its options", name);
    if (s->sharing != SPEC_DEFAULT && e.shared != (s->sharing == SPEC_SHARED))
        return FAILURE(why, RGKV_EXISTS, "the volume %s exists with shared=%s", name, e.shared ? "true" : "false");
    err = writes ? registry_set_options(c, name, s, why) : RGKV_OK;
    if (err && s->max_bytes)
        buf_printf(why, "; the volume exists, but may lack its limit: rgkvfs volume set %s size=%" PRIu64 " sets it",
                   name, s->max_bytes);
    return !err && e.unfinished ? finish(c, name, &e, why) : err;
}
