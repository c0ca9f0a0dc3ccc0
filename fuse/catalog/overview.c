#include "fuse/catalog/overview.h"

#include "fuse/catalog/removal.h"
#include "fuse/catalog/snapshots.h"
#include "fuse/host/local.h"

static enum rgkv_err list_all(struct cluster *c, struct volume_list *l, struct buf *why)
{
    uint64_t usual_us = c->timeout_us;
    enum rgkv_err err = RGKV_OK;
    c->timeout_us = VOLUME_LIST_GROUP_US;
    for (struct kv_request q; !err && volume_list_request(l, &q);) {
        err = cluster_ask_kv(c, q, why);
        if (!err && !volume_list_reply(l, buf_bytes(&c->reply.data))) {
            err = FAILURE(why, RGKV_PROTOCOL, "a node sent a malformed list of directories");
        } else if (err == RGKV_UNREACHABLE || (err && !c->view.shards[q.shard].holder)) {
            volume_list_skip_group(l, &c->view);
            err = RGKV_OK;
        }
    }
    c->timeout_us = usual_us;
    return err;
}

/* Reads one directory, for a credential that is confined to it and may not list the others. */
static enum rgkv_err list_one(struct cluster *c, const char *name, struct volume_list *l, struct buf *why)
{
    const struct kv_request q = {.op = KV_VOLUME_STAT, .key = bytes_str(name), .data = VOLUME_WITH_MARKS};
    enum rgkv_err err = cluster_ask_kv(c, q, why);
    if (!err)
        buf_put(&l->entries, buf_bytes(&c->reply.data));
    return err;
}

static const struct volume_entry *entry_named(const struct volume_entry *all, size_t n, struct bytes name)
{
    ARRAY_FOR_EACH(const struct volume_entry, e, all, n)
        if (bytes_eq(e->name, name))
            return e;
    return NULL;
}

static void add_rows(struct overview *o, const char *name, const struct volume_entry *all, size_t n)
{
    unsigned *in_shard = mem_zalloc(NSHARDS_MAX * sizeof *in_shard);
    o->rows = mem_zalloc((n + 1) * sizeof *o->rows);
    ARRAY_FOR_EACH(const struct volume_entry, e, all, n)
        in_shard[e->shard] += e->has_details && !bytes_eq(e->name, bytes_str(RECORDS_DIR));
    ARRAY_FOR_EACH(const struct volume_entry, e, all, n)
        if (name ? bytes_eq(e->name, bytes_str(name))
                 : !bytes_eq(e->name, bytes_str(RECORDS_DIR)) && !bytes_starts(e->name, bytes_str(REMOVED_PREFIX)))
            o->rows[o->n_rows++] = (struct overview_row){
                .entry = *e,
                .kind = o->list.n_silent ? OVERVIEW_UNKNOWN : OVERVIEW_DIRECTORY,
                .has_neighbour = in_shard[e->shard] > 1,
            };
    mem_free(in_shard);
}

static json_t *claim_json(const json_t *record)
{
    const char *name = registry_claim_name(record);
    return *name ? json_text(bytes_str(name)) : NULL;
}

static enum rgkv_err read_kind(struct cluster *c, const char *name, struct overview_row *row, struct buf *why)
{
    json_t *record;
    enum rgkv_err err = records_get(c, name, &record, why);
    if (err == RGKV_DAMAGED) {
        local_log("%s", buf_string(why));
        row->kind = OVERVIEW_UNKNOWN;
    }
    if (err)
        return err == RGKV_NOT_FOUND || err == RGKV_DAMAGED ? RGKV_OK : err;
    row->claim = claim_json(record);
    row->kind = json_is_true(json_object_get(record, "shared")) ? OVERVIEW_SHARED : OVERVIEW_OWNED;
    json_decref(record);
    return RGKV_OK;
}

/* Merges the rows with the names of the records: both are sorted by name. */
static enum rgkv_err read_kinds(struct cluster *c, struct overview *o, struct buf *why)
{
    json_t *names = NULL;
    size_t at = 0;
    enum rgkv_err err = records_list(c, "", &names, why);
    for (struct overview_row *row = o->rows; !err && row < o->rows + o->n_rows; row++) {
        const char *name;
        while ((name = json_string_value(json_array_get(names, at))) && bytes_cmp(bytes_str(name), row->entry.name) < 0)
            at++;
        row->kind = OVERVIEW_DIRECTORY;
        if (name && bytes_eq(bytes_str(name), row->entry.name) && spec_name_is_valid(name))
            err = read_kind(c, name, row, why);
    }
    json_decref(names);
    return err;
}

static enum rgkv_err read_removed(struct cluster *c, const char *name, const struct volume_entry *all, size_t n,
                                  struct overview *o, struct buf *why)
{
    json_t *records = NULL, *record;
    size_t i;
    enum rgkv_err err = removal_list(c, &records, why);
    json_array_foreach(records, i, record) {
        const struct volume_entry *e = entry_named(all, n, json_get_text(record, "directory"));
        if (e && (!name || !strcmp(name, json_get_string(record, "name"))))
            json_add(o->removed, json_pack("{so so so so so?}", "name", json_text(json_get_text(record, "name")),
                                           "directory", json_text(e->name), "bytes", json_count(e->bytes), "kept_until",
                                           json_time(json_get_count(record, "expires_s")), "claim",
                                           claim_json(json_object_get(record, "volume"))));
    }
    json_decref(records);
    return err;
}

/* If a group does not answer, removed volumes and snapshots are left out, because reading them would wait for it. */
static enum rgkv_err read_rest(struct cluster *c, const char *name, struct overview *o, struct buf *why)
{
    size_t n;
    struct volume_entry *all = volume_list_sorted(&o->list, &n);
    enum rgkv_err err = RGKV_OK;
    add_rows(o, name, all, n);
    if (entry_named(all, n, bytes_str(RECORDS_DIR)) && !(err = read_kinds(c, o, why)) && !o->list.n_silent)
        err = read_removed(c, name, all, n, o, why);
    mem_free(all);
    if (err || o->list.n_silent)
        return err;
    return snapshots_list(c, name, buf_bytes(&o->list.entries), &o->snapshots, why);
}

enum rgkv_err overview_read(struct cluster *c, const char *name, struct overview *o, struct buf *why)
{
    *o = (struct overview){.removed = json_array()};
    volume_list_init(&o->list, c->view.nshards);
    enum rgkv_err err = list_all(c, &o->list, why);
    bool is_confined = err == RGKV_NOT_PERMITTED || err == RGKV_DENIED;
    if (is_confined && !name)
        buf_printf(why, "; with a credential for one directory, run: rgkvfs volume list NAME");
    if (is_confined && name)
        err = list_one(c, name, &o->list, why);
    if (!err)
        err = read_rest(c, name, o, why);
    if (err && err != RGKV_NOT_FOUND)
        return err;
    buf_clear(why);
    if (!o->snapshots)
        o->snapshots = json_array();
    if (is_confined && o->n_rows)
        o->rows->kind = OVERVIEW_UNKNOWN;
    if (name && !o->list.n_silent && !o->n_rows && !json_array_size(o->removed) && !json_array_size(o->snapshots))
        return FAILURE(why, RGKV_NOT_FOUND, "no such volume: %s", name);
    return RGKV_OK;
}

void overview_release(struct overview *o)
{
    volume_list_release(&o->list);
    ARRAY_FOR_EACH(struct overview_row, row, o->rows, o->n_rows)
        json_decref(row->claim);
    mem_free(o->rows);
    json_decref(o->removed);
    json_decref(o->snapshots);
}
