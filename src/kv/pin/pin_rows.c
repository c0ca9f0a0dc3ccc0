/* A pinned version keeps its meta row in its pin. Its data rows stay in place: the collector parks each queue row that
 * would delete one, and takes the parked rows of a generation up again when a pin on it ends. */
#include "base/mutant.h"
#include "kv/lock/tree.h"
#include "kv/pin/pins.h"

enum { SESSION = 'c', PIN = 'p', PARKED = 'q' };
#define PIN_HEAD_BYTES 32u

struct layer {             /* A generation that a pinned version reads. */
    struct tree_node node; /* (generation, id) */
    uint64_t revision;     /* The version reads the rows up to this one. */
};

struct entry {
    struct pin_record record;
    struct tree_node by_file;   /* (ino, id) */
    struct tree_node by_client; /* (client, id) */
    struct tree_node by_within; /* (within, id) */
    uint64_t version_bytes;     /* Allocated by a pinned version. */
    unsigned n_layers;
    struct layer layers[];
};

struct pin_session {
    struct tree_node node; /* (client, 0) */
    uint64_t renewed_us;
    uint32_t n_pins;
};

struct shard_pins {
    struct tree_node *by_file, *by_client, *by_within, *layers, *sessions;
    uint32_t n; /* Pins and sessions. */
};

struct pins {
    uint64_t n_pins;
    struct shard_pins shards[];
};

/* ---- in memory ---- */

static struct tree_node *next_of(struct tree_node *root, uint64_t major, uint64_t minor)
{
    struct tree_node *node = tree_after(root, (struct tree_key){major, minor});
    return node && node->key.major == major ? node : NULL;
}

static struct pin_session *session_find(const struct shard_pins *s, uint64_t client)
{
    struct tree_node *node = tree_find(s->sessions, (struct tree_key){.major = client});
    return node ? CONTAINER_OF(node, pin_session, node) : NULL;
}

static struct pin_session *session_add(struct shard_pins *s, uint64_t client)
{
    struct pin_session *session = mem_zalloc(sizeof *session);
    tree_insert(&s->sessions, &session->node, (struct tree_key){.major = client});
    s->n++;
    return session;
}

static void session_free(struct shard_pins *s, struct pin_session *session)
{
    ASSERT(!session->n_pins);
    tree_remove(&s->sessions, &session->node);
    s->n--;
    mem_free(session);
}

/* Its session must exist. */
static void entry_add(struct pins *pins, uint32_t shard, const struct pin_record *p, const struct meta *version)
{
    struct shard_pins *s = &pins->shards[shard];
    unsigned n_layers = version ? 1 + version->n_shared : 0;
    struct entry *e = mem_zalloc(sizeof *e + n_layers * sizeof(struct layer));
    e->record = *p;
    tree_insert(&s->by_file, &e->by_file, (struct tree_key){p->target.ino, p->id});
    tree_insert(&s->by_client, &e->by_client, (struct tree_key){p->client, p->id});
    tree_insert(&s->by_within, &e->by_within, (struct tree_key){p->within, p->id});
    e->version_bytes = version ? meta_allocated(version) : 0;
    for (unsigned i = 0; i < n_layers; i++) {
        struct tree_key key = {i ? version->shared[i - 1].generation : version->generation, p->id};
        if (tree_find(s->layers, key)) /* Only in a forged row. */
            continue;
        e->layers[e->n_layers].revision = i ? UINT64_MAX : version->attr.version;
        tree_insert(&s->layers, &e->layers[e->n_layers++].node, key);
    }
    session_find(s, p->client)->n_pins++;
    s->n++;
    pins->n_pins++;
}

static void entry_free(struct pins *pins, uint32_t shard, struct entry *e)
{
    struct shard_pins *s = &pins->shards[shard];
    tree_remove(&s->by_file, &e->by_file);
    tree_remove(&s->by_client, &e->by_client);
    tree_remove(&s->by_within, &e->by_within);
    for (unsigned i = 0; i < e->n_layers; i++)
        tree_remove(&s->layers, &e->layers[i].node);
    session_find(s, e->record.client)->n_pins--;
    s->n--;
    pins->n_pins--;
    mem_free(e);
}

struct pins *pins_new(uint32_t nshards)
{
    return mem_zalloc(sizeof(struct pins) + nshards * sizeof(struct shard_pins));
}

void pins_forget_shard(struct pins *p, uint32_t shard)
{
    struct shard_pins *s = &p->shards[shard];
    while (s->by_file)
        entry_free(p, shard, CONTAINER_OF(s->by_file, entry, by_file));
    while (s->sessions)
        session_free(s, CONTAINER_OF(s->sessions, pin_session, node));
}

void pins_free(struct pins *p, uint32_t nshards)
{
    for (uint32_t shard = 0; shard < nshards; shard++)
        pins_forget_shard(p, shard);
    mem_free(p);
}

bool kv_keeps_old_versions(const struct kv *k)
{
    bool in_grace = k->replaced_us && k->time_us < k->replaced_us + OLD_VERSION_TTL_US;
    return k->format >= FORMAT_LARGE && (k->pins->n_pins || in_grace);
}

/* ---- rows ---- */

/* *ret_version is set for the pin of a version. */
static bool pin_decode(struct bytes value, struct pin_record *ret_p, struct meta *ret_version)
{
    struct reader r = reader_of(value);
    ret_p->client = read_le64(&r);
    ret_p->target.ino = read_le64(&r);
    ret_p->target.version = read_le64(&r);
    ret_p->within = read_le64(&r);
    return r.ok && (ret_p->target.version ? meta_decode(r.rest, ret_version) : !r.rest.len);
}

/* Returns the kind of a 'P' row, or 0. */
static uint8_t key_decode(struct bytes key, uint64_t *ret_number, struct bytes *ret_rest)
{
    struct reader r = reader_of(key);
    read_bytes(&r, row_kind(0, ROW_PIN).len);
    uint8_t kind = read_u8(&r);
    *ret_number = read_be64(&r);
    *ret_rest = r.rest;
    return r.ok && (kind == PARKED || !r.rest.len) ? kind : 0;
}

bool pin_row_valid(struct bytes key, struct bytes value, struct meta *scratch)
{
    struct pin_record p;
    struct queue_item i;
    struct bytes rest;
    uint64_t number;
    switch (key_decode(key, &number, &rest)) {
    case SESSION:
        return value.len == sizeof(uint64_t);
    case PIN:
        return number && pin_decode(value, &p, scratch);
    case PARKED:
        return row_queue_item(rest, &i) && queue_deletes_data(i.kind) && value.len <= QUEUE_LIST_BYTES_MAX;
    }
    return false;
}

bool pin_row_version(struct bytes key, struct bytes value, struct meta *ret_m)
{
    struct pin_record p;
    struct bytes rest;
    uint64_t id;
    return key_decode(key, &id, &rest) == PIN && pin_decode(value, &p, ret_m) && p.target.version;
}

void pins_load(struct kv *k, uint32_t shard, struct scan *s)
{
    struct rowkey from = row_kind(shard, ROW_PIN), to = row_pin(shard, PARKED, 0, BYTES_EMPTY);
    struct shard_pins *pins = &k->pins->shards[shard];
    pins_forget_shard(k->pins, shard);
    if (k->format < FORMAT_LARGE || MUTANT(pins_unloaded))
        return;
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(s)) {
        struct pin_record p;
        struct meta version;
        struct bytes rest;
        uint8_t kind = key_decode(s->key, &p.id, &rest);
        if (kind == SESSION && s->value.len == sizeof(uint64_t))
            session_add(pins, p.id)->renewed_us = le_read(s->value.data, sizeof(uint64_t));
        else if (kind == PIN && pin_decode(s->value, &p, &version) && session_find(pins, p.client))
            entry_add(k->pins, shard, &p, p.target.version ? &version : NULL);
        else
            k->rows.err = RGKV_DAMAGED;
    }
}

/* ---- sessions ---- */

static bool session_set_renewed(struct kv *k, uint32_t shard, uint64_t client, uint64_t renewed_us)
{
    struct pin_session *session = session_find(&k->pins->shards[shard], client);
    if (!session)
        return false;
    session->renewed_us = renewed_us;
    le_write(row_put(k, row_pin(shard, SESSION, client, BYTES_EMPTY), 8), session->renewed_us, 8);
    return true;
}

bool pin_session_renew(struct kv *k, uint32_t shard, uint64_t client)
{
    return session_set_renewed(k, shard, client, kv_shard_time(k, &k->shards[shard]));
}

/* The collector ends the pins, because there may be too many for one command. The difference is modulo 2^64. */
void pins_end_session(struct kv *k, uint32_t shard, uint64_t client)
{
    uint64_t due_us = kv_shard_time(k, &k->shards[shard]) + 1;
    if (session_set_renewed(k, shard, client, due_us - PIN_EXPIRY_US))
        gc_queue_pin_session(k, shard, due_us, client);
}

uint32_t pin_session_count(const struct kv *k, uint32_t shard, uint64_t client)
{
    const struct pin_session *session = session_find(&k->pins->shards[shard], client);
    return session ? session->n_pins : 0;
}

uint64_t pin_session_expiry_us(const struct kv *k, uint32_t shard, uint64_t client)
{
    const struct pin_session *session = session_find(&k->pins->shards[shard], client);
    return session ? session->renewed_us + PIN_EXPIRY_US : 0;
}

void pin_session_remove(struct kv *k, uint32_t shard, uint64_t client)
{
    session_free(&k->pins->shards[shard], session_find(&k->pins->shards[shard], client));
    row_delete(k, row_pin(shard, SESSION, client, BYTES_EMPTY));
}

/* ---- pins ---- */

static const struct pin_record *pin_of_file(const struct kv *k, uint32_t shard, uint64_t ino,
                                            const struct pin_record *after)
{
    struct tree_node *node = next_of(k->pins->shards[shard].by_file, ino, after ? after->id : 0);
    return node ? &CONTAINER_OF(node, entry, by_file)->record : NULL;
}

const struct pin_record *pin_find(const struct kv *k, uint32_t shard, uint64_t client, struct pin_target t)
{
    const struct pin_record *p = NULL;
    while ((p = pin_of_file(k, shard, t.ino, p)) && (p->client != client || p->target.version != t.version))
        ;
    return p;
}

const struct pin_record *pin_of_session(const struct kv *k, uint32_t shard, uint64_t client)
{
    struct tree_node *node = next_of(k->pins->shards[shard].by_client, client, 0);
    return node ? &CONTAINER_OF(node, entry, by_client)->record : NULL;
}

const struct pin_record *pin_of_nameless(const struct kv *k, uint32_t shard, uint64_t ino)
{
    const struct pin_record *p = NULL;
    while ((p = pin_of_file(k, shard, ino, p)) && p->target.version)
        ;
    return p;
}

bool file_is_nameless(const struct kv *k, uint32_t shard, uint64_t ino) { return pin_of_nameless(k, shard, ino); }

bool pin_fits(const struct kv *k, uint32_t shard, uint64_t client)
{
    const struct shard_pins *s = &k->pins->shards[shard];
    const struct pin_session *session = session_find(s, client);
    return s->n < SHARD_PINS_MAX && (!session || session->n_pins < SESSION_PINS_MAX);
}

const struct pin_record *pin_within(const struct kv *k, uint32_t shard, uint64_t within, const struct pin_record *after)
{
    struct tree_node *node = next_of(k->pins->shards[shard].by_within, within, after ? after->id : 0);
    return node ? &CONTAINER_OF(node, entry, by_within)->record : NULL;
}

uint64_t pinned_version_bytes(const struct kv *k, uint32_t shard, uint64_t within)
{
    uint64_t bytes = 0;
    for (const struct pin_record *p = NULL; (p = pin_within(k, shard, within, p));)
        bytes += CONTAINER_OF((struct pin_record *)p, entry, record)->version_bytes;
    return bytes;
}

void pin_add(struct kv *k, uint32_t shard, const struct pin_record *p, const struct meta *version)
{
    if (!session_find(&k->pins->shards[shard], p->client)) {
        session_add(&k->pins->shards[shard], p->client);
        gc_queue_pin_session(k, shard, kv_shard_time(k, &k->shards[shard]) + PIN_EXPIRY_US, p->client);
    }
    pin_session_renew(k, shard, p->client);
    entry_add(k->pins, shard, p, version);
    size_t len = PIN_HEAD_BYTES + (version ? meta_size(version) : 0);
    struct buf row = {.data = row_put(k, row_pin(shard, PIN, p->id, BYTES_EMPTY), len), .cap = len};
    buf_put_le64(&row, p->client);
    buf_put_le64(&row, p->target.ino);
    buf_put_le64(&row, p->target.version);
    buf_put_le64(&row, p->within);
    if (version)
        meta_encode(version, row.data + row.len);
}

void pin_remove(struct kv *k, uint32_t shard, const struct pin_record *p)
{
    struct entry *e = CONTAINER_OF((struct pin_record *)p, entry, record);
    for (unsigned i = 0; i < e->n_layers; i++)
        gc_queue_unpark(k, shard, e->layers[i].node.key.major, BYTES_EMPTY);
    row_delete(k, row_pin(shard, PIN, p->id, BYTES_EMPTY));
    entry_free(k->pins, shard, e);
}

/* Reads do not prove their client, so a confined one may use the pins that were made within the same directory. */
bool pinned_version_find(struct op *o, bool reached, struct meta *ret_m)
{
    const struct kv_request *q = o->q;
    const struct pin_record *p = NULL;
    struct pin_record stored;
    while ((p = pin_of_file(o->k, q->shard, q->ino, p))) {
        if (!p->target.version || (!reached && q->within && q->within != p->within))
            continue;
        if (!row_get(o->k, row_pin(q->shard, PIN, p->id, BYTES_EMPTY)) ||
            !pin_decode(buf_bytes(&o->k->row), &stored, ret_m))
            return false;
        if (kv_attr_continues(&ret_m->attr, q->version))
            return true;
    }
    return false;
}

/* ---- the collector ---- */

/* The rows that an item deletes were alive until its revision. A list of them also has the start of each. */
static bool layer_needs(const struct layer *l, const struct queue_item *i, struct bytes value)
{
    if (i->kind == QUEUE_GENERATION || i->kind == QUEUE_VALUE || i->kind == QUEUE_SHARED)
        return true;
    if (i->revision <= l->revision || MUTANT(pin_keeps_no_chunks))
        return false;
    bool needs = i->kind != QUEUE_CHUNK || !value.len;
    for (struct reader r = reader_of(value); !needs && r.rest.len >= sizeof(uint64_t);)
        needs = data_id_unpack(i->generation, i->chunk, read_le64(&r)).revision <= l->revision;
    return needs;
}

bool pins_need(const struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value)
{
    struct tree_node *layers = queue_deletes_data(i->kind) ? k->pins->shards[shard].layers : NULL;
    struct tree_node *node = next_of(layers, i->generation, 0);
    while (node && !layer_needs(CONTAINER_OF(node, layer, node), i, value))
        node = next_of(layers, i->generation, node->key.minor);
    return node != NULL;
}

void pins_park(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value)
{
    struct rowkey queued = row_queue(shard, i);
    uint8_t *to = row_put(k, row_pin(shard, PARKED, i->generation, rowkey_bytes(&queued)), value.len);
    if (value.len)
        memcpy(to, value.data, value.len);
}

void parked_range(uint32_t shard, const struct queue_item *i, struct rowkey *ret_from, struct rowkey *ret_to,
                  size_t *ret_head)
{
    struct rowkey all = row_pin(shard, PARKED, i->generation, BYTES_EMPTY);
    *ret_from = row_pin(shard, PARKED, i->generation, i->key);
    *ret_to = rowkey_end(all);
    *ret_head = all.len;
}
