#include "fuse/cli/setup/defaults.h"

#include "loop/config_text.h"

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.,:/="

static bool assigns(const struct config_line *line, const char *name)
{
    return line->kind == CONFIG_ASSIGNMENT && bytes_eq(line->name, bytes_str(name));
}

char *defaults_get(struct bytes file, const char *name)
{
    struct config_text t;
    struct buf value = {0};
    config_text_init(&t, file);
    for (struct config_line line; config_text_next(&t, &line);)
        if (assigns(&line, name))
            buf_set(&value, line.value);
    config_text_release(&t);
    return buf_string(&value);
}

static void put_escaped(struct bytes text, const char *special, struct buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        if (strchr(special, text.data[i]))
            buf_put_u8(out, '\\');
        buf_put_u8(out, text.data[i]);
    }
}

static void put_assignment(const char *name, struct bytes value, struct buf *out)
{
    const char *quote = "";
    for (size_t i = 0; i < value.len; i++)
        if (!strchr(PLAIN, value.data[i]))
            quote = "\"";
    buf_printf(out, "%s=%s", name, quote);
    put_escaped(value, "\"\\$`", out);
    buf_printf(out, "%s\n", quote);
}

void defaults_set(struct bytes file, const char *name, struct bytes value, struct buf *out)
{
    struct config_text t;
    config_text_init(&t, file);
    struct bytes uncopied = t.rest;
    for (struct config_line line; config_text_next(&t, &line);) {
        if (!assigns(&line, name))
            continue;
        const uint8_t *newline = memrchr(uncopied.data, '\n', line.offset - (t.text.len - uncopied.len));
        buf_put(out, bytes_first(uncopied, newline ? (size_t)(newline + 1 - uncopied.data) : 0));
        uncopied = t.rest;
    }
    buf_put(out, uncopied);
    if (uncopied.len && uncopied.data[uncopied.len - 1] != '\n')
        buf_put_u8(out, '\n');
    if (value.len)
        put_assignment(name, value, out);
    config_text_release(&t);
}

/* ---- the options of a node ---- */

/* Takes `NAME VALUE` or `NAME=VALUE`, if the words begin with that. Each word ends with a NUL. */
static bool take_option(struct bytes *words, const char *name, struct bytes *ret_value)
{
    size_t len = strlen(name);
    if (!bytes_starts(*words, bytes_str(name)) || (words->data[len] && words->data[len] != '='))
        return false;
    *words = bytes_from(*words, len + 1);
    *ret_value = bytes_take_field(words, 0);
    return true;
}

char *defaults_option(const char *options, const char *name)
{
    struct buf words = {0}, found = {0};
    config_text_split(bytes_str(options), &words);
    for (struct bytes rest = buf_bytes(&words), value; rest.len;)
        if (take_option(&rest, name, &value))
            buf_set(&found, value);
        else
            (void)bytes_take_field(&rest, 0);
    buf_release(&words);
    return buf_string(&found);
}

bool defaults_has_option(const char *options, const char *name)
{
    char *value = defaults_option(options, name);
    bool has = value[0] != 0;
    mem_free(value);
    return has;
}

bool defaults_has_flag(const char *options, const char *name)
{
    struct buf words = {0};
    bool has = false;
    config_text_split(bytes_str(options), &words);
    for (struct bytes rest = buf_bytes(&words); rest.len && !has;)
        has = bytes_eq(bytes_take_field(&rest, 0), bytes_str(name));
    buf_release(&words);
    return has;
}

static void begin_word(struct buf *out)
{
    if (out->len)
        buf_put_u8(out, ' ');
}

void defaults_place_node(const char *options, const char *listen, const struct addr_list *controllers, struct buf *out)
{
    struct buf words = {0};
    if (listen)
        buf_printf(out, "--listen %s", listen);
    if (controllers) {
        begin_word(out);
        buf_printf(out, "--controllers ");
        addr_list_print(controllers, out);
    }
    config_text_split(bytes_str(options), &words);
    for (struct bytes rest = buf_bytes(&words), old; rest.len;) {
        if (take_option(&rest, "--listen", &old) || take_option(&rest, "--advertise", &old) ||
            take_option(&rest, "--controllers", &old))
            continue;
        begin_word(out);
        put_escaped(bytes_take_field(&rest, 0), " \t\"'\\", out);
    }
    buf_release(&words);
}
