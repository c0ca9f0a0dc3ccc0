#include "fuse/core/state/errlog.h"

#include <time.h>

#include "base/quote.h"

void errlog_put_text(struct buf *out, const char *text) { quote_name(out, bytes_str(*text ? text : "-")); }

void errlog_put_time(struct buf *out, int64_t time_ns)
{
    time_t seconds = (time_t)(time_ns / 1000000000);
    struct tm tm;
    gmtime_r(&seconds, &tm);
    buf_printf(out, "%04d-%02d-%02dT%02d:%02d:%02d.%03dZ ", tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday, tm.tm_hour, tm.tm_min,
               tm.tm_sec, (int)(time_ns % 1000000000 / 1000000));
}

static struct buf line_of(const struct errlog_entry *e)
{
    struct buf line = {0};
    errlog_put_time(&line, e->time_ns);
    errlog_put_text(&line, e->op);
    buf_put_u8(&line, ' ');
    errlog_put_text(&line, e->path);
    const char *name = e->number ? strerrorname_np(e->number) : ERRLOG_WARNING;
    buf_printf(&line, " %s ", name ? name : "-");
    quote_text(&line, bytes_str(*e->sentence ? e->sentence : "-"));
    buf_put_u8(&line, '\n');
    return line;
}

static void line_release(struct errlog_line *line)
{
    mem_free(line->text);
    buf_release(&line->redacted);
    audience_release(&line->audience);
    *line = (struct errlog_line){0};
}

void errlog_record(struct errlog *l, const struct errlog_entry *e)
{
    l->total += e->number != 0;
    unsigned at = (l->first + l->n) % ERRLOG_LINES_MAX;
    if (l->n == ERRLOG_LINES_MAX) {
        line_release(&l->lines[at]);
        l->first = (l->first + 1) % ERRLOG_LINES_MAX;
    } else {
        l->n++;
    }
    struct errlog_entry redacted = {e->time_ns, e->op, "-", e->number, "the path is hidden from this user"};
    struct buf text = line_of(e);
    l->lines[at] = (struct errlog_line){.text = buf_string(&text),
                                        .redacted = line_of(&redacted),
                                        .audience = e->audience ? audience_copy(e->audience) : audience_of_everybody()};
}

void errlog_print(const struct errlog *l, const struct identity *reader, struct buf *out)
{
    for (unsigned i = 0; i < l->n; i++) {
        const struct errlog_line *line = &l->lines[(l->first + i) % ERRLOG_LINES_MAX];
        buf_put(out, !reader || audience_includes(&line->audience, reader) ? bytes_str(line->text) : buf_bytes(&line->redacted));
    }
}

void errlog_clear(struct errlog *l)
{
    for (unsigned i = 0; i < l->n; i++)
        line_release(&l->lines[(l->first + i) % ERRLOG_LINES_MAX]);
    l->first = l->n = 0;
}

static void privacy_archive(struct archive *a, struct errlog_line *line)
{
    archive_buf(a, 1, &line->redacted);
    ARCHIVE_PART(a, 2, audience_archive, &line->audience);
}

void errlog_archive(struct archive *a, struct errlog *l)
{
    ARCHIVE_NUMBER(a, 1, l->total);
    if (archive_is_loading(a))
        l->n = MIN(archive_count(a, 2), ERRLOG_LINES_MAX);
    for (unsigned i = 0; i < l->n; i++)
        archive_string(a, 2, &l->lines[(l->first + i) % ERRLOG_LINES_MAX].text);
    for (unsigned i = 0; i < l->n; i++)
        ARCHIVE_PART(a, ARCHIVE_OPTIONAL, privacy_archive, &l->lines[(l->first + i) % ERRLOG_LINES_MAX]);
}
