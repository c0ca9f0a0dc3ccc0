#include "loop/config_text.h"

#include <ctype.h>

#include "base/utf8.h"

#define BLANKS " \t"

/* ---- characters ---- */

/* Returns the ASCII for which an editor or a web page has put `c`, or NULL. */
static const char *replacement_of(uint32_t c)
{
    if (c == 0xfeff || c == 0x200b || c == 0x2060)
        return "";
    if (c == 0xa0 || c == 0x202f || c == 0x3000)
        return " ";
    if (c >= 0x201c && c <= 0x201f)
        return "\"";
    if (c >= 0x2018 && c <= 0x201b)
        return "'";
    if (c == '\r')
        return "\n";
    return c ? NULL : "\x7f"; /* A NUL would cut a value short, whereas DEL makes it invalid. */
}

void config_text_init(struct config_text *t, struct bytes file)
{
    struct buf utf8 = {0};
    *t = (struct config_text){.line_number = 1};
    utf8_convert(file, &utf8);
    for (struct bytes rest = buf_bytes(&utf8); rest.len;) {
        struct bytes before = rest;
        const char *replacement = replacement_of(utf8_take(&rest));
        if (!bytes_starts(before, bytes_str("\r\n")))
            buf_put(&t->text, replacement ? bytes_str(replacement) : bytes_first(before, before.len - rest.len));
    }
    buf_release(&utf8);
    t->rest = buf_bytes(&t->text);
}

void config_text_release(struct config_text *t)
{
    buf_release(&t->text);
    buf_release(&t->value);
}

static bool is_at(const struct config_text *t, const char *any) { return t->rest.len && strchr(any, t->rest.data[0]); }

static bool is_at_line_end(const struct config_text *t) { return !t->rest.len || is_at(t, "\n"); }

static uint8_t take(struct config_text *t)
{
    uint8_t c = t->rest.data[0];
    t->rest = bytes_from(t->rest, 1);
    t->line_number += c == '\n';
    return c;
}

static void skip(struct config_text *t, const char *any)
{
    while (is_at(t, any))
        take(t);
}

static void skip_line(struct config_text *t)
{
    while (!is_at_line_end(t))
        take(t);
}

static struct bytes taken_since(const struct config_text *t, struct bytes before)
{
    return bytes_first(before, before.len - t->rest.len);
}

/* ---- values ---- */

/* Takes the character after a backslash. An escaped line end continues the line. */
static void take_escaped(struct config_text *t)
{
    uint8_t c = t->rest.len ? take(t) : '\n';
    if (c != '\n')
        buf_put_u8(&t->value, c);
}

/* Returns false if the text ends before the closing quote. */
static bool take_quoted(struct config_text *t)
{
    uint8_t quote = take(t);
    while (t->rest.len) {
        uint8_t c = take(t);
        if (c == quote)
            return true;
        if (c == '\\' && quote == '"' && is_at(t, "\"\\`$\n"))
            take_escaped(t);
        else
            buf_put_u8(&t->value, c);
    }
    return false;
}

/* A `#` begins a comment only after a blank, as in a shell. */
static void take_bare(struct config_text *t)
{
    for (bool after_blank = true; !is_at_line_end(t) && !(after_blank && is_at(t, "#"));) {
        after_blank = is_at(t, BLANKS);
        uint8_t c = take(t);
        if (c == '\\')
            take_escaped(t);
        else
            buf_put_u8(&t->value, c);
    }
}

static void trim(struct buf *b)
{
    while (b->len && isspace(b->data[b->len - 1]))
        b->len--;
}

/* systemd accepts a quote that stays open on the last line, so such files are in use. */
static enum config_line_kind take_value(struct config_text *t)
{
    bool closed = true;
    buf_clear(&t->value);
    for (skip(t, BLANKS); is_at(t, "\"'"); skip(t, BLANKS ";"))
        closed = take_quoted(t);
    take_bare(t);
    trim(&t->value);
    return closed || !t->value.len || !memchr(t->value.data, '\n', t->value.len) ? CONFIG_ASSIGNMENT
                                                                                 : CONFIG_OPEN_QUOTE;
}

/* ---- lines ---- */

static struct bytes take_name(struct config_text *t)
{
    struct bytes before = t->rest;
    while (!is_at_line_end(t) && !is_at(t, BLANKS "="))
        take(t);
    struct bytes name = taken_since(t, before);
    skip(t, BLANKS);
    return name;
}

static bool is_name(struct bytes word)
{
    for (size_t i = 0; i < word.len; i++)
        if (!isalnum(word.data[i]) && word.data[i] != '_')
            return false;
    return word.len > 0;
}

bool config_text_next(struct config_text *t, struct config_line *ret_line)
{
    for (skip(t, BLANKS "\n"); is_at(t, "#;"); skip(t, BLANKS "\n"))
        skip_line(t);
    if (!t->rest.len)
        return false;
    struct config_line line = {.kind = CONFIG_NO_ASSIGNMENT, .number = t->line_number};
    line.name = take_name(t);
    if (bytes_eq(line.name, bytes_str("export")))
        line.name = take_name(t);
    bool assigns = is_name(line.name) && is_at(t, "=");
    if (assigns) {
        take(t);
        line.raw = t->rest;
        line.kind = take_value(t);
        line.value = buf_bytes(&t->value);
    }
    skip_line(t);
    if (assigns)
        line.raw = taken_since(t, line.raw);
    *ret_line = line;
    return true;
}

void config_text_split(struct bytes value, struct buf *words)
{
    uint8_t quote = 0;
    bool in_word = false;
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.data[i];
        bool separates = !quote && isspace(c);
        if (separates && in_word)
            buf_put_u8(words, 0);
        else if (c == '\\' && i + 1 < value.len)
            buf_put_u8(words, value.data[++i]);
        else if (quote ? c == quote : c == '"' || c == '\'')
            quote = quote ? 0 : c;
        else if (!separates)
            buf_put_u8(words, c);
        in_word = !separates;
    }
    if (in_word)
        buf_put_u8(words, 0);
}
