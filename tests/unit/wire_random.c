#include "tests/unit/wire_random.h"

/* ---- small things ---- */

uint64_t random_number(struct prng *p)
{
    static const uint64_t edges[] = {0, 1, 0x7f, 0x80, UINT32_MAX, 1ull << 32, INT64_MAX, 1ull << 63, UINT64_MAX};
    switch (prng_below(p, 4)) {
    case 0: return edges[prng_below(p, ARRAY_LEN(edges))];
    case 1: return prng_below(p, 1000);
    default: return prng_next(p);
    }
}

static uint32_t random_u32(struct prng *p) { return (uint32_t)random_number(p); }
static int64_t random_i64(struct prng *p) { return (int64_t)random_number(p); }
static bool random_bool(struct prng *p) { return prng_chance(p, 1, 2); }
static enum rgkv_err random_err(struct prng *p) { return (enum rgkv_err)prng_below(p, RGKV_ERR_COUNT); }

/* 0 … max, mostly few. */
static unsigned random_count(struct prng *p, unsigned max)
{
    return (unsigned)prng_below(p, prng_chance(p, 1, 50) ? max + 1 : MIN(max, 5) + 1);
}

struct bytes random_bytes(struct prng *p, struct arena *a, size_t max)
{
    size_t len = prng_below(p, prng_chance(p, 1, 100) ? max + 1 : MIN(max, 40) + 1);
    uint8_t *data = arena_alloc(a, len);
    for (size_t i = 0; i < len; i++)
        data[i] = (uint8_t)prng_next(p);
    return bytes_of(data, len);
}

static void random_text(struct prng *p, char *to, size_t cap)
{
    size_t len = prng_chance(p, 1, 4) ? cap - 1 : prng_below(p, cap);
    for (size_t i = 0; i < len; i++)
        to[i] = (char)prng_between(p, 1, 255);
    to[len] = 0;
}
#define RANDOM_TEXT(p, text) random_text(p, text, sizeof(text))

/* ---- raft ---- */

static struct msg_envelope random_envelope(struct prng *p)
{
    return (struct msg_envelope){random_number(p), random_number(p), random_number(p), random_number(p)};
}

static struct raft_entry random_entry(struct prng *p, struct arena *a, uint64_t index)
{
    struct raft_entry e = {.index = index, .term = random_number(p), .kind = prng_between(p, RAFT_NOOP, RAFT_CONFIG)};
    if (e.kind != RAFT_NOOP)
        e.payload = blob_new(random_bytes(p, a, 1000));
    return e;
}

static struct raft_message random_raft_message(struct prng *p)
{
    return (struct raft_message){
        .kind = prng_between(p, RAFT_PRE_VOTE, RAFT_MESSAGE_KIND_LAST),
        .from = random_number(p), .to = random_number(p), .term = random_number(p),
        .log_index = random_number(p), .log_term = random_number(p),
        .commit = random_number(p), .round = random_number(p),
        .hint_index = random_number(p), .hint_term = random_number(p),
        .rejected = random_bool(p), .transfer = random_bool(p),
    };
}

/* Heartbeats, orders and snapshots have other fields in the place of the hint. */
static void set_kind(struct raft_message *m, enum raft_message_kind kind)
{
    m->kind = kind;
    if (kind == RAFT_HEARTBEAT) {
        m->position.member = m->hint_term;
        m->position.next = m->hint_index;
        m->hint_index = m->hint_term = 0;
    } else if (kind == RAFT_RELAY_ORDER) {
        m->order.target = m->hint_term;
        m->order.last = m->hint_index;
        m->hint_index = m->hint_term = 0;
    } else if (kind == RAFT_SNAPSHOT) {
        m->snapshot_bytes = m->hint_index;
        m->hint_index = 0;
    }
}

static void random_raft(struct prng *p, struct arena *a, struct msg_raft *r)
{
    r->envelope = random_envelope(p);
    r->epoch_tag = (uint32_t)prng_below(p, EPOCH_TAG_MAX + 1u);
    r->disk = r->epoch_tag % 2 ? (struct msg_disk){r->epoch_tag / 3, r->epoch_tag, r->epoch_tag % 5, r->epoch_tag % 3} : (struct msg_disk){0};
    r->signs = r->epoch_tag % 3 ? (struct disk_signs){r->epoch_tag % 16, r->epoch_tag / 5, r->epoch_tag / 7, r->epoch_tag} : (struct disk_signs){0};
    r->full = random_bool(p);
    r->message = random_raft_message(p);
    set_kind(&r->message, random_bool(p) ? RAFT_APPEND : r->message.kind);
    r->leader_epoch_tag = r->message.kind == RAFT_RELAYED ? r->epoch_tag / 3 : 0;
    unsigned n = raft_carries_entries(r->message.kind) ? random_count(p, APPEND_ENTRIES_MAX) : 0;
    if (n == 0)
        return;
    r->message.log_index = MIN(r->message.log_index, UINT64_MAX - n);
    struct raft_entry *entries = arena_alloc(a, n * sizeof(*entries));
    for (unsigned i = 0; i < n; i++)
        entries[i] = random_entry(p, a, r->message.log_index + 1 + i);
    r->message.entries = entries;
    r->message.n_entries = n;
}

static void random_snapshot_chunk(struct prng *p, struct arena *a, struct msg_snapshot_chunk *c)
{
    *c = (struct msg_snapshot_chunk){
        .envelope = random_envelope(p), .header = random_raft_message(p),
        .snapshot_id = random_number(p), .boot = random_number(p), .number = random_number(p),
        .done = random_bool(p), .rows_total = random_number(p), .hash = random_number(p),
        .rows = random_bytes(p, a, SNAPSHOT_CHUNK_BYTES),
    };
    set_kind(&c->header, RAFT_SNAPSHOT);
}

static void random_range(struct prng *p, struct arena *a, struct msg_range *g)
{
    *g = (struct msg_range){
        .envelope = random_envelope(p), .header = random_raft_message(p), .pass = random_number(p),
        .step = prng_between(p, RANGE_STEP_PROBE, RANGE_STEP_LIST), .number = random_number(p),
        .bytes = prng_below(p, FRAME_BULK_BYTES_MAX + 1), .from = random_bytes(p, a, KEY_BYTES_MAX),
        .to = random_bytes(p, a, KEY_BYTES_MAX), .data = random_bytes(p, a, SNAPSHOT_CHUNK_BYTES),
    };
    set_kind(&g->header, RAFT_SNAPSHOT);
}

static void random_range_reply(struct prng *p, struct arena *a, unsigned words, struct msg_range_reply *g)
{
    *g = (struct msg_range_reply){
        .envelope = random_envelope(p), .pass = random_number(p), .state = prng_between(p, PASS_RUNS, PASS_INSTALLED),
        .attempt = random_number(p), .probe = random_number(p), .next = random_number(p),
        .cursor = random_bytes(p, a, KEY_BYTES_MAX),
    };
    for (unsigned i = 0; i < words; i++) {
        g->received.words[i] = random_number(p);
        g->wanted.words[i] = random_number(p);
    }
    g->empty = random_bool(p);
}

static void random_snapshot_ack(struct prng *p, struct msg_snapshot_ack *k)
{
    *k = (struct msg_snapshot_ack){
        .envelope = random_envelope(p), .term = random_number(p), .snapshot_id = random_number(p),
        .next = random_number(p), .installed = random_bool(p), .refused = random_bool(p), .log_index = random_number(p),
    };
}

/* ---- kv ---- */

static struct kv_range *random_ranges(struct prng *p, struct arena *a, unsigned n)
{
    struct kv_range *ranges = n ? arena_alloc(a, n * sizeof(*ranges)) : NULL;
    for (unsigned i = 0; i < n; i++)
        ranges[i] = (struct kv_range){random_number(p), random_u32(p)};
    return ranges;
}

static enum kv_op random_op(struct prng *p, bool logged)
{
    bool reads = !logged && random_bool(p);
    for (;;) {
        enum kv_op op = (enum kv_op)prng_between(p, KV_PUT, KV_OP_END - 1);
        if (kv_op_known(op) && kv_op_reads(op) == reads)
            return op;
    }
}

/* Fills the fields that the operation and its flags use. */
static void random_op_fields(struct prng *p, struct kv_request *q)
{
    bool upload = q->op == KV_UPLOAD_WRITE || q->op == KV_UPLOAD_DROP, target = q->op == KV_RENAME_TARGET;
    if (kv_op_between_shards(q->op)) {
        q->intent = (struct kv_intent_ref){.number = q->seq, .floor = q->floor, .source = q->op == KV_SETTLE ? 0 : q->client};
        q->client = q->seq = q->floor = 0;
        *(q->op == KV_RELEASE ? &q->intent.redirect : target && q->n_ranges ? &q->target.ino : &q->intent.outcome) = random_number(p);
    } else {
        *(upload ? &q->upload.id : q->op == KV_LOCK_RENEW ? &q->reports_hash : &q->version) = random_number(p);
    }
    if (q->op == KV_RENAME || q->op == KV_SETTLE) {
        if (random_bool(p))
            q->key2_hint = (struct kv_shard_hint){.known = true, .shard = random_u32(p)};
    } else {
        *(target ? &q->target.type : q->op == KV_LIST ? &q->list.path_dirs : &q->offset) = random_number(p);
    }
    if (q->op != KV_PUT && q->op != KV_APPEND)
        q->flags &= ~(uint32_t)KV_AS_INO;
    if (q->flags & KV_AS_INO)
        q->new_ino = random_number(p);
    if (q->flags & KV_IF_INO)
        q->ino = q->op == KV_PUT && q->flags & KV_AS_INO ? q->new_ino : random_number(p);
    if (q->op == KV_PUT || q->op == KV_SETATTR || !(q->flags & KV_IF_INO))
        q->atime_ns = random_i64(p);
    q->new_size = q->op == KV_PATCH || q->op == KV_UPLOAD_WRITE ? random_number(p) : 0;
    if (kv_allocates(q)) {
        q->span = (struct kv_span){q->offset, q->new_size};
        q->offset = q->new_size = 0;
    }
    q->large = random_bool(p);
    q->acls = random_bool(p);
    if (q->acls) {
        q->asks_margin = q->seq & 1;
        q->acknowledged = q->seq & 2;
        q->mode = (uint16_t)q->mode;
        q->umask = (uint16_t)random_u32(p);
    }
    if (kv_clones_prefix(q)) {
        q->new_size = q->offset;
        q->offset = 0;
    }
    q->n_numbers = q->op == KV_NUMBERS ? random_number(p) : 0;
    q->length = q->op == KV_GET ? random_number(p) : 0;
    q->list.names_max = q->op == KV_LIST ? random_number(p) : 0;
    q->target.size = target ? random_number(p) : 0;
    q->target.client = target ? q->born_us : 0;
    q->born_us = target ? 0 : q->born_us;
    if (q->op != KV_PUT || !(q->flags & (KV_UPLOADED | KV_CLONE)))
        return;
    q->data = BYTES_EMPTY;
    if (q->flags & KV_UPLOADED)
        q->upload = (struct kv_upload){random_number(p), random_number(p), random_number(p), random_number(p)};
    else
        q->clone = (struct kv_clone){random_number(p), random_number(p)};
}

static struct kv_request random_kv_request(struct prng *p, struct arena *a, bool logged)
{
    struct kv_request q = {
        .client = random_number(p), .seq = random_number(p), .floor = random_number(p), .born_us = random_number(p),
        .shard = random_u32(p), .op = random_op(p, logged), .flags = random_u32(p), .set = random_u32(p),
        .key = random_bytes(p, a, KEY_BYTES_MAX), .key2 = random_bytes(p, a, KEY_BYTES_MAX),
        .data = random_bytes(p, a, DATA_BYTES_MAX),
        .mode = random_u32(p), .uid = random_u32(p), .gid = random_u32(p),
        .mtime_ns = random_i64(p), .now_ns = random_i64(p),
        .n_ranges = random_count(p, PATCH_RANGES_MAX),
    };
    q.ranges = random_ranges(p, a, q.n_ranges);
    random_op_fields(p, &q);
    if (random_bool(p))
        q.fence = random_bytes(p, a, FENCE_BYTES_MAX);
    if (random_bool(p))
        q.lease = random_bytes(p, a, LEASE_REQUEST_BYTES_MAX);
    if (q.flags & 1) {
        q.within = random_number(p);
        q.max_bytes = random_number(p);
        q.target.version = random_number(p);
        q.target.base = random_number(p);
        uint64_t *last = q.op == KV_RENAME_TARGET && q.large ? &q.target.skipped : &q.root_changes;
        *(q.op == KV_GET || q.op == KV_LIST || q.op == KV_STAT ? &q.batch_files : last) = random_number(p);
    }
    q.fs_snapshot = q.flags & 2 ? random_number(p) : 0;
    if (q.flags & 4)
        q.local = (struct kv_local_read){.token = random_number(p) | 1, .batch = random_number(p)};
    q.local.version = q.flags & 8 ? q.born_us : 0;
    q.omits_zeros = q.flags & 16;
    if (q.flags & 32)
        q.opened = (struct kv_opened){q.client, q.seq, q.born_us | 1};
    q.follows = q.flags & 256;
    q.target.origin = q.flags & 512 ? q.floor : 0;
    q.hold = q.flags & 64 ? q.floor : 0;
    q.parent_ns = q.flags & 128 ? q.mtime_ns : 0;
    return q;
}

static struct kv_attr random_attr(struct prng *p)
{
    return (struct kv_attr){
        .type = prng_below(p, KV_LINK + 1), .mode = (uint16_t)random_u32(p), .security = (uint16_t)random_u32(p),
        .uid = random_u32(p), .gid = random_u32(p),
        .size = random_number(p), .version = random_number(p), .base = random_number(p), .ino = random_number(p),
        .atime_ns = random_i64(p), .mtime_ns = random_i64(p), .ctime_ns = random_i64(p),
    };
}

static void random_kv_reply(struct prng *p, struct arena *a, struct kv_reply *r)
{
    *r = (struct kv_reply){
        .err = random_err(p), .shard_time_us = random_number(p), .attr = random_attr(p), .has_attr = random_bool(p),
        .more = random_bool(p), .data = random_bytes(p, a, DATA_BYTES_MAX), .leader_member = random_number(p),
    };
    if (!r->err) {
        r->attr.links = random_u32(p);
        r->attr.indexed = random_bool(p);
        r->attr.hole_bytes = random_number(p);
        r->attr.origin = r->attr.base & 1 ? r->attr.version : 0;
        r->leader_member = 0;
    }
    RANDOM_TEXT(p, r->leader_addr);
    if (random_bool(p))
        r->facts = random_bytes(p, a, FACTS_BYTES_MAX);
    r->margin_bytes = r->has_attr ? r->attr.size : 0;
    r->base_before = r->more ? r->shard_time_us : 0;
    r->unwatched = r->shard_time_us & 1;
}

static void random_pull(struct prng *p, struct arena *a, struct msg_pull *u)
{
    *u = (struct msg_pull){.gid = random_number(p), .incarnation = random_number(p), .shard = random_u32(p),
                           .epoch = random_number(p), .round = random_number(p), .after = random_bytes(p, a, KEY_BYTES_MAX)};
    if (random_bool(p)) {
        u->received = random_number(p);
        u->granted = random_number(p);
    }
}

static void random_pull_reply(struct prng *p, struct arena *a, struct msg_pull_reply *r)
{
    *r = (struct msg_pull_reply){
        .err = random_err(p), .shard = random_u32(p), .epoch = random_number(p),
        .round = random_number(p), .pulled = {.done = random_bool(p), .last = random_bool(p), .count = random_number(p), .hash = random_number(p),
                   .revision = random_number(p), .clock_us = random_number(p)},
        .after = random_bytes(p, a, KEY_BYTES_MAX), .rows = random_bytes(p, a, PULL_CHUNK_BYTES),
    };
    if (random_bool(p)) {
        r->sent = random_number(p);
        r->demand = (enum pull_demand)prng_below(p, PULL_DEMAND_WAITS + 1);
    }
    RANDOM_TEXT(p, r->leader_addr);
}

void random_kv_command(struct prng *p, struct arena *a, struct kv_command *ret_c)
{
    struct kv_command c = {.kind = prng_between(p, KV_REQUEST, KV_EVICT), .time_us = random_number(p)};
    if (c.kind == KV_REQUEST) {
        c.request = random_kv_request(p, a, true);
    } else if (c.kind == KV_LEASE_HOLDER) {
        c.holder = (struct lease_holder){random_number(p), random_bool(p)};
        c.listed = random_bool(p);
    } else if (c.kind == KV_BARRIER || c.kind == KV_DROP_SNAPSHOT) {
        c.fs_snapshot = random_number(p);
        c.cover = c.kind == KV_BARRIER ? prng_between(p, KV_COVER_ALL, KV_COVER_SCHEDULED) : KV_COVER_ALL;
        c.shard = c.cover ? random_u32(p) : 0;
    } else if (c.kind == KV_VERIFY) {
        c.check_id = random_number(p);
    } else if (c.kind == KV_RECOVER || c.kind == KV_ANNOUNCE) {
        c.recovery_id = random_number(p);
    } else if (c.kind == KV_SILENCES) {
        c.silences = random_bytes(p, a, KEY_BYTES_MAX);
    } else {
        c.shard = random_u32(p);
        c.epoch = random_number(p);
        c.from = random_number(p);
        c.round = random_number(p);
        *(c.kind == KV_CLOCK ? &c.reclaim : c.kind == KV_REVIVE ? &c.renumber : &c.done) = random_bool(p);
        c.skips_copies = c.kind == KV_CLOCK && c.time_us % 2;
        c.after = random_bytes(p, a, KEY_BYTES_MAX);
        c.rows = random_bytes(p, a, PULL_CHUNK_BYTES);
        c.count = random_number(p);
        c.hash = random_number(p);
        c.revision = random_number(p);
        c.clock_us = random_number(p);
    }
    *ret_c = c;
}

/* ---- ctrl ---- */

static void random_join_group(struct prng *p, struct ctrl_join_group *g)
{
    g->gid = random_number(p);
    g->n = (unsigned)prng_below(p, MEMBERS_MAX + 1);
    for (unsigned i = 0; i < g->n; i++)
        RANDOM_TEXT(p, g->addrs[i]);
}

static struct ctrl_join_group *random_join_groups(struct prng *p, struct arena *a, unsigned n)
{
    struct ctrl_join_group *groups = n ? arena_alloc(a, n * sizeof(*groups)) : NULL;
    for (unsigned i = 0; i < n; i++)
        random_join_group(p, &groups[i]);
    return groups;
}

static uint64_t *random_gids(struct prng *p, struct arena *a, unsigned n)
{
    uint64_t *gids = n ? arena_alloc(a, n * sizeof(*gids)) : NULL;
    for (unsigned i = 0; i < n; i++)
        gids[i] = random_number(p);
    return gids;
}

static void random_snapshot_command(struct prng *p, struct ctrl_command *c)
{
    struct fs_snapshot_command *s = &c->snapshot;
    memset(s, 0, sizeof(*s));
    if (!ctrl_op_snapshot(c->op))
        return;
    s->id = random_number(p);
    s->time_s = random_number(p);
    s->err = random_err(p);
    if ((c->op == CTRL_SNAPSHOT_TAKE || c->op == CTRL_SNAPSHOT_DROP) && random_bool(p)) {
        s->scope.ino = random_number(p) | 1;
        s->scope.shard = random_u32(p);
        RANDOM_TEXT(p, s->scope.directory);
    }
    if (c->op == CTRL_SNAPSHOT_END)
        RANDOM_TEXT(p, s->why);
    else if (c->op != CTRL_SNAPSHOT_SCHEDULE)
        RANDOM_TEXT(p, s->name);
    else
        for (unsigned n = random_count(p, FS_SCHEDULE_RULES_MAX); s->schedule.n < n;)
            s->schedule.rules[s->schedule.n++] = (struct fs_schedule_rule){random_u32(p), random_u32(p)};
}

static struct verify_cursor random_cursor(struct prng *p)
{
    struct verify_cursor c = {random_number(p), random_number(p), (uint16_t)random_count(p, CURSOR_KEY_BYTES_MAX)};
    for (unsigned i = 0; i < c.len; i++)
        c.key[i] = (uint8_t)prng_next(p);
    return c;
}

static void random_verify_command(struct prng *p, struct ctrl_command *c)
{
    static const struct verify_cursor cursor = {7, 9, 3, "key"};
    struct verify_command *v = &c->verify;
    *v = (struct verify_command){0};
    if (!ctrl_op_verify(c->op))
        return;
    c->n_gids = 0;
    *v = (struct verify_command){.action = prng_between(p, VERIFY_START, VERIFY_FORCE_REPAIR), .wall_s = random_number(p), .rate = random_number(p),
                                 .run = random_number(p), .gid = random_number(p), .first = random_u32(p), .count = random_u32(p)};
    for (unsigned n = random_count(p, VERIFY_VERDICTS_MAX); v->n_verdicts < n;)
        v->verdicts[v->n_verdicts++] = (struct verify_verdict){random_number(p), prng_below(p, FAULT_COUNT), {random_number(p)}};
    v->cursor = v->action == VERIFY_CHECKED && random_bool(p) ? &cursor : NULL;
}

static void random_verify(struct prng *p, struct msg_verify *q)
{
    *q = (struct msg_verify){random_number(p), random_number(p), random_number(p),
                             {random_number(p) | 1, random_u32(p), (uint32_t)prng_between(p, 1, VERIFY_SHARDS_MAX), random_number(p)}};
    q->check.budget = random_number(p) | 1;
    q->check.audits_counters = random_bool(p);
    q->check.from = random_cursor(p);
}

static void random_verify_reply(struct prng *p, struct msg_verify_reply *r)
{
    *r = (struct msg_verify_reply){random_number(p), random_number(p),
                                   {prng_between(p, READING_ABSENT, READING_INTERRUPTED), random_number(p), random_number(p),
                                    .miscounted = random_number(p)}};
    for (unsigned i = 0; i < VERIFY_SHARDS_MAX; i++)
        r->reading.digests[i] = random_number(p);
    if (random_bool(p))
        r->reading.range = (struct reading_range){true, random_bool(p), random_bool(p), random_number(p), random_number(p), random_number(p),
                                                  {random_count(p, VERIFY_SHARDS_MAX), random_cursor(p)}};
}

static void random_fs_snapshot(struct prng *p, struct arena *a, struct msg_fs_snapshot *q)
{
    *q = (struct msg_fs_snapshot){.gid = random_number(p), .incarnation = random_number(p), .id = random_number(p),
                                  .step = prng_between(p, FS_SNAPSHOT_PROBE, FS_SNAPSHOT_DRAIN), .pause_us = random_number(p),
                                  .n_kept = random_count(p, FS_SNAPSHOT_COUNT_MAX)};
    q->kept = random_gids(p, a, q->n_kept);
    q->cover = prng_between(p, KV_COVER_ALL, KV_COVER_SCHEDULED);
    q->shard = q->cover ? random_u32(p) : 0;
}

static void random_fs_snapshot_reply(struct prng *p, struct arena *a, struct msg_fs_snapshot_reply *r)
{
    *r = (struct msg_fs_snapshot_reply){.err = random_err(p), .shards = random_bytes(p, a, NSHARDS_MAX / 8),
                                        .dropping = random_bool(p), .n_usage = random_count(p, FS_SNAPSHOT_COUNT_MAX)};
    struct fs_snapshot_usage *usage = arena_alloc(a, r->n_usage * sizeof(*usage));
    for (unsigned i = 0; i < r->n_usage; i++)
        usage[i] = (struct fs_snapshot_usage){random_number(p), random_number(p)};
    r->usage = usage;
    r->shard_notes = random_bytes(p, a, KEY_BYTES_MAX);
    RANDOM_TEXT(p, r->leader_addr);
}

static void random_machines_command(struct prng *p, struct ctrl_command *c)
{
    c->machines = (struct machines_command){0};
    if (!ctrl_op_machines(c->op))
        return;
    c->machines = (struct machines_command){.action = prng_between(p, 0, MACHINES_ACTION_LAST), .force = random_bool(p),
                                            .copies = random_u32(p), .heal_s = random_u32(p), .silent_s = random_u32(p),
                                            .successor = random_number(p), .second_member = random_number(p),
                                            .view_version = random_number(p)};
    RANDOM_TEXT(p, c->machines.name);
    RANDOM_TEXT(p, c->machines.successor_name);
}

static void random_backup_command(struct prng *p, struct ctrl_command *c)
{
    c->backup = (struct backup_command){0};
    if (c->op != CTRL_BACKUP)
        return;
    c->backup = (struct backup_command){.action = prng_below(p, BACKUP_ACTION_COUNT), .run = random_number(p),
                                        .wall_s = random_number(p), .period_s = random_u32(p),
                                        .exit_status = (uint8_t)random_u32(p)};
    RANDOM_TEXT(p, c->backup.host);
}

static void random_repair_command(struct prng *p, struct ctrl_command *c)
{
    struct repair_command *r = &c->repair;
    *r = (struct repair_command){0};
    if (c->op != CTRL_REPAIR)
        return;
    *r = (struct repair_command){.action = prng_below(p, REPAIR_ACTION_COUNT), .cause = prng_below(p, DAMAGE_CAUSE_COUNT),
                                 .wall_s = random_number(p), .spare = random_number(p), .check_id = random_number(p)};
    for (unsigned n = random_count(p, MEMBERS_MAX); r->witnesses.n < n;)
        r->witnesses.ids[r->witnesses.n++] = random_number(p);
    if (r->action == REPAIR_MENDED)
        r->mended = (struct mend_count){random_number(p), random_number(p)};
    if (r->action == REPAIR_SAVE_AUDIT && random_bool(p))
        r->audit = bytes_str("an audit");
}

static void random_growth_command(struct prng *p, struct ctrl_command *c)
{
    struct growth_step *s = &c->growth.step;
    c->growth = (struct growth_command){0};
    if (!ctrl_op_growth(c->op))
        return;
    c->growth.action = prng_between(p, 0, GROWTH_ACTION_LAST);
    c->growth.view_version = random_number(p);
    s->kind = prng_between(p, 0, STEP_KIND_LAST);
    s->reason = prng_between(p, 0, REASON_LAST);
    s->gid = random_number(p);
    for (unsigned n = random_count(p, MEMBERS_MAX); s->n_nodes < n;)
        s->nodes[s->n_nodes++] = random_number(p);
    for (unsigned n = random_count(p, STEP_SHARDS_MAX); s->n_shards < n;)
        s->shards[s->n_shards++] = (uint16_t)random_u32(p);
}

void random_ctrl_command(struct prng *p, struct arena *a, struct ctrl_command *ret_c)
{
    struct ctrl_command c = {
        .op = prng_between(p, CTRL_INIT, CTRL_OP_LAST), .time_us = random_number(p), .client = random_number(p),
        .seq = random_number(p), .born_us = random_number(p),
        .n_groups = random_count(p, GROUPS_MAX), .n_gids = random_count(p, GROUPS_MAX),
        .gid = random_number(p), .incarnation = random_number(p), .member = random_number(p), .node = random_number(p),
        .epoch = random_number(p), .cluster = random_number(p), .shard = random_u32(p), .nshards = random_u32(p),
    };
    c.groups = random_join_groups(p, a, c.n_groups);
    c.gids = random_gids(p, a, c.n_gids);
    RANDOM_TEXT(p, c.addr);
    random_snapshot_command(p, &c);
    random_verify_command(p, &c);
    random_machines_command(p, &c);
    random_backup_command(p, &c);
    random_repair_command(p, &c);
    random_growth_command(p, &c);
    if (c.op == CTRL_INVENTORY)
        c.inventory = random_bytes(p, a, INVENTORY_CHANGES_BYTES_MAX);
    *ret_c = c;
}

static void random_admin_request(struct prng *p, struct arena *a, struct msg_admin_request *q)
{
    random_ctrl_command(p, a, &q->command);
    q->command.inventory = BYTES_EMPTY;
    q->command.op = random_bool(p) ? prng_between(p, CTRL_JOIN, CTRL_MOVE) : prng_between(p, CTRL_TRANSFER, CTRL_ABANDON);
    if (prng_below(p, 3) == 0)
        q->command.op = prng_between(p, CTRL_SNAPSHOT_TAKE, CTRL_SNAPSHOT_SCHEDULE);
    else if (prng_below(p, 4) == 0)
        q->command.op = random_bool(p) ? CTRL_VERIFY : CTRL_MACHINES;
    else if (prng_below(p, 6) == 0)
        q->command.op = random_bool(p) ? CTRL_BACKUP : CTRL_GROWTH;
    random_snapshot_command(p, &q->command);
    random_verify_command(p, &q->command);
    random_machines_command(p, &q->command);
    random_backup_command(p, &q->command);
    random_repair_command(p, &q->command);
    random_growth_command(p, &q->command);
}

static void random_admin_reply(struct prng *p, struct msg_admin_reply *r)
{
    *r = (struct msg_admin_reply){
        .result = {.err = random_err(p), .config_num = random_number(p), .duplicate = random_bool(p)}};
    RANDOM_TEXT(p, r->result.why);
    RANDOM_TEXT(p, r->leader_addr);
}

static void random_ctrl_read(struct prng *p, struct msg_ctrl_read *r)
{
    *r = (struct msg_ctrl_read){prng_between(p, CTRL_READ_CONFIG, CTRL_READ_COUNT - 1), random_number(p)};
}

static void random_ctrl_text(struct prng *p, struct arena *a, struct msg_ctrl_text *t)
{
    *t = (struct msg_ctrl_text){.err = random_err(p), .text = random_bytes(p, a, 100000)};
    RANDOM_TEXT(p, t->leader_addr);
}

/* ---- poll ---- */

static void random_presence(struct prng *p, struct presence *to)
{
    *to = (struct presence){.node = random_number(p), .unmounted = random_bool(p)};
    to->mount.mountpoint_hash = random_number(p);
    to->mount.volume_token = random_number(p);
    to->mount.volume_lost = random_bool(p);
    RANDOM_TEXT(p, to->host);
    RANDOM_TEXT(p, to->mount.options);
    RANDOM_TEXT(p, to->mount.directory);
}

static struct ctrl_report_shard *random_report_shards(struct prng *p, struct arena *a, unsigned n)
{
    struct ctrl_report_shard *shards = n ? arena_alloc(a, n * sizeof(*shards)) : NULL;
    for (unsigned i = 0; i < n; i++)
        shards[i] = (struct ctrl_report_shard){random_u32(p), prng_below(p, KV_SUSPENDED + 1), random_number(p),
                                               random_number(p), random_number(p), random_number(p)};
    return shards;
}

static struct ctrl_report_replica random_report_replica(struct prng *p, struct arena *a)
{
    struct ctrl_report_replica r = {
        .gid = random_number(p), .incarnation = random_number(p), .member = random_number(p), .leader = random_bool(p),
        .term = random_number(p), .applied = random_number(p), .leader_member = random_number(p),
        .log_bytes = random_number(p), .disk_bytes = random_number(p),
        .lost = random_bool(p), .configured = random_bool(p), .n_members = random_count(p, MEMBERS_MAX),
        .n_shards = random_count(p, REPORT_SHARDS_MAX / REPLICAS_MAX),
    };
    for (unsigned i = 0; i < r.n_members; i++)
        r.members[i] = (struct ctrl_report_member){random_number(p), random_bool(p), random_bool(p), random_number(p)};
    struct ctrl_report_shard *shards = random_report_shards(p, a, r.n_shards);
    r.has_sizes = random_bool(p);
    r.table_bytes = r.has_sizes ? random_number(p) : 0;
    for (unsigned i = 0; r.has_sizes && i < r.n_shards; i++)
        shards[i].table_bytes = random_number(p);
    for (unsigned i = 0; i < r.n_shards; i++)
        if (prng_chance(p, 1, 4))
            shards[i].lineage = (struct shard_lineage){random_number(p) | 1, random_number(p), random_number(p)};
    r.shards = shards;
    return r;
}

static void random_name(struct prng *p, char *name, unsigned len_max)
{
    for (unsigned i = 0, len = 1 + random_count(p, len_max - 1); i < len; i++)
        name[i] = (char)prng_between(p, '/' + 1, UINT8_MAX);
}

static void random_directory(struct prng *p, struct ctrl_report_directory *d)
{
    *d = (struct ctrl_report_directory){.fact = prng_below(p, DIRECTORY_FACT_COUNT)};
    random_name(p, d->name, KEY_COMPONENT_BYTES_MAX);
    if (d->fact == DIRECTORY_ROLLBACK)
        random_name(p, d->snapshot, UINT8_MAX);
    if (d->fact == DIRECTORY_ROLLBACK || d->fact == DIRECTORY_SILENT_OWNER)
        return;
    d->used_bytes = random_number(p) >> 1;
    if (d->fact == DIRECTORY_LARGEST)
        d->shard = (uint32_t)prng_below(p, NSHARDS_MAX);
    else
        d->limit_bytes = random_number(p) | 1;
}

static void random_replica_facts(struct prng *p, struct arena *a, unsigned directories_max, struct ctrl_report_replica *r)
{
    r->disk_flags = random_number(p);
    r->awaits_space = random_bool(p);
    r->returning_stamp_us = random_number(p);
    r->fork = (struct recovery_fork){random_number(p), random_number(p), random_number(p)};
    r->dropped_epoch = random_number(p);
    r->n_directories = random_count(p, directories_max);
    struct ctrl_report_directory *directories = arena_alloc(a, r->n_directories * sizeof(*directories));
    for (unsigned i = 0; i < r->n_directories; i++)
        random_directory(p, &directories[i]);
    r->directories = directories;
}

static void random_node_facts(struct prng *p, struct arena *a, unsigned old_copies_max, struct ctrl_report *r)
{
    r->format = (uint32_t)prng_between(p, FORMAT_FLOOR, UINT8_MAX);
    r->machine_id = random_number(p);
    r->mended_boot = random_number(p);
    r->write_min_us = random_number(p);
    r->write_max_us = random_number(p);
    r->waits_for_read = random_bool(p);
    r->copies_on_write = random_bool(p);
    r->n_old_copies = random_count(p, old_copies_max);
    struct old_copy *copies = arena_alloc(a, r->n_old_copies * sizeof(*copies));
    for (unsigned i = 0; i < r->n_old_copies; i++)
        copies[i] = (struct old_copy){random_number(p), random_number(p), random_number(p), random_number(p),
                                      random_number(p), random_number(p), random_number(p), random_number(p)};
    r->old_copies = copies;
}

/* Without `fields`, the facts and the metrics must fit into one table together. */
static void random_report(struct prng *p, struct arena *a, bool fields, struct ctrl_report *r)
{
    unsigned n = random_count(p, REPLICAS_MAX);
    struct ctrl_report_replica *replicas = n ? arena_alloc(a, n * sizeof(*replicas)) : NULL;
    for (unsigned i = 0; i < n; i++)
        replicas[i] = random_report_replica(p, a);
    for (unsigned i = 0; i < (fields ? n : MIN(n, 4u)); i++)
        random_replica_facts(p, a, fields ? REPORT_DIRECTORIES_MAX / REPLICAS_MAX : 2, &replicas[n - 1 - i]);
    unsigned n_metrics = random_count(p, fields ? METRICS_PER_REPORT_MAX : METRICS_PER_REPORT_MAX / 4);
    struct ctrl_report_metric *metrics = n_metrics ? arena_alloc(a, n_metrics * sizeof(*metrics)) : NULL;
    for (unsigned i = 0; i < n_metrics; i++)
        metrics[i] = (struct ctrl_report_metric){random_u32(p), fields ? random_u32(p) : random_u32(p) | 0x80,
                                                 random_number(p), random_number(p)};
    *r = (struct ctrl_report){.node = random_number(p), .boot_us = random_number(p), .disk_free = random_number(p),
                              .disk_total = random_number(p), .memory_bytes = random_number(p), .stall_us = random_number(p),
                              .n_replicas = n, .replicas = replicas, .n_metrics = n_metrics, .metrics = metrics};
    RANDOM_TEXT(p, r->addr);
    RANDOM_TEXT(p, r->version);
    random_node_facts(p, a, fields ? REPLICAS_MAX : 8, r);
}

static void random_poll(struct prng *p, struct arena *a, struct msg_poll *q)
{
    q->version = random_number(p);
    q->hold_us = random_number(p);
    q->delta = random_bool(p);
    q->fields = random_bool(p);
    q->has_report = random_bool(p);
    if (q->has_report)
        random_report(p, a, q->fields, &q->report);
}

/* ---- view ---- */

static void random_member(struct prng *p, struct ctrl_member *m)
{
    *m = (struct ctrl_member){.id = random_number(p), .node = random_number(p), .founding = random_bool(p),
                              .state = prng_below(p, CTRL_MEMBER_LEAVING + 1)};
    RANDOM_TEXT(p, m->addr);
}

static void random_group(struct prng *p, uint64_t gid, struct ctrl_group *g)
{
    *g = (struct ctrl_group){.gid = gid, .incarnation = random_number(p), .in_config = random_bool(p),
                             .founded = random_bool(p), .n = (unsigned)prng_below(p, MEMBERS_MAX + 1)};
    for (unsigned i = 0; i < g->n; i++)
        random_member(p, &g->members[i]);
}

static void random_view(struct prng *p, struct arena *a, struct ctrl_view *v)
{
    *v = (struct ctrl_view){.cluster = random_number(p), .version = random_number(p), .config_num = random_number(p),
                            .format = (uint32_t)prng_between(p, random_bool(p) ? FORMAT_FLOOR : FORMAT_FIRST, FORMAT_NEWEST),
                            .nshards = random_count(p, NSHARDS_MAX), .n_groups = random_count(p, GROUPS_MAX),
                            .n_controllers = random_count(p, MEMBERS_MAX),
                            .n_tombstones = random_count(p, VIEW_TOMBSTONES_MAX)};
    v->shards = arena_alloc(a, v->nshards * sizeof(*v->shards));
    v->groups = arena_alloc(a, v->n_groups * sizeof(*v->groups));
    v->tombstones = arena_alloc(a, v->n_tombstones * sizeof(*v->tombstones));
    for (unsigned i = 0; i < v->nshards; i++)
        v->shards[i] = (struct ctrl_shard){random_number(p), random_number(p), random_number(p), random_bool(p), random_number(p)};
    for (unsigned i = 0; i < v->n_controllers; i++)
        random_member(p, &v->controllers[i]);
    for (unsigned i = 0; i < v->n_groups; i++)
        random_group(p, (i ? v->groups[i - 1].gid : 0) + prng_between(p, 1, 1000), &v->groups[i]);
    for (unsigned i = 0; i < v->n_tombstones; i++)
        v->tombstones[i] = (struct ctrl_tombstone){random_number(p), random_number(p), random_number(p) | 1, random_number(p)};
}

static void random_marks(struct prng *p, struct ctrl_member *members, unsigned n, struct ctrl_recovery *recovery)
{
    recovery->id = random_bool(p) ? random_number(p) : 0;
    recovery->running = recovery->id && random_bool(p);
    ARRAY_FOR_EACH(struct ctrl_member, m, members, n) {
        m->non_voter = random_bool(p);
        m->unsound = random_bool(p);
        m->shares_machine = random_bool(p);
        m->paced = random_bool(p);
    }
}

/* Without `fields`, the facts take the room of tombstones: up to 5 for each group, and 8 for the rest. */
static void random_view_facts(struct prng *p, bool fields, struct ctrl_view *v)
{
    if (!fields && (v->format < FORMAT_FLOOR || v->n_tombstones + 8 > VIEW_TOMBSTONES_MAX))
        return;
    unsigned n_groups = fields ? v->n_groups : MIN(v->n_groups, (VIEW_TOMBSTONES_MAX - v->n_tombstones - 8) / 5);
    v->founding_format = (uint32_t)prng_below(p, v->format + 1);
    v->abandon_version = random_number(p);
    v->balancing_target = random_number(p);
    random_marks(p, v->controllers, v->n_controllers, &v->recovery);
    ARRAY_FOR_EACH(struct ctrl_group, g, v->groups, n_groups)
        random_marks(p, g->members, g->n, &g->recovery);
}

static void random_msg_view(struct prng *p, struct arena *a, struct msg_view *v)
{
    v->err = random_err(p);
    RANDOM_TEXT(p, v->leader_addr);
    v->time_us = random_number(p);
    v->changed = random_bool(p);
    v->fields = v->changed && random_bool(p);
    if (v->changed) {
        random_view(p, a, &v->view);
        random_view_facts(p, v->fields, &v->view);
    }
    if (!v->changed || random_bool(p))
        return;
    v->changes = (struct view_changes){.digest = random_number(p) | 2, .numbers = arena_alloc(a, (v->view.nshards + 1) * sizeof(uint32_t))};
    for (uint32_t i = 0; i < v->view.nshards; i++)
        v->changes.numbers[i] = (uint32_t)prng_below(p, NSHARDS_MAX);
}

/* ---- founding, hello, refused ---- */

static void random_raft_members(struct prng *p, unsigned n, struct raft_member *members)
{
    for (unsigned i = 0; i < n; i++) {
        members[i] = (struct raft_member){.id = random_number(p), .node = random_number(p), .voter = random_bool(p)};
        RANDOM_TEXT(p, members[i].addr);
    }
}

static void random_founding(struct prng *p, struct founding *f)
{
    *f = (struct founding){.cluster = random_number(p), .nshards = random_u32(p), .n = random_count(p, MEMBERS_MAX)};
    random_raft_members(p, f->n, f->members);
}

static void random_found_ask(struct prng *p, struct msg_found_ask *f)
{
    *f = (struct msg_found_ask){.node = random_number(p), .list_hash = random_number(p)};
    RANDOM_TEXT(p, f->addr);
}

static void random_found_state(struct prng *p, struct msg_found_state *f)
{
    *f = (struct msg_found_state){.node = random_number(p), .list_hash = random_number(p)};
    RANDOM_TEXT(p, f->addr);
    random_founding(p, &f->record);
}

static void random_channel(struct prng *p, struct arena *a, struct msg_channel *c)
{
    c->step = (enum channel_step)prng_below(p, CHANNEL_STEP_LAST + 1);
    c->netns = random_number(p);
    c->parent = random_number(p);
    random_text(p, c->addr, sizeof(c->addr));
    c->ticket = random_bytes(p, a, CHANNEL_SECRET_BYTES);
    c->proof = random_bytes(p, a, CHANNEL_SECRET_BYTES);
}

static void random_hello(struct prng *p, struct msg_hello *h)
{
    *h = (struct msg_hello){.node = random_number(p), .client = random_number(p)};
    RANDOM_TEXT(p, h->addr);
    RANDOM_TEXT(p, h->version);
}

static void random_refused(struct prng *p, struct msg_refused *r)
{
    r->err = random_err(p);
    RANDOM_TEXT(p, r->why);
}

static void random_starts(struct prng *p, unsigned n, struct boot_epoch *epochs)
{
    for (unsigned i = 0; i < n; i++) {
        epochs[i] = (struct boot_epoch){.node = random_number(p), .number = random_number(p), .boot = random_number(p)};
        RANDOM_TEXT(p, epochs[i].addr);
    }
}

static void random_msg_starts(struct prng *p, struct arena *a, struct msg_boot_epochs *s)
{
    *s = (struct msg_boot_epochs){.node = random_number(p), .n = random_count(p, BOOT_EPOCHS_MAX)};
    struct boot_epoch *epochs = s->n ? arena_alloc(a, s->n * sizeof(*epochs)) : NULL;
    random_starts(p, s->n, epochs);
    s->epochs = epochs;
}

void random_manifest(struct prng *p, struct manifest *ret_m)
{
    memset(ret_m, 0, sizeof(*ret_m));
    ret_m->format = (uint32_t)prng_between(p, FORMAT_FIRST, FORMAT_NEWEST);
    ret_m->node = random_number(p);
    ret_m->cluster = random_number(p);
    RANDOM_TEXT(p, ret_m->addr);
    ret_m->view = random_number(p);
    random_founding(p, &ret_m->founding);
    ret_m->n_controllers = random_count(p, MEMBERS_MAX);
    for (unsigned i = 0; i < ret_m->n_controllers; i++)
        RANDOM_TEXT(p, ret_m->controllers[i]);
    ret_m->n_replicas = random_count(p, REPLICAS_MAX);
    for (unsigned i = 0; i < ret_m->n_replicas; i++) {
        struct manifest_replica *r = &ret_m->replicas[i];
        *r = (struct manifest_replica){.gid = random_number(p), .incarnation = random_number(p),
                                       .member = random_number(p), .nshards = random_u32(p), .blank = random_bool(p)};
        r->founding.n = random_count(p, MEMBERS_MAX);
        random_raft_members(p, r->founding.n, r->founding.members);
        r->old = ret_m->format >= FORMAT_BOOT_EPOCHS && random_bool(p);
        r->alone = ret_m->format >= FORMAT_BOOT_EPOCHS && random_bool(p);
        r->sealed = ret_m->format >= FORMAT_BAD_DISKS && random_bool(p);
        r->salvages = ret_m->format >= FORMAT_BAD_DISKS && random_bool(p);
        r->rebuilding = ret_m->format >= FORMAT_LARGE && random_bool(p);
        r->log_only = ret_m->format >= FORMAT_MENDING && random_bool(p);
        r->table_deleted = r->log_only && random_bool(p);
    }
    ret_m->n_epochs = ret_m->format >= FORMAT_BOOT_EPOCHS ? random_count(p, BOOT_EPOCHS_MAX) : 0;
    random_starts(p, ret_m->n_epochs, ret_m->epochs);
}

void random_msg(struct prng *p, enum msg_kind kind, struct arena *a, struct msg *ret_m)
{
    struct msg *m = ret_m;
    memset(m, 0, sizeof(*m));
    m->kind = kind;
    m->id = random_number(p);
    m->cluster = random_number(p);
    switch (kind) {
    case MSG_CHANNEL: random_channel(p, a, &m->channel); break;
    case MSG_HELLO: random_hello(p, &m->hello); break;
    case MSG_RAFT: random_raft(p, a, &m->raft); break;
    case MSG_SNAPSHOT_CHUNK: random_snapshot_chunk(p, a, &m->snapshot_chunk); break;
    case MSG_PRESENCE: random_presence(p, &m->presence); break;
    case MSG_RANGE: random_range(p, a, &m->range); break;
    case MSG_RANGE_REPLY: random_range_reply(p, a, 1, &m->range_reply); break;
    case MSG_RANGE_WIDE_REPLY: random_range_reply(p, a, RANGE_WINDOW / 64, &m->range_reply); break;
    case MSG_ROOM: m->room = (struct msg_room){random_envelope(p), random_number(p), prng_below(p, 2)}; break;
    case MSG_SNAPSHOT_ACK: random_snapshot_ack(p, &m->snapshot_ack); break;
    case MSG_KV_REQUEST:
        m->kv_request.gid = random_number(p);
        m->kv_request.request = random_kv_request(p, a, false);
        break;
    case MSG_TRIAL: m->trial = (struct msg_trial){random_envelope(p), random_number(p), random_number(p), random_kv_request(p, a, false)}; break;
    case MSG_MEND: case MSG_MEND_REPLY:
        m->mend = (struct msg_mend){random_envelope(p), random_number(p), random_bytes(p, a, DATA_BYTES_MAX)};
        break;
    case MSG_TRIAL_REPLY:
        m->trial_reply = (struct msg_trial_reply){random_envelope(p), random_number(p), prng_below(p, RGKV_ERR_COUNT), random_number(p)};
        break;
    case MSG_KV_REPLY: random_kv_reply(p, a, &m->kv_reply); break;
    case MSG_ADMIN_REQUEST: random_admin_request(p, a, &m->admin_request); break;
    case MSG_ADMIN_REPLY: random_admin_reply(p, &m->admin_reply); break;
    case MSG_CTRL_READ: random_ctrl_read(p, &m->ctrl_read); break;
    case MSG_CTRL_TEXT: random_ctrl_text(p, a, &m->ctrl_text); break;
    case MSG_POLL: random_poll(p, a, &m->poll); break;
    case MSG_VIEW: random_msg_view(p, a, &m->view); break;
    case MSG_PULL: random_pull(p, a, &m->pull); break;
    case MSG_PULL_REPLY: random_pull_reply(p, a, &m->pull_reply); break;
    case MSG_SURVEY:
        m->survey = (struct msg_survey){.node = random_number(p)};
        RANDOM_TEXT(p, m->survey.addr);
        break;
    case MSG_RECOVER:
        m->recover = (struct msg_recover){(enum recover_step)prng_below(p, RECOVER_STEP_COUNT), random_number(p), random_number(p),
                                          random_number(p), random_number(p), random_number(p), random_number(p), random_number(p),
                                          bytes_str(random_bool(p) ? "12345678" : "")};
        break;
    case MSG_EXTENTS_READ: m->extents_read.bytes = random_number(p); break;
    case MSG_FOUND_ASK: random_found_ask(p, &m->found_ask); break;
    case MSG_FOUND_STATE: random_found_state(p, &m->found_state); break;
    case MSG_FOUND: random_founding(p, &m->found.record); break;
    case MSG_FOUND_ACK: m->found_ack = (struct msg_found_ack){random_number(p), random_bool(p)}; break;
    case MSG_REFUSED: random_refused(p, &m->refused); break;
    case MSG_TRANSFER: m->transfer = (struct msg_transfer){random_number(p), random_number(p), random_number(p)}; break;
    case MSG_BOOT_EPOCHS: random_msg_starts(p, a, &m->epochs); break;
    case MSG_RECALL: m->recall.recalls = random_bytes(p, a, DATA_BYTES_MAX); break;
    case MSG_NOTICE: m->notice.statuses = random_bytes(p, a, DATA_BYTES_MAX); break;
    case MSG_FS_SNAPSHOT: random_fs_snapshot(p, a, &m->fs_snapshot); break;
    case MSG_FS_SNAPSHOT_REPLY: random_fs_snapshot_reply(p, a, &m->fs_snapshot_reply); break;
    case MSG_VERIFY: random_verify(p, &m->verify); break;
    case MSG_VERIFY_REPLY: random_verify_reply(p, &m->verify_reply); break;
    case MSG_RETIRE: case MSG_DELETE_TABLE: m->retire = (struct msg_retire){random_number(p), random_number(p), random_number(p)}; break;
    case MSG_IDENTITY:
        m->identity.step = (enum identity_step)prng_below(p, IDENTITY_STEP_LAST + 1);
        random_starts(p, 1, &m->identity.holder);
        random_starts(p, 1, &m->identity.claimant);
        break;
    case MSG_KIND_COUNT: ASSERT(false);
    }
}
