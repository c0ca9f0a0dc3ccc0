#include "fuse/cli/command/text_rows.h"

static void put(json_t *object, struct bytes key, struct bytes value)
{
    json_t *name = json_text(key);
    json_put(object, json_string_value(name), json_number_or_text(value));
    json_decref(name);
}

/* `line` begins with the "=". */
static struct bytes take_value(struct bytes *line)
{
    *line = bytes_from(*line, MIN(1, line->len));
    return bytes_take_word(line, bytes_starts(*line, bytes_str("\"")) ? "\"" : " ");
}

/* `names` has the keys of the first words. The others are KEY=VALUE or KEY="some words". */
static json_t *row_json(const char *names, struct bytes line)
{
    json_t *o = json_object();
    for (struct bytes rest = bytes_str(names), key; (key = bytes_take_word(&rest, " ")).len;)
        put(o, key, bytes_take_word(&line, " "));
    for (struct bytes key; (key = bytes_take_word(&line, "\" =")).len;)
        put(o, key, take_value(&line));
    return o;
}

json_t *text_rows_json(const char *file, struct bytes text)
{
    const char *names = !strcmp(file, "nodes") ? "addr" : !strcmp(file, "moves") ? "shard" : "shard group state epoch";
    json_t *rows = json_array();
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;)
        json_add(rows, row_json(names, line));
    return rows;
}
