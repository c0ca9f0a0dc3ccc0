#include "fuse/cli/restore/journal.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/files.h"
#include "fuse/host/local.h"

#define PLAN "plan"
#define VALID "valid"

/* ---- fields ---- */

/* Quotes a name, because it may contain any bytes, whereas JSON allows only UTF-8. */
static json_t *quoted(const char *name)
{
    struct buf text = {0};
    quote_name(&text, bytes_str(name));
    json_t *value = json_text(buf_bytes(&text));
    buf_release(&text);
    return value;
}

static bool get_quoted(const json_t *object, const char *key, char *ret_name, size_t size)
{
    struct buf name = {0};
    struct bytes text = json_get_text(object, key);
    bool ok = quote_take_name(&text, &name) && name.len < size;
    (void)snprintf(ret_name, size, "%s", buf_string(&name));
    buf_release(&name);
    return ok;
}

static bool get_truth(const json_t *object, const char *key) { return json_is_true(json_object_get(object, key)); }
static uint64_t get_id(const json_t *object, const char *key)
{
    return strtoull(json_get_string(object, key), NULL, 16);
}

static json_t *settings_json(const struct dir_settings *s)
{
    return json_pack("{sb sb so}", "private", s->is_private, "snapshots_off", s->snapshots_off, "max",
                     json_id(s->max_bytes));
}

static struct dir_settings settings_in(const json_t *s)
{
    return (struct dir_settings){get_truth(s, "private"), get_truth(s, "snapshots_off"), get_id(s, "max")};
}

/* ---- saving ---- */

static struct local_path path_of_item(const struct journal *j, const struct item *i)
{
    char index[24];
    (void)snprintf(index, sizeof index, "%td", i - j->items);
    return local_path(j->dir, index);
}

/* Saves `value`, and releases it. */
static enum rgkv_err save(struct local_path path, json_t *value, struct buf *why)
{
    struct buf text = {0};
    json_print(value, &text);
    enum rgkv_err err = file_replace(path.text, buf_bytes(&text), why);
    buf_release(&text);
    return err;
}

enum rgkv_err journal_save_item(const struct journal *j, const struct item *i, struct buf *why)
{
    return save(path_of_item(j, i),
                json_pack("{so si so so so so so so sb so}", "name", quoted(i->name), "state", (int)i->state, "bytes",
                          json_count(i->bytes), "names", json_count(i->names), "staging", quoted(i->staging),
                          "staging_ino", json_id(i->staging_ino), "wanted", settings_json(&i->wanted), "before",
                          settings_json(&i->before), "had_record", i->had_record, "undo", quoted(i->undo)),
                why);
}

static json_t *rights_json(const struct root_rights *r)
{
    return json_pack("{so so so}", "uid", json_count(r->uid), "gid", json_count(r->gid), "mode", json_count(r->mode));
}

static struct root_rights rights_in(const json_t *v)
{
    return (struct root_rights){(uint32_t)json_get_count(v, "uid"), (uint32_t)json_get_count(v, "gid"),
                                (uint32_t)json_get_count(v, "mode")};
}

enum rgkv_err journal_save_plan(const struct journal *j, struct buf *why)
{
    return save(local_path(j->dir, PLAN),
                json_pack("{si so so so so sb sb sb so sb sb so so so}", "stage", (int)j->stage, "path",
                          quoted(j->path), "backup", quoted(j->backup), "fingerprint", json_id(j->fingerprint),
                          "cluster", json_id(j->cluster), "emptied", j->has_emptied, "fetched_rest",
                          j->has_fetched_rest, "touched_files", j->has_touched_files, "files_undo",
                          quoted(j->files_undo), "root_rights", j->has_root_rights, "has_root_before",
                          j->has_root_before, "root_wanted", rights_json(&j->root_wanted), "root_before",
                          rights_json(&j->root_before), "items", json_count(j->n_items)),
                why);
}

enum rgkv_err journal_create(struct journal *j, struct buf *why)
{
    enum rgkv_err err = file_replace(local_path(j->dir, VALID).text, BYTES_EMPTY, why);
    for (size_t i = 0; i < j->n_items && !err; i++)
        err = journal_save_item(j, &j->items[i], why);
    j->has_plan = true;
    return err ? err : journal_save_plan(j, why);
}

void journal_clear(struct journal *j)
{
    mem_free(j->items);
    *j = (struct journal){.dir = j->dir};
}

static enum rgkv_err delete_file(const struct journal *j, const char *name, struct buf *why)
{
    int dir = open(j->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_gone = dir >= 0 && (!unlinkat(dir, name, 0) || errno == ENOENT) && !fsync(dir);
    enum rgkv_err err = is_gone ? RGKV_OK : file_failure("the journal of the restore", "deleted", why);
    if (dir >= 0)
        close(dir);
    return err;
}

enum rgkv_err journal_end(struct journal *j, struct buf *why)
{
    enum rgkv_err err = delete_file(j, VALID, why);
    j->has_ended = !err;
    return err;
}

enum rgkv_err journal_delete(struct journal *j, struct buf *why)
{
    enum rgkv_err err = delete_file(j, PLAN, why);
    if (!err)
        journal_clear(j);
    return err;
}

/* ---- loading ---- */

static enum rgkv_err fail_as_damaged(struct buf *why)
{
    return FAILURE(why, RGKV_DAMAGED, "the journal of the unfinished restore is damaged, or is of a newer release");
}

/* A missing file gives NULL. */
static enum rgkv_err load(struct local_path path, json_t **ret_value, struct buf *why)
{
    struct buf text = {0};
    enum rgkv_err err = file_read(path.text, &text, why);
    *ret_value = err ? NULL : json_parse(buf_bytes(&text));
    if (!err && text.len && !*ret_value)
        err = fail_as_damaged(why);
    buf_release(&text);
    return err;
}

static enum rgkv_err load_item(const struct journal *j, struct item *i, struct buf *why)
{
    json_t *v;
    enum rgkv_err err = load(path_of_item(j, i), &v, why);
    *i = (struct item){.state = (enum item_state)json_get_count(v, "state"),
                       .bytes = json_get_count(v, "bytes"),
                       .names = json_get_count(v, "names"),
                       .staging_ino = get_id(v, "staging_ino"),
                       .wanted = settings_in(json_object_get(v, "wanted")),
                       .before = settings_in(json_object_get(v, "before")),
                       .had_record = get_truth(v, "had_record")};
    bool ok = i->state <= ITEM_UNDONE && get_quoted(v, "name", i->name, sizeof i->name) &&
              get_quoted(v, "staging", i->staging, sizeof i->staging) && get_quoted(v, "undo", i->undo, sizeof i->undo);
    json_decref(v);
    return err || ok ? err : fail_as_damaged(why);
}

enum rgkv_err journal_load(struct journal *j, struct buf *why)
{
    json_t *v;
    enum rgkv_err err = load(local_path(j->dir, PLAN), &v, why);
    if (!v)
        return err;
    *j = (struct journal){.dir = j->dir,
                          .has_plan = true,
                          .stage = (enum stage)json_get_count(v, "stage"),
                          .fingerprint = get_id(v, "fingerprint"),
                          .cluster = get_id(v, "cluster"),
                          .has_emptied = get_truth(v, "emptied"),
                          .has_fetched_rest = get_truth(v, "fetched_rest"),
                          .has_touched_files = get_truth(v, "touched_files"),
                          .has_root_rights = get_truth(v, "root_rights"),
                          .has_root_before = get_truth(v, "has_root_before"),
                          .root_wanted = rights_in(json_object_get(v, "root_wanted")),
                          .root_before = rights_in(json_object_get(v, "root_before"))};
    j->has_ended = access(local_path(j->dir, VALID).text, F_OK) && errno == ENOENT;
    if (j->stage > STAGE_UNDOING || !get_quoted(v, "path", j->path, sizeof j->path) ||
        !get_quoted(v, "backup", j->backup, sizeof j->backup) ||
        !get_quoted(v, "files_undo", j->files_undo, sizeof j->files_undo))
        err = fail_as_damaged(why);
    for (size_t cap = 0; !err && j->n_items < json_get_count(v, "items");) {
        ARRAY_RESERVE_ONE(j->items, j->n_items, cap);
        err = load_item(j, &j->items[j->n_items++], why);
    }
    json_decref(v);
    if (err)
        journal_clear(j);
    return err;
}
