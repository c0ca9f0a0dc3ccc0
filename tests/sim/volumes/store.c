/* The first replica that reaches a revision shows the volume's files and its owner. The files are read as a client
 * would read them, so their checks know nothing of batches. */
#include <stdio.h>

#include "kv/machine.h"
#include "kv/txn/parts.h"
#include "kv/usage/names.h"
#include "kv/volume/batch.h"
#include "kv/volume/owners.h"
#include "tests/sim/outages.h"
#include "tests/sim/volumes/model.h"

#define SILENCE_US (LEASE_EXPIRY_US / 105 * 100) /* Clocks run up to 5 % fast. */
#define SILENCE_WITH_JUMPS_US (6 * US_PER_S)
#define FAILED_READER_US (2 * US_PER_S) /* The longest time for which a failed reader delays writers. */
#define PATH_BYTES 64u

struct reading {
    struct kv *kv;
    uint32_t shard;
    struct model *files;
    unsigned n_files;
    enum rgkv_err err; /* The first one. */
    struct buf room;
};

/* ---- the owner's states ---- */

void states_add(struct volume_mount *m, struct model *files)
{
    bool shows = m->n_states && !model_equal(mount_files(m), files, NULL);
    ARRAY_RESERVE_ONE(m->states, m->n_states, m->states_cap);
    m->states[m->n_states++] = (struct state){files, shows ? m->sim->now_us : NEVER, m->sim->volumes->clock_ns};
}

void states_release(struct volume_mount *m)
{
    for (unsigned i = 0; i < m->n_states; i++)
        model_free(m->states[i].files);
    mem_free(m->states);
    m->states = NULL;
    m->n_states = m->states_cap = m->stored = 0;
}

void states_note_load(struct volume_mount *m)
{
    if (m->tentative && m->states[m->n_states - 1].made_us != NEVER)
        m->states[m->n_states - 1].made_us = m->sim->now_us;
}

bool state_is_stored(const struct volume_mount *m, unsigned position)
{
    while (position > m->stored && m->states[position].made_us == NEVER)
        position--;
    return position <= m->stored;
}

/* ---- reading ---- */

static struct kv_reply read_one(struct reading *r, struct kv_request q)
{
    struct kv_reply reply;
    q.shard = r->shard;
    q.large = true;
    buf_clear(&r->room);
    enum rgkv_err err = kv_read(r->kv, &q, &r->room, &reply);
    ASSERT(!err);
    return reply;
}

static struct kv_reply read_sure(struct reading *r, struct kv_request q)
{
    struct kv_reply reply = read_one(r, q);
    r->err = r->err ? r->err : reply.err;
    return reply;
}

/* A pipe is stored as a symbolic link with setgid. */
static struct volume_stat stat_of(const struct kv_attr *a)
{
    bool is_pipe = a->type == KV_LINK && a->mode & S_ISGID;
    uint32_t type = a->type == KV_DIR ? S_IFDIR : a->type == KV_FILE ? S_IFREG : S_IFLNK;
    return (struct volume_stat){.ino = a->ino,
                                .mode = is_pipe ? S_IFIFO | (a->mode & ~S_ISGID) : type | a->mode,
                                .uid = a->uid,
                                .gid = a->gid,
                                .links = a->type == KV_DIR ? 2 : MAX(a->links, 1),
                                .size = is_pipe || a->type == KV_DIR ? 0 : a->size,
                                .atime_ns = a->atime_ns,
                                .mtime_ns = a->mtime_ns,
                                .ctime_ns = a->ctime_ns};
}

static void read_contents(struct reading *r, struct bytes path, struct model_file *f)
{
    f->data = blob_alloc(f->stat.size);
    for (uint64_t at = 0; at < f->stat.size && !r->err; at += DATA_BYTES_MAX) {
        struct kv_request q = {.op = KV_GET, .key = path, .offset = at, .length = DATA_BYTES_MAX};
        struct kv_reply reply = read_sure(r, q);
        ASSERT(reply.err || reply.data.len == MIN(f->stat.size - at, DATA_BYTES_MAX));
        if (!reply.err)
            memcpy(f->data->data + at, reply.data.data, reply.data.len);
    }
    for (unsigned i = 0; i < MODEL_XATTRS; i++) {
        struct kv_request q = {.op = KV_XATTR_GET, .key = path, .xattr_name = bytes_str(model_xattr_name(i))};
        struct reader value = reader_of(read_one(r, q).data);
        f->xattrs[i] = read_le32(&value);
    }
}

/* Returns a bit for each name. */
static unsigned read_names(struct reading *r, struct bytes path)
{
    unsigned names = 0;
    struct reader list = reader_of(read_sure(r, (struct kv_request){.op = KV_LIST, .key = path}).data);
    for (struct kv_dirent d; kv_dirent_next(&list, &d);) {
        ASSERT(d.name.len == 1 && d.name.data[0] - 'a' < (int)MODEL_NAMES);
        names |= 1u << (d.name.data[0] - 'a');
    }
    return names;
}

/* Returns the slot. NOLINTNEXTLINE(misc-no-recursion): the simulator's trees are shallow. */
static unsigned read_file(struct reading *r, const char *path, unsigned parent)
{
    struct kv_reply reply = read_sure(r, (struct kv_request){.op = KV_STAT, .key = bytes_str(path)});
    unsigned slot = model_slot_of(r->files, reply.attr.ino);
    if (r->err || slot < MODEL_FILES)
        return r->err ? MODEL_ROOT : slot;
    ASSERT(r->n_files < MODEL_FILES);
    struct model_file *f = &r->files->files[slot = r->n_files++];
    *f = (struct model_file){.stat = stat_of(&reply.attr), .parent = (uint8_t)parent};
    read_contents(r, bytes_str(path), f);
    unsigned names = S_ISDIR(f->stat.mode) ? read_names(r, bytes_str(path)) : 0;
    for (unsigned name = 0; name < MODEL_NAMES; name++) {
        char child[PATH_BYTES];
        if (!(names >> name & 1))
            continue;
        ASSERT(snprintf(child, sizeof child, "%s/%s", path, model_name(name)) < (int)sizeof child);
        f->children[name] = (uint8_t)read_file(r, child, slot);
        f->stat.links += S_ISDIR(r->files->files[f->children[name]].stat.mode);
    }
    return slot;
}

static void take_snapshot(struct sim_volumes *z, struct reading *r)
{
    ARRAY_RESERVE_ONE(z->snapshots, z->n_snapshots, z->snapshots_cap);
    struct snapshot *now = &z->snapshots[z->n_snapshots++];
    for (unsigned name = 0; name < MODEL_NAMES; name++) {
        struct kv_reply reply = read_one(r, observer_request(name));
        now->hashes[name] = observer_hash(&reply);
    }
}

/* A file can always be shrunk, although a short one has no holes. Near the limit such a cut is a batch of its own. */
static uint64_t bytes_of_cut(const struct kv_request *q)
{
    struct batch_reader b;
    struct change c;
    if (q->op != KV_VOLUME_BATCH || !batch_open(q->data, &b) || !b.head.checked || !change_next(&b.changes, &c))
        return 0;
    return c.kind == CHANGE_TRUNCATE && c.offset <= VALUE_INLINE_BYTES ? c.offset : 0;
}

/* Between two owners, another client's put may shrink such a file, too. */
static uint64_t bytes_of_foreign_cuts(const struct model *before, const struct model *after, const struct kv_request *q)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; before && (q->op == KV_PUT || q->op == KV_TXN) && i < MODEL_FILES; i++) {
        const struct volume_stat *now = &after->files[i].stat;
        for (const struct model_file *old = before->files; old < before->files + MODEL_FILES; old++)
            if (old->stat.ino == now->ino && old->stat.size > VALUE_INLINE_BYTES && now->size <= VALUE_INLINE_BYTES)
                bytes += now->size;
    }
    return bytes;
}

/* Each chunk that write-back touches may have been a hole. */
static uint64_t bytes_of_write_back(const struct kv_request *q)
{
    struct batch_reader b;
    uint64_t bytes = 0;
    if (q->op != KV_VOLUME_BATCH || !batch_open(q->data, &b))
        return 0;
    for (struct change c; change_next(&b.changes, &c);)
        if (c.flags & CHANGE_WRITES_BACK)
            bytes += (chunks_of(c.offset + c.data.len) - c.offset / VALUE_CHUNK_BYTES) * VALUE_CHUNK_BYTES;
    return bytes;
}

/* The limit is never lowered, so no promise of room excuses more. But a request that has timed out may set the limit
 * after a mount has begun to write. That lowers the limit, from none. */
static void check_limit(struct sim *s, struct reading *r, const struct kv_request *applied)
{
    struct kv_request q = {.op = KV_XATTR_GET, .key = bytes_str(VOLUME_NAME)};
    q.xattr_name = bytes_str(USAGE_SPACE_XATTR);
    struct reader space = reader_of(read_one(r, q).data);
    uint64_t limit = read_le64(&space), used = read_le64(&space);
    uint64_t cut_bytes = bytes_of_cut(applied) + bytes_of_foreign_cuts(s->volumes->store, r->files, applied);
    s->volumes->limit_is_late |= !limit && applied->op == KV_VOLUME_BATCH;
    if (!s->volumes->limit_is_late &&
        used > MAX(limit, s->volumes->used_bytes + cut_bytes) + bytes_of_write_back(applied))
        sim_fail(s, "volume: %s raises its use from %lu to %lu bytes, and its limit is %lu",
                 kv_op_name(applied->op) ? kv_op_name(applied->op) : "a step", s->volumes->used_bytes, used, limit);
    s->volumes->used_bytes = used;
}

/* An open rename of another client may hide a name, but only while nobody owns the directory. */
static enum rgkv_err read_store(struct sim *s, struct kv *k, const struct kv_request *applied)
{
    struct sim_volumes *z = s->volumes;
    struct reading r = {.kv = k, .shard = z->shard, .files = mem_zalloc(sizeof *r.files)};
    bool finished = k->finished;
    unsigned parts = k->txns->n_in_shard[z->shard];
    k->finished = true;                /* The command is in the middle of a run. */
    k->txns->n_in_shard[z->shard] = 0; /* Reads would wait for prepared transactions. */
    read_file(&r, VOLUME_NAME, MODEL_ROOT);
    take_snapshot(z, &r);
    check_limit(s, &r, applied);
    k->txns->n_in_shard[z->shard] = parts;
    k->finished = finished;
    model_free(z->store);
    z->store = r.files;
    z->dir = r.files->files[MODEL_ROOT].stat.ino;
    buf_release(&r.room);
    return r.err;
}

/* ---- a prefix ---- */

static void fail_no_prefix(struct volume_mount *m, const struct kv_command *c)
{
    struct buf why = {0};
    const struct model *store = m->sim->volumes->store;
    unsigned nearest = m->stored;
    for (unsigned i = m->stored; i < m->n_states; i++)
        for (const struct model_file *f = store->files; f < store->files + MODEL_FILES; f++)
            nearest = f->stat.ctime_ns == m->states[i].made_ns ? i : nearest;
    model_equal(store, m->states[nearest].files, &why);
    const char *op = kv_op_name(c->request.op);
    sim_fail(m->sim, "volume: after %s the store has no prefix of the changes %u to %u; it and change %u have%s",
             op ? op : "a step", m->stored, m->n_states - 1, nearest, buf_string(&why));
    buf_release(&why);
}

bool volumes_are_timed(const struct sim *s) { return s->volumes && s->volumes->sound_us != NEVER; }

/* True if a reader has failed so recently that a change from that time may have waited for the reader's lease. Readers
 * keep failing on a sound cluster, and all calls in the shard then wait: see rgkv-caching(7). */
static bool may_wait_for_reader(const struct sim *s, uint64_t made_us)
{
    for (const struct sim_caller *c = s->callers; c < s->callers + s->n_callers; c++)
        if (c->reader && (c->outage.mute || c->outage.deaf || c->outage.until_us + FAILED_READER_US > made_us))
            return true;
    return false;
}

static void check_delay(struct volume_mount *m, uint64_t made_us)
{
    struct sim *s = m->sim;
    if (made_us == NEVER || made_us < s->volumes->sound_us || !outage_is_over_since(m->caller, made_us) ||
        may_wait_for_reader(s, made_us))
        return;
    s->counts.volume_timed_changes++;
    if (s->now_us > made_us + SAFE_US)
        sim_fail(s, "volume: a change is stored after %.3f s on a sound cluster", (double)(s->now_us - made_us) / 1e6);
}

/* The state before the stored one stays, for the reads that overlap its change. */
static void check_prefix(struct volume_mount *m, const struct kv_command *c)
{
    struct sim_volumes *z = m->sim->volumes;
    unsigned found = m->stored;
    while (found < m->n_states && !model_equal(m->states[found].files, z->store, NULL))
        found++;
    if (found == m->n_states) {
        fail_no_prefix(m, c);
        return;
    }
    while (m->stored < found) {
        struct state *now = &m->states[++m->stored];
        now->snapshot = z->n_snapshots - 1;
        check_delay(m, now->made_us);
        if (m->stored >= 2) {
            model_free(now[-2].files);
            now[-2].files = NULL;
        }
    }
}

/* ---- owners ---- */

static void check_silence(struct volume_mount *m)
{
    uint64_t silence_us = m->sim->jumps ? SILENCE_WITH_JUMPS_US : SILENCE_US;
    if (m->expired && m->ended_us < m->heard_us + silence_us)
        sim_fail(m->sim, "volume: client %u has lost it %.3f s after a renewal that was confirmed", m->caller->index,
                 ((double)m->ended_us - (double)m->heard_us) / 1e6);
}

void mount_heard(struct volume_mount *m, uint64_t sent_us)
{
    m->heard_us = MAX(m->heard_us, sent_us);
    check_silence(m);
}

static void ownership_ended(struct sim *s, const struct kv_request *q)
{
    struct sim_volumes *z = s->volumes;
    struct volume_mount *m = z->owner;
    bool by_itself = mount_of_client(s, q->client) == m;
    sim_trace(s, "log: client %u no longer owns the volume", m->caller->index);
    if (q->op == KV_VOLUME_BATCH)
        sim_fail(s, "volume: a batch has ended the ownership of client %u", m->caller->index);
    m->ended_us = s->now_us;
    m->expired = q->op != KV_VOLUME_END && !(by_itself && (m->stopped || m->state != VOLUME_OWNED));
    s->counts.volume_takeovers += m->expired;
    check_silence(m);
    z->owner = NULL;
    z->tenure++;
}

static void ownership_began(struct sim *s, const struct lock_session *session)
{
    struct sim_volumes *z = s->volumes;
    struct volume_mount *m = z->owner = mount_of_client(s, session->client);
    sim_trace(s, "log: client %u owns the volume", m->caller->index);
    if (m->n_states > 1) {
        sim_fail(s, "volume: client %u takes the volume again", m->caller->index);
        return;
    }
    z->last_token = m->token = session->token;
    z->tenure++;
    m->ended_us = m->heard_us = 0;
    m->expired = false;
    states_release(m);
    states_add(m, model_copy(z->store));
}

/* The requests of the other workloads have other keys. A reading after each of them would take too long. */
static bool may_change_volume(const struct sim *s, const struct kv_command *c)
{
    const struct sim_volumes *z = s->volumes;
    uint64_t client = c->request.client;
    if (c->kind != KV_REQUEST || kv_op_is_step(c->request.op) || s->bed)
        return true;
    return mount_of_client(s, client) || client == client_id(z->intruder.caller->client) ||
           client == client_id(z->admin.caller->client);
}

void volumes_applied(struct sim *s, struct kv *k, const struct kv_command *c)
{
    struct sim_volumes *z = s->volumes;
    const struct shard *shard = &k->shards[z->shard];
    if (s->failed || shard->state != KV_SERVING || shard->revision < z->revision)
        return;
    const struct lock_session *session = z->dir ? volume_session(k, z->shard, z->dir) : NULL;
    if (z->owner && (!session || session->token != z->owner->token))
        ownership_ended(s, &c->request);
    bool begins = session && !session->volume.taking && session->token > z->last_token;
    bool reads = begins || (shard->revision > z->revision && may_change_volume(s, c));
    z->revision = shard->revision;
    if (!reads || s->failed)
        return;
    enum rgkv_err err = read_store(s, k, &c->request);
    if (begins)
        ownership_began(s, session);
    if (z->owner && err)
        sim_fail(s, "volume: a read of the store gives %s", rgkv_err_name(err));
    if (!z->owner || s->failed)
        return;
    check_prefix(z->owner, c);
    if (c->kind == KV_REQUEST && c->request.op == KV_VOLUME_BATCH) {
        s->counts.volume_batches++;
        strike_moment(z->owner, MOMENT_STORED, z->owner->batches);
    }
}
