#include "rgkvd/page_watch.h"

#include "loop/data_disk.h"
#include "net/page_file.h"

#define CHECK_MS 1000u

/* Runs in a thread, because the system's disk may be slow. After an error the page stays as it is. */
static void read_file(uv_work_t *job)
{
    struct page_watch *w = job->data;
    enum rgkv_err ignored = page_file_read(w->wanted, &w->trouble);
    (void)ignored;
}

static void follow_file(struct page_watch *w)
{
    if (w->site && strcmp(w->served, w->wanted) != 0) {
        site_close(w->site);
        w->site = NULL;
        log_line(w->log, "the status page is off");
    }
    if (!w->site && w->wanted[0] && !w->open_site(w->arg, w->wanted, &w->site, &w->trouble))
        memcpy(w->served, w->wanted, ADDR_BYTES_MAX);
}

static void log_new_trouble(struct page_watch *w)
{
    struct buf line = {0};
    buf_printf(&line, "the status page: ");
    buf_put(&line, buf_bytes(&w->trouble));
    uint64_t hash = hash64(buf_bytes(&line));
    if (w->trouble.len && hash != w->logged_hash)
        log_line(w->log, buf_string(&line));
    w->logged_hash = hash;
    buf_release(&line);
}

static void on_timer(uv_timer_t *timer);

static void on_read(uv_work_t *job, int status)
{
    struct page_watch *w = job->data;
    if (!uv_is_closing((uv_handle_t *)&w->timer)) {
        if (!w->trouble.len)
            follow_file(w);
        log_new_trouble(w);
        uv_timer_start(&w->timer, on_timer, CHECK_MS, 0);
    }
    buf_release(&w->trouble);
}

static void on_timer(uv_timer_t *timer)
{
    struct page_watch *w = timer->data;
    int rc = uv_queue_work(timer->loop, &w->job, read_file, on_read);
    ASSERT(rc == 0);
}

bool page_watch_applies(const struct options *o)
{
    return !o->http[0] && (path_is_same_file(o->data, DATA_LINK) || path_is_same_file(o->data, DATA_DIR));
}

void page_watch_start(struct page_watch *w, uv_loop_t *loop, const struct options *o)
{
    uv_timer_init(loop, &w->timer);
    w->timer.data = w->job.data = w;
    if (page_watch_applies(o))
        uv_timer_start(&w->timer, on_timer, 0, 0);
}

void page_watch_close(struct page_watch *w)
{
    site_close(w->site);
    uv_close((uv_handle_t *)&w->timer, NULL);
}
