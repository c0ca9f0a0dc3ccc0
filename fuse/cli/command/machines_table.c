#include "fuse/cli/command/machines_table.h"

#include "base/quote.h"
#include "ctrl/status/phrase.h"
#include "fuse/cli/frame/columns.h"
#include "fuse/cli/frame/progress_bar.h"
#include "fuse/cli/frame/reply.h"

/* Appends the value of a field, with its control characters escaped, and then `end`. */
static void put_field(struct bytes text, const char *name, const char *end, struct buf *out)
{
    quote_text(out, bytes_str(reply_field(text, name).text));
    buf_printf(out, "%s", end);
}

/* "unheard" means that the controller's leader is too new to know. */
static const char *state_of(struct bytes line)
{
    return reply_has(line, "state", "up") ? "up" : reply_has(line, "state", "silent") ? "unreachable" : "unknown";
}

static void print_rows(struct bytes text, struct buf *out)
{
    struct buf rows = {0};
    buf_printf(&rows, "HOST\tADDRESS\tROLE\tSTATE\tGROUPS\n");
    for (struct bytes line; (line = reply_take_line(&text, "role", NULL)).len;) {
        put_field(line, "host", "\t", &rows);
        put_field(line, "machine", "\t", &rows);
        put_field(line, "role", "\t", &rows);
        buf_printf(&rows, "%s\t", state_of(line));
        put_field(line, "groups", "\n", &rows);
    }
    columns_print(buf_bytes(&rows), out);
    buf_release(&rows);
}

/* Begins a sentence about the machine. */
static void put_subject(struct bytes line, struct buf *out)
{
    put_field(line, reply_has(line, "host", "-") ? "machine" : "host", " ", out);
}

static void print_pending(struct bytes line, struct buf *out)
{
    struct progress progress = progress_in(line);
    if (reply_has(line, "why", NULL) || reply_has(line, "blocked", NULL)) {
        put_subject(line, out);
        put_field(line, reply_has(line, "why", NULL) ? "why" : "blocked", progress.total_bytes ? ": " : "", out);
        if (progress.total_bytes)
            progress_print(&progress, out);
        buf_printf(out, ".\n");
    }
    if (reply_has(line, "heals_in_us", NULL)) {
        put_subject(line, out);
        buf_printf(out, "will be replaced in %s unless it returns.\n",
                   phrase_duration(reply_number(line, "heals_in_us")).text);
    }
}

static void print_policy(struct bytes text, struct buf *out)
{
    buf_printf(out, "Copies: ");
    put_field(text, "copies", reply_has(text, "heal", "off") ? ". Healing: " : ". Healing: after ", out);
    put_field(text, "heal", ". Growth: ", out);
    put_field(text, "grow", reply_has(text, "grow", NULL) ? "" : "off", out);
    if (reply_number(text, "capacity_bytes"))
        buf_printf(out, ", with space for %s", phrase_bytes(reply_number(text, "capacity_bytes")).text);
    buf_printf(out, ".\n");
    if (reply_has(text, "manual", NULL)) {
        buf_printf(out, "Groups whose size was set by hand: ");
        put_field(text, "manual", ".\n", out);
    }
}

void machines_table_print(struct bytes text, struct buf *out)
{
    uint64_t may_fail = reply_number(text, "may_fail");
    print_rows(text, out);
    buf_put_u8(out, '\n');
    for (struct bytes line, rest = text; (line = reply_take_line(&rest, "role", NULL)).len;)
        print_pending(line, out);
    print_policy(text, out);
    if (reply_has(text, "may_fail", "unknown"))
        buf_printf(out, "The number of machines that may fail is unknown while leaders or voters change.\n");
    else if (may_fail)
        buf_printf(out, "%lu machine%s may fail.\n", may_fail, may_fail == 1 ? "" : "s");
    else
        buf_printf(out, "No machine may fail.\n");
}
