/* The Controller's calls for volumes. A volume's id is the name of its top-level directory. */
#include <stdio.h>

#include "fuse/catalog/clone.h"
#include "fuse/catalog/manage.h"
#include "fuse/catalog/removal.h"
#include "fuse/catalog/shares.h"
#include "fuse/catalog/staging.h"
#include "fuse/csi/controller.h"
#include "fuse/plugin/attach/release.h"

/* ---- requests and responses ---- */

static struct claim_range range_of(const Csi__V1__CapacityRange *r)
{
    return r ? (struct claim_range){r->required_bytes, r->limit_bytes} : (struct claim_range){0};
}

static enum rgkv_err parse_access(Csi__V1__VolumeCapability *const *all, size_t n, struct claim_modes *ret_modes,
                                  struct buf *why)
{
    enum rgkv_err err = n ? RGKV_OK : FAILURE(why, RGKV_INVALID, "the request lacks volume_capabilities");
    *ret_modes = (struct claim_modes){0};
    for (size_t i = 0; i < n && !err; i++)
        err = claim_add_access(all[i]->block, all[i]->mount, all[i]->access_mode ? (int)all[i]->access_mode->mode : 0,
                               ret_modes, why);
    return err;
}

/* A Volume with all that it points to. It must not move. */
struct description {
    Csi__V1__Volume volume;
    Csi__V1__Volume__VolumeContextEntry failover, *context;
    Csi__V1__VolumeContentSource source;
    Csi__V1__VolumeContentSource__SnapshotSource from_snapshot;
    Csi__V1__VolumeContentSource__VolumeSource from_volume;
    struct volume_claim claim;
    Csi__V1__ListVolumesResponse__Entry entry;
};

/* The result borrows `id`. */
static void describe(const char *id, uint64_t size, const struct volume_claim *claim, struct description *d)
{
    *d = (struct description){.volume = CSI__V1__VOLUME__INIT,
                              .failover = CSI__V1__VOLUME__VOLUME_CONTEXT_ENTRY__INIT,
                              .context = &d->failover,
                              .source = CSI__V1__VOLUME_CONTENT_SOURCE__INIT,
                              .from_snapshot = CSI__V1__VOLUME_CONTENT_SOURCE__SNAPSHOT_SOURCE__INIT,
                              .from_volume = CSI__V1__VOLUME_CONTENT_SOURCE__VOLUME_SOURCE__INIT,
                              .claim = *claim,
                              .entry = CSI__V1__LIST_VOLUMES_RESPONSE__ENTRY__INIT};
    d->entry.volume = &d->volume;
    d->volume.volume_id = (char *)id;
    d->volume.capacity_bytes = (int64_t)size;
    d->failover.key = "failover";
    d->failover.value = "false";
    d->volume.volume_context = &d->context;
    d->volume.n_volume_context = claim->lacks_failover;
    d->volume.content_source = *claim->source ? &d->source : NULL;
    d->from_snapshot.snapshot_id = d->from_volume.volume_id = d->claim.source;
    if (strchr(claim->source, '@'))
        d->source.snapshot = &d->from_snapshot;
    else
        d->source.volume = &d->from_volume;
}

/* ---- CreateVolume ---- */

struct creation {
    char id[CLAIM_ID_MAX + 1];
    struct claim_range range;
    struct spec spec;
};

/* Only a snapshot's id has an "@", so one text serves for both kinds of sources. */
static enum rgkv_err parse_source(const Csi__V1__VolumeContentSource *s, struct volume_claim *claim, struct buf *why)
{
    if (!s)
        return RGKV_OK;
    const char *id = s->snapshot ? s->snapshot->snapshot_id : s->volume ? s->volume->volume_id : "";
    if (!*id || (s->snapshot && s->volume))
        return FAILURE(why, RGKV_INVALID, "the content source must name one snapshot or one volume");
    if (strlen(id) >= sizeof claim->source || !s->snapshot != !strchr(id, '@'))
        return FAILURE(why, RGKV_NOT_FOUND, "the source is no %s of rgkvfs", s->snapshot ? "snapshot" : "volume");
    memcpy(claim->source, id, strlen(id) + 1);
    return RGKV_OK;
}

static enum rgkv_err parse_creation(const Csi__V1__CreateVolumeRequest *q, struct creation *n, struct buf *why)
{
    json_t *parameters = CSI_MAP(q, parameters);
    enum rgkv_err err = claim_parse(parameters, &n->spec, why);
    json_decref(parameters);
    n->range = range_of(q->capacity_range);
    if (err || (err = claim_id_for(q->name, n->id, why)) ||
        (err = parse_access(q->volume_capabilities, q->n_volume_capabilities, &n->spec.claim.modes, why)) ||
        (err = claim_size(n->range, 0, &n->spec.max_bytes, why)))
        return err;
    if (q->n_mutable_parameters)
        return FAILURE(why, RGKV_INVALID, "rgkvfs has no mutable parameters: leave the VolumeAttributesClass out");
    n->spec.sharing = claim_is_shared(n->spec.claim.modes) ? SPEC_SHARED : SPEC_OWNED;
    return parse_source(q->volume_content_source, &n->spec.claim, why);
}

static enum rgkv_err copy_source(struct controller *k, struct creation *n)
{
    const char *source = n->spec.claim.source;
    bool is_snapshot = strchr(source, '@');
    struct volume_snapshot snapshot;
    struct registry_entry e = {0};
    uint64_t bytes = 0;
    enum rgkv_err err =
        is_snapshot ? controller_find_snapshot(k, source, &snapshot, &bytes) : controller_find_volume(k, source, &e);
    if (err || (err = claim_size(n->range, is_snapshot ? bytes : e.dir.max_bytes, &n->spec.max_bytes, k->why)))
        return err;
    k->cluster.timeout_us = CONTROLLER_COPY_US;
    err = clone_make_as(&k->cluster, source, is_snapshot ? &snapshot : NULL, n->id, &n->spec, k->why);
    if (err == RGKV_QUOTA)
        return FAILURE(k->why, RGKV_RANGE, "; the source's files need a larger size");
    return err == RGKV_STALE ? RGKV_NOT_FOUND : err;
}

static enum rgkv_err make_volume(struct controller *k, struct creation *n)
{
    enum rgkv_err err = controller_check_rights(k);
    if (err)
        return err;
    return *n->spec.claim.source ? copy_source(k, n) : manage_create_whole(&k->cluster, n->id, &n->spec, k->why);
}

/* A volume appears with all its options at once, so a repetition has nothing to complete. A rival may have taken the
 * name meanwhile, so the reply always describes what the store has. */
enum rgkv_err controller_create_volume(struct controller *k)
{
    Csi__V1__CreateVolumeResponse response = CSI__V1__CREATE_VOLUME_RESPONSE__INIT;
    struct creation n;
    struct registry_entry e;
    struct description d;
    enum rgkv_err err;
    if ((err = parse_creation(k->call->request, &n, k->why)) || (err = controller_lock(k, "volume", n.id)) ||
        (err = controller_connect(k)))
        return err;
    if ((err = controller_find_volume(k, n.id, &e)) == RGKV_NOT_FOUND) {
        enum rgkv_err made = make_volume(k, &n);
        if (made && made != RGKV_EXISTS)
            return made;
        if ((err = controller_find_volume(k, n.id, &e)) == RGKV_NOT_FOUND) {
            buf_clear(k->why);
            err = staging_check_name(&k->cluster, n.id, k->why);
            return err ? err : FAILURE(k->why, RGKV_ABORTED, "another call has just changed the volume %s", n.id);
        }
    }
    if (err)
        return err;
    const struct spec existing = {.sharing = e.shared ? SPEC_SHARED : SPEC_OWNED,
                                  .max_bytes = e.dir.max_bytes,
                                  .claim = e.claim};
    buf_clear(k->why);
    if ((err = claim_check_repetition(n.id, &existing, &n.spec, n.range, k->why)))
        return err;
    describe(n.id, e.dir.max_bytes, &e.claim, &d);
    response.volume = &d.volume;
    (void)csi_reply(k->call, &response.base);
    return RGKV_OK;
}

/* ---- DeleteVolume ---- */

/* It takes no lock: a repetition finds the name free while the first call still deletes the files. */
enum rgkv_err controller_delete_volume(struct controller *k)
{
    const char *id = ((const Csi__V1__DeleteVolumeRequest *)k->call->request)->volume_id;
    struct registry_entry e;
    enum rgkv_err err;
    if ((err = controller_require(k, id, "volume_id")) || (err = controller_connect(k)))
        return err;
    if ((err = controller_find_volume(k, id, &e)) == RGKV_NOT_FOUND && spec_name_is_valid(id))
        (void)!records_delete_if_free(&k->cluster, id, k->why); /* rm -r in a mount leaves the record. */
    if (err)
        return err == RGKV_NOT_FOUND ? RGKV_OK : err;
    release_settle(id);
    bool force = e.shared && !e.dir.owner.is_alive && shares_are_abandoned(&k->cluster, id);
    err = e.claim.is_discarded && !force ? removal_discard(&k->cluster, id, k->why)
                                         : removal_remove(&k->cluster, id, removal_right_of(force), k->why);
    if (err == RGKV_OWNED) /* A mount has just taken it. */
        return RGKV_BUSY;
    return registry_is_absent(err) ? RGKV_OK : err;
}

/* ---- ControllerExpandVolume ---- */

enum rgkv_err controller_expand_volume(struct controller *k)
{
    const Csi__V1__ControllerExpandVolumeRequest *q = k->call->request;
    Csi__V1__ControllerExpandVolumeResponse response = CSI__V1__CONTROLLER_EXPAND_VOLUME_RESPONSE__INIT;
    const struct claim_range range = range_of(q->capacity_range);
    struct registry_entry e;
    struct spec s = {0};
    struct claim_modes modes;
    enum rgkv_err err;
    if ((err = controller_require(k, q->volume_id, "volume_id")) ||
        (err = claim_grow(range, 0, &s.max_bytes, k->why)) ||
        (q->volume_capability && (err = parse_access(&q->volume_capability, 1, &modes, k->why))) ||
        (err = controller_lock(k, "volume", q->volume_id)) || (err = controller_connect(k)) ||
        (err = controller_find_volume(k, q->volume_id, &e)) ||
        (err = claim_grow(range, e.dir.max_bytes, &s.max_bytes, k->why)))
        return err;
    if (s.max_bytes != e.dir.max_bytes &&
        ((err = controller_check_rights(k)) || (err = registry_set_options(&k->cluster, q->volume_id, &s, k->why))))
        return err;
    response.capacity_bytes = s.max_bytes ? (int64_t)s.max_bytes : MAX(range.required, range.limit);
    (void)csi_reply(k->call, &response.base);
    return RGKV_OK;
}

/* ---- ValidateVolumeCapabilities ---- */

/* After false, `why` says why the volume does not fit. */
static bool fits(const Csi__V1__ValidateVolumeCapabilitiesRequest *q, const struct registry_entry *e, struct buf *why)
{
    json_t *parameters = CSI_MAP(q, parameters);
    struct spec s;
    struct claim_modes modes;
    enum rgkv_err err = claim_parse(parameters, &s, why);
    json_decref(parameters);
    if (err || parse_access(q->volume_capabilities, q->n_volume_capabilities, &modes, why))
        return false;
    if (claim_is_shared(modes) && !e->shared)
        return FAILURE(why, false, "the volume has one owner, so only one node can use it at a time");
    if (q->n_parameters && !claim_has_same_class(&s.claim, &e->claim))
        return FAILURE(why, false, "the volume was made with other parameters");
    return true;
}

enum rgkv_err controller_validate_volume(struct controller *k)
{
    const Csi__V1__ValidateVolumeCapabilitiesRequest *q = k->call->request;
    Csi__V1__ValidateVolumeCapabilitiesResponse response = CSI__V1__VALIDATE_VOLUME_CAPABILITIES_RESPONSE__INIT;
    Csi__V1__ValidateVolumeCapabilitiesResponse__Confirmed confirmed =
        CSI__V1__VALIDATE_VOLUME_CAPABILITIES_RESPONSE__CONFIRMED__INIT;
    struct registry_entry e;
    enum rgkv_err err;
    if (!q->n_volume_capabilities)
        return FAILURE(k->why, RGKV_INVALID, "the request lacks volume_capabilities");
    if ((err = controller_require(k, q->volume_id, "volume_id")) || (err = controller_connect(k)) ||
        (err = controller_find_volume(k, q->volume_id, &e)))
        return err;
    confirmed.volume_capabilities = q->volume_capabilities;
    confirmed.n_volume_capabilities = q->n_volume_capabilities;
    confirmed.parameters = (void *)q->parameters; /* The entries of all maps are alike. */
    confirmed.n_parameters = q->n_parameters;
    buf_clear(k->why);
    response.confirmed = fits(q, &e, k->why) ? &confirmed : NULL;
    response.message = buf_string(k->why);
    (void)csi_reply(k->call, &response.base);
    return RGKV_OK;
}

/* ---- ListVolumes ---- */

/* The names are sorted. A page reads only its own records, and the first record of the next page. */
static enum rgkv_err reply_with_page(struct controller *k, const json_t *names, const char *after, size_t max)
{
    Csi__V1__ListVolumesResponse response = CSI__V1__LIST_VOLUMES_RESPONSE__INIT;
    struct description *page = mem_alloc((max + 1) * sizeof *page);
    char token[sizeof CLAIM_TOKEN_PREFIX + SPEC_NAME_MAX] = "";
    enum rgkv_err err = RGKV_OK;
    size_t n = 0;
    response.entries = mem_alloc((max + 1) * sizeof(void *));
    for (size_t i = 0; i < json_array_size(names) && !err && !*token; i++) {
        const char *id = json_string_value(json_array_get(names, i));
        struct registry_entry e;
        err = strcmp(id, after) > 0 ? controller_find_volume(k, id, &e) : RGKV_NOT_FOUND;
        if (!err && n == max) {
            (void)snprintf(token, sizeof token, CLAIM_TOKEN_PREFIX "%s", page[n - 1].volume.volume_id);
        } else if (!err) {
            describe(id, e.dir.max_bytes, &e.claim, &page[n]);
            response.entries[n] = &page[n].entry;
            n++;
        } else if (err == RGKV_NOT_FOUND || err == RGKV_DAMAGED) {
            err = RGKV_OK;
        }
    }
    response.n_entries = n;
    response.next_token = token;
    if (!err)
        (void)csi_reply(k->call, &response.base);
    mem_free(response.entries);
    mem_free(page);
    return err;
}

enum rgkv_err controller_list_volumes(struct controller *k)
{
    const Csi__V1__ListVolumesRequest *q = k->call->request;
    const char *after;
    json_t *names;
    enum rgkv_err err;
    if ((err = claim_page_start(q->starting_token, q->max_entries, &after, k->why)) || (err = controller_connect(k)) ||
        (err = records_list(&k->cluster, "", &names, k->why)))
        return err;
    size_t n = json_array_size(names);
    err = reply_with_page(k, names, after, q->max_entries ? MIN((size_t)q->max_entries, n) : n);
    json_decref(names);
    return err;
}
