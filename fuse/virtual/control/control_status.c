/* /.ctrl/status, /.ctrl/details and the files in /.ctrl/json, except locks and volumes. The controller's leader judges
 * the cluster. The mount adds what only it can know: that no controller answers, that it cannot reach a group, or that
 * its prefix is gone. */
#include "ctrl/snapshot/list_json.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/overview.h"
#include "fuse/core/call/root.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/health.h"
#include "fuse/virtual/control/health_report.h"

#define DOWN_AFTER_US 3500000u /* It is longer than an election, and than `health` needs to say "down". */

struct status_call {
    struct call call;
    enum control_kind kind;
    uint64_t id;
    uint32_t opener_uid;
    struct buf *text; /* The open file's. */
    size_t size;
    uint64_t offset;
};

static struct status_call *status_call_of(struct call *call) { return CONTAINER_OF(call, status_call, call); }

static void serve(struct status_call *c)
{
    struct bytes text = buf_bytes(c->text), rest = bytes_from(text, MIN(c->offset, text.len));
    call_reply_data(&c->call, bytes_first(rest, MIN(c->size, rest.len)));
}

/* A refused credential and an aborted call are errors, and say nothing about the cluster. */
static bool is_unanswered(const struct call *call, enum rgkv_err err)
{
    int number = call_errno(call->m, rgkv_err_errno(err));
    return (number == EHOSTDOWN || number == ETIMEDOUT) && !call->aborted && !call->interrupted;
}

/* ---- text ---- */

static void print_unreached(const struct mount *m, bool verbose, struct buf *out)
{
    struct status s;
    health_judge_unreached(m->health, &s);
    if (problems_state(&s.problems) != CLUSTER_DOWN)
        health_report_add_own(m, &s.problems);
    status_print_head(&s, verbose, out);
    status_release(&s);
}

static void print_page(const struct mount *m, bool verbose, struct bytes page, struct buf *out)
{
    struct problems own = {0};
    if (!bytes_starts(page, bytes_str(cluster_state_word(CLUSTER_DOWN))))
        health_report_add_own(m, &own);
    if (own.n) {
        status_print_head(&(struct status){.problems = own}, verbose, out);
        buf_printf(out, "\nthe controller says\n");
    }
    buf_put(out, page);
    problems_release(&own);
}

static void page_replied(struct call *call, const struct client_effect *e)
{
    struct status_call *c = status_call_of(call);
    struct buf page = {0};
    if (e->err && !is_unanswered(call, e->err)) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    if (e->err)
        print_unreached(call->m, c->kind == CONTROL_DETAILS, &page);
    else
        print_page(call->m, c->kind == CONTROL_DETAILS, e->text, &page);
    buf_clear(c->text);
    control_put_paths(call->m, buf_bytes(&page), c->text);
    buf_release(&page);
    serve(c);
}

/* ---- JSON ---- */

/* Completes the paths of control files in all strings. */
static void put_paths(const struct mount *m, json_t *value) /* NOLINT(misc-no-recursion): Jansson limits the depth. */
{
    for (size_t i = 0; i < json_array_size(value); i++)
        put_paths(m, json_array_get(value, i));
    for (void *at = json_object_iter(value); at; at = json_object_iter_next(value, at))
        put_paths(m, json_object_iter_value(at));
    if (!json_is_string(value) || !strstr(json_string_value(value), CONTROL_DIR))
        return;
    struct buf whole = {0};
    control_put_paths(m, bytes_str(json_string_value(value)), &whole);
    json_t *valid = json_text(buf_bytes(&whole));
    json_string_set(value, json_string_value(valid));
    json_decref(valid);
    buf_release(&whole);
}

/* Takes the value. */
static void serve_json(struct status_call *c, json_t *value)
{
    put_paths(c->call.m, value);
    buf_clear(c->text);
    json_print(value, c->text);
    serve(c);
}

static void add_own_problems(const struct mount *m, json_t *state)
{
    struct problems list = {0};
    problems_from_json(state, &list);
    unsigned before = list.n;
    if (problems_state(&list) != CLUSTER_DOWN)
        health_report_add_own(m, &list);
    if (list.n > before)
        problems_to_json(&list, state);
    problems_release(&list);
}

static json_t *unreached_json(const struct mount *m, enum status_json_part part)
{
    struct status s;
    health_judge_unreached(m->health, &s);
    json_t *state = status_json(&s, part);
    status_release(&s);
    return state;
}

static void state_replied(struct call *call, const struct client_effect *e)
{
    struct status_call *c = status_call_of(call);
    bool whole = c->kind == CONTROL_JSON_STATUS;
    json_t *state = NULL;
    if (!e->err)
        state = json_parse(e->text);
    else if (is_unanswered(call, e->err))
        state = unreached_json(call->m, whole ? STATUS_JSON_ALL_MOVES : STATUS_JSON_STATE);
    if (!json_is_object(state)) {
        json_decref(state);
        call_reply_err(call, e->err ? e->err : RGKV_PROTOCOL, e->why);
        return;
    }
    if (whole)
        json_object_update_new(state, health_report_json(call->m, state, 0));
    add_own_problems(call->m, state);
    serve_json(c, state);
}

static void rows_replied(struct call *call, const struct client_effect *e)
{
    struct status_call *c = status_call_of(call);
    if (e->err) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    buf_set(c->text, e->text);
    serve(c);
}

static void snapshots_replied(struct call *call, const struct client_effect *e)
{
    struct status_call *c = status_call_of(call);
    json_t *list = e->err ? NULL : fs_snapshot_list_json(e->text);
    if (!list) {
        call_reply_err(call, e->err ? e->err : RGKV_PROTOCOL, e->err ? e->why : NULL);
        return;
    }
    buf_clear(c->text);
    json_print(list, c->text);
    serve(c);
}

/* A credential for one directory may read the state only without the names of directories. */
static void named_state_replied(struct call *call, const struct client_effect *e)
{
    const struct client_request q = {.kind = CLIENT_READ, .read = CTRL_READ_STATE};
    if (e->err == RGKV_NOT_PERMITTED)
        call_ask_within(call, &q, DOWN_AFTER_US, state_replied);
    else
        state_replied(call, e);
}

static void ask_state(struct call *call)
{
    struct status_call *c = status_call_of(call);
    struct client_request q = {.kind = CLIENT_READ, .read = CTRL_READ_JSON, .number = STATUS_JSON_STATE};
    call_done *replied = c->kind == CONTROL_JSON_STATE ? named_state_replied : state_replied;
    if (control_is_status_text(c->kind))
        q = control_question(c->id);
    else if (c->kind == CONTROL_JSON_STATUS)
        q.number = STATUS_JSON_ALL_MOVES;
    control_allow_directories(call->m, c->opener_uid, &q);
    call_ask_within(call, &q, DOWN_AFTER_US, control_is_status_text(c->kind) ? page_replied : replied);
}

/* An idle mount would not notice that the directory of its prefix is gone. */
static void read_state(struct status_call *c)
{
    if (c->call.m->options->prefix[0])
        root_refresh(&c->call, ask_state);
    else
        ask_state(&c->call);
}

static void read_json(struct status_call *c)
{
    struct client_request q = {.kind = CLIENT_READ, .read = CTRL_READ_JSON};
    uint64_t age_us;
    if (c->kind == CONTROL_JSON_HEALTH) {
        const json_t *state = health_verdict(c->call.m->health, &age_us);
        serve_json(c, health_report_json(c->call.m, state, age_us));
    } else if (c->kind == CONTROL_JSON_STATE || c->kind == CONTROL_JSON_STATUS) {
        read_state(c);
    } else {
        q.number = c->kind == CONTROL_JSON_NODES    ? STATUS_JSON_NODES
                   : c->kind == CONTROL_JSON_SHARDS ? STATUS_JSON_SHARDS
                                                    : STATUS_JSON_MOVES;
        call_ask_any(&c->call, &q, rows_replied);
    }
}

void control_status_read(struct mount *m, fuse_req_t req, uint64_t id, uint32_t opener_uid, struct buf *text,
                         size_t size, off_t off)
{
    struct status_call *c = call_begin(m, req, "ctrl-read", sizeof *c);
    char path[CONTROL_PATH_BYTES_MAX];
    control_print_path(id, path);
    call_path(&c->call, bytes_str(path));
    c->call.path_kind = PATH_PUBLIC;
    c->kind = control_row(id)->kind;
    c->id = id;
    c->opener_uid = opener_uid;
    c->text = text;
    c->size = size;
    c->offset = (uint64_t)off;
    if (off && text->len)
        serve(c);
    else if (control_is_status_text(c->kind))
        read_state(c);
    else if (c->kind == CONTROL_JSON_SNAPSHOTS)
        call_ask_any(&c->call, &(struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_SNAPSHOTS},
                     snapshots_replied);
    else
        read_json(c);
}
