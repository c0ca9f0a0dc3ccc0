/* A transaction cannot remove a directory, and an unknown outcome ends the model. So the names change now and then.
 *
 *     new names ──▶ transaction ──▶ read all names, and their attributes
 *         ▲           │  ▲            │
 *         └───────────┘  └────────────┘ */
#include "tests/sim/txns/verbs.h"

#include <stdio.h>

#include "tests/sim/calls.h"
#include "tests/sim/txns/verbs_model.h"

#define XATTR_NAME "user.verb"
#define TXNS_IN_FAULTS 30u
#define TXNS_AFTER_FAULTS 30u
#define TXNS_PER_NAMES 15u
#define GAP_US 40000u
#define IDLE_US 300000u
#define END_US 60000000u

struct sim_verbs {
    struct prng prng;
    struct sim_caller *caller;
    unsigned txns_left, n_txns, generation, serial;
    bool finishing;

    struct model model, after; /* `after`: if the transaction in flight succeeds. */
    struct model_result expected;
    struct call txn;
    bool must_read;
    unsigned n_reading;
    struct call reads[MODEL_NAMES], xattr_reads[MODEL_NAMES];
};

static unsigned draw(struct sim_verbs *v, unsigned below) { return (unsigned)prng_below(&v->prng, below); }

static void step_later(struct sim *s, unsigned below_us)
{
    unsigned who = SIM_MACHINES_MAX + s->verbs->caller->index;
    sim_at(s, 1 + draw(s->verbs, below_us), (struct sim_event){.kind = SIM_VERBS, .who = who});
}

static void names_renew(struct sim *s)
{
    static const struct {
        const char *path;
        unsigned parent;
    } names[MODEL_NAMES] = {{"a", MODEL_ROOT}, {"a/x", 0}, {"a/y", 0}, {"a/y/z", 2},
                            {"b", MODEL_ROOT}, {"b/x", 4}, {"b/y", 4}, {"c", MODEL_ROOT}};
    struct sim_verbs *v = s->verbs;
    v->model = (struct model){0};
    v->generation++;
    v->n_txns = 0;
    for (unsigned i = 0; i < MODEL_NAMES; i++) {
        struct model_name *n = &v->model.names[i];
        snprintf(n->path, sizeof(n->path), "verbs%u%s", v->generation, names[i].path);
        n->parent = names[i].parent;
        n->shard = kv_key_shard(bytes_str(n->path), s->nshards);
    }
}

/* ---- drawing a transaction ---- */

static bool has_children(const struct model *m, unsigned name)
{
    return name + 1 < MODEL_NAMES && m->names[name + 1].parent == name;
}

/* A false condition is nearly true: it has another file's number, an older version, or almost the value. */
static void condition_draw(struct sim_verbs *v, struct model_line *l)
{
    const struct model_file *f = &v->model.files[l->name];
    size_t len = (size_t)snprintf(l->text, sizeof(l->text), "%s", f->value);
    l->ino = f->ino;
    l->version = f->version;
    if (draw(v, 2))
        return;
    if (draw(v, 2)) {
        l->ino = v->model.files[draw(v, MODEL_NAMES)].ino;
        l->text[len ? len - 1 : 0] = '?';
    } else {
        l->version = draw(v, 2) && f->version ? f->version - 1 : 0;
        l->text[len / 2] = 0;
    }
}

static void line_draw(struct sim_verbs *v, struct model_line *l)
{
    static const enum txn_verb verbs[] = {TXN_IF_VERSION, TXN_IF_ABSENT, TXN_IF_EXISTS, TXN_IF_VALUE, TXN_IF_VALUE,
                                          TXN_IF_ETAG,    TXN_IF_ETAG,   TXN_PUT,       TXN_APPEND,   TXN_REMOVE,
                                          TXN_MKDIR,      TXN_RENAME,    TXN_RENAME,    TXN_SET_XATTR};
    *l = (struct model_line){.verb = verbs[draw(v, ARRAY_LEN(verbs))], .name = draw(v, MODEL_NAMES)};
    l->target = (l->name + 1 + draw(v, MODEL_NAMES - 1)) % MODEL_NAMES;
    bool is_free = !v->model.files[l->name].type;
    if (is_free && txn_verb_changes(l->verb) && draw(v, 4)) /* Most names become what their children need. */
        l->verb = has_children(&v->model, l->name) ? TXN_MKDIR : l->verb == TXN_MKDIR ? TXN_PUT : l->verb;
    if (txn_verb_changes(l->verb))
        snprintf(l->text, sizeof(l->text), "%u,", ++v->serial);
    else
        condition_draw(v, l);
}

static bool succeeds(const struct sim_verbs *v, const struct model_line *lines, unsigned n)
{
    struct model trial = v->model;
    return !model_run(&trial, lines, n).fails;
}

/* Few random lines succeed. So each line is drawn until it does, except for one line in half of the transactions. */
static unsigned lines_draw(struct sim_verbs *v, struct model_line lines[static MODEL_LINES_MAX])
{
    unsigned n = 1 + draw(v, MODEL_LINES_MAX), unchecked = draw(v, 2 * n);
    for (unsigned i = 0; i < n; i++) {
        do
            line_draw(v, &lines[i]);
        while (!succeeds(v, lines, i + 1) && i != unchecked && succeeds(v, lines, i));
    }
    return n;
}

static void line_encode(const struct model *m, const struct model_line *l, unsigned number, struct buf *out)
{
    char etag[TXN_ETAG_BYTES_MAX];
    struct txn_line line = {.verb = l->verb, .number = number, .key = bytes_str(m->names[l->name].path)};
    if (l->verb == TXN_PUT || l->verb == TXN_APPEND || l->verb == TXN_IF_VALUE || l->verb == TXN_SET_XATTR)
        line.data = bytes_str(l->text);
    if (l->verb == TXN_IF_ETAG)
        line.data = txn_etag(&(struct kv_attr){.ino = l->ino, .version = l->version}, etag);
    if (l->verb == TXN_IF_VERSION)
        line.version = l->version;
    if (l->verb == TXN_SET_XATTR)
        line.xattr_name = bytes_str(XATTR_NAME);
    if (l->verb == TXN_RENAME)
        line.key2 = bytes_str(m->names[l->target].path);
    txn_line_put(out, &line);
}

static void txn_begin(struct sim *s)
{
    struct sim_verbs *v = s->verbs;
    struct model_line lines[MODEL_LINES_MAX];
    struct buf data = {0};
    if (v->n_txns++ == TXNS_PER_NAMES)
        names_renew(s);
    unsigned n = lines_draw(v, lines);
    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 0; i < n; i++) {
        const struct model_line *l = &lines[i];
        sim_trace(s, "verbs: line %u has verb %u on %s; target %u, \"%s\", version %lu", i + 1, l->verb,
                  v->model.names[l->name].path, l->target, l->text, l->version);
        line_encode(&v->model, l, i + 1, &data);
    }
    v->after = v->model;
    v->expected = model_run(&v->after, lines, n);
    v->txns_left--;
    call_begin(s, v->caller, &v->txn, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)}, 0);
    buf_release(&data);
}

static void txn_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct sim_verbs *v = s->verbs;
    const struct model_result *x = &v->expected;
    uint32_t line = e->reply ? txn_result_of(e->reply).line : 0;
    bool right = e->err ? line && line <= MODEL_LINES_MAX && x->errors[line - 1] >> e->err & 1 : !x->fails;
    sim_trace(s, "verbs: %s at line %u", rgkv_err_name(e->err), line);
    if (call_is_unknown(e->err))
        names_renew(s);
    else if (!right && !call_is_outage(e->err))
        sim_fail(s, "verbs: a transaction gives %s at line %u, and the model %s", rgkv_err_name(e->err), line,
                 x->fails ? "fails otherwise" : "succeeds");
    if (!e->err)
        v->model = v->after;
    s->counts.model_commits += !e->err;
    s->counts.model_failures += e->err && right;
    v->must_read = true;
    step_later(s, GAP_US);
}

/* ---- reading all names ---- */

static void reads_begin(struct sim *s)
{
    struct sim_verbs *v = s->verbs;
    v->n_reading = 2 * MODEL_NAMES;
    for (unsigned i = 0; i < MODEL_NAMES; i++) {
        struct bytes key = bytes_str(v->model.names[i].path);
        struct kv_request read = {.op = KV_GET, .key = key, .length = MODEL_TEXT_BYTES};
        struct kv_request xattr = {.op = KV_XATTR_GET, .key = key, .xattr_name = bytes_str(XATTR_NAME)};
        if (v->model.files[i].type == KV_DIR)
            read = (struct kv_request){.op = KV_STAT, .key = key};
        call_begin(s, v->caller, &v->reads[i], &read, 0);
        call_begin(s, v->caller, &v->xattr_reads[i], &xattr, 0);
    }
}

/* Returns what differs from the model, or NULL. A directory's version also grows with changes in it. */
static const char *difference(const struct model_file *f, const struct call *read, const struct call *xattr)
{
    const struct kv_attr *a = &read->attr;
    if (!f->type)
        return read->err == RGKV_NOT_FOUND || read->err == RGKV_NOT_DIR ? NULL : "existence";
    if (read->err || a->type != f->type)
        return "type";
    if (!bytes_eq(buf_bytes(&read->data), bytes_str(f->value)))
        return "value";
    if (xattr->err != (f->xattr[0] ? RGKV_OK : RGKV_NO_DATA) || !bytes_eq(buf_bytes(&xattr->data), bytes_str(f->xattr)))
        return "extended attribute";
    if (f->ino && a->ino != f->ino)
        return "inode number";
    bool may_grow = !f->ino || f->changed || f->type == KV_DIR;
    return a->version < f->version + f->changed || (!may_grow && a->version != f->version) ? "version" : NULL;
}

static void read_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct sim_verbs *v = s->verbs;
    if (--v->n_reading)
        return;
    step_later(s, GAP_US);
    for (unsigned i = 0; i < MODEL_NAMES; i++)
        if (call_is_outage(v->reads[i].err) || call_is_outage(v->xattr_reads[i].err))
            return;
    v->must_read = false;
    for (unsigned i = 0; i < MODEL_NAMES; i++) {
        struct model_file *f = &v->model.files[i];
        const char *what = difference(f, &v->reads[i], &v->xattr_reads[i]);
        if (what)
            sim_fail(s, "verbs: the %s of %s differs from the model", what, v->model.names[i].path);
        f->ino = f->type ? v->reads[i].attr.ino : 0;
        f->version = f->type ? v->reads[i].attr.version : 0;
        f->changed = false;
    }
}

/* ---- the phases ---- */

void verbs_event(struct sim *s)
{
    struct sim_verbs *v = s->verbs;
    if (v->must_read)
        reads_begin(s);
    else if (v->txns_left)
        txn_begin(s);
    else if (!v->finishing)
        step_later(s, IDLE_US);
}

void verbs_begin(struct sim *s, const uint8_t *key)
{
    struct sim_verbs *v = s->verbs = mem_zalloc(sizeof(*v));
    v->prng = sim_stream(s, "verbs", 0);
    v->caller = call_caller_new(s, key);
    v->txns_left = TXNS_IN_FAULTS;
    v->txn.ended = txn_ended;
    for (unsigned i = 0; i < MODEL_NAMES; i++)
        v->reads[i].ended = v->xattr_reads[i].ended = read_ended;
    names_renew(s);
    step_later(s, IDLE_US);
}

void verbs_run_calm(struct sim *s) { s->verbs->txns_left = TXNS_AFTER_FAULTS; }

static bool is_done(struct sim *s) { return !s->verbs->txns_left && !s->verbs->txn.busy && !s->verbs->must_read; }

void verbs_end(struct sim *s)
{
    s->verbs->finishing = true;
    if (!sim_until(s, s->now_us + END_US, is_done))
        sim_fail(s, "verbs: a transaction or a read does not end");
}

void verbs_free(struct sim_verbs *v)
{
    if (!v)
        return;
    call_release(&v->txn);
    for (unsigned i = 0; i < MODEL_NAMES; i++) {
        call_release(&v->reads[i]);
        call_release(&v->xattr_reads[i]);
    }
    mem_free(v);
}
