#include "fuse/cli/backup/manifest.h"

#include <ctype.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/quote.h"

#define HEAD "rgkvfs-manifest 1 "

static const char *const kinds[] = {
    [MANIFEST_DIRECTORY] = "directory", [MANIFEST_FILE] = "file", [MANIFEST_MISSING] = "missing"};

/* ---- the entries ---- */

struct manifest_entry *manifest_add(struct backup_manifest *m, struct bytes name)
{
    struct buf copy = {0};
    buf_put(&copy, name);
    ARRAY_RESERVE_ONE(m->entries, m->n_entries, m->capacity);
    m->entries[m->n_entries] = (struct manifest_entry){.name = buf_string(&copy)};
    return &m->entries[m->n_entries++];
}

static int compare_entries(const void *a, const void *b)
{
    return strcmp(((const struct manifest_entry *)a)->name, ((const struct manifest_entry *)b)->name);
}

void manifest_sort(struct backup_manifest *m)
{
    if (m->n_entries)
        qsort(m->entries, m->n_entries, sizeof *m->entries, compare_entries);
}

static int compare_name(const void *name, const void *entry)
{
    return bytes_cmp(*(const struct bytes *)name, bytes_str(((const struct manifest_entry *)entry)->name));
}

const struct manifest_entry *manifest_find(const struct backup_manifest *m, struct bytes path)
{
    struct bytes name = bytes_take_field(&path, '/');
    return m->n_entries ? bsearch(&name, m->entries, m->n_entries, sizeof *m->entries, compare_name) : NULL;
}

void manifest_release(struct backup_manifest *m)
{
    ARRAY_FOR_EACH(struct manifest_entry, e, m->entries, m->n_entries)
        mem_free(e->name);
    mem_free(m->entries);
    *m = (struct backup_manifest){0};
}

/* ---- printing ---- */

static void print_entry(const struct manifest_entry *e, struct buf *out)
{
    const struct backup_tally *t = &e->tally;
    buf_printf(out, "%s ", kinds[e->kind]);
    quote_name(out, bytes_str(e->name));
    if (e->kind != MANIFEST_MISSING)
        buf_printf(out, " names=%lu bytes=%lu allocated=%lu links=%lu digest=%016lx uid=%u gid=%u mode=%o", t->names,
                   t->bytes, t->allocated, t->links, t->digest, e->uid, e->gid, e->mode);
    if (e->kind == MANIFEST_DIRECTORY)
        buf_printf(out, " private=%d snapshots=%d max=%lu", e->is_private, !e->snapshots_off, e->max_bytes);
    buf_put_u8(out, '\n');
}

void manifest_format(const struct backup_manifest *m, struct buf *out)
{
    buf_printf(out, HEAD "cluster=%016lx time_s=%lu host=%s links_cross=%d uid=%u gid=%u mode=%o\n", m->cluster,
               m->time_s, m->host, m->links_cross, m->root.uid, m->root.gid, m->root.mode);
    ARRAY_FOR_EACH(const struct manifest_entry, e, m->entries, m->n_entries)
        print_entry(e, out);
    buf_printf(out, "end %zu\n", m->n_entries);
}

/* ---- parsing. A mistake clears `ok` of the line's reader. ---- */

static struct bytes field(struct reader *line, const char *name)
{
    for (struct bytes rest = line->rest, word; (word = bytes_take_word(&rest, " ")).len;)
        if (bytes_eq(bytes_take_field(&word, '='), bytes_str(name)))
            return word;
    line->ok = false;
    return BYTES_EMPTY;
}

static uint64_t number_of(struct reader *line, struct bytes text, unsigned base)
{
    uint64_t n = 0;
    line->ok &= text.len > 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        unsigned digit = isdigit(c) ? (unsigned)c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10u : base;
        line->ok &= digit < base && !ckd_mul(&n, n, base) && !ckd_add(&n, n, digit);
    }
    return n;
}

static uint64_t number(struct reader *line, const char *name) { return number_of(line, field(line, name), 10); }

static void parse_fields(struct reader *line, struct manifest_entry *e)
{
    e->tally = (struct backup_tally){.names = number(line, "names"),
                                     .bytes = number(line, "bytes"),
                                     .allocated = number(line, "allocated"),
                                     .links = number(line, "links"),
                                     .digest = number_of(line, field(line, "digest"), 16)};
    e->uid = (uint32_t)number(line, "uid");
    e->gid = (uint32_t)number(line, "gid");
    e->mode = (uint32_t)number_of(line, field(line, "mode"), 8) & 07777;
    if (e->kind != MANIFEST_DIRECTORY)
        return;
    e->is_private = number(line, "private");
    e->snapshots_off = !number(line, "snapshots");
    e->max_bytes = number(line, "max");
}

/* A restore uses the name in paths, so it must be one component. */
static bool is_component(struct bytes name)
{
    return name.len && !memchr(name.data, '/', name.len) && !memchr(name.data, 0, name.len) &&
           !bytes_eq(name, bytes_str(".")) && !bytes_eq(name, bytes_str(".."));
}

static bool parse_entry(struct bytes text, struct backup_manifest *m)
{
    struct buf name = {0};
    struct bytes word = bytes_take_word(&text, " ");
    size_t kind = 0;
    while (kind < ARRAY_LEN(kinds) && !bytes_eq(word, bytes_str(kinds[kind])))
        kind++;
    bool is_named = kind < ARRAY_LEN(kinds) && quote_take_name(&text, &name) && is_component(buf_bytes(&name));
    struct manifest_entry *e = is_named ? manifest_add(m, buf_bytes(&name)) : NULL;
    buf_release(&name);
    if (!e)
        return false;
    struct reader line = reader_of(text);
    e->kind = (enum manifest_kind)kind;
    if (e->kind != MANIFEST_MISSING)
        parse_fields(&line, e);
    return line.ok && (e == m->entries || compare_entries(e - 1, e) < 0);
}

static bool parse_head(struct bytes text, struct backup_manifest *m)
{
    struct reader line = reader_of(text);
    struct bytes host = field(&line, "host");
    m->cluster = number_of(&line, field(&line, "cluster"), 16);
    m->time_s = number(&line, "time_s");
    m->links_cross = number(&line, "links_cross");
    m->root.uid = (uint32_t)number(&line, "uid");
    m->root.gid = (uint32_t)number(&line, "gid");
    m->root.mode = (uint32_t)number_of(&line, field(&line, "mode"), 8);
    if (host.len && host.len < sizeof m->host)
        memcpy(m->host, host.data, host.len);
    return line.ok && bytes_starts(text, bytes_str(HEAD)) && quote_is_safe(host);
}

enum rgkv_err manifest_parse(struct bytes text, struct backup_manifest *ret_m)
{
    struct backup_manifest m = {0};
    char end[32];
    bool ok = parse_head(bytes_take_field(&text, '\n'), &m);
    while (ok && !bytes_starts(text, bytes_str("end ")))
        ok = parse_entry(bytes_take_field(&text, '\n'), &m);
    snprintf(end, sizeof end, "end %zu\n", m.n_entries);
    if (!ok || !bytes_eq(text, bytes_str(end))) {
        manifest_release(&m);
        return RGKV_INVALID;
    }
    *ret_m = m;
    return RGKV_OK;
}
