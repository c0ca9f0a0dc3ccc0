#include "rgkvd/address_watch.h"

#include "net/own_addr.h"
#include "rgkvd/self.h"
#include "server/server.h"

#define CHECK_MS 1000u  /* One second, so a count of checks is a time in seconds. */
#define SETTLED_S 3600u /* The losses of an address are forgotten after the node has had it for so long. */
#define TURN_S 7u       /* The peers accept a moved node within this time (node/core/identity.c). */

/* Finds the address that a new start would choose. False: that is the present one, or there is none. */
static bool find_other_address(const struct address_watch *w, const struct manifest *m, struct options *ret_o)
{
    struct sockaddr_storage sa;
    struct buf ignored = {0};
    *ret_o = w->given;
    bool found = !self_find(ret_o, m, &w->lost, &ignored) && own_addr_resolve(self_addr(ret_o), &sa) &&
                 own_addr_is_assigned(&sa) && !own_addr_same_host(&sa, &w->addr);
    buf_release(&ignored);
    return found;
}

/* This node's extra delay before it returns to an address. When a network switch comes back, all machines regain their
 * addresses at once. The controllers then restart one after the other, so that a majority stays available to
 * distribute the new addresses. */
static unsigned turn_s(const struct manifest *m)
{
    return TURN_S * addr_index(m->controllers, m->n_controllers, m->addr);
}

/* The manifest on the disk has the present controllers. */
static enum address_state consider_move(struct address_watch *w, bool present)
{
    struct manifest *m = mem_zalloc(sizeof(*m));
    struct options o;
    struct buf ignored = {0};
    bool found = !server_manifest_load(w->vfs, w->given.data, m, &ignored) && find_other_address(w, m, &o);
    unsigned hold_s = found && present ? lost_addresses_hold_s(&w->lost, self_addr(&o)) : 0;
    w->checks_back = hold_s ? w->checks_back + 1 : 0;
    bool returns = hold_s && w->checks_back >= hold_s + turn_s(m);
    buf_release(&ignored);
    mem_free(m);
    if (present)
        return returns ? ADDRESS_RETURNED : ADDRESS_PRESENT;
    return found ? ADDRESS_CHANGED : ADDRESS_GONE;
}

static bool is_lost_address_back(const struct address_watch *w)
{
    for (unsigned i = 0; i < w->lost.n; i++)
        if (strcmp(w->lost.addrs[i], w->name) != 0 && own_addr_is_local(w->lost.addrs[i]))
            return true;
    return false;
}

/* A failure to write the file is ignored: it only makes a later return wait longer. */
static void forget_losses(struct address_watch *w)
{
    if (!lost_addresses_count(&w->lost, w->name))
        return;
    lost_addresses_forget(&w->lost, w->name);
    enum rgkv_err ignored = lost_addresses_save(w->vfs, w->given.data, &w->lost, NULL);
    (void)ignored;
}

static void check(uv_work_t *job)
{
    struct address_watch *w = job->data;
    bool present = own_addr_is_assigned(&w->addr);
    if (present && ++w->checks_present == SETTLED_S)
        forget_losses(w);
    if (!present || is_lost_address_back(w)) {
        w->job_result = consider_move(w, present);
        return;
    }
    w->checks_back = 0;
    w->job_result = ADDRESS_PRESENT;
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
    w->name = self_addr(used);
    if (!own_addr_resolve(w->name, &w->addr) || addr_is_loopback((struct sockaddr *)&w->addr))
        return;
    /* Do not watch a missing address that the user has given: it may belong to a NAT, and is then never assigned to
     * this machine. Always watch an address that the node has chosen: it was assigned a moment ago, so if it is
     * missing, it was lost during the start. */
    if (self_is_automatic(&w->given) || own_addr_is_assigned(&w->addr))
        uv_timer_start(&w->timer, on_timer, CHECK_MS, 0);
}

void address_watch_close(struct address_watch *w) { uv_close((uv_handle_t *)&w->timer, NULL); }
