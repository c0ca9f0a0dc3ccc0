/* A check that finds an unfinished value fails the run, unless that value has an *excuse*. There are three:
 *
 *   late     The last part was not applied within the lapse time after the first, by the fastest clock. Or the log's
 *            time has advanced so far before the last part, which can also happen while the first one lacks a quorum.
 *   refused  The store has refused a part, so the writer has given up.
 *   unaware  During the value the group elected a member that has not applied the hold's entry since it started. Such a
 *            member has the entry's rows from its disk or from a raft snapshot, but holds exist only in memory. */
#include "kv/hold.h"
#include "kv/machine.h"
#include "tests/sim/holds/model.h"
#include "tests/sim/snapshots/model.h"

#define EARLIEST_LAPSE_US (HOLD_LAPSE_US * 100ull / 105) /* machine.c lets a clock run 5 % fast. */

static uint64_t jumping_now_us(const struct sim *s) { return s->now_us + s->jumped_us; }

/* ---- values ---- */

unsigned value_new(struct sim_holds *z, unsigned count)
{
    ASSERT(count <= PARTS_MAX && z->n_values <= UINT16_MAX);
    ARRAY_RESERVE_ONE(z->values, z->n_values, z->values_cap);
    z->values[z->n_values] = (struct value){.count = count};
    return z->n_values++;
}

struct bytes value_parts(const struct sim_holds *z, unsigned value, unsigned from, unsigned to,
                         struct part room[static PARTS_MAX])
{
    for (unsigned i = from; i < to; i++)
        room[i - from] = (struct part){(uint16_t)value, (uint8_t)i, (uint8_t)z->values[value].count};
    return bytes_of(room, (to - from) * sizeof(*room));
}

/* ---- excuses ---- */

static struct value *value_of_hold(struct sim_holds *z, uint64_t client, uint64_t hold)
{
    for (unsigned i = z->n_values; hold && i-- > 0;)
        if (z->values[i].client == client && z->values[i].hold == hold)
            return &z->values[i];
    return NULL;
}

static void note_logged_time(struct value *v, const struct kv *k)
{
    ARRAY_FOR_EACH(const struct hold_site, site, v->sites, ARRAY_LEN(v->sites))
        v->is_late_in_log |= site->gid == k->gid && !v->last_us && kv_time_us(k) >= site->logged_us + HOLD_LAPSE_US;
}

void holders_applied(struct sim *s, unsigned machine, const struct kv *k, const struct kv_command *c,
                     const struct kv_result *r)
{
    const struct kv_request *q = &c->request;
    for (unsigned i = 0; i < WRITERS; i++)
        note_logged_time(&s->holds->values[s->holds->workers[i].value], k);
    if (c->kind != KV_REQUEST)
        return;
    const bool arrives = q->op == KV_RENAME_TARGET;
    struct value *v = value_of_hold(s->holds, arrives ? q->target.client : q->client, q->hold);
    if (!v || r->err || r->reply.err || r->duplicate || q->op == KV_RENAME)
        return;
    if (q->op != KV_PATCH) {
        struct hold_site *site = &v->sites[arrives];
        site->gid = k->gid;
        site->logged_us = kv_time_us(k);
        site->noted[machine] = s->machines[machine].boot + 1;
        if (site->unaware[machine] == site->noted[machine])
            site->unaware[machine] = 0;
    }
    if (arrives)
        return;
    const unsigned index = q->op == KV_PUT ? 0 : (unsigned)(q->ranges[0].offset / sizeof(struct part));
    v->ino = r->reply.attr.ino;
    if (index + 1 < v->count)
        v->versions[index] = r->reply.attr.version;
    else if (!v->last_us)
        v->last_us = jumping_now_us(s);
    if (!v->first_us)
        v->first_us = jumping_now_us(s);
}

void holders_elected(struct sim *s, unsigned machine, uint64_t gid)
{
    const unsigned boot = s->machines[machine].boot + 1;
    ARRAY_FOR_EACH(struct value, v, s->holds->values, s->holds->n_values)
        ARRAY_FOR_EACH(struct hold_site, site, v->sites, ARRAY_LEN(v->sites))
            if (gid && site->gid == gid && !v->last_us && site->noted[machine] != boot && !site->unaware[machine])
                site->unaware[machine] = boot;
}

static bool has_excuse(const struct sim *s, const struct value *v)
{
    if (!v->first_us)
        return false;
    if (v->has_failed || v->is_late_in_log ||
        (v->last_us ? v->last_us : jumping_now_us(s)) - v->first_us >= EARLIEST_LAPSE_US)
        return true;
    for (unsigned m = 0; m < s->n_machines; m++)
        if (v->sites[0].unaware[m] || v->sites[1].unaware[m])
            return true;
    return false;
}

/* ---- checks ---- */

void value_check_contents(struct sim *s, struct bytes contents, const char *witness)
{
    const struct sim_holds *z = s->holds;
    struct buf text = {0};
    struct part part, expected = {0}; /* With index 0 any value may begin. */
    bool is_whole = contents.len && contents.len % sizeof(part) == 0, is_excused = false;
    for (; contents.len >= sizeof(part); contents = bytes_from(contents, sizeof(part))) {
        memcpy(&part, contents.data, sizeof(part));
        const bool is_known = part.value && part.value < z->n_values;
        is_whole &= is_known && part.index == expected.index && (!part.index || part.value == expected.value);
        is_excused |= is_known && has_excuse(s, &z->values[part.value]);
        expected = (struct part){part.value, part.index + 1 == part.count ? 0 : (uint8_t)(part.index + 1)};
        buf_printf(&text, " %u:%u/%u", part.value, part.index + 1, part.count);
    }
    if ((!is_whole || expected.index) && !is_excused)
        sim_fail(s, "%s has seen an unfinished value. Its parts are:%.*s", witness, (int)text.len,
                 text.len ? (const char *)text.data : "");
    s->counts.values_excused += is_excused;
    s->counts.values_judged += !is_excused;
    buf_release(&text);
}

void value_check_attr(struct sim *s, const struct kv_attr *a, uint64_t client)
{
    ARRAY_FOR_EACH(const struct value, v, s->holds->values, s->holds->n_values)
        for (unsigned i = 0; v->ino == a->ino && v->client != client && i < PARTS_MAX; i++)
            if (v->versions[i] == a->version && a->size == (i + 1) * sizeof(struct part) && !has_excuse(s, v))
                sim_fail(s, "a STAT by number has seen %u parts of value %td", i + 1, v - s->holds->values);
}

/* A PATCH overwrites what somebody has appended meanwhile, so no reader may notice. All other writers add PARTS_MAX
 * parts, so the size shows it. */
void value_check_size(struct sim *s, unsigned value, unsigned parts, uint64_t size)
{
    if (size != parts * sizeof(struct part) && !has_excuse(s, &s->holds->values[value]))
        sim_fail(s, "somebody has changed the file before part %u of value %u", parts, value);
}

void holders_check_snapshot(struct sim *s, uint64_t id)
{
    struct buf room = {0};
    for (unsigned i = 0; i < PATHS; i++) {
        buf_clear(&room);
        const struct kv_reply reply = copies_read(s, id, s->holds->paths[i], &room);
        if (!reply.err)
            value_check_contents(s, reply.data, "a snapshot");
        s->counts.values_in_snapshots += !reply.err;
    }
    buf_release(&room);
}

bool holders_check_export(struct sim *s, struct bytes path, struct bytes contents)
{
    for (unsigned i = 0; i < PATHS; i++) {
        if (bytes_eq(path, bytes_str(s->holds->paths[i]))) {
            value_check_contents(s, contents, "an export");
            return true;
        }
    }
    return false;
}
