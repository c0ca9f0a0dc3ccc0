#include "fuse/virtual/control/verdict.h"

#define POLL_US 2000000u /* It is also the timeout of a request. */
#define FRESH_US 6000000u

struct verdict {
    struct mount *m;
    bool in_flight, closing;
    uint64_t next_us, received_us;
    json_t *state; /* NULL: none has come yet. */
};

static void replied(void *arg, const struct client_effect *e)
{
    struct verdict *v = arg;
    v->in_flight = false;
    if (v->closing) {
        verdict_close(v);
    } else if (!e->err) {
        json_decref(v->state);
        v->state = json_parse(e->text);
        v->received_us = mount_now_us(v->m);
    }
}

void verdict_poll(struct verdict *v)
{
    const struct ctrl_view *view = client_view(net_client_engine(v->m->client));
    uint64_t now_us = mount_now_us(v->m);
    if (!view || v->in_flight || now_us < v->next_us)
        return;
    v->next_us = now_us + POLL_US;
    v->in_flight = true;
    net_client_submit(v->m->client, &(struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_STATE}, POLL_US,
                      replied, v);
}

bool verdict_in_flight(const struct verdict *v) { return v->in_flight; }

const json_t *verdict_get(const struct verdict *v, uint64_t *ret_age_us)
{
    *ret_age_us = mount_now_us(v->m) - v->received_us;
    return *ret_age_us <= FRESH_US ? v->state : NULL;
}

struct verdict *verdict_new(struct mount *m)
{
    struct verdict *v = mem_zalloc(sizeof *v);
    v->m = m;
    return v;
}

void verdict_close(struct verdict *v)
{
    v->closing = true;
    if (v->in_flight)
        return;
    json_decref(v->state);
    mem_free(v);
}
