/* A temporary snapshot is named after the clone's hidden directory. It is taken after that directory is made, and
 * dropped before the directory goes. So such a snapshot without its directory is a leftover. */
#include "fuse/catalog/clone.h"

#include "base/quote.h"
#include "fuse/catalog/staging.h"
#include "fuse/host/local.h"

struct clone {
    struct cluster *c;
    struct walk_observer observer;
    const char *volume;
    struct volume_snapshot source; /* Without a snapshot only `ino` and `shard` are set at first. */
    char present[NAME_MAX + 1];    /* The present name of the source's directory. "": deleted, or not needed. */
    struct spec spec;
    struct staging staging;
    struct mirror_target *target;
};

/* ---- the source ---- */

static enum rgkv_err find_source(struct clone *k, const char *snapshot, struct buf *why)
{
    struct top_dir d;
    if (*snapshot)
        return snapshots_find(k->c, k->volume, snapshot, &k->source, why);
    enum rgkv_err err = registry_stat(k->c, k->volume, &d, why);
    if (err)
        return err;
    k->source = (struct volume_snapshot){.ino = d.ino, .shard = k->c->reply.shard};
    return registry_check_unmarked(k->volume, &d, why);
}

/* Reads `shared`. A removed volume's record nests the original one under "volume". A plain directory has no record. */
static enum rgkv_err read_sharing(struct clone *k, struct buf *why)
{
    json_t *record = NULL;
    enum rgkv_err err = records_get(k->c, k->present, &record, why);
    const json_t *inner = json_object_get(record, "volume");
    k->spec.sharing = json_is_true(json_object_get(inner ? inner : record, "shared")) ? SPEC_SHARED : SPEC_OWNED;
    json_decref(record);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

/* Looks the source up by inode number, which also finds a removed volume. */
static enum rgkv_err read_options(struct clone *k, struct buf *why)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct volume_entry e;
    const struct kv_request q = {.op = KV_VOLUME_STAT,
                                 .key = key_for_ino(k->source.ino, room),
                                 .data = VOLUME_WITH_MARKS};
    enum rgkv_err err = cluster_ask_kv(k->c, q, why);
    struct reader r = reader_of(buf_bytes(&k->c->reply.data));
    k->spec.privacy = SPEC_PRIVATE;
    if (err)
        return err == RGKV_NOT_FOUND ? RGKV_OK : err;
    if (!volume_entry_next(&r, &e) || !e.has_details)
        return FAILURE(why, RGKV_PROTOCOL, "a node sent a malformed description of the source");
    if (e.ino != k->source.ino) /* It was moved into another directory. */
        return RGKV_OK;
    memcpy(k->present, e.name.data, MIN(e.name.len, NAME_MAX));
    k->spec = (struct spec){.privacy = e.is_private ? SPEC_PRIVATE : SPEC_PUBLIC,
                            .snapshots = e.snapshots_off ? SPEC_SNAPSHOTS_OFF : SPEC_SNAPSHOTS_STAY,
                            .max_bytes = e.max_bytes};
    return read_sharing(k, why);
}

/* ---- the work ---- */

static enum rgkv_err fill(struct clone *k, struct buf *why)
{
    const struct mirror_source source = mirror_source_of(&k->source);
    mirror_on_names(k->target, k->observer.counted, k->observer.arg);
    enum rgkv_err err = mirror_walk(k->target, &source, k->observer.report, k->observer.arg, why);
    if (err == RGKV_QUOTA && k->spec.max_bytes && *k->present) {
        buf_printf(why, "; a clone gets the limit of its source: raise that with rgkvfs volume set ");
        quote_shell(why, bytes_str(k->present));
        buf_printf(why, " size=SIZE");
    }
    return err;
}

static enum rgkv_err fill_from_now(struct clone *k, struct buf *why)
{
    struct buf unused = {0};
    uint64_t ino = k->source.ino;
    enum rgkv_err err = snapshots_take(k->c, k->volume, k->staging.dir, &k->source, why);
    if (!err && k->source.ino != ino)
        err = FAILURE(why, RGKV_BUSY, "another directory has just got the source's name");
    if (!err)
        err = fill(k, why);
    if (err != RGKV_UNREACHABLE) /* If the drop fails, clone_purge() repeats it. */
        (void)!snapshots_drop(k->c, k->volume, k->staging.dir, &unused);
    buf_release(&unused);
    return err;
}

static enum rgkv_err build(struct clone *k, const char *name, struct buf *why)
{
    enum rgkv_err err = staging_begin(k->c, name, &k->spec, k->source.shard, &k->staging, why);
    if (!err)
        err = mirror_take(k->c, k->staging.dir, false, &k->target, why);
    if (!err)
        err = k->source.id ? fill(k, why) : fill_from_now(k, why);
    if (!err)
        err = staging_seal(k->c, &k->staging, why);
    enum rgkv_err released = mirror_release(k->target, err ? NULL : why);
    if (!err)
        err = released ? released : staging_finish(k->c, &k->staging, why);
    if (err != RGKV_UNREACHABLE)
        staging_end(k->c, &k->staging);
    return err;
}

enum rgkv_err clone_make_as(struct cluster *c, const char *volume, const struct volume_snapshot *snapshot,
                            const char *name, const struct spec *s, struct buf *why)
{
    struct clone k = {.c = c, .volume = volume, .spec = *s};
    enum rgkv_err err = clone_purge(c, why);
    if (snapshot)
        k.source = *snapshot;
    else if (!err)
        err = find_source(&k, "", why);
    if (!err)
        err = staging_check_no_rival(c, name, why);
    return err ? err : build(&k, name, why);
}

enum rgkv_err clone_make(struct cluster *c, const char *volume, const char *snapshot, const char *name,
                         struct walk_observer observer, struct buf *why)
{
    struct clone k = {.c = c, .observer = observer, .volume = volume};
    enum rgkv_err err = clone_purge(c, why);
    if (err || (err = find_source(&k, snapshot, why)) || (err = read_options(&k, why)))
        return err;
    buf_clear(why);
    if (registry_check_options(c, &k.spec, why)) {
        buf_clear(why);
        return FAILURE(why, RGKV_NOT_PERMITTED,
                       "the clone gets its source's %s, which needs the cluster secret: "
                       "make the clone on a node",
                       k.spec.max_bytes ? "limit" : "snapshots=off");
    }
    return build(&k, name, why);
}

/* ---- leftovers ---- */

static void drop_if_left(struct cluster *c, const json_t *snapshot, struct buf *why)
{
    struct top_dir unused;
    const char *name = json_get_string(snapshot, "name");
    if (registry_stat(c, name, &unused, why) != RGKV_NOT_FOUND)
        return;
    enum rgkv_err err = snapshots_drop(c, json_get_string(snapshot, "volume"), name, why);
    if (err && err != RGKV_NOT_FOUND && err != RGKV_NOT_PERMITTED) /* Left to another machine. */
        local_log("the snapshot of an unfinished clone cannot be dropped yet: %s", buf_string(why));
}

enum rgkv_err clone_purge(struct cluster *c, struct buf *why)
{
    json_t *snapshots = NULL;
    enum rgkv_err err = staging_purge(c, why);
    if (!err)
        err = snapshots_list_temporary(c, &snapshots, why);
    for (size_t i = 0; i < json_array_size(snapshots); i++) {
        drop_if_left(c, json_array_get(snapshots, i), why);
        buf_clear(why);
    }
    json_decref(snapshots);
    return err == RGKV_NOT_PERMITTED ? RGKV_OK : err;
}
