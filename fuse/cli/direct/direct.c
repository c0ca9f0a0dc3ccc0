#include "fuse/cli/direct/direct.h"

#include <unistd.h>

#include "ctrl/status/status_json.h"
#include "ctrl/text/overview.h"
#include "fuse/host/cluster.h"
#include "loop/clock.h"
#include "net/roll_caller.h"

#define PATIENCE_US 4000000u /* It is longer than an election, and shorter than the deadline of `check`. */
#define REQUEST_US_MIN 1000000u

struct direct {
    struct cluster cluster;
    struct roll_caller *roll_caller;
    uint64_t until_us;
    bool replied;
    enum rgkv_err err;
    struct buf text; /* The last reply, or the sentence of its error. */
};

static void on_reply(void *arg, const struct client_effect *e)
{
    struct direct *d = arg;
    d->replied = true;
    d->err = e->err;
    buf_set(&d->text, e->err ? bytes_str(e->why) : e->text);
    uv_stop(&d->cluster.loop);
}

static enum rgkv_err ask(struct direct *d, enum client_kind kind, enum ctrl_read what, uint64_t number)
{
    const struct client_request q = {.kind = kind, .read = what, .number = number};
    uint64_t now_us = clock_now_us();
    d->replied = false;
    net_client_submit(d->cluster.client, &q, MAX(d->until_us, now_us + REQUEST_US_MIN) - now_us, on_reply, d);
    while (!d->replied)
        uv_run(&d->cluster.loop, UV_RUN_ONCE);
    return d->err;
}

static bool is_page(enum direct_form form) { return form == DIRECT_OVERVIEW || form == DIRECT_DETAILS; }

static void turn_state_into_page(enum direct_form form, struct buf *text)
{
    struct problems list = {0};
    json_t *state = json_parse(buf_bytes(text));
    problems_from_json(state, &list);
    buf_clear(text);
    status_print_head(&(struct status){.problems = list}, form == DIRECT_DETAILS, text);
    problems_release(&list);
    json_decref(state);
}

static enum rgkv_err ask_leader(struct direct *d, enum direct_form form)
{
    enum rgkv_err err = ask(d, CLIENT_VIEW, 0, 0);
    if (err)
        return err;
    if (form != DIRECT_STATE) {
        uint64_t page = form == DIRECT_OVERVIEW ? CTRL_READ_OVERVIEW : 0;
        err = is_page(form) ? ask(d, CLIENT_READ, CTRL_READ_STATUS, page | CTRL_READ_DIRECTORIES)
                            : ask(d, CLIENT_READ, CTRL_READ_JSON, STATUS_JSON_ALL_MOVES | CTRL_READ_DIRECTORIES);
        if (err != RGKV_NOT_PERMITTED && err != RGKV_TOO_LARGE)
            return err;
    }
    err = ask(d, CLIENT_READ, CTRL_READ_JSON, STATUS_JSON_STATE | CTRL_READ_DIRECTORIES);
    if (err == RGKV_NOT_PERMITTED)
        err = ask(d, CLIENT_READ, CTRL_READ_STATE, 0);
    if (!err && is_page(form))
        turn_state_into_page(form, &d->text);
    return err;
}

static void print_roll_call(const struct unreached *u, enum direct_form form, struct buf *out)
{
    struct status s;
    status_init_roll_call(&s, u);
    if (is_page(form))
        status_print_head(&s, form == DIRECT_DETAILS, out);
    else
        json_print(status_json(&s, form == DIRECT_ALL ? STATUS_JSON_ALL_MOVES : STATUS_JSON_STATE), out);
    status_release(&s);
}

static enum direct_outcome read_state(struct direct *d, enum direct_form form, struct buf *out)
{
    enum rgkv_err err = ask_leader(d, form);
    struct unreached u = roll_caller_findings(d->roll_caller);
    bool locked_out = err && net_client_trouble(d->cluster.client) && !roll_call_has_replies(u.roll_call);
    if (err == RGKV_UNREACHABLE && !locked_out) {
        print_roll_call(&u, form, out);
        return DIRECT_NO_LEADER;
    }
    buf_put(out, buf_bytes(&d->text));
    if (locked_out)
        buf_printf(out, ". For this command, %sname the file in RGKVFS_KEY", geteuid() ? "use sudo or " : "");
    return err ? DIRECT_FAILED : DIRECT_JUDGED;
}

enum direct_outcome direct_read(const struct target *t, enum direct_form form, struct buf *out)
{
    struct direct d = {.until_us = clock_now_us() + PATIENCE_US};
    if (!cluster_start(&d.cluster, t)) {
        buf_printf(out, "no client can be started");
        return DIRECT_FAILED;
    }
    d.roll_caller = roll_caller_new(&d.cluster.loop, d.cluster.client, t->addrs, t->n);
    enum direct_outcome outcome = read_state(&d, form, out);
    roll_caller_close(d.roll_caller);
    cluster_close(&d.cluster);
    buf_release(&d.text);
    return outcome;
}
