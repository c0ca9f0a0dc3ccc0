#include "fuse/virtual/control/volume_text.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/quote.h"
#include "fuse/virtual/control/lock_text.h"

#define SILENT_NOTE LOCK_NOTE_INCOMPLETE "group %" PRIu64 " does not answer"

static void put_number(const char *key, bool known, uint64_t value, struct buf *out)
{
    if (known)
        buf_printf(out, " %s=%" PRIu64, key, value);
    else
        buf_printf(out, " %s=-", key);
}

/* A name that begins with "#" is quoted, so that its line is no note. */
static void put_name(struct bytes name, struct buf *out)
{
    struct buf field = {0};
    quote_name(&field, name);
    buf_printf(out, field.data[0] == '#' ? "\"%s\"" : "%s", buf_string(&field));
    buf_release(&field);
}

static void put_entry(const struct volume_entry *e, struct buf *out)
{
    put_name(e->name, out);
    if (e->token) {
        buf_printf(out, " owner=");
        quote_name(out, e->host);
        buf_printf(out, " since=");
        volume_entry_print_since(e, out);
    } else {
        buf_printf(out, " owner=- since=-");
    }
    put_number("files", true, e->files, out);
    put_number("bytes", true, e->bytes, out);
    put_number("limit", e->max_bytes, e->max_bytes, out);
    put_number("silent_s", e->token, e->silence_us / 1000000u, out);
    buf_printf(out, " counting=%d\n", e->counting);
}

void volume_text_print(const struct volume_list *l, struct buf *out)
{
    size_t n;
    struct volume_entry *all = volume_list_sorted(l, &n);
    for (size_t i = 0; i < n; i++)
        put_entry(&all[i], out);
    for (size_t i = 0; i < l->n_silent; i++)
        buf_printf(out, "# " SILENT_NOTE "\n", l->silent[i]);
    mem_free(all);
}

void volume_json_print(const struct volume_list *l, struct buf *out)
{
    size_t n;
    struct volume_entry *all = volume_list_sorted(l, &n);
    json_t *array = json_array();
    for (size_t i = 0; i < n; i++)
        json_add(array, volume_entry_json(&all[i]));
    json_print(array, out);
    for (size_t i = 0; i < l->n_silent; i++)
        json_print(json_pack("{s:o}", "note", json_sprintf(SILENT_NOTE, l->silent[i])), out);
    mem_free(all);
}

static struct bytes without_line_end(struct bytes text)
{
    while (text.len && isspace(text.data[text.len - 1]))
        text.len--;
    return text;
}

/* The text is not made plain as that of other commands is, because a name may have commas and semicolons. */
enum rgkv_err volume_text_parse_end(struct bytes typed, struct buf *name, struct buf *why)
{
    struct bytes rest = without_line_end(typed), verb = bytes_take_word(&rest, " ");
    bool has_name = bytes_eq(verb, bytes_str("end")) && quote_take_name(&rest, name);
    struct bytes more = bytes_take_word(&rest, " \t");
    if (!has_name || (more.len && more.data[0] != '#'))
        return FAILURE(why, RGKV_INVALID, "write one line `end NAME`; NAME is a volume as this file lists it");
    if (!name->len || memchr(name->data, '/', name->len))
        return FAILURE(why, RGKV_INVALID, "a volume is a top-level directory: write its name without a slash");
    return RGKV_OK;
}
