/* After each change of a tree, all its queries are put to the state machine that applied it. That gives each query's
 * answers in the order of the log.
 *
 * A reply reveals a revision of its shard: that of the change, or the first one that had this answer. A read that
 * begins later must not get an answer that had been replaced by that revision. So all reads of a shard are
 * linearizable together, not only those of one file. */
#include "tests/sim/caching/model.h"

#include <stdio.h>
#include <utlist.h>

#include "kv/machine.h"

#define TIME_BASE_NS (INT64_C(1) << 59) /* No other caller sends such times. */

int64_t change_time_ns(uint64_t serial) { return TIME_BASE_NS + (int64_t)serial; }

static void answer_add(struct query *q, struct answer a)
{
    if (q->n_answers && q->answers[q->n_answers - 1].hash == a.hash)
        return;
    q->answers = mem_realloc(q->answers, (q->n_answers + 1) * sizeof(*q->answers));
    q->answers[q->n_answers++] = a;
}

static void query_add(struct tree *t, struct query query)
{
    if (t->n_queries == QUERIES_MAX)
        return;
    struct query *q = &t->queries[t->n_queries++];
    *q = query;
    q->tree = t;
    answer_add(q, (struct answer){q->shard, 0, answer_hash(q, RGKV_NOT_FOUND, NULL)});
}

struct tree *tree_new(struct sim *s)
{
    static const char *const names[PATHS] = {"a",     "b",   "a/s", "a/t", "a/x", "a/y", "a/s/x",
                                             "a/t/x", "b/x", "b/p", "b/q", "b/r", "x",   "y"};
    struct tree *t = mem_zalloc(sizeof(*t));
    t->number = s->readers->trees ? s->readers->trees->number + 1 : (unsigned)sim_between(s, "first tree", 0, 999);
    for (enum path path = 0; path < PATHS; path++) {
        snprintf(t->paths[path], PATH_BYTES, "g%u%s", t->number, names[path]);
        uint32_t shard = kv_key_shard(bytes_str(t->paths[path]), s->nshards);
        query_add(t, (struct query){.op = KV_STAT, .path = path, .shard = shard});
        query_add(t, (struct query){.op = path < PATH_FIRST_FILE ? KV_LIST : KV_GET, .path = path, .shard = shard});
        query_add(t, (struct query){.op = path % 2 ? KV_XATTR_LIST : KV_XATTR_GET, .path = path, .shard = shard});
    }
    LL_PREPEND(s->readers->trees, t);
    return t;
}

void tree_free(struct tree *t)
{
    for (unsigned i = 0; i < t->n_queries; i++)
        mem_free(t->queries[i].answers);
    mem_free(t);
}

struct kv_request query_request(const struct query *q)
{
    const char *in_b = q->op == KV_GET || q->op == KV_STAT ? q->tree->keys_in_b[q->path] : "";
    return (struct kv_request){.op = q->op,
                               .key = bytes_str(*in_b ? in_b : q->tree->paths[q->path]),
                               .xattr_name = q->op == KV_XATTR_GET ? bytes_str("user.x") : BYTES_EMPTY,
                               .flags = q->ino ? KV_IF_INO | KV_MUST_EXIST : 0,
                               .ino = q->ino,
                               .offset = q->offset,
                               .length = q->op != KV_GET ? 0
                                         : q->offset     ? PART_BYTES
                                                         : DATA_BYTES_MAX,
                               .hints.may_be_overtaken = !*in_b}; /* A local read has no batch. */
}

static uint64_t attr_hash(const struct kv_attr *a, uint64_t seed)
{
    const uint64_t fields[] = {
        a->type, a->mode, a->size, a->ino, a->version, a->links, (uint64_t)a->mtime_ns, (uint64_t)a->ctime_ns};
    return hash64_seeded(bytes_of(fields, sizeof(fields)), seed);
}

uint64_t answer_hash(const struct query *q, enum rgkv_err err, const struct kv_reply *reply)
{
    if (err)
        return err;
    bool has_attr = q->op == KV_STAT || (q->op == KV_GET && !q->offset);
    uint64_t hash = has_attr ? attr_hash(&reply->attr, 0) : RGKV_ERR_COUNT;
    if (q->op != KV_LIST)
        return hash64_seeded(reply->data, hash);
    struct reader r = reader_of(reply->data);
    for (struct kv_dirent d; kv_dirent_next(&r, &d);)
        hash = attr_hash(&d.attr, hash64_seeded(d.name, hash));
    return hash;
}

/* ---- the log ---- */

/* The rows are complete after each command, so a read need not wait for the end of the run. */
static void query_evaluate(struct query *q, struct kv *k, uint64_t revision)
{
    struct kv_request request = query_request(q);
    struct kv_reply reply;
    struct buf data = {0};
    bool finished = k->finished;
    request.shard = q->shard;
    request.flags |= KV_FOLLOWS_REDIRECTS;
    if (kv_key_shard(request.key, k->nshards) != q->shard)
        request.flags |= KV_NUMBER_REDIRECTED | KV_NAME_REDIRECTED;
    k->finished = true;
    enum rgkv_err err = kv_read(k, &request, &data, &reply);
    k->finished = finished;
    ASSERT(!err && reply.err != RGKV_ELSEWHERE);
    answer_add(q, (struct answer){q->shard, revision, answer_hash(q, reply.err, &reply)});
    buf_release(&data);
}

/* Before the change that is being applied. */
static bool was_absent(const struct tree *t, enum path path)
{
    const struct query *q = t->queries;
    while (q->op != KV_STAT || q->path != path)
        q++;
    return q->answers[q->n_answers - 1].hash == answer_hash(q, RGKV_NOT_FOUND, NULL);
}

/* The answers of a new query begin with NOT_FOUND, so only a new file gets queries by number. */
static void note_created(struct tree *t, const struct kv_request *q, const struct kv_attr *attr)
{
    enum path path = 0;
    while (path < PATHS && !bytes_eq(q->key, bytes_str(t->paths[path])))
        path++;
    for (unsigned i = 0; i < t->n_queries; i++)
        if (t->queries[i].ino == attr->ino)
            return;
    if (q->op == KV_MKDIR && path < PATH_S)
        t->dir_inos[path] = attr->ino;
    for (enum path file = PATH_BX; q->op == KV_MKDIR && path == PATH_B && path_is_in_b(file); file++)
        snprintf(t->keys_in_b[file], PATH_BYTES, "/%016llx%s", (unsigned long long)attr->ino,
                 strrchr(t->paths[file], '/'));
    if (q->op != KV_PUT || q->ino || path == PATHS || !was_absent(t, path))
        return;
    struct query query = {.op = KV_STAT, .path = path, .ino = attr->ino, .shard = q->shard};
    query_add(t, query);
    query.op = KV_GET;
    query_add(t, query);
    for (unsigned part = 0; attr->size == IMAGE_BYTES && part < IMAGE_PARTS; part++) {
        query.offset = part_offset(part);
        query_add(t, query);
    }
}

/* A KV_SETTLE has the number of its intent, which is the revision that opened it. Returns a serial, or 0. */
static uint64_t change_of(const struct sim_readers *all, const struct kv_request *q)
{
    for (uint64_t i = 0; q->op == KV_SETTLE && i < all->n_changes; i++)
        if (all->changes[i]->intents[q->shard] == q->intent.number)
            return i + 1;
    return q->now_ns > TIME_BASE_NS ? (uint64_t)(q->now_ns - TIME_BASE_NS) : 0;
}

void readers_applied(struct sim *s, struct kv *k, const struct kv_request *q, const struct kv_result *r)
{
    struct sim_readers *all = s->readers;
    const struct shard *shard = &k->shards[q->shard];
    if (shard->state != KV_SERVING || shard->revision <= all->applied[q->shard])
        return; /* Another replica has applied the request before, or it has changed nothing. */
    all->applied[q->shard] = shard->revision;
    uint64_t serial = change_of(all, q);
    if (!serial)
        return;
    struct access *change = all->changes[serial - 1];
    struct tree *t = change->tree;
    bool is_done = !r->err && !r->duplicate && !r->reply.more;
    if (r->err == RGKV_PENDING && !change->intents[q->shard])
        change->intents[q->shard] = shard->revision;
    if (is_done) {
        sim_trace(s, "log: change %llu makes revision %u:%llu", (unsigned long long)serial, q->shard,
                  (unsigned long long)shard->revision);
        change->revisions[q->shard] = shard->revision;
        note_created(t, q, &r->reply.attr);
    }
    for (struct query *query = t->queries; query < t->queries + t->n_queries; query++) {
        if (is_done && q->op == KV_RENAME_TARGET && q->n_ranges && query->ino == q->target.ino)
            query->shard = q->shard;
        if (query->shard == q->shard)
            query_evaluate(query, k, shard->revision);
    }
}

/* ---- replies ---- */

void answers_reveal(struct sim_readers *all, const struct access *change)
{
    for (uint32_t shard = 0; shard < SIM_NSHARDS_MAX; shard++)
        all->revealed[shard] = MAX(all->revealed[shard], change->revisions[shard]);
}

/* True if the read may have met a file between two shards. The file then has both names, until the source settles. */
static bool meets_crossing_file(const struct sim_readers *all, const struct access *read)
{
    const struct query *q = read->query;
    for (uint64_t i = 0; i < all->n_changes; i++)
        for (uint32_t source = 0; all->changes[i]->tree == q->tree && source < SIM_NSHARDS_MAX; source++) {
            uint64_t settled = all->changes[i]->revisions[source];
            if (all->changes[i]->intents[source] && (q->ino || q->shard == source) &&
                (!settled || settled > read->revisions[source]))
                return true;
        }
    return false;
}

void answers_check(struct sim_reader *r, const struct access *read, uint64_t hash, enum origin origin)
{
    static const char *const origins[] = {"the cluster", "its cache", "its kernel"};
    struct sim_readers *all = r->sim->readers;
    const struct query *q = read->query;
    unsigned oldest = q->n_answers - 1;
    while (q->answers[oldest].revision > read->revisions[q->answers[oldest].shard])
        oldest--;
    for (const struct answer *a = q->answers + oldest; a < q->answers + q->n_answers; a++)
        if (a->hash == hash) {
            all->revealed[a->shard] = MAX(all->revealed[a->shard], a->revision);
            return;
        }
    bool was_true = false;
    for (unsigned i = 0; i < oldest; i++)
        was_true |= q->answers[i].hash == hash;
    /* The source then replies for the number from its own copy. A cache may know the old name and the new copy. */
    bool is_explained = was_true ? origin == FROM_CLUSTER && q->ino : origin != FROM_CLUSTER && !q->ino;
    if (is_explained && meets_crossing_file(all, read))
        return;
    sim_fail(r->sim,
             "caching: client %u, %s of %s (number %llx): the answer of %s is %s; revision %u:%llu was revealed",
             r->caller->index, kv_op_name(q->op), q->tree->paths[q->path], (unsigned long long)q->ino, origins[origin],
             was_true ? "stale" : "wrong", q->answers[oldest].shard, (unsigned long long)q->answers[oldest].revision);
}
