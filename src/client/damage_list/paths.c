#include "client/damage_list/paths.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/quote.h"
#include "ctrl/snapshot/list.h"
#include "kv/kv.h"

struct records {
    struct damage_record *all;
    unsigned n, room;
};

struct join {
    struct damage_lines *lines;
    struct records of[DAMAGE_KINDS];
    uint64_t revision;   /* Of the snapshot whose lines are being added, or DAMAGE_NOW. */
    struct buf snapshot; /* The name of that snapshot. */
    struct bytes *names; /* The components of a path, the last one first. */
    unsigned n_names, names_room;
    enum rgkv_err err;
};

/* ---- records ---- */

static int number_cmp(uint64_t a, uint64_t b) { return (a > b) - (a < b); }

static int directory_cmp(const void *left, const void *right)
{
    const struct damage_record *a = left, *b = right;
    int order = bytes_cmp(a->prefix, b->prefix);
    return order ? order : number_cmp(a->born, b->born);
}

static int alias_cmp(const void *left, const void *right)
{
    const struct damage_record *a = left, *b = right;
    return number_cmp(a->ino, b->ino);
}

static void records_sort(struct records *r, int (*cmp)(const void *, const void *))
{
    if (r->n)
        qsort(r->all, r->n, sizeof(*r->all), cmp);
}

static void records_load(struct join *j, struct bytes encoded)
{
    struct reader in = reader_of(encoded);
    for (struct damage_record d; damage_record_next(&in, &d);) {
        struct records *r = &j->of[d.kind];
        ARRAY_RESERVE_ONE(r->all, r->n, r->room);
        r->all[r->n++] = d;
    }
    records_sort(&j->of[DAMAGE_DIRECTORY], directory_cmp);
    records_sort(&j->of[DAMAGE_ALIAS], alias_cmp);
}

static bool holds_at(const struct damage_record *d, uint64_t revision)
{
    return d->born <= revision && revision < d->died;
}

/* NULL: no directory had that prefix at that revision. */
static const struct damage_record *directory_find(const struct join *j, struct bytes prefix, uint64_t revision)
{
    const struct records *dirs = &j->of[DAMAGE_DIRECTORY];
    const struct damage_record wanted = {.prefix = prefix, .born = revision};
    unsigned low = 0, high = dirs->n;
    while (low < high) {
        unsigned middle = low + (high - low) / 2;
        if (directory_cmp(&dirs->all[middle], &wanted) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    for (; low && bytes_eq(dirs->all[low - 1].prefix, prefix); low--)
        if (holds_at(&dirs->all[low - 1], revision))
            return &dirs->all[low - 1];
    return NULL;
}

/* ---- lines ---- */

/* Fills j->names. False: the name is outside the root, or j->err is set. */
static bool walk_up(struct join *j, struct bytes dentry)
{
    for (j->n_names = 0; j->n_names <= j->of[DAMAGE_DIRECTORY].n;) { /* A longer walk goes round in a circle. */
        struct bytes prefix = key_parent(dentry);
        ARRAY_RESERVE_ONE(j->names, j->n_names, j->names_room);
        j->names[j->n_names++] = bytes_from(dentry, prefix.len ? prefix.len + 1 : 0);
        if (!prefix.len)
            return !j->lines->root;
        const struct damage_record *dir = directory_find(j, prefix, j->revision);
        if (!dir)
            break;
        if (dir->ino == j->lines->root)
            return true;
        dentry = dir->dentry;
    }
    j->err = RGKV_CONFLICT;
    return false;
}

static bool take_room(struct join *j)
{
    return j->revision == DAMAGE_NOW || ++j->lines->snapshot_paths <= DAMAGE_SNAPSHOT_PATHS_MAX;
}

static void end_line(struct join *j)
{
    if (j->revision != DAMAGE_NOW) {
        buf_put_u8(&j->lines->text, ' ');
        quote_name(&j->lines->text, buf_bytes(&j->snapshot));
    }
    buf_put_u8(&j->lines->text, '\n');
}

static void add_name(struct join *j, enum damage_kind kind, struct bytes dentry)
{
    struct buf path = {0};
    if (!take_room(j) || !walk_up(j, dentry))
        return;
    for (unsigned i = j->n_names; i--;) {
        buf_put_u8(&path, '/');
        buf_put(&path, j->names[i]);
    }
    const char *hit = j->revision == DAMAGE_NOW ? "file" : "snapshot";
    buf_printf(&j->lines->text, "%s ", kind == DAMAGE_HIT ? hit : "intact");
    quote_name(&j->lines->text, buf_bytes(&path));
    end_line(j);
    buf_release(&path);
}

/* False: the file has no alias. */
static bool add_aliases(struct join *j, const struct damage_record *file)
{
    const struct records *r = &j->of[DAMAGE_ALIAS];
    bool has_some = false;
    for (unsigned i = ARRAY_SEARCH(r->all, r->n, ino, file->ino); i < r->n && r->all[i].ino == file->ino; i++) {
        if (!holds_at(&r->all[i], j->revision))
            continue;
        add_name(j, file->kind, r->all[i].dentry);
        has_some = true;
    }
    return has_some;
}

/* A file without a name is in no directory, so only the list of the whole cluster has it. */
static void add_unnamed(struct join *j, uint64_t ino)
{
    if (j->lines->root || !take_room(j))
        return;
    buf_printf(&j->lines->text, "unnamed %" PRIu64, kv_ino_shown(ino, j->lines->nshards));
    end_line(j);
}

/* Intact files are listed only when no hit file explains why the shard still has lost rows. */
static void add_files(struct join *j)
{
    const struct records *files = &j->of[j->of[DAMAGE_HIT].n ? DAMAGE_HIT : DAMAGE_INTACT];
    for (unsigned i = 0; i < files->n; i++) {
        const struct damage_record *file = &files->all[i];
        if (!holds_at(file, j->revision))
            continue;
        if (file->dentry.len && !dentry_is_shared(file->dentry))
            add_name(j, file->kind, file->dentry);
        else if (!file->dentry.len || !add_aliases(j, file))
            add_unnamed(j, file->ino);
    }
}

/* ---- snapshots ---- */

/* Commands take the present name of a volume's directory, which may have been renamed since the snapshot. */
static void name_snapshot(struct join *j, const struct fs_snapshot *s)
{
    uint8_t room[KEY_NUMBER_BYTES];
    buf_clear(&j->snapshot);
    if (s->scope.ino) {
        const struct damage_record *dir = directory_find(j, key_for_ino(s->scope.ino, room), DAMAGE_NOW);
        buf_put(&j->snapshot, dir && !key_parent(dir->dentry).len ? dir->dentry : bytes_str(s->scope.directory));
        buf_put_u8(&j->snapshot, '@');
    }
    buf_put(&j->snapshot, bytes_str(s->name));
}

/* Both lists are sorted by id. A snapshot that only the shard has is being taken or dropped. A snapshot from after the
 * first page is left out too, because the records do not say what it has. */
static void add_snapshots(struct join *j, const struct shard_findings *f, struct bytes snapshot_list)
{
    struct reader named = reader_of(snapshot_list), held = reader_of(buf_bytes(&f->snapshots));
    uint64_t id = 0;
    for (struct fs_snapshot_entry e; fs_snapshot_list_next(&named, &e);) {
        while (held.ok && held.rest.len && id < e.snapshot.id) {
            id = read_le64(&held);
            j->revision = read_le64(&held);
        }
        if (id != e.snapshot.id || j->revision > f->revision || j->lines->snapshot_paths > DAMAGE_SNAPSHOT_PATHS_MAX)
            continue;
        name_snapshot(j, &e.snapshot);
        add_files(j);
    }
    if (!named.ok || !held.ok)
        j->err = RGKV_PROTOCOL;
}

enum rgkv_err damage_lines_add(struct damage_lines *l, const struct shard_findings *f, struct bytes snapshot_list)
{
    struct join j = {.lines = l, .revision = DAMAGE_NOW};
    records_load(&j, buf_bytes(&f->records));
    add_files(&j);
    add_snapshots(&j, f, snapshot_list);
    for (unsigned kind = 0; kind < DAMAGE_KINDS; kind++)
        mem_free(j.of[kind].all);
    mem_free(j.names);
    buf_release(&j.snapshot);
    return j.err;
}
