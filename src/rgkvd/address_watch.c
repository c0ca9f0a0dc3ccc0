#include "rgkvd/address_watch.h"

#include "net/own_addr.h"
#include "rgkvd/self.h"
#include "server/server.h"

#define CHECK_MS 1000u

/* The manifest on the disk has the present controllers. */
static bool has_other_address(const struct address_watch *w)
{
    struct options o = w->given;
    struct manifest *m = mem_zalloc(sizeof(*m));
    struct sockaddr_storage sa;
    struct buf ignored = {0};
    bool found = !server_manifest_load(w->vfs, o.data, m, &ignored) && !self_find(&o, m, &ignored) &&
                 own_addr_resolve(self_addr(&o), &sa) && own_addr_is_assigned(&sa) &&
                 !own_addr_same_host(&sa, &w->addr);
    buf_release(&ignored);
    mem_free(m);
    return found;
}

static void check(uv_work_t *job)
{
    struct address_watch *w = job->data;
    if (own_addr_is_assigned(&w->addr))
        w->job_result = ADDRESS_PRESENT;
    else
        w->job_result = has_other_address(w) ? ADDRESS_CHANGED : ADDRESS_GONE;
}

static void on_timer(uv_timer_t *timer);

static void checked(uv_work_t *job, int status)
{
    struct address_watch *w = job->data;
    if (uv_is_closing((uv_handle_t *)&w->timer))
        return;
    uv_timer_start(&w->timer, on_timer, CHECK_MS, 0);
    if (w->state == w->job_result)
        return;
    w->state = w->job_result;
    w->changed(w->arg, w->state);
}

static void on_timer(uv_timer_t *timer)
{
    struct address_watch *w = timer->data;
    int rc = uv_queue_work(timer->loop, &w->job, check, checked);
    ASSERT(rc == 0);
}

void address_watch_start(struct address_watch *w, uv_loop_t *loop, const struct options *used)
{
    uv_timer_init(loop, &w->timer);
    w->timer.data = w->job.data = w;
    if (own_addr_resolve(self_addr(used), &w->addr) && !addr_is_loopback((struct sockaddr *)&w->addr) &&
        own_addr_is_assigned(&w->addr))
        uv_timer_start(&w->timer, on_timer, CHECK_MS, 0);
}

void address_watch_close(struct address_watch *w) { uv_close((uv_handle_t *)&w->timer, NULL); }
