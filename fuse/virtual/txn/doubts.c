#include "fuse/virtual/txn/doubts.h"

#include <ctype.h>

#include "base/quote.h"
#include "base/utf8.h"
#include "fuse/virtual/txn/line.h"

#define COMMAND_BYTES_MAX 16u
#define COMMIT_BYTES_MAX 256u /* Only so much of a line is compared with `commit`, because that follows every piece. */

static bool has(struct bytes text, const char *part)
{
    return text.len && memmem(text.data, text.len, part, strlen(part));
}

static bool begins_with_other_quote(struct bytes word)
{
    uint32_t c = utf8_take(&word);
    return c == '\'' || c == '`' || c == 0xab || c == 0xbb || (c >= 0x2018 && c <= 0x201f);
}

static bool has_unusual_space(struct bytes word)
{
    while (word.len) {
        uint32_t c = utf8_take(&word);
        if ((c >= 0x2000 && c <= 0x200b) || c == 0x2060 || c == 0x3000 || c == 0xfeff)
            return true;
    }
    return false;
}

/* `put a= 1` counts one byte for the file `a=`. */
static bool is_count_after_equals(struct bytes word, struct bytes after)
{
    struct bytes next = bytes_take_word(&after, " \t");
    return word.len > 1 && word.data[word.len - 1] == '=' && next.len && isdigit(next.data[0]);
}

static const char *doubt_about_word(struct bytes word)
{
    if (has(word, "\r"))
        return "a CR alone does not end a line: use LF or CRLF";
    if (has(word, "\xc2\xa0") || has(word, "\xe2\x80\xaf"))
        return "a no-break space is part of a word: use plain spaces";
    if (has_unusual_space(word))
        return "an invisible or wide space is part of a word: use plain spaces";
    if (begins_with_other_quote(word))
        return "the quotation marks are part of the word: only \" quotes";
    if (has(word, "\\n") || has(word, "\\t") || has(word, "\\r") || has(word, "\\x"))
        return "the backslash is part of the word: escapes need double quotes";
    if (has(word, "\\"))
        return "the backslash is part of the word: a path has slashes, and a space needs double quotes";
    if (word.data[word.len - 1] == ';')
        return "a semicolon does not end a line: write each command on a line of its own";
    return NULL;
}

/* True if the line has only bytes that raise no doubt, as most lines of a program do. */
static bool is_plain(struct bytes line)
{
    for (size_t i = 0; i < line.len; i++)
        if (!isalnum(line.data[i]) && (!line.data[i] || !strchr(" /.-_", line.data[i])))
            return false;
    return true;
}

const char *doubt_about_line(struct bytes line)
{
    struct buf name = {0};
    const char *doubt = NULL;
    if (is_plain(line))
        return NULL;
    while (!doubt) {
        struct bytes after = line, word = bytes_take_word(&after, " \t");
        if (word.len && word.data[0] == '#' && has(line, "\r"))
            doubt = doubt_about_word(line);
        if (!word.len || word.data[0] == '#' || !quote_take_name(&line, &name))
            break;
        if (word.data[0] != '"')
            doubt = is_count_after_equals(word, after) ? "the = is part of the word: write a space before it"
                                                       : doubt_about_word(word);
    }
    buf_release(&name);
    return doubt;
}

const char *doubt_about_counted(struct bytes value, bool crlf)
{
    struct bytes start = bytes_first(value, MIN(value.len, COMMAND_BYTES_MAX));
    if (crlf && has(value, "\r"))
        return "the text has CRLF, and the count takes each CR as a byte of the value";
    if (line_is_command(bytes_take_word(&start, " \t\r\n")))
        return "the number counts the bytes that follow, and they begin with a command: to store it, write = before it";
    return NULL;
}

bool is_commit_line(struct bytes line)
{
    struct bytes start = bytes_first(line, MIN(line.len, COMMIT_BYTES_MAX));
    if (!bytes_eq(bytes_take_word(&start, " \t"), bytes_str("commit")))
        return false;
    struct bytes next = bytes_take_word(&start, " \t");
    return next.len ? next.data[0] == '#' : line.len <= COMMIT_BYTES_MAX;
}

bool ends_with_commit(struct bytes text, uint8_t ending)
{
    struct bytes tail = bytes_from(text, text.len - MIN(text.len, COMMIT_BYTES_MAX));
    while (tail.len && isspace(tail.data[tail.len - 1]))
        tail.len--;
    const uint8_t *before = tail.len ? memrchr(tail.data, ending, tail.len) : NULL;
    if (before)
        return is_commit_line(bytes_from(tail, (size_t)(before + 1 - tail.data)));
    return ending == '\n' && text.len <= COMMIT_BYTES_MAX && is_commit_line(tail);
}
