#include "ctrl/text/prose.h"

#include "ctrl/status/roster.h"

static struct bytes take(struct bytes *rest, size_t len)
{
    struct bytes taken = bytes_first(*rest, len);
    *rest = bytes_from(*rest, len);
    return taken;
}

static struct bytes take_spaces(struct bytes *rest)
{
    size_t len = 0;
    while (len < rest->len && rest->data[len] == ' ')
        len++;
    return take(rest, len);
}

/* Returns the index of the closing mark if a quotation begins at `at`, and otherwise `at`. */
static size_t end_of_quotation(struct bytes text, size_t at)
{
    uint8_t mark = text.data[at];
    if (mark != '`' && mark != '"')
        return at;
    for (size_t i = at + 1; i < text.len; i += text.data[i] == '\\' ? 2 : 1)
        if (text.data[i] == mark)
            return i;
    return at;
}

static struct bytes take_word(struct bytes *rest)
{
    size_t len = 0;
    while (len < rest->len && rest->data[len] != ' ')
        len = end_of_quotation(*rest, len) + 1;
    return take(rest, len);
}

/* Appends the text, but lets `print` append each word that may be an address. */
static void edit_addresses(const struct status *s, struct bytes text,
                           void (*print)(const struct status *, struct bytes, struct buf *), struct buf *out)
{
    while (text.len) {
        buf_put(out, take_spaces(&text));
        struct bytes word = take_word(&text);
        size_t len = word.len;
        while (len && strchr(".,:;)", word.data[len - 1]))
            len--;
        if (len && memchr(word.data, ':', len))
            print(s, take(&word, len), out);
        buf_put(out, word);
    }
}

void prose_name_hosts(const struct status *s, struct bytes text, struct buf *out)
{
    edit_addresses(s, text, roster_print_name, out);
}

static void print_host_and_address(const struct status *s, struct bytes addr, struct buf *out)
{
    const char *host = roster_host_at(s, addr);
    buf_printf(out, *host ? "%s (%.*s)" : "%s%.*s", host, (int)addr.len, (const char *)addr.data);
}

void prose_add_hosts(const struct status *s, struct bytes text, struct buf *out)
{
    edit_addresses(s, text, print_host_and_address, out);
}

void prose_wrap(struct bytes line, unsigned indent, struct buf *out)
{
    size_t line_start = out->len;
    while (line.len) {
        struct bytes spaces = take_spaces(&line), word = take_word(&line);
        size_t column = out->len - line_start;
        if (!word.len)
            break;
        if (column > indent && column + spaces.len + word.len > PROSE_COLUMNS) {
            line_start = out->len + 1;
            buf_printf(out, "\n%*s", (int)indent, "");
        } else {
            buf_put(out, spaces);
        }
        buf_put(out, word);
    }
    buf_put_u8(out, '\n');
}
