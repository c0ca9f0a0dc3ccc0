#include "fuse/owner/driver.h"

#include <unistd.h>

#include <stdio.h>

#include "kv/lock/protocol.h"
#include "loop/clock.h"

#define REPORT_GAP_US 3000000u /* Each group reports the same loss. */

struct owner_driver {
    struct mount *m;
    struct owner *owner;
    struct ticker ticker;
    uint64_t next_report_us;
    bool closed;
};

struct submission {
    struct owner_driver *d;
    uint64_t id;
};

static void wake(struct owner_driver *d) { ticker_set(&d->ticker, clock_now_us()); }

static void report_loss(struct owner_driver *d)
{
    struct errlog_entry e = {.time_ns = mount_wall_ns(),
                             .op = "owner",
                             .path = "-",
                             .number = ETIMEDOUT,
                             .sentence = "files with user.rgkv.owner were removed, because the cluster did not hear "
                                         "from this mount for 9 s or an operator ended it; create them again"};
    if (clock_now_us() < d->next_report_us)
        return;
    d->next_report_us = clock_now_us() + REPORT_GAP_US;
    errlog_record(&d->m->errors, &e);
    (void)fprintf(stderr, "rgkvfs: %s\n", e.sentence);
}

static void replied(void *arg, const struct client_effect *e)
{
    struct submission s = *(struct submission *)arg;
    mem_free(arg);
    if (s.d->closed)
        return;
    if (owner_replied(s.d->owner, s.id, e))
        report_loss(s.d);
    wake(s.d);
}

static void tick(void *arg)
{
    struct owner_driver *d = arg;
    for (struct owner_request r; owner_next(d->owner, clock_now_us(), &r);) {
        struct submission *s = mem_alloc(sizeof *s);
        *s = (struct submission){d, r.id};
        net_client_submit(d->m->client, &(struct client_request){.kind = CLIENT_KV, .kv = &r.kv}, OWNER_TIMEOUT_US,
                          replied, s);
    }
    ticker_set(&d->ticker, owner_deadline_us(d->owner));
}

void owner_driver_start(struct mount *m)
{
    struct owner_driver *d = mem_zalloc(sizeof *d);
    d->m = m;
    d->owner = owner_new(net_client_engine(m->client));
    ticker_init(&d->ticker, m->loop, tick, d);
    m->owner_driver = d;
}

void owner_driver_arm(struct mount *m)
{
    owner_arm(m->owner_driver->owner);
    wake(m->owner_driver);
}

void owner_driver_note_file(struct mount *m, uint32_t shard, uint64_t version)
{
    owner_note_file(m->owner_driver->owner, shard, version);
}

void owner_driver_stop(struct mount *m)
{
    owner_stop(m->owner_driver->owner);
    wake(m->owner_driver);
}

bool owner_driver_has_stopped(const struct mount *m) { return owner_has_stopped(m->owner_driver->owner); }

void owner_driver_close(struct mount *m)
{
    m->owner_driver->closed = true;
    ticker_close(&m->owner_driver->ticker, NULL);
}

void owner_driver_free(struct mount *m)
{
    owner_free(m->owner_driver->owner);
    mem_free(m->owner_driver);
}

void owner_driver_archive(struct archive *a, unsigned tag, struct mount *m)
{
    struct owner_driver *d = m->owner_driver;
    if (!owner_is_armed(d->owner) && !archive_has(a, tag))
        return;
    ARCHIVE_PART(a, tag, owner_archive, d->owner);
    wake(d);
}

void owner_value_add_host(struct buf *value)
{
    char host[LOCK_HOST_BYTES_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    buf_printf(value, " %s", host);
}
