#include "fuse/cli/backup/listing.h"

#include "base/quote.h"
#include "base/utf8.h"
#include "fuse/cli/backup/tally.h"

static struct bytes top_of(struct bytes path) { return bytes_take_field(&path, '/'); }

/* Appends a path as the tool lists it. */
static void spell(const struct backup_tool *tool, struct bytes path, struct buf *out)
{
    while (path.len) {
        struct bytes before = path;
        bool is_replaced = utf8_take(&path) == UTF8_INVALID && tool->replacement;
        buf_put(out, is_replaced ? bytes_str(tool->replacement) : bytes_first(before, before.len - path.len));
    }
}

static void add_tally(struct backup_tally *sum, const struct backup_tally *t)
{
    sum->names += t->names;
    sum->digest += t->digest;
}

/* Sorts the entries, and merges those of the same name. */
static void merge_entries(struct backup_manifest *m)
{
    size_t n = 0;
    manifest_sort(m);
    for (size_t i = 0; i < m->n_entries; i++) {
        struct manifest_entry *e = &m->entries[i], *last = n ? &m->entries[n - 1] : NULL;
        if (!last || strcmp(last->name, e->name) != 0) {
            m->entries[n++] = *e;
            continue;
        }
        add_tally(&last->tally, &e->tally);
        last->kind = MAX(last->kind, e->kind);
        mem_free(e->name);
    }
    m->n_entries = n;
}

/* ---- reading ---- */

struct reading {
    struct backup_listing *listing;
    struct buf path; /* As the tool spells it. */
    uint64_t snapshot_s;
};

static bool is_at_or_below(struct bytes path, struct bytes directory)
{
    return !directory.len ||
           (bytes_starts(path, directory) && (path.len == directory.len || path.data[directory.len] == '/'));
}

/* Adds one listed path to the tally of its top-level name. Consecutive paths usually share that name, and then reuse
 * its entry. */
static void take_name(void *context, struct bytes path, const struct stat *st)
{
    struct reading *r = context;
    struct backup_manifest *found = &r->listing->found;
    struct bytes top = top_of(path), wanted = buf_bytes(&r->path);
    bool is_manifest = bytes_eq(top, bytes_str(MANIFEST_NAME));
    r->listing->has_manifest |= is_manifest;
    if (is_manifest || S_ISSOCK(st->st_mode) || !top.len || bytes_eq(top, bytes_str(".")) ||
        bytes_eq(top, bytes_str("..")) || !is_at_or_below(path, top_of(wanted)))
        return;
    struct manifest_entry *e = found->n_entries ? &found->entries[found->n_entries - 1] : NULL;
    if (!e || !bytes_eq(top, bytes_str(e->name)))
        e = manifest_add(found, top);
    if (top.len == path.len && !S_ISDIR(st->st_mode))
        e->kind = MANIFEST_FILE;
    backup_tally_add(&e->tally, path, st, r->snapshot_s);
    r->listing->names_at_path += is_at_or_below(path, wanted);
}

enum rgkv_err backup_listing_read(const struct backup_tool *tool, const struct tool_source *b, const char *path,
                                  uint64_t snapshot_s, struct backup_listing *ret_l)
{
    struct reading r = {.listing = ret_l, .snapshot_s = snapshot_s};
    struct buf top = {0};
    *ret_l = (struct backup_listing){0};
    spell(tool, bytes_str(path), &r.path);
    buf_put(&top, top_of(bytes_str(path)));
    enum rgkv_err err = tool->list(b, *path ? buf_string(&top) : NULL, &(struct tool_listener){take_name, &r});
    merge_entries(&ret_l->found);
    buf_release(&r.path);
    buf_release(&top);
    return err;
}

/* ---- comparing ---- */

/* Copies the entries that a listing for `path` must have, spelled as the tool lists them. */
static void expect(const struct backup_tool *tool, const struct backup_manifest *m, const char *path,
                   struct backup_manifest *out)
{
    struct buf name = {0};
    ARRAY_FOR_EACH(const struct manifest_entry, e, m->entries, m->n_entries) {
        if (*path && !bytes_eq(bytes_str(e->name), top_of(bytes_str(path))))
            continue;
        buf_clear(&name);
        spell(tool, bytes_str(e->name), &name);
        struct manifest_entry *copy = manifest_add(out, buf_bytes(&name));
        copy->kind = e->kind;
        copy->tally = e->tally;
    }
    merge_entries(out);
    buf_release(&name);
}

static bool note_flaw(struct buf *flaw, const char *before, const char *name, const char *after)
{
    buf_printf(flaw, "%s", before);
    quote_name(flaw, bytes_str(name));
    buf_printf(flaw, "%s", after);
    return false;
}

static bool entry_matches(const struct backup_tool *tool, const struct manifest_entry *expected,
                          const struct manifest_entry *found, struct buf *flaw)
{
    if (expected->kind == MANIFEST_MISSING)
        return note_flaw(flaw, "its run could not read ", expected->name, "");
    if (!found)
        return note_flaw(flaw, "it lacks ", expected->name, "");
    if (found->tally.names != expected->tally.names) {
        buf_printf(flaw, "it has %lu names instead of %lu", found->tally.names, expected->tally.names);
        return note_flaw(flaw, " in ", expected->name, "");
    }
    if (tool->lists_digest && found->tally.digest != expected->tally.digest)
        return note_flaw(flaw, "", expected->name, " mixes files from different backup runs");
    return true;
}

bool backup_listing_matches(const struct backup_tool *tool, const struct backup_listing *l,
                            const struct backup_manifest *m, const char *path, struct buf *flaw)
{
    struct backup_manifest expected = {0};
    bool matches = true;
    expect(tool, m, path, &expected);
    ARRAY_FOR_EACH(const struct manifest_entry, e, expected.entries, expected.n_entries)
        matches = matches && entry_matches(tool, e, manifest_find(&l->found, bytes_str(e->name)), flaw);
    ARRAY_FOR_EACH(const struct manifest_entry, e, l->found.entries, l->found.n_entries)
        if (matches && !manifest_find(&expected, bytes_str(e->name)))
            matches = note_flaw(flaw, "it has ", e->name, ", which its snapshot did not have");
    manifest_release(&expected);
    return matches;
}
