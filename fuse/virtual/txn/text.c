#include "fuse/virtual/txn/text.h"

#include "fuse/virtual/txn/doubts.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static_assert(TXN_PAYLOAD_BYTES_MAX + TXN_LINES_MAX * (TXN_LINE_HEAD_BYTES + 2 * (KEY_NUMBER_BYTES + 1)) +
                      TXN_GROUPS_MAX * sizeof(uint32_t) + KEY_BYTES_MAX <=
                  TXN_BYTES_MAX,
              "the largest transaction fits into a request, also with a directory's number before each path");

static uint64_t current_line(const struct txn_text *t) { return t->lines_read + 1; }

static struct bytes bare_line(const struct txn_text *t)
{
    struct bytes line = buf_bytes(&t->line);
    if (bytes_starts(line, bytes_str(BYTE_ORDER_MARK)))
        line = bytes_from(line, strlen(BYTE_ORDER_MARK));
    return line.len && line.data[line.len - 1] == '\r' ? bytes_first(line, line.len - 1) : line;
}

static void next_line(struct txn_text *t)
{
    t->lines_read++;
    for (size_t i = 0; i < t->value.len; i++)
        t->lines_read += t->value.data[i] == '\n';
    t->follows_value = t->value.len && t->value.data[t->value.len - 1] != '\n';
    buf_release(&t->line);
    buf_release(&t->value);
    t->committed_early = false;
}

/* ---- doubts ---- */

static const char *doubt_about(const struct txn_text *t)
{
    struct bytes line = bare_line(t), words = line;
    if (t->follows_value && bytes_take_word(&words, " \t").len && !is_commit_line(line))
        return "this is the rest of a line of counted bytes: raise the count, or add a newline after them";
    const char *doubt = doubt_about_line(line);
    return doubt || !t->value.len ? doubt
                                  : doubt_about_counted(buf_bytes(&t->value), t->line.data[t->line.len - 1] == '\r');
}

static void warn_once(struct txn_text *t)
{
    const char *doubt = t->has_warned ? NULL : doubt_about(t);
    if (doubt)
        buf_printf(&t->warning, "line %llu: %s", (unsigned long long)current_line(t), doubt);
    t->has_warned |= doubt != NULL;
}

/* A text whose lines end with CR is one line without an end, so nothing else would refuse it. */
static bool has_cr_endings(const struct txn_text *t)
{
    return ends_with_commit(buf_bytes(&t->line), '\r') && doubt_about_line(bare_line(t));
}

/* ---- statements ---- */

static uint64_t payload_of(const struct parsed_line *l) { return l->path.len + l->operand.len + l->value.len; }

static enum rgkv_err check_limits(const struct txn_text *t, const struct parsed_line *l, struct buf *why)
{
    if (t->n_lines == TXN_LINES_MAX || (t->n_lines && current_line(t) - t->lines_before > UINT32_MAX))
        return FAILURE(why, RGKV_TOO_LARGE, "a transaction has at most %u conditions and changes", TXN_LINES_MAX);
    uint64_t room = TXN_PAYLOAD_BYTES_MAX - t->payload_bytes;
    if (payload_of(l) > room || l->value_bytes > room - payload_of(l))
        return FAILURE(why, RGKV_TOO_LARGE, "a transaction has at most %u bytes of paths and values",
                       TXN_PAYLOAD_BYTES_MAX);
    return RGKV_OK;
}

static enum rgkv_err add_statement(struct txn_text *t, const struct parsed_line *l, struct buf *why)
{
    if (!t->n_lines)
        t->lines_before = t->lines_read;
    struct txn_line line = {.verb = l->verb,
                            .number = (uint32_t)(current_line(t) - t->lines_before),
                            .names_dir = l->names_dir,
                            .version = l->version,
                            .key = buf_bytes(&l->path),
                            .key2 = buf_bytes(&l->operand),
                            .data = buf_bytes(l->value_bytes ? &t->value : &l->value)};
    enum rgkv_err err = txn_line_check(&line);
    if (err)
        return FAILURE(why, err, "%s", rgkv_err_sentence(err));
    txn_line_put(&t->lines, &line);
    t->n_lines++;
    t->payload_bytes += payload_of(l) + l->value_bytes;
    return RGKV_OK;
}

/* A `commit` alone usually comes from a script that opens the file anew for each line, and so has lost them. */
static enum rgkv_err check_commit(const struct txn_text *t, struct buf *why)
{
    if (t->n_lines)
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID, "the transaction is empty; write all its lines to one open file");
}

/* A line with a count is parsed twice: before its value, and after it. The results are those of txn_text_feed. */
static enum rgkv_err end_line(struct txn_text *t, const struct mount_names *names, struct buf *why)
{
    struct parsed_line l;
    enum rgkv_err err = line_parse(bare_line(t), names, &l, why);
    if (err)
        return doubt_about(t) ? FAILURE(why, err, "; %s", doubt_about(t)) : err;
    bool commits = l.kind == LINE_COMMIT && !t->committed_early;
    if (commits)
        err = check_commit(t, why);
    if (l.kind == LINE_STATEMENT)
        err = check_limits(t, &l, why);
    if (l.kind == LINE_STATEMENT && !err) {
        t->value_missing = l.value_bytes - t->value.len;
        if (!t->value_missing)
            err = add_statement(t, &l, why);
    }
    parsed_line_release(&l);
    if (!err && !t->value_missing) {
        warn_once(t);
        next_line(t);
    }
    return err ? err : commits ? RGKV_OK : RGKV_PENDING;
}

/* ---- pieces ---- */

static enum rgkv_err feed_value(struct txn_text *t, const struct mount_names *names, struct bytes *rest,
                                struct buf *why)
{
    size_t len = MIN(rest->len, t->value_missing);
    buf_put(&t->value, bytes_first(*rest, len));
    *rest = bytes_from(*rest, len);
    t->value_missing -= len;
    return t->value_missing ? RGKV_PENDING : end_line(t, names, why);
}

static enum rgkv_err feed_line(struct txn_text *t, const struct mount_names *names, struct bytes *rest, struct buf *why)
{
    const uint8_t *end = memchr(rest->data, '\n', rest->len);
    size_t len = end ? (size_t)(end - rest->data) : rest->len;
    if (len > TXN_TEXT_LINE_BYTES_MAX - t->line.len)
        return FAILURE(why, RGKV_TOO_LARGE, "a line has at most %u bytes", TXN_TEXT_LINE_BYTES_MAX);
    buf_put(&t->line, bytes_first(*rest, len));
    *rest = bytes_from(*rest, len + (end != NULL));
    if (end)
        return end_line(t, names, why);
    if (has_cr_endings(t))
        return FAILURE(why, RGKV_INVALID, "the lines end with CR alone; use LF or CRLF");
    if (t->committed_early || !is_commit_line(bare_line(t)))
        return RGKV_PENDING;
    t->committed_early = t->n_lines > 0;
    return check_commit(t, why);
}

/* `part` has at most one line that is not empty, so a commit is at its end. */
static enum rgkv_err feed_part(struct txn_text *t, const struct mount_names *names, struct bytes part, struct buf *why)
{
    enum rgkv_err err = RGKV_PENDING;
    while (part.len && err == RGKV_PENDING)
        err = t->value_missing ? feed_value(t, names, &part, why) : feed_line(t, names, &part, why);
    return err;
}

enum rgkv_err txn_text_feed(struct txn_text *t, const struct mount_names *names, struct bytes *rest, struct buf *why)
{
    struct buf reason = {0}, part = {0};
    enum rgkv_err err = RGKV_PENDING;
    while (rest->len && err == RGKV_PENDING) {
        buf_clear(&part);
        txn_encoding_take(&t->encoding, rest, &part);
        err = feed_part(t, names, buf_bytes(&part), &reason);
    }
    buf_release(&part);
    if (reason.len)
        buf_printf(why, "line %llu: %s", (unsigned long long)current_line(t), buf_string(&reason));
    if (reason.len && t->committed_early)
        buf_printf(why, "; the transaction is committed, because a write ended with the word commit");
    buf_release(&reason);
    return err;
}

void txn_text_clear(struct txn_text *t)
{
    buf_release(&t->lines);
    t->n_lines = 0;
    t->payload_bytes = 0;
}

size_t txn_text_bytes(const struct txn_text *t) { return t->lines.len + t->line.len + t->value.len; }

void txn_text_release(struct txn_text *t)
{
    buf_release(&t->lines);
    buf_release(&t->line);
    buf_release(&t->value);
    buf_release(&t->encoding.pending);
    buf_release(&t->warning);
    *t = (struct txn_text){0};
}

void txn_text_archive(struct archive *a, struct txn_text *t)
{
    archive_buf(a, 1, &t->lines);
    ARCHIVE_NUMBER(a, 2, t->n_lines);
    ARCHIVE_NUMBER(a, 3, t->payload_bytes);
    ARCHIVE_NUMBER(a, 4, t->lines_before);
    ARCHIVE_NUMBER(a, 5, t->lines_read);
    archive_buf(a, 6, &t->line);
    archive_buf(a, 7, &t->value);
    ARCHIVE_NUMBER(a, 8, t->value_missing);
    ARCHIVE_NUMBER(a, 9, t->committed_early);
    ARCHIVE_PART(a, 10, txn_encoding_archive, &t->encoding);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, t->follows_value);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 1, t->has_warned);
    archive_buf(a, ARCHIVE_OPTIONAL + 2, &t->warning);
}

/* ---- messages ---- */

bool txn_text_has_swallowed_commit(const struct txn_text *t)
{
    return t->value_missing && ends_with_commit(buf_bytes(&t->value), '\n');
}

bool txn_text_is_unfinished(const struct txn_text *t, struct buf *why)
{
    struct bytes line = bare_line(t), word = bytes_take_word(&line, " \t");
    bool in_line = word.len && word.data[0] != '#' && !t->committed_early;
    if (t->value_missing)
        buf_printf(why, "line %llu: the text ends after %zu of the %llu counted bytes",
                   (unsigned long long)current_line(t), t->value.len,
                   (unsigned long long)t->value.len + t->value_missing);
    else if (t->n_lines || in_line)
        buf_printf(why, "line %llu: the text ends without the line commit", (unsigned long long)current_line(t));
    if (txn_text_has_swallowed_commit(t))
        buf_printf(why, ", which include the line commit; to store the number, write = before it");
    return t->n_lines || in_line;
}

void txn_text_cite(const struct txn_text *t, uint32_t number, struct buf *out)
{
    struct txn_line l;
    for (struct bytes rest = buf_bytes(&t->lines); txn_next(&rest, &l);) {
        if (l.number != number)
            continue;
        buf_printf(out, "line %llu: ", (unsigned long long)t->lines_before + number);
        line_print(&l, out);
        buf_printf(out, ": ");
        return;
    }
    buf_printf(out, "line %llu: commit: ", (unsigned long long)t->lines_read + t->committed_early);
}
