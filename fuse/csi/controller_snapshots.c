/* The Controller's calls for snapshots. An id is VOLUME@NAME, with the name that the volume had when the snapshot was
 * taken. It is only compared with the ids of all snapshots, so it stays valid whatever happens to the volume, and never
 * means a snapshot of the whole cluster. */
#include <inttypes.h>
#include <stdio.h>

#include "base/quote.h"
#include "base/staging_name.h"
#include "fuse/catalog/lasting.h"
#include "fuse/csi/controller.h"

#define ID_BYTES (SPEC_NAME_MAX + 1 + FS_SNAPSHOT_NAME_BYTES_MAX + 1)
#define KEY_FORMAT "%016" PRIx64 /* The key of a page's token. Its order is that of the snapshots. */

struct catalog {
    struct fs_snapshot *all; /* Oldest first. */
    size_t n;
};

/* The temporary snapshots of clones are left out, and so are those of directories that cannot be volumes. */
static enum rgkv_err catalog_read(struct controller *k, struct catalog *ret_c)
{
    size_t n = 0;
    enum rgkv_err err = snapshots_all(&k->cluster, &ret_c->all, &n, k->why);
    ret_c->n = 0;
    ARRAY_FOR_EACH(const struct fs_snapshot, f, ret_c->all, n)
        if (spec_name_is_valid(f->scope.directory) && !staging_is_name(bytes_str(f->name)))
            ret_c->all[ret_c->n++] = *f;
    return err;
}

static bool has_id(const struct fs_snapshot *f, const char *id)
{
    size_t len = strlen(f->scope.directory);
    return text_starts(id, f->scope.directory) && id[len] == '@' && !strcmp(id + len + 1, f->name);
}

/* NOT_PERMITTED: the id is ambiguous. Only an administrator can cause that, with two volumes that had the same name. */
static enum rgkv_err find(struct controller *k, const char *id, struct fs_snapshot *ret_f)
{
    struct catalog c;
    unsigned n = 0;
    enum rgkv_err err = catalog_read(k, &c);
    ARRAY_FOR_EACH(const struct fs_snapshot, f, c.all, c.n)
        if (has_id(f, id) && !n++)
            *ret_f = *f;
    mem_free(c.all);
    if (err || n == 1)
        return err;
    buf_printf(k->why, n ? "several snapshots have the id " : "there is no snapshot ");
    quote_name(k->why, bytes_of(id, strnlen(id, ID_BYTES)));
    if (!n)
        return RGKV_NOT_FOUND;
    return FAILURE(k->why, RGKV_NOT_PERMITTED,
                   ", because their volumes once had the same name: find them with rgkvfs volume list --json, and drop "
                   "one with rgkvfs volume remove VOLUME@SNAPSHOT");
}

/* Gives 0 for a snapshot that the driver did not take, because its size is not recorded. */
static enum rgkv_err read_size(struct controller *k, const struct fs_snapshot *f, uint64_t *ret_bytes)
{
    *ret_bytes = 0;
    enum rgkv_err err = lasting_size(&k->cluster, f, ret_bytes, k->why);
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

enum rgkv_err controller_find_snapshot(struct controller *k, const char *id, struct volume_snapshot *ret_s,
                                       uint64_t *ret_bytes)
{
    struct fs_snapshot f;
    enum rgkv_err err = find(k, id, &f);
    if (!err)
        err = read_size(k, &f, ret_bytes);
    return err ? err : snapshots_locate(&k->cluster, &f, ret_s, k->why);
}

/* A Snapshot with all that it points to. It must not move. */
struct description {
    Csi__V1__Snapshot snapshot;
    Csi__V1__Timestamp time;
    char id[ID_BYTES];
    Csi__V1__ListSnapshotsResponse__Entry entry;
};

/* The result borrows from `f`. */
static enum rgkv_err describe(struct controller *k, struct fs_snapshot *f, struct description *d)
{
    uint64_t bytes;
    enum rgkv_err err = read_size(k, f, &bytes);
    *d = (struct description){.snapshot = CSI__V1__SNAPSHOT__INIT,
                              .time = CSI__V1__TIMESTAMP__INIT,
                              .entry = CSI__V1__LIST_SNAPSHOTS_RESPONSE__ENTRY__INIT};
    (void)snprintf(d->id, sizeof d->id, "%.*s@%s", (int)SPEC_NAME_MAX, f->scope.directory, f->name);
    d->time.seconds = (int64_t)f->time_s;
    d->entry.snapshot = &d->snapshot;
    d->snapshot.snapshot_id = d->id;
    d->snapshot.source_volume_id = f->scope.directory;
    d->snapshot.size_bytes = (int64_t)bytes;
    d->snapshot.creation_time = &d->time;
    d->snapshot.ready_to_use = !f->incomplete;
    return err;
}

/* ---- CreateSnapshot ---- */

/* Gives the snapshot that an earlier call has taken, or one with the id 0. `ino` is 0 if the volume is gone. */
static enum rgkv_err find_earlier(struct controller *k, const char *volume, uint64_t ino, const char *name,
                                  struct fs_snapshot *ret_f)
{
    struct catalog c;
    enum rgkv_err err = catalog_read(k, &c);
    *ret_f = (struct fs_snapshot){0};
    ARRAY_FOR_EACH(const struct fs_snapshot, f, c.all, c.n) {
        if (strcmp(f->name, name) != 0)
            continue;
        if (!strcmp(f->scope.directory, volume) && (!ino || f->scope.ino == ino)) {
            *ret_f = *f;
            err = RGKV_OK;
            break;
        }
        if (!err)
            err =
                FAILURE(k->why, RGKV_EXISTS, "the snapshot %s@%s has that name, but is of %s", f->scope.directory, name,
                        strcmp(f->scope.directory, volume) ? "another volume" : "an earlier volume of that name");
    }
    mem_free(c.all);
    return err;
}

static enum rgkv_err take_once(struct controller *k, const char *volume, const char *name, struct fs_snapshot *ret_f)
{
    struct registry_entry e;
    enum rgkv_err found = controller_find_volume(k, volume, &e), err;
    if (found && found != RGKV_NOT_FOUND)
        return found;
    if ((err = find_earlier(k, volume, found ? 0 : e.dir.ino, name, ret_f)) || ret_f->id)
        return err;
    if (found)
        return controller_no_volume(k, volume);
    if ((err = controller_check_rights(k)))
        return err;
    err = snapshots_take_lasting(&k->cluster, volume, name, k->why);
    if ((err && err != RGKV_EXISTS) || (err = find_earlier(k, volume, e.dir.ino, name, ret_f)) || ret_f->id)
        return err;
    return FAILURE(k->why, RGKV_ABORTED, "the snapshot %s has just been dropped", name);
}

enum rgkv_err controller_create_snapshot(struct controller *k)
{
    const Csi__V1__CreateSnapshotRequest *q = k->call->request;
    Csi__V1__CreateSnapshotResponse response = CSI__V1__CREATE_SNAPSHOT_RESPONSE__INIT;
    char name[CLAIM_ID_MAX + 1];
    struct fs_snapshot f;
    struct description d;
    json_t *parameters = CSI_MAP(q, parameters);
    enum rgkv_err err = claim_check_snapshot_parameters(parameters, k->why);
    json_decref(parameters);
    if (err || (err = claim_id_for(q->name, name, k->why)) ||
        (err = controller_require(k, q->source_volume_id, "source_volume_id")) ||
        (err = controller_lock(k, "snapshot", name)) || (err = controller_connect(k)) ||
        (err = take_once(k, q->source_volume_id, name, &f)) || (err = describe(k, &f, &d)))
        return err;
    response.snapshot = &d.snapshot;
    (void)csi_reply(k->call, &response.base);
    return RGKV_OK;
}

/* ---- DeleteSnapshot ---- */

/* Deletes the record last, so that a repeated call finishes an interrupted one. */
enum rgkv_err controller_delete_snapshot(struct controller *k)
{
    const char *id = ((const Csi__V1__DeleteSnapshotRequest *)k->call->request)->snapshot_id, *at = strchr(id, '@');
    char volume[SPEC_NAME_MAX + 1];
    struct fs_snapshot f;
    enum rgkv_err err = controller_require(k, id, "snapshot_id");
    if (err || !at || at - id > SPEC_NAME_MAX || (err = controller_lock(k, "snapshot", at + 1)) ||
        (err = controller_connect(k)))
        return err;
    if (!(err = find(k, id, &f)) && !(err = controller_check_rights(k)))
        err = snapshots_drop_exactly(&k->cluster, &f, k->why);
    (void)snprintf(volume, sizeof volume, "%.*s", (int)(at - id), id);
    return err && err != RGKV_NOT_FOUND ? err : lasting_forget(&k->cluster, volume, at + 1, k->why);
}

/* ---- ListSnapshots ---- */

static bool is_wanted(const Csi__V1__ListSnapshotsRequest *q, const char *after, const struct fs_snapshot *f)
{
    char key[17];
    (void)snprintf(key, sizeof key, KEY_FORMAT, f->id);
    return strcmp(key, after) > 0 && (!*q->snapshot_id || has_id(f, q->snapshot_id)) &&
           (!*q->source_volume_id || !strcmp(f->scope.directory, q->source_volume_id));
}

enum rgkv_err controller_list_snapshots(struct controller *k)
{
    const Csi__V1__ListSnapshotsRequest *q = k->call->request;
    Csi__V1__ListSnapshotsResponse response = CSI__V1__LIST_SNAPSHOTS_RESPONSE__INIT;
    char token[sizeof CLAIM_TOKEN_PREFIX + 16] = "";
    const char *after;
    struct catalog c;
    enum rgkv_err err;
    if ((err = claim_page_start(q->starting_token, q->max_entries, &after, k->why)) || (err = controller_connect(k)))
        return err;
    err = catalog_read(k, &c);
    struct description *page = mem_alloc((c.n + 1) * sizeof *page);
    response.entries = mem_alloc((c.n + 1) * sizeof(void *));
    response.next_token = token;
    for (size_t i = 0, last = 0; i < c.n && !err && !*token; i++) {
        if (!is_wanted(q, after, &c.all[i]))
            continue;
        if (q->max_entries && response.n_entries == (size_t)q->max_entries) {
            (void)snprintf(token, sizeof token, CLAIM_TOKEN_PREFIX KEY_FORMAT, c.all[last].id);
        } else {
            err = describe(k, &c.all[i], &page[i]);
            response.entries[response.n_entries++] = &page[i].entry;
            last = i;
        }
    }
    if (!err)
        (void)csi_reply(k->call, &response.base);
    mem_free(response.entries);
    mem_free(page);
    mem_free(c.all);
    return err;
}
