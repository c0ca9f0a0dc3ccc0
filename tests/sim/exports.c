#include "tests/sim/exports.h"

#include "kv/root.h"
#include "kv/scan/protocol.h"
#include "kv/snapshot/keep.h"
#include "tests/sim/calls.h"
#include "tests/sim/holds/holds.h"
#include "tests/sim/tree.h"
#include "tests/sim/txns/bank.h"

#define EXPORTERS 2u
#define EXPORTS_IN_FAULTS 30u
#define EXPORTS_AFTER_FAULTS 6u
#define PAGES_PER_EXPORT 12u
#define GAP_US 300000u
#define POLL_US 100000u
#define END_US 60000000u

enum export_step { STEP_TAKE, STEP_SCAN, STEP_RENEW, STEP_DROP, STEP_IDLE };

struct exporter {
    struct call call;      /* First. */
    enum export_step step; /* That is in flight, or comes next. */
    uint32_t shard;
    uint64_t id;
    uint64_t began_us;    /* By the clock that jumps. */
    uint64_t bank_moment; /* When the take began. */
    uint64_t pause_us;    /* The longest one between two steps. */
    struct tree copy;     /* Of the shard, at `revision`. */
    uint64_t revision;
    unsigned n_matched; /* Names of the copy that the pages have had. */
    struct scan_request request;
    struct buf after;
};

struct sim_exports {
    struct prng prng;
    struct sim_caller *caller;
    struct exporter exporters[EXPORTERS];
    unsigned exports_left;
    bool is_calm; /* Exports begin although the caller is idle. */
};

static uint64_t draw(struct sim *s, uint64_t below) { return prng_below(&s->exports->prng, below); }

static void step_later(struct sim *s, struct exporter *x, enum export_step step)
{
    x->step = step;
    sim_at(s, 1 + draw(s, step == STEP_IDLE ? GAP_US : x->pause_us),
           (struct sim_event){.kind = SIM_EXPORTS,
                              .who = SIM_MACHINES_MAX + s->exports->caller->index,
                              .from = (unsigned)(x - s->exports->exporters)});
}

/* ---- the copy ---- */

void exports_applied(struct sim *s, struct kv *k, const struct kv_request *q, const struct kv_result *r)
{
    struct snapshot_lease l;
    if (q->op != KV_SNAPSHOT_LEASE || r->err || r->duplicate || !snapshot_lease_parse(q->data, &l))
        return;
    ARRAY_FOR_EACH(struct exporter, x, s->exports->exporters, EXPORTERS) {
        if (l.action != SNAPSHOT_LEASE_TAKE || l.id != x->id || x->step != STEP_TAKE)
            continue;
        mem_free(x->copy.entries);
        x->copy = tree_read(k, q->shard);
        x->revision = catalog_find(k, q->shard, l.id)->revision;
    }
}

/* Returns the next name of the copy that the pages must have, or NULL. */
static const struct name_entry *next_name(struct exporter *x)
{
    if (x->n_matched < x->copy.n && !strcmp(x->copy.entries[x->n_matched].path, KEY_LIST_FILE))
        x->n_matched++;
    return x->n_matched < x->copy.n ? &x->copy.entries[x->n_matched++] : NULL;
}

static void check_entry(struct sim *s, struct exporter *x, const struct scan_entry *e)
{
    const struct name_entry *n = next_name(x);
    if (!n || !bytes_eq(e->path, bytes_str(n->path)) || e->attr.ino != n->attr.ino || e->attr.size != n->attr.size ||
        e->attr.version != n->attr.version || e->attr.mode != n->attr.mode) {
        sim_fail(s, "an export of shard %u has version %lu of %.*s (%s), but its copy has version %lu of %s", x->shard,
                 e->attr.version, (int)e->path.len, (const char *)e->path.data, rgkv_err_name(e->err),
                 n ? n->attr.version : 0, n ? n->path : "no file");
        return;
    }
    s->counts.exported_files++;
    if (e->err || e->attr.type != KV_FILE || e->data.len != e->attr.size)
        return;
    if (s->holds)
        s->counts.exported_values += holders_check_export(s, e->path, e->data);
    if (s->bank)
        s->counts.exported_accounts += bank_check_export(s, x->bank_moment, e);
}

/* Returns true if more pages follow. The rest of a long value is skipped, because a sparse one has too many pages. */
static bool check_page(struct sim *s, struct exporter *x)
{
    struct reader in = reader_of(buf_bytes(&x->call.data));
    const struct scan_page page = scan_page_read(&in);
    if (page.revision != x->revision || page.shard != x->shard)
        sim_fail(s, "a page of an export has revision %lu, but its take had %lu", page.revision, x->revision);
    for (struct scan_entry e; !s->failed && scan_entry_next(&in, &e);) {
        if (e.err != RGKV_NOT_FOUND)
            check_entry(s, x, &e);
        buf_set(&x->after, e.path);
        x->request.continues = true;
    }
    const struct name_entry *missing = page.has_more ? NULL : next_name(x);
    if (!in.ok || missing)
        sim_fail(s, "an export of shard %u lacks %s", x->shard, missing ? missing->path : "a whole page");
    s->counts.exports += !page.has_more;
    return page.has_more;
}

/* ---- requests ---- */

static bool may_have_run_out(const struct sim *s, const struct exporter *x)
{
    return s->now_us + s->jumped_us - x->began_us >= SNAPSHOT_LEASE_US / 2;
}

static enum export_step step_after(struct sim *s, struct exporter *x)
{
    if (x->step == STEP_DROP)
        return STEP_IDLE;
    if (x->call.err || (x->step == STEP_SCAN && !check_page(s, x)))
        return STEP_DROP;
    if (!s->exports->is_calm && !draw(s, 8 * PAGES_PER_EXPORT)) {
        s->counts.exports_abandoned++;
        return STEP_IDLE;
    }
    return draw(s, 8) ? STEP_SCAN : STEP_RENEW;
}

static void call_ended(struct sim *s, struct call *call, const struct client_effect *e)
{
    struct exporter *x = CONTAINER_OF(call, exporter, call);
    sim_trace(s, "export %lx of shard %u: step %u: %s", x->id, x->shard, x->step, rgkv_err_name(e->err));
    if (e->err && !call_is_outage(e->err) && !call_is_unknown(e->err) &&
        !(e->err == RGKV_STALE && may_have_run_out(s, x)))
        sim_fail(s, "step %u of an export of shard %u ends with %s", x->step, x->shard, rgkv_err_name(e->err));
    step_later(s, x, step_after(s, x));
}

static void send_step(struct sim *s, struct exporter *x)
{
    static const enum snapshot_lease_action actions[] = {
        [STEP_TAKE] = SNAPSHOT_LEASE_TAKE, [STEP_RENEW] = SNAPSHOT_LEASE_RENEW, [STEP_DROP] = SNAPSHOT_LEASE_DROP};
    struct kv_request q = {.op = x->step == STEP_SCAN ? KV_SCAN : KV_SNAPSHOT_LEASE, .shard = x->shard};
    struct buf data = {0};
    x->request.after = buf_bytes(&x->after);
    x->request.names_max = 1 + (uint32_t)draw(s, 2 + 2 * x->copy.n / PAGES_PER_EXPORT);
    if (x->step == STEP_SCAN)
        scan_request_put(&data, &x->request);
    else
        snapshot_lease_put(&data, &(struct snapshot_lease){actions[x->step], x->id});
    q.data = buf_bytes(&data);
    call_begin(s, s->exports->caller, &x->call, &q, 0);
    buf_release(&data);
}

static void export_begin(struct sim *s, struct exporter *x)
{
    s->exports->exports_left--;
    x->step = STEP_TAKE;
    x->shard = (uint32_t)draw(s, s->nshards);
    x->id = prng_next(&s->exports->prng) | LEASED_SNAPSHOT_BIT;
    x->began_us = s->now_us + s->jumped_us;
    x->bank_moment = s->bank ? bank_moment(s) : 0;
    x->pause_us = UINT64_C(1000) << draw(s, 8);
    x->n_matched = 0;
    x->request = (struct scan_request){.has_values = true, .snapshot = x->id, .bytes_max = 2 * SCAN_PAGE_BYTES_MIN};
    buf_clear(&x->after);
}

/* An engine gets its first view with its first request. */
static bool has_format(struct sim *s, struct exporter *x)
{
    const struct ctrl_view *view = client_view(s->exports->caller->client);
    if (view && view->format >= FORMAT_KEYS)
        return true;
    x->step = STEP_DROP;
    x->pause_us = GAP_US;
    call_begin(s, s->exports->caller, &x->call, &(struct kv_request){.op = KV_LIST, .list.names_max = 1}, 0);
    return false;
}

void exports_event(struct sim *s, const struct sim_event *e)
{
    struct sim_exports *z = s->exports;
    struct exporter *x = &z->exporters[e->from];
    if (x->step != STEP_IDLE) {
        send_step(s, x);
    } else if (!z->exports_left || (z->caller->idle && !z->is_calm)) {
        step_later(s, x, STEP_IDLE);
    } else if (has_format(s, x)) {
        export_begin(s, x);
        send_step(s, x);
    }
}

/* ---- the phases ---- */

void exports_begin(struct sim *s)
{
    struct sim_exports *z = s->exports = mem_zalloc(sizeof(*z));
    z->prng = sim_stream(s, "exports", 0);
    z->caller = call_caller_new(s, NULL);
    z->exports_left = EXPORTS_IN_FAULTS;
    ARRAY_FOR_EACH(struct exporter, x, z->exporters, EXPORTERS) {
        x->call.ended = call_ended;
        step_later(s, x, STEP_IDLE);
    }
}

static bool all_are_idle(struct sim *s)
{
    ARRAY_FOR_EACH(const struct exporter, x, s->exports->exporters, EXPORTERS)
        if (x->step != STEP_IDLE)
            return false;
    return true;
}

void exports_run_calm(struct sim *s)
{
    s->exports->is_calm = true;
    s->exports->exports_left = EXPORTS_AFTER_FAULTS;
}

void exports_end(struct sim *s)
{
    s->exports->exports_left = 0;
    if (!all_are_idle(s) && !sim_until(s, s->now_us + END_US, all_are_idle) && !all_are_idle(s))
        sim_fail(s, "an export does not end, without any fault");
}

static bool has_leased_rows(struct kv *k, uint32_t shard, uint8_t kind)
{
    const struct rowkey to = rowkey_end(row_kind(shard, kind));
    struct rowkey from = row_kind(shard, kind);
    struct scan scan;
    from.data[from.len++] = LEASED_SNAPSHOT_BIT >> 56; /* The id follows the kind. */
    scan_open(&scan, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    const bool has_rows = scan_next(&scan);
    scan_close(&scan);
    return has_rows;
}

static bool leases_have_ended(struct sim *s)
{
    struct node_replica_info r;
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &r); k++)
            for (uint32_t shard = 0; r.kv && machine_leads(&s->machines[i], r.gid) && shard < s->nshards; shard++)
                if (r.kv->shards[shard].state == KV_SERVING &&
                    (has_leased_rows(r.kv, shard, ROW_FS_SNAPSHOT) || has_leased_rows(r.kv, shard, ROW_HOLD)))
                    return false;
    return true;
}

void exports_check_leases_end(struct sim *s)
{
    for (const uint64_t end_us = s->now_us + END_US; !s->failed && !leases_have_ended(s);) {
        if (s->now_us > end_us)
            sim_fail(s, "long after its last renewal, a leased snapshot has rows");
        sim_until(s, s->now_us + POLL_US, NULL);
    }
}

void exports_free(struct sim_exports *z)
{
    if (!z)
        return;
    ARRAY_FOR_EACH(struct exporter, x, z->exporters, EXPORTERS) {
        call_release(&x->call);
        mem_free(x->copy.entries);
        buf_release(&x->after);
    }
    mem_free(z);
}
