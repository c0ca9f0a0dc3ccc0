#include "fuse/core/call/failed_write.h"

#include "fuse/core/call/later.h"

/* The kernel keeps the last page of a write locked until the reply, if it lacks the rest of that page. Nobody reads
 * such a page, but the notification waits for it. So the reply waits only briefly for the notification. */
#define DROP_WAIT_MS 50u

struct range_drop {
    struct call call;
    struct call *write; /* NULL once it has gone on. */
    void (*then)(struct call *);
    struct later *timeout;
};

static void let_write_go(struct range_drop *d)
{
    struct call *write = d->write;
    d->write = NULL;
    if (write)
        d->then(write);
}

static void drop_is_late(struct call *call)
{
    struct range_drop *d = (struct range_drop *)call;
    d->timeout = NULL;
    let_write_go(d);
}

static void range_dropped(struct call *call, enum rgkv_err err, const char *why)
{
    struct range_drop *d = (struct range_drop *)call;
    if (d->timeout)
        later_forget(d->timeout);
    let_write_go(d);
    call_end(call);
}

void failed_write_drop_pages(struct notifier *n, struct call *write, uint64_t id, uint64_t offset, uint64_t length,
                             void (*then)(struct call *))
{
    if (!n) {
        then(write);
        return;
    }
    struct range_drop *d = call_begin(write->m, NULL, "invalidate", sizeof *d);
    d->write = write;
    d->then = then;
    d->timeout = later(&d->call, DROP_WAIT_MS, drop_is_late);
    notifier_drop_range(n, id, offset, length);
    notifier_send(n, &d->call, range_dropped);
}
