#include "fuse/virtual/control/losses.h"

#include <stdio.h>

#include "fuse/virtual/control/control.h"

#define POLL_US 2000000u /* also the timeout of a request */
#define FRESH_US 6000000u

struct losses {
    struct mount *m;
    void (*changed)(struct mount *m, const char *line);
    bool in_flight, closing;
    bool refused; /* the key of this mount may not read the report */
    uint64_t next_us, report_us;
    struct buf text; /* the last report; empty: none yet */
};

static bool begins(struct bytes line, const char *word)
{
    return line.len >= strlen(word) && memcmp(line.data, word, strlen(word)) == 0;
}

/* The first two words, like "lost ADDR". */
static struct bytes head_of(struct bytes line, const char *word)
{
    size_t at = strlen(word);
    const uint8_t *end = memchr(line.data + at, ' ', line.len - at);
    return end ? bytes_first(line, (size_t)(end - line.data)) : line;
}

static bool has_line(struct bytes text, struct bytes beginning)
{
    while (text.len) {
        struct bytes line = bytes_take_field(&text, '\n');
        if (line.len >= beginning.len && memcmp(line.data, beginning.data, beginning.len) == 0 &&
            (line.len == beginning.len || line.data[beginning.len] == ' '))
            return true;
    }
    return false;
}

/* ---- events ---- */

static void publish(struct losses *l, const char *format, struct bytes a, struct bytes b)
{
    char line[192];
    snprintf(line, sizeof line, format, (int)a.len, (const char *)a.data, (int)b.len, (const char *)b.data);
    l->changed(l->m, line);
}

/* Publishes the lost machines of `text` that `other` does not have. */
static void publish_machines(struct losses *l, struct bytes text, struct bytes other, const char *format)
{
    while (text.len) {
        struct bytes line = bytes_take_field(&text, '\n');
        if (!begins(line, "lost "))
            continue;
        struct bytes head = head_of(line, "lost ");
        if (!has_line(other, head))
            publish(l, format, bytes_from(head, 5), BYTES_EMPTY);
    }
}

static void publish_groups(struct losses *l, struct bytes text, struct bytes before)
{
    while (text.len) {
        struct bytes line = bytes_take_field(&text, '\n');
        if (!begins(line, "survives ") || has_line(before, line))
            continue;
        struct bytes head = head_of(line, "survives ");
        publish(l, "health group=%.*s survives=%.*s", bytes_from(head, 9),
                bytes_from(line, MIN(head.len + 1, line.len)));
    }
}

static void compare(struct losses *l, struct bytes now)
{
    struct bytes before = buf_bytes(&l->text);
    if (!before.len) /* the first report is no change */
        return;
    publish_machines(l, now, before, "node addr=%.*s state=lost%.*s");
    publish_machines(l, before, now, "node addr=%.*s state=back%.*s");
    publish_groups(l, now, before);
}

/* ---- polling ---- */

static void answered(void *arg, const struct client_effect *e)
{
    struct losses *l = arg;
    l->in_flight = false;
    if (l->closing) {
        losses_close(l);
        return;
    }
    l->refused = e->err == RGKV_NOT_PERMITTED;
    if (e->err || !e->text.len) /* a new leader of the controller has no report yet */
        return;
    compare(l, e->text);
    l->report_us = mount_now_us(l->m);
    buf_set(&l->text, e->text);
}

void losses_poll(struct losses *l)
{
    const struct ctrl_view *v = client_view(net_client_engine(l->m->client));
    uint64_t now = mount_now_us(l->m);
    if (!v || l->in_flight || l->refused || now < l->next_us)
        return;
    l->next_us = now + POLL_US;
    l->in_flight = true;
    net_client_submit(l->m->client, &(struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_LOSSES}, POLL_US,
                      answered, l);
}

/* ---- the lines ---- */

/* Replaces silent_us=DURATION by since=TIME. */
static void put_line(const struct losses *l, struct bytes line, struct buf *out)
{
    static const char name[] = " silent_us=";
    const uint8_t *at = begins(line, "lost ") ? memmem(line.data, line.len, name, sizeof name - 1) : NULL;
    if (!at) {
        buf_printf(out, "%.*s\n", (int)line.len, (const char *)line.data);
        return;
    }
    char number[24] = "";
    struct bytes rest = bytes_from(line, (size_t)(at - line.data) + sizeof name - 1);
    size_t digits = strspn((const char *)rest.data, "0123456789");
    memcpy(number, rest.data, MIN(digits, sizeof number - 1));
    uint64_t silent_us = strtoull(number, NULL, 10) + (mount_now_us(l->m) - l->report_us);
    buf_printf(out, "%.*s since=", (int)(at - line.data), (const char *)line.data);
    errlog_put_time(out, mount_wall_ns() - (int64_t)silent_us * 1000);
    out->len--; /* `rest` begins with a space */
    rest = bytes_from(rest, digits);
    buf_printf(out, "%.*s\n", (int)rest.len, (const char *)rest.data);
}

void losses_print(const struct losses *l, struct buf *out)
{
    struct buf lines = {0};
    struct bytes text = buf_bytes(&l->text);
    if (!text.len || mount_now_us(l->m) > l->report_us + FRESH_US)
        return;
    while (text.len)
        put_line(l, bytes_take_field(&text, '\n'), &lines);
    control_put_paths(l->m, buf_bytes(&lines), out);
    buf_release(&lines);
}

/* ---- beginning and end ---- */

struct losses *losses_new(struct mount *m, void (*changed)(struct mount *m, const char *line))
{
    struct losses *l = mem_zalloc(sizeof *l);
    l->m = m;
    l->changed = changed;
    return l;
}

void losses_close(struct losses *l)
{
    l->closing = true;
    if (l->in_flight)
        return;
    buf_release(&l->text);
    mem_free(l);
}
