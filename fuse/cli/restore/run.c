#include "fuse/cli/restore/run.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/quote.h"

/* The line is flushed, because the command may be killed afterwards. */
void run_say(struct run *r, const char *format, ...)
{
    va_list args;
    progress_bar_clear(&r->bar);
    va_start(args, format);
    (void)vprintf(format, args);
    va_end(args);
    (void)putchar('\n');
    (void)fflush(stdout);
}

void run_title(struct run *r, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(r->title, sizeof r->title, format, args);
    va_end(args);
    if (!progress_bar_wanted())
        run_say(r, "%s", r->title);
}

const char *run_quote(struct run *r, const char *name)
{
    buf_clear(&r->quoted);
    quote_name(&r->quoted, bytes_str(name));
    return buf_string(&r->quoted);
}

static void draw_count(void *arg, uint64_t names)
{
    struct run *r = arg;
    char title[sizeof r->title + 32];
    (void)snprintf(title, sizeof title, "%s: %" PRIu64 " names", r->title, names);
    progress_bar_draw(&r->bar, title, NULL);
}

static void draw_progress(void *arg, const struct progress *p)
{
    struct run *r = arg;
    progress_bar_draw(&r->bar, r->title, p);
}

struct walk_observer run_observer(struct run *r)
{
    return (struct walk_observer){.counted = draw_count, .report = draw_progress, .arg = r, .stop = r->job->stop};
}

static bool goes_on(void *context) { return !*((struct run *)context)->job->stop; }
struct backup_watcher run_watcher(struct run *r) { return (struct backup_watcher){goes_on, r}; }

enum rgkv_err run_check_not_stopped(const struct run *r, struct buf *why)
{
    return *r->job->stop ? FAILURE(why, RGKV_CANCELLED, "the command was interrupted") : RGKV_OK;
}

bool run_is_rehearsal(const struct run *r) { return r->job->action == RESTORE_CHECK; }

struct bytes run_path_below(const struct run *r)
{
    struct bytes rest = bytes_str(r->journal.path);
    (void)bytes_take_field(&rest, '/');
    return rest;
}

bool run_wants_file(const struct run *r, const struct manifest_entry *e)
{
    return e->kind == MANIFEST_FILE && strcmp(e->name, MANIFEST_NAME) != 0 &&
           (!*r->journal.path || !strcmp(r->journal.path, e->name));
}
