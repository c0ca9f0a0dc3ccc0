#include "fuse/core/call/sleep.h"

struct sleeper {
    uv_timer_t timer; /* First, so that the timer's address is the sleeper's. */
    call_then *then;
};

static void closed(uv_handle_t *timer) { mem_free(timer); }

static void wake(struct call *c, enum rgkv_err err)
{
    struct sleeper *s = c->waits;
    c->cancel = NULL;
    c->waits = NULL;
    uv_close((uv_handle_t *)&s->timer, closed);
    s->then(c, err, rgkv_err_sentence(err));
}

static void expired(uv_timer_t *timer) { wake(timer->data, RGKV_OK); }
static void cancelled(struct call *c) { wake(c, RGKV_CANCELLED); }

void call_sleep(struct call *c, uint64_t ms, call_then *then)
{
    ASSERT(!c->cancel);
    struct sleeper *s = mem_zalloc(sizeof *s);
    uv_timer_init(c->m->loop, &s->timer);
    s->timer.data = c;
    s->then = then;
    c->cancel = cancelled;
    c->waits = s;
    uv_timer_start(&s->timer, expired, ms, 0);
}
