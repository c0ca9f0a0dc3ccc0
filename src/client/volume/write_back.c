#include "client/volume/write_back.h"

#include "client/volume/calls.h"

static uint64_t stall_us(const struct volume *v)
{
    uint64_t progress_us = v->queue ? queue_progress_us(v->queue) : UINT64_MAX;
    return progress_us == UINT64_MAX ? UINT64_MAX : progress_us + WRITE_BACK_STALL_US;
}

void write_back_watch_queue(struct volume *v, bool is_confirmed)
{
    bool stalled = !is_confirmed || v->now_us >= stall_us(v);
    v->woken |= stalled && !v->write_back.stalled;
    v->write_back.stalled = stalled;
}

uint64_t write_back_deadline_us(const struct volume *v)
{
    return v->calls && !v->write_back.stalled ? stall_us(v) : UINT64_MAX;
}

/* Accepts only during a stall: accepted calls run first, so steady write-back would starve all other calls. */
bool write_back_may_accept(const struct volume *v, const struct call *c)
{
    return call_writes_back(c) && !c->accepted && v->write_back.stalled &&
           v->write_back.bytes + c->args.data.len <= WRITE_BACK_BYTES_MAX;
}

void write_back_accept(struct volume *v, struct call *c)
{
    c->accepted = true;
    v->write_back.bytes += c->args.data.len;
    v->write_back.n_calls++;
    v->write_back.blocked = true;
}

void write_back_remove(struct volume *v, const struct call *c)
{
    v->write_back.bytes -= c->args.data.len;
    v->write_back.n_lost += c->result.err != RGKV_OK;
    v->woken |= !--v->write_back.n_calls;
}

bool write_back_delays(const struct volume *v, const struct call *c)
{
    return c->accepted ? v->write_back.blocked : v->write_back.n_calls != 0;
}

void write_back_failed(struct volume *v, enum rgkv_err err)
{
    struct buf why = {0};
    buf_printf(&why, "the write-back of a mapped file has failed: %s", rgkv_err_sentence(err));
    volume_lease_abandon(v->lease, buf_string(&why));
    buf_release(&why);
}
