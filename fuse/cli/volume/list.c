/* The verbs list and inspect. The tables are for people, and may change; the JSON only gains fields. */
#include <inttypes.h>
#include <stdio.h>

#include "base/quote.h"
#include "base/removed_volume.h"
#include "base/size.h"
#include "base/staging_name.h"
#include "fuse/catalog/overview.h"
#include "fuse/cli/frame/columns.h"
#include "fuse/cli/volume/verb.h"

/* ---- tables. No cell has a tab or a newline, because names are quoted. ---- */

/* Prints and releases `lines`, whose cells are separated by tabs. A table without rows is not printed. */
static void print_table(struct buf *lines, size_t n_rows, struct buf *out)
{
    if (n_rows && out->len)
        buf_put_u8(out, '\n');
    if (n_rows)
        columns_print(buf_bytes(lines), out);
    buf_release(lines);
}

static void put_name(struct bytes name, struct buf *out)
{
    quote_name(out, name);
    buf_put_u8(out, '\t');
}

static void put_size(uint64_t bytes, const char *suffix, struct buf *out)
{
    size_print(out, bytes);
    buf_printf(out, "%s\t", suffix);
}

/* Only Kubernetes gives claims, so a table without any lacks their column. */
static void put_claim(const json_t *claim, bool has_column, struct buf *out)
{
    if (has_column)
        put_name(bytes_str(json_is_string(claim) ? json_string_value(claim) : "-"), out);
}

/* ---- directories ---- */

static void put_owner(const struct volume_entry *e, struct buf *out)
{
    quote_name(out, e->token ? e->host : bytes_str("-"));
    buf_printf(out, "%s\t", e->token && !volume_entry_is_in_use(e) ? " (silent)" : "");
}

static void put_use(const struct volume_entry *e, struct buf *out)
{
    uint64_t used = volume_entry_used_bytes(e);
    put_size(used, e->counting ? " (counting)" : "", out);
    if (!e->max_bytes) {
        buf_printf(out, "-\t");
        return;
    }
    size_print(out, e->max_bytes);
    buf_printf(out, " (%" PRIu64 "%%)\t", (uint64_t)((double)used * 100 / (double)e->max_bytes));
}

static void put_options(const struct overview_row *row, struct buf *out)
{
    const struct volume_entry *e = &row->entry;
    const char *words[] = {
        row->kind != OVERVIEW_DIRECTORY  ? NULL
        : staging_is_of_restore(e->name) ? "unfinished restore"
        : staging_is_name(e->name)       ? "unfinished copy"
                                         : "plain directory",
        row->kind == OVERVIEW_SHARED ? "shared" : NULL,
        e->is_private ? "private" : NULL,
        e->snapshots_off ? "snapshots=off" : NULL,
    };
    size_t begin = out->len;
    for (size_t i = 0; i < ARRAY_LEN(words); i++)
        if (words[i])
            buf_printf(out, "%s%s", out->len > begin ? ", " : "", words[i]);
    buf_printf(out, out->len > begin ? "\n" : "-\n");
}

/* NULL: the group is not known. */
static const struct ctrl_group *group_of(const struct volume_entry *e, const struct ctrl_view *v)
{
    return e->has_details && e->shard < v->nshards ? ctrl_view_group(v, v->shards[e->shard].holder) : NULL;
}

static void print_place(const struct ctrl_group *g, struct buf *out)
{
    if (!g)
        return;
    buf_printf(out, "\nGroup %" PRIu64 " holds it, on", g->gid);
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state != CTRL_MEMBER_JOINING)
            buf_printf(out, " %s", m->addr);
    buf_put_u8(out, '\n');
}

static void print_directories(const struct overview *o, struct buf *out)
{
    struct buf lines = {0};
    bool has_star = false, has_claim = false;
    ARRAY_FOR_EACH(const struct overview_row, row, o->rows, o->n_rows)
        has_claim |= row->claim != NULL;
    buf_printf(&lines, "NAME\t%sOWNER\tUSED\tLIMIT\tSNAPSHOTS\tOPTIONS\n", has_claim ? "CLAIM\t" : "");
    ARRAY_FOR_EACH(const struct overview_row, row, o->rows, o->n_rows) {
        const struct volume_entry *e = &row->entry;
        bool star = e->held_bytes && row->has_neighbour;
        has_star |= star;
        put_name(e->name, &lines);
        put_claim(row->claim, has_claim, &lines);
        put_owner(e, &lines);
        put_use(e, &lines);
        if (e->has_details)
            put_size(e->held_bytes, star ? "*" : "", &lines);
        else
            buf_printf(&lines, "-\t");
        put_options(row, &lines);
    }
    print_table(&lines, o->n_rows, out);
    if (has_star)
        buf_printf(out, "* together with the other directories of its shard\n");
}

static void print_rollbacks(const struct overview *o, struct buf *out)
{
    struct rollback_mark mark;
    ARRAY_FOR_EACH(const struct overview_row, row, o->rows, o->n_rows)
        if (rollback_mark_parse(row->entry.mark, &mark)) {
            buf_put_u8(out, '\n');
            quote_name(out, row->entry.name);
            buf_printf(out, " does not start: ");
            rollback_mark_explain(out, row->entry.name, &mark, volume_entry_is_in_use(&row->entry));
            buf_put_u8(out, '\n');
        }
}

static json_t *machines_json(const struct ctrl_group *g)
{
    json_t *all = json_array();
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state != CTRL_MEMBER_JOINING)
            json_add(all, json_text(bytes_str(m->addr)));
    return all;
}

static json_t *row_json(const struct overview_row *row, const struct ctrl_view *v)
{
    const struct ctrl_group *g = group_of(&row->entry, v);
    json_t *o = volume_entry_json_detailed(&row->entry);
    bool known = row->kind != OVERVIEW_UNKNOWN;
    json_put(o, "volume", known ? json_boolean(row->kind != OVERVIEW_DIRECTORY) : json_null());
    json_put(o, "shared", known ? json_boolean(row->kind == OVERVIEW_SHARED) : json_null());
    json_put(o, "claim", row->claim ? json_incref(row->claim) : json_null());
    json_put(o, "group", g ? json_count(g->gid) : json_null());
    json_put(o, "machines", g ? machines_json(g) : json_null());
    return o;
}

/* ---- snapshots and removed volumes ---- */

static bool has(const json_t *object, const char *key) { return json_is_true(json_object_get(object, key)); }

static void put_snapshot(const json_t *s, struct buf *out)
{
    struct buf name = {0};
    json_t *time = json_time(json_get_count(s, "time"));
    buf_printf(&name, "%s@%s", json_get_string(s, "volume"), json_get_string(s, "name"));
    put_name(buf_bytes(&name), out);
    buf_printf(out, "%s\t", json_string_value(time));
    put_size(json_get_count(s, "held_bytes"), "", out);
    buf_printf(out, "%s%s\n",
               has(s, "orphan") ? "a deleted volume"
               : has(s, "own")  ? "the volume"
                                : "the cluster",
               has(s, "incomplete") ? ", incomplete" : "");
    json_decref(time);
    buf_release(&name);
}

/* `only_rowless`: only the snapshots of removed and deleted volumes, which have no row in the list of all volumes. */
static void print_snapshots(const json_t *snapshots, bool only_rowless, struct buf *out)
{
    struct buf lines = {0};
    const json_t *s;
    size_t i, n = 0;
    buf_printf(&lines, "SNAPSHOT\tTAKEN\tHOLDS\tOF\n");
    json_array_foreach(snapshots, i, s)
        if ((!only_rowless || has(s, "orphan") || text_starts(json_get_string(s, "volume"), REMOVED_PREFIX)) && ++n)
            put_snapshot(s, &lines);
    print_table(&lines, n, out);
}

static void print_removed(const json_t *removed, struct buf *out)
{
    struct buf lines = {0};
    const json_t *r;
    size_t i;
    bool has_claim = false;
    json_array_foreach(removed, i, r)
        has_claim |= json_is_string(json_object_get(r, "claim"));
    buf_printf(&lines, "REMOVED\t%sUSED\tKEPT UNTIL\tDIRECTORY\n", has_claim ? "CLAIM\t" : "");
    json_array_foreach(removed, i, r) {
        put_name(json_get_text(r, "name"), &lines);
        put_claim(json_object_get(r, "claim"), has_claim, &lines);
        put_size(json_get_count(r, "bytes"), "", &lines);
        buf_printf(&lines, "%s\t", json_get_string(r, "kept_until"));
        quote_name(&lines, json_get_text(r, "directory"));
        buf_put_u8(&lines, '\n');
    }
    print_table(&lines, json_array_size(removed), out);
}

/* ---- the verb ---- */

static void print_text(const struct overview *o, const struct ctrl_view *v, bool of_all, struct buf *out)
{
    print_directories(o, out);
    if (!of_all && o->n_rows && v->n_groups > 1)
        print_place(group_of(&o->rows[0].entry, v), out);
    print_rollbacks(o, out);
    print_snapshots(o->snapshots, of_all, out);
    print_removed(o->removed, out);
    if (!out->len && !o->list.n_silent)
        buf_printf(out, "There is no volume. Make one with: rgkvfs volume create NAME\n");
}

static void print_json(const struct overview *o, const struct ctrl_view *v, struct buf *out)
{
    json_t *rows = json_array();
    ARRAY_FOR_EACH(const struct overview_row, row, o->rows, o->n_rows)
        json_add(rows, row_json(row, v));
    json_print(json_pack("{sb so sO sO}", "complete", !o->list.n_silent, "volumes", rows, "snapshots", o->snapshots,
                         "removed", o->removed),
               out);
}

static enum rgkv_err run(struct verb_call *call, struct buf *why)
{
    struct volume_ref ref;
    struct overview o = {0};
    struct buf out = {0};
    const char *name = call->in.words[0];
    enum rgkv_err err = name ? verb_parse_ref(name, REF_VOLUME, &ref, why) : RGKV_OK;
    if (!err && !(err = verb_connect(call, why)))
        err = overview_read(&call->cluster, name, &o, why);
    if (!err && call->in.json)
        print_json(&o, &call->cluster.view, &out);
    else if (!err)
        print_text(&o, &call->cluster.view, !name, &out);
    (void)fputs(buf_string(&out), stdout);
    (void)fflush(stdout);
    if (!err && o.list.n_silent)
        err = FAILURE(why, RGKV_UNREACHABLE, "the list is incomplete: group %" PRIu64 " does not answer",
                      o.list.silent[0]);
    buf_release(&out);
    overview_release(&o);
    return err;
}

const struct verb verb_list = {
    .name = "list",
    .alias = "ls",
    .operands = "[--json] [NAME]",
    .summary = "list the volumes and other top-level directories, or one with its snapshots",
    .details = "USED counts against the limit: the bytes, and 1 KiB for each name. SNAPSHOTS is the removed and\n"
               "replaced data that snapshots still hold; it does not count. If there are several groups, the\n"
               "list of one NAME says which machines hold it. Programs read --json.\n",
    .words_max = 1,
    .syntax = ARG_JSON,
    .run = run,
};

static enum rgkv_err inspect(struct verb_call *call, struct buf *why)
{
    call->in.json = true;
    return run(call, why);
}

const struct verb verb_inspect = {
    .name = "inspect",
    .operands = "NAME",
    .summary = "print one volume with its snapshots as JSON, like list --json NAME",
    .words_min = 1,
    .words_max = 1,
    .run = inspect,
};
