#include "ctrl/snapshot/list_json.h"

#include <time.h>

#include "base/quote.h"
#include "base/size.h"
#include "base/utf8.h"
#include "ctrl/snapshot/list.h"

#define NAME_COLUMNS 24 /* As wide as the name of a scheduled snapshot. */

static json_t *entry_json(const struct fs_snapshot_entry *e)
{
    json_t *o = json_object();
    json_put(o, "name", json_text(bytes_str(e->snapshot.name)));
    json_put(o, "id", json_count(e->snapshot.id));
    json_put(o, "time_s", json_count(e->snapshot.time_s));
    json_put(o, "held_bytes", json_count(e->held_bytes));
    json_put(o, "scheduled", json_boolean(e->snapshot.scheduled));
    json_put(o, "incomplete", json_boolean(e->snapshot.incomplete));
    return o;
}

json_t *fs_snapshot_list_json(struct bytes list)
{
    json_t *all = json_array();
    struct reader r = reader_of(list);
    for (struct fs_snapshot_entry e; fs_snapshot_list_next(&r, &e);)
        json_add(all, entry_json(&e));
    if (r.ok)
        return all;
    json_decref(all);
    return NULL;
}

static void print_name(struct bytes name, struct buf *out)
{
    size_t from = out->len;
    int columns = 0;
    quote_name(out, name);
    for (struct bytes rest = bytes_from(buf_bytes(out), from); rest.len; columns++)
        utf8_take(&rest);
    buf_printf(out, "%*s", MAX(NAME_COLUMNS - columns, 0), "");
}

static void print_entry(const json_t *entry, struct buf *out)
{
    struct buf held = {0};
    time_t time_s = json_integer_value(json_object_get(entry, "time_s"));
    struct tm utc;
    char when[32] = "-";
    if (gmtime_r(&time_s, &utc))
        strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S", &utc);
    print_name(json_get_text(entry, "name"), out);
    size_print(&held, json_get_count(entry, "held_bytes"));
    buf_printf(out, "  %-19s  %10s%s\n", when, buf_string(&held),
               json_is_true(json_object_get(entry, "incomplete")) ? "  incomplete" : "");
    buf_release(&held);
}

void fs_snapshot_list_print(const json_t *list, struct buf *out)
{
    buf_printf(out, "%-*s  %-19s  %10s\n", NAME_COLUMNS, "name", "time (UTC)", "holds");
    for (size_t i = 0; i < json_array_size(list); i++)
        print_entry(json_array_get(list, i), out);
}
