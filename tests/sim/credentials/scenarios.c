/* The moments that seeds with credentials rarely meet. The seed decides whether the tenants' directory has a usage
 * counter, or is listed. */
#include "tests/sim/bed.h"
#include "tests/sim/credentials/gates.h"
#include "tests/sim/credentials/model.h"
#include "tests/sim/outages.h"

#define STALL_MS 4000u
#define SLOW_US 30000u               /* Much longer than a write of the administrator takes. */
#define EXCHANGE_TIMEOUT_US 3000000u /* The administrator writes until the guest stops waiting. */

/* Two such files do not fit. */
static void put_half(struct sim *s, const char *name, enum rgkv_err err, const char *what)
{
    struct sim_credentials *z = s->credentials;
    struct buf key = {0}, value = {0};
    size_t len = z->max_bytes / 2 - 1000;
    buf_printf(&key, "%s/%s", z->dir.path, name);
    memset(buf_grow(&value, len), '.', len);
    struct kv_request q = {.op = KV_PUT, .key = buf_bytes(&key), .data = buf_bytes(&value)};
    expect(s, z->tenants[WRITER].caller, &q, err, what);
    buf_release(&key);
    buf_release(&value);
}

/* The estimate includes a put that has failed, so only another count makes room. */
static void stalled_count(struct sim *s)
{
    join(s, GIDS(BED_FIRST_GROUP));
    settled(s);
    pass(s, 2000);
    struct sim_caller *of_nodes = &s->callers[s->n_callers];
    credentials_begin(s);
    struct sim_credentials *z = s->credentials;
    z->requests_left = 0;
    for (unsigned kind = 0; kind < CHORES; kind++)
        z->chores[kind].over = true;
    struct kv_request stat = {.op = KV_STAT, .key = bytes_str(z->dir.path)};
    pass(s, 2000);
    expect(s, z->tenants[WRITER].caller, &stat, RGKV_OK, "the first request");
    for (unsigned i = 0; i < s->n_machines; i++)
        outage_hold_frames(s, &of_nodes[i], ALL_MACHINES, STALL_MS * 1000);
    put_half(s, "missing/a", RGKV_NOT_FOUND, "a file without a directory");
    pass(s, STALL_MS + 1000);
    put_half(s, "a", RGKV_OK, "a file that fits");
    put_half(s, "b", RGKV_QUOTA, "a file too many");
}

static const uint8_t invite_key[ED25519_BYTES] = {1}, successor_key[ED25519_BYTES] = {2};

/* The invite is for all files, so its exchange does not store the number of a directory. */
static void print_list_with_invite(struct buf *text)
{
    struct access_line line = {.name = "guest", .right = ACCESS_WRITE, .once = true, .until_s = UINT32_MAX};
    memcpy(line.key, invite_key, ED25519_BYTES);
    access_print(&(struct access_list){.n = 1, .lines = &line}, text);
}

/* Writes the list as a revocation does: on the condition that the list has the version in `last`. Returns false if
 * somebody else has changed the list. Either way `last` then has the newest version. */
static bool rewrite_list(struct sim *s, struct sim_caller *admin, struct call *last, struct bytes text)
{
    struct kv_request put = access_put(text, last->attr.version), get = access_get();
    enum rgkv_err err = call_and_wait(s, admin, last, &put);
    if (err)
        check(s, err == RGKV_VERSION && !call_and_wait(s, admin, last, &get), "only a conflict fails a write");
    return !err;
}

/* The nodes' requests are slow, so the administrator changes the list during each round of the exchange. */
static void contended_exchange(struct sim *s)
{
    join(s, GIDS(BED_FIRST_GROUP));
    settled(s);
    unsigned of_nodes = SIM_MACHINES_MAX + s->n_callers, conflicts = 0;
    gates_begin(s);
    for (unsigned from = 0; from < s->n_machines; from++)
        for (unsigned to = 0; to < s->n_machines; to++)
            s->network.slow_us[of_nodes + from][to] = SLOW_US;
    struct sim_caller *admin = call_caller_new(s, NULL), *guest = call_caller_new(s, invite_key);
    struct kv_request touch = access_touch(), redeem = access_redeem(successor_key);
    struct call write = {0}, exchange = {0};
    struct buf text = {0};
    print_list_with_invite(&text);
    check(s, !call_and_wait(s, admin, &write, &touch) && rewrite_list(s, admin, &write, buf_bytes(&text)),
          "the invite is stored");

    call_begin(s, guest, &exchange, &redeem, EXCHANGE_TIMEOUT_US);
    while (exchange.busy && !s->failed) {
        conflicts += !rewrite_list(s, admin, &write, buf_bytes(&text));
        if (conflicts) /* The exchange has begun. Each copy of the guest's request would begin another one. */
            outage_cut(s, guest, ALL_MACHINES, 0);
    }
    check(s, conflicts == 1, "only the start of the exchange makes a write of the administrator fail");
    pass(s, 1000);
    check(s, rewrite_list(s, admin, &write, buf_bytes(&text)), "the exchange has given up, and writes no list later");
    call_release(&write);
    call_release(&exchange);
    buf_release(&text);
}

const struct scenario scenarios_credentials[] = {
    {"Q1", "A count that has stalled does not delay the next one", 6, -1, SCRIPT(stalled_count), true},
    {"Q2", "An exchange of an invite yields to other writers of the list of keys", 6, -1, SCRIPT(contended_exchange),
     true},
    {0},
};
