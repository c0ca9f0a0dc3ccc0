#include "node/space/returning.h"

#include "kv/gc_forecast.h"
#include "node/internal.h"

#define NOTICEABLE_BYTES (1u << 20) /* A table does not compact less garbage than this. */
#define SKIPPED_SAMPLES_MAX 3u
#define OTHERS_LAG_US 3000000u /* The samples of other members may show the same freed space this much later. */
#define MEASURE_RETRY_US 5000u
#define QUESTION_WAIT_US 500000u /* After this wait a mount gets the sizes measured so far. */
#define QUESTIONS_MAX 4096u

struct question {
    struct pending pending;
    uint64_t time_us; /* The group's logged time when the request arrived. */
    unsigned n_stamps;
    uint64_t stamps_us[KV_STAMPS_MAX];
};

static bool has_forecast(const struct replica *r) { return r->state == REPLICA_RUNNING && r->kv; }

/* ---- measuring ---- */

static void note_handovers(const struct node *n, struct replica *r)
{
    uint64_t handovers = forecast_handovers(r->kv);
    if (handovers != r->returning.handovers || handovers % 2)
        r->returning.handover_us = n->now_us;
    r->returning.handovers = handovers;
}

void returning_tick(struct node *n, struct replica *r)
{
    struct node_effect e = {.kind = NODE_MEASURE, .replica = r->id};
    if (!has_forecast(r))
        return;
    note_handovers(n, r);
    if (!n->returning.is_sampled || n->stopping || r->returning.is_measuring ||
        n->now_us < r->returning.next_measure_us || !forecast_plan(r->kv, &e.to, &e.from))
        return;
    r->returning.is_measuring = true;
    out_effect(&n->out, &e);
}

/* A job that returns no sizes has only prefetched rows. The next job is then delayed, so that unreadable rows cause no
 * busy loop. */
void returning_measured(struct node *n, struct replica *r, struct bytes sizes)
{
    r->returning.is_measuring = false;
    if (!has_forecast(r))
        return;
    r->returning.next_measure_us = sizes.len ? 0 : n->now_us + MEASURE_RETRY_US;
    forecast_learn(r->kv, sizes);
    pending_try_all(n, &r->returning.questions);
    returning_tick(n, r);
}

/* ---- samples ---- */

static bool overlaps_handover(struct node *n, uint64_t took_us)
{
    bool overlaps = false;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        if (!has_forecast(r))
            continue;
        note_handovers(n, r);
        overlaps |= r->returning.handover_us && r->returning.handover_us + took_us >= n->now_us;
    }
    return overlaps;
}

static uint64_t sample_forecast(struct replica *r)
{
    r->returning.stamp_us = 0;
    if (!has_forecast(r))
        return 0;
    forecast_sweep(r->kv);
    r->returning.stamp_us = forecast_measured_us(r->kv);
    return forecast_bytes(r->kv, 0, r->returning.stamp_us);
}

void returning_sampled(struct node *n, const struct node_input *i)
{
    struct node_returning *s = &n->returning;
    const struct node_returning before = *s;
    if (overlaps_handover(n, i->garbage.took_us) && s->skipped_samples++ < SKIPPED_SAMPLES_MAX)
        return;
    uint64_t deleted_bytes = i->garbage.dead_bytes;
    for (unsigned at = 0; at < n->n_replicas; at++)
        deleted_bytes += sample_forecast(n->replicas[at]);
    s->is_sampled = true;
    s->skipped_samples = 0;
    s->bytes = deleted_bytes + i->garbage.compaction_bytes;
    s->free_soon_bytes = i->disk_free + s->bytes;
    /* A busy disk always has a compaction, so its temporary files count only if freeing them brings the free space up
     * to the low-water mark. */
    uint64_t expected_bytes = s->free_soon_bytes >= disk_low_water_bytes(n->disk_total) ? s->bytes : deleted_bytes;
    if (expected_bytes >= s->expected_bytes || n->now_us >= s->expected_until_us) {
        s->expected_bytes = expected_bytes;
        s->expected_until_us = n->now_us + OTHERS_LAG_US;
    }
    uint64_t change = MAX(s->free_soon_bytes, before.free_soon_bytes) - MIN(s->free_soon_bytes, before.free_soon_bytes);
    n->report_due |= (s->bytes || before.bytes) && change >= NOTICEABLE_BYTES;
}

/* Members delete the same data. So the leader's figure stands for members that have not reported a deletion yet, and
 * the members' figures count if their disks are slower. */
bool returning_is_expected_with(const struct node *n, const struct replica *r, uint64_t freed_bytes, uint64_t bytes)
{
    if (!n->returning.is_sampled)
        return false;
    if (forecast_measured_us(r->kv) < kv_time_us(r->kv))
        return true;
    uint64_t expected = MAX(n->returning.expected_bytes, member_disks_returning(n, r)) +
                        forecast_bytes(r->kv, r->returning.stamp_us, UINT64_MAX) + freed_bytes;
    return expected >= NOTICEABLE_BYTES && bytes - MIN(bytes, expected) <= member_disks_room(n, r, MARK_LOW_WATER);
}

bool returning_is_expected(const struct node *n, const struct replica *r, uint64_t bytes)
{
    return returning_is_expected_with(n, r, 0, bytes);
}

/* ---- questions of mounts ---- */

static bool try_question(struct node *n, struct replica *r, struct pending *p)
{
    const struct question *q = CONTAINER_OF(p, question, pending);
    if (!replica_is_leader(r) || !r->kv) {
        replica_refuse(n, r, p->conn, p->request_id, RGKV_NOT_LEADER);
        return true;
    }
    if (forecast_measured_us(r->kv) < q->time_us && n->now_us < p->deadline_us)
        return false;
    uint8_t room[sizeof(q->stamps_us)];
    struct buf data = {.data = room, .cap = sizeof(room)};
    for (unsigned i = 0; i < q->n_stamps; i++)
        buf_put_le64(&data, forecast_bytes(r->kv, q->stamps_us[i], UINT64_MAX));
    node_reply(n, p->conn, p->request_id, &(struct msg){.kind = MSG_KV_REPLY, .kv_reply.data = buf_bytes(&data)});
    return true;
}

/* The mount's own deletions were applied here before their replies, so no round of heartbeats is needed. */
enum rgkv_err returning_serve(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                              const struct kv_request *q)
{
    static const struct pending_kind kind = {sizeof(struct question), try_question};
    if (q->data.len % sizeof(uint64_t) || q->data.len > KV_STAMPS_MAX * sizeof(uint64_t))
        return RGKV_INVALID;
    if (r->returning.questions.n >= QUESTIONS_MAX)
        return RGKV_BUSY;
    struct question *asked = pending_add(n, r, &r->returning.questions, &kind, conn, request_id);
    asked->time_us = kv_time_us(r->kv);
    for (struct reader stamps = reader_of(q->data); stamps.rest.len;)
        asked->stamps_us[asked->n_stamps++] = read_le64(&stamps);
    pending_set_deadline(n, &asked->pending, n->now_us + QUESTION_WAIT_US);
    returning_tick(n, r);
    if (try_question(n, r, &asked->pending))
        pending_free(n, &asked->pending);
    return RGKV_OK;
}
