#include "fuse/json.h"

/* The keys for the positional words of a line. */
static const struct layout {
    const char *file, *names[5];
} layouts[] = {
    {"nodes", {"addr"}},
    {"shards", {"shard", "group", "state", "epoch"}},
    {"moves", {"shard"}},
};

static struct bytes take_until(struct bytes *rest, char end)
{
    const uint8_t *at = rest->len ? memchr(rest->data, end, rest->len) : NULL;
    size_t len = at ? (size_t)(at - rest->data) : rest->len;
    struct bytes part = bytes_first(*rest, len);
    *rest = bytes_from(*rest, at ? len + 1 : len);
    return part;
}

/* JSON's numbers are exact up to 2^53: a longer one stays a text. */
static bool is_number(struct bytes v)
{
    for (size_t i = 0; i < v.len; i++)
        if (v.data[i] < '0' || v.data[i] > '9')
            return false;
    return v.len && v.len <= 15 && (v.len == 1 || v.data[0] != '0');
}

static void put_value(struct bytes v, struct buf *out)
{
    if (is_number(v)) {
        buf_put(out, v);
        return;
    }
    buf_put_u8(out, '"');
    for (size_t i = 0; i < v.len; i++) {
        if (v.data[i] == '"' || v.data[i] == '\\')
            buf_put_u8(out, '\\');
        if (v.data[i] >= ' ')
            buf_put_u8(out, v.data[i]);
    }
    buf_put_u8(out, '"');
}

static void put_pair(struct bytes name, struct bytes value, bool first, struct buf *out)
{
    buf_printf(out, "%s\"%.*s\": ", first ? "" : ", ", (int)name.len, (const char *)name.data);
    put_value(value, out);
}

/* A quoted value, as in KEY="some words", may contain spaces. */
static struct bytes take_field(struct bytes *line)
{
    const uint8_t *quote = line->len ? memchr(line->data, '"', line->len) : NULL;
    const uint8_t *blank = line->len ? memchr(line->data, ' ', line->len) : NULL;
    if (!quote || (blank && blank < quote))
        return take_until(line, ' ');
    struct bytes all = *line;
    take_until(line, '"');
    take_until(line, '"');
    struct bytes field = bytes_first(all, all.len - line->len);
    take_until(line, ' ');
    return field;
}

static void put_row(const struct layout *l, struct bytes line, struct buf *out)
{
    unsigned n = 0;
    buf_printf(out, "{");
    for (; line.len; n++) {
        struct bytes value = take_field(&line), name = value;
        if (l && n < ARRAY_LEN(l->names) && l->names[n])
            name = bytes_str(l->names[n]);
        else
            name = take_until(&value, '=');
        if (value.len > 1 && value.data[0] == '"')
            value = bytes_of(value.data + 1, value.len - 2);
        put_pair(name, value, !n, out);
    }
    buf_printf(out, "}");
}

static void put_rows(const char *file, struct bytes text, struct buf *out)
{
    const struct layout *l = NULL;
    for (size_t i = 0; i < ARRAY_LEN(layouts); i++)
        if (!strcmp(layouts[i].file, file))
            l = &layouts[i];
    buf_printf(out, "[");
    for (bool first = true; text.len; first = false) {
        buf_printf(out, first ? "\n  " : ",\n  ");
        put_row(l, take_until(&text, '\n'), out);
    }
    buf_printf(out, "]");
}

void json_rows(const char *file, struct bytes text, struct buf *out)
{
    put_rows(file, text, out);
    buf_printf(out, "\n");
}

static void put_item(struct buf *list, struct bytes text)
{
    buf_printf(list, list->len ? ", " : "");
    put_value(text, list);
}

static void put_list(const char *name, char open, char close, struct buf *list, struct buf *out)
{
    buf_printf(out, ", \"%s\": %c%.*s%c", name, open, (int)list->len, list->len ? (const char *)list->data : "", close);
    buf_release(list);
}

/* The text lists the groups and their states. Other kinds of lines are recognised by their first word. */
static void put_health(struct bytes text, struct buf *out)
{
    static const struct layout lost_line = {"lost", {"addr"}};
    struct buf groups = {0}, why = {0}, survives = {0}, lost = {0}, commands = {0};
    put_pair(bytes_str("health"), take_until(&text, '\n'), true, out);
    while (text.len) {
        struct bytes line = take_until(&text, '\n'), name = take_until(&line, ' ');
        if (bytes_eq(name, bytes_str("why"))) {
            put_item(&why, line);
        } else if (bytes_eq(name, bytes_str("do"))) {
            put_item(&commands, line);
        } else if (bytes_eq(name, bytes_str("lost"))) {
            buf_printf(&lost, lost.len ? ", " : "");
            put_row(&lost_line, line, &lost);
        } else if (bytes_eq(name, bytes_str("survives"))) {
            name = take_until(&line, ' ');
            put_pair(name, line, !survives.len, &survives);
        } else {
            put_pair(name, line, !groups.len, &groups);
        }
    }
    put_list("groups", '{', '}', &groups, out);
    put_list("why", '[', ']', &why, out);
    put_list("survives", '{', '}', &survives, out);
    put_list("lost", '[', ']', &lost, out);
    put_list("do", '[', ']', &commands, out);
}

void json_health(struct bytes health, struct buf *out)
{
    buf_printf(out, "{");
    put_health(health, out);
    buf_printf(out, "}\n");
}

void json_status(struct bytes health, struct bytes nodes, struct bytes moves, struct buf *out)
{
    buf_printf(out, "{");
    put_health(health, out);
    buf_printf(out, ",\n\"nodes\": ");
    put_rows("nodes", nodes, out);
    buf_printf(out, ",\n\"moves\": ");
    put_rows("moves", moves, out);
    buf_printf(out, "}\n");
}
