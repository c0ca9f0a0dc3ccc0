/* Values of rows as bytes, and back. */
#include "rows/rows.h"

#define ATTR_HAS_XATTRS 0x80u
#define ATTR_IS_INDEXED 0x40u
#define ATTR_IS_ALIAS 0x20u
#define ATTR_HAS_HOLES 0x10u
#define ATTR_FLAGS (ATTR_HAS_XATTRS | ATTR_IS_INDEXED | ATTR_IS_ALIAS | ATTR_HAS_HOLES)
#define MODE_HAS_LINKS 0x1000u /* above the permissions */
#define MODE_HAS_SECURITY 0x8000u
#define LINKS_BYTES 4u
#define HIGH_SHARED_SHIFT 24u
#define HIGH_MAX ((1u << HIGH_SHARED_SHIFT) - 1)
#define HIGH_IS_LONG 0x80000000u    /* of the value's own: it follows, with the revision of the hole map */
#define HIGH_COUNTS_OWN 0x40000000u /* of the value's own: the bytes of all generations follow the shared ones */
#define HIGH_HAS_ORIGIN 0x20000000u /* of the value's own: the origin follows those byte counts */
#define HIGH_FLAGS (HIGH_IS_LONG | HIGH_COUNTS_OWN | HIGH_HAS_ORIGIN)
#define LONG_HIGH_BYTES 12u
#define LONG_HIGH_RESERVES 1u /* beside HIGH_IS_LONG: the reservation follows, too */
#define RESERVATION_BYTES 16u
#define HIGH_IS_ONE_PUT 0x80000000u
#define SHARED_BYTES 12u
#define SESSION_HEAD_BYTES 24u
#define SESSION_RESULT_BYTES 33u
#define RESULT_HAS_BASE 0x80u /* in the byte of the error */

static_assert(SESSION_HEAD_BYTES + SESSION_WINDOW * (SESSION_RESULT_BYTES + 8) < VALUE_CHUNK_BYTES,
              "a session row is no larger than a chunk");
static_assert(RGKV_ERR_COUNT <= RESULT_HAS_BASE, "an error leaves a bit of its byte free");
static_assert(SYMLINK_BYTES_MAX <= VALUE_INLINE_BYTES, "a link's target lives in its meta row");
static_assert(VALUE_CHUNKS_MAX < HIGH_IS_ONE_PUT, "a chunk's number leaves the upper bit of a shared `high` free");
static_assert(META_HEAD_BYTES == ATTR_BYTES + 8 + 8 + 4, "generation, base and high follow the attributes");

/* ---- writing and reading within a checked size ---- */

static inline uint8_t *put(uint8_t *to, uint64_t v, unsigned bytes)
{
    le_write(to, v, bytes);
    return to + bytes;
}

static inline uint64_t get(const uint8_t **from, unsigned bytes)
{
    uint64_t v = le_read(*from, bytes);
    *from += bytes;
    return v;
}

static uint8_t *put8(uint8_t *to, uint8_t v) { return put(to, v, 1); }
static uint8_t *put16(uint8_t *to, uint16_t v) { return put(to, v, 2); }
static uint8_t *put32(uint8_t *to, uint32_t v) { return put(to, v, 4); }
static uint8_t *put64(uint8_t *to, uint64_t v) { return put(to, v, 8); }
static uint16_t get16(const uint8_t **from) { return (uint16_t)get(from, 2); }
static uint32_t get32(const uint8_t **from) { return (uint32_t)get(from, 4); }
static uint64_t get64(const uint8_t **from) { return get(from, 8); }

/* ---- attributes and meta rows ---- */

void attr_encode(const struct kv_attr *a, uint8_t *to)
{
    to = put8(to, (uint8_t)(a->type | (a->xattrs ? ATTR_HAS_XATTRS : 0) | (a->indexed ? ATTR_IS_INDEXED : 0) |
                            (a->alias ? ATTR_IS_ALIAS : 0) | (a->hole_bytes ? ATTR_HAS_HOLES : 0)));
    to = put16(to, (uint16_t)(a->mode | (a->links > 1 ? MODE_HAS_LINKS : 0) | (a->security ? MODE_HAS_SECURITY : 0)));
    to = put32(to, a->uid);
    to = put32(to, a->gid);
    to = put64(to, a->size);
    to = put64(to, a->version);
    to = put64(to, a->ino);
    to = put64(to, (uint64_t)a->atime_ns);
    to = put64(to, (uint64_t)a->mtime_ns);
    to = put64(to, (uint64_t)a->ctime_ns);
    if (a->hole_bytes)
        to = put64(to, a->hole_bytes);
    if (a->security)
        put16(to, a->security);
}

bool attr_decode(struct bytes in, struct kv_attr *ret_a)
{
    if (in.len < ATTR_BYTES)
        return false;
    uint8_t type = in.data[0] & ~ATTR_FLAGS;
    bool has_holes = in.data[0] & ATTR_HAS_HOLES;
    bool has_security = le_read(in.data + 1, 2) & MODE_HAS_SECURITY;
    size_t size = attr_size(&(struct kv_attr){.hole_bytes = has_holes, .security = has_security});
    if (type < KV_FILE || type > KV_LINK || in.len < size)
        return false;
    const uint8_t *from = in.data + 1;
    ret_a->type = type;
    ret_a->xattrs = in.data[0] & ATTR_HAS_XATTRS;
    ret_a->indexed = in.data[0] & ATTR_IS_INDEXED;
    ret_a->alias = in.data[0] & ATTR_IS_ALIAS;
    ret_a->mode = get16(&from);
    ret_a->links = ret_a->mode & MODE_HAS_LINKS ? KV_LINKS_SOME : 0;
    ret_a->mode &= ~(MODE_HAS_LINKS | MODE_HAS_SECURITY);
    ret_a->uid = get32(&from);
    ret_a->gid = get32(&from);
    ret_a->size = get64(&from);
    ret_a->version = get64(&from);
    ret_a->ino = get64(&from);
    ret_a->atime_ns = (int64_t)get64(&from);
    ret_a->mtime_ns = (int64_t)get64(&from);
    ret_a->ctime_ns = (int64_t)get64(&from);
    ret_a->hole_bytes = has_holes ? get64(&from) : 0;
    ret_a->security = has_security ? get16(&from) : 0;
    if (has_security && (!ret_a->security || ret_a->security > SECURITY_ALL))
        return false;
    return !has_holes || (ret_a->hole_bytes && ret_a->hole_bytes <= ret_a->size);
}

static bool has_long_high(const struct meta *m) { return m->attr.hole_bytes || m->reserved.end || m->high > HIGH_MAX; }

bool meta_is_large(const struct meta *m) { return has_long_high(m) || m->attr.size > OLD_VALUE_BYTES_MAX; }

static size_t layers_bytes(const struct meta *m)
{
    return (size_t)m->n_shared * SHARED_BYTES + (meta_counts_own(m) ? (m->n_shared + 1) * sizeof(uint64_t) : 0);
}

static size_t head_bytes(const struct meta *m)
{
    size_t large = attr_size(&m->attr) - ATTR_BYTES + (has_long_high(m) ? LONG_HIGH_BYTES : 0);
    large += m->reserved.end ? RESERVATION_BYTES : 0;
    large += m->attr.origin ? sizeof(m->attr.origin) : 0;
    return META_HEAD_BYTES + large + layers_bytes(m) + (m->attr.links > 1 ? LINKS_BYTES : 0);
}
size_t meta_size(const struct meta *m) { return head_bytes(m) + m->tail_len; }

void meta_encode(const struct meta *m, uint8_t *to)
{
    attr_encode(&m->attr, to);
    to = put64(to + attr_size(&m->attr), m->generation);
    to = put64(to, m->attr.base);
    uint32_t long_high = HIGH_IS_LONG | (m->reserved.end ? LONG_HIGH_RESERVES : 0);
    uint32_t layers = m->n_shared << HIGH_SHARED_SHIFT | (meta_counts_own(m) ? HIGH_COUNTS_OWN : 0);
    layers |= m->attr.origin ? HIGH_HAS_ORIGIN : 0;
    to = put32(to, (has_long_high(m) ? long_high : m->high) | layers);
    if (has_long_high(m))
        to = put64(put32(to, m->high), meta_hole_bytes(m) ? m->map_revision : 0);
    if (m->reserved.end)
        to = put64(put64(to, m->reserved.hole_bytes), m->reserved.end);
    for (uint32_t i = 0; i < m->n_shared; i++)
        to =
            put32(put64(to, m->shared[i].generation), m->shared[i].high | (m->shared[i].one_put ? HIGH_IS_ONE_PUT : 0));
    for (uint32_t i = 0; meta_counts_own(m) && i <= m->n_shared; i++)
        to = put64(to, i ? m->shared[i - 1].bytes : m->own_bytes);
    if (m->attr.origin)
        to = put64(to, m->attr.origin);
    if (m->attr.links > 1)
        to = put32(to, m->attr.links);
    if (m->tail_len)
        memcpy(to, m->tail, m->tail_len);
}

/* These two return false if the bytes are missing or malformed. */
static bool high_decode(const uint8_t **from, const uint8_t *end, struct meta *m)
{
    uint32_t word = get32(from);
    bool is_long = word & HIGH_IS_LONG, reserves = is_long && word & LONG_HIGH_RESERVES;
    if (is_long && (size_t)(end - *from) < LONG_HIGH_BYTES + (reserves ? RESERVATION_BYTES : 0))
        return false;
    m->n_shared = (word & ~HIGH_FLAGS) >> HIGH_SHARED_SHIFT;
    m->counts_own = word & HIGH_COUNTS_OWN;
    m->attr.origin = (word & HIGH_HAS_ORIGIN) != 0; /* This marks the field as present, until meta_decode reads it. */
    m->high = is_long ? get32(from) : word & HIGH_MAX;
    m->map_revision = is_long ? get64(from) : 0;
    m->reserved.hole_bytes = reserves ? get64(from) : 0;
    m->reserved.end = reserves ? get64(from) : 0;
    return is_long == has_long_high(m) && m->high <= VALUE_CHUNKS_MAX && reserves == (m->reserved.end != 0) &&
           m->reserved.end <= VALUE_BYTES_MAX && m->reserved.hole_bytes <= meta_allocated(m);
}

static bool shared_decode(const uint8_t **from, const uint8_t *end, struct meta *m)
{
    if (m->n_shared > SHARED_MAX || m->counts_own != meta_counts_own(m) || (size_t)(end - *from) < layers_bytes(m))
        return false;
    for (uint32_t i = 0; i < m->n_shared; i++) {
        uint64_t generation = get64(from);
        uint32_t high = get32(from);
        m->shared[i] = (struct shared){generation, high & ~HIGH_IS_ONE_PUT, high & HIGH_IS_ONE_PUT};
    }
    m->own_bytes = m->counts_own ? get64(from) : 0;
    for (uint32_t i = 0; m->counts_own && i < m->n_shared; i++)
        m->shared[i].bytes = get64(from);
    return true;
}

bool meta_decode(struct bytes in, struct meta *ret_m)
{
    if (!attr_decode(in, &ret_m->attr) || in.len < attr_size(&ret_m->attr) + META_HEAD_BYTES - ATTR_BYTES)
        return false;
    const uint8_t *from = in.data + attr_size(&ret_m->attr), *end = in.data + in.len;
    ret_m->generation = get64(&from);
    ret_m->attr.base = get64(&from);
    if (!high_decode(&from, end, ret_m) || !shared_decode(&from, end, ret_m) || in.len < head_bytes(ret_m) ||
        in.len - head_bytes(ret_m) > VALUE_INLINE_BYTES)
        return false;
    ret_m->tail_len = (uint32_t)(in.len - head_bytes(ret_m));
    if (ret_m->attr.origin) {
        ret_m->attr.origin = get64(&from);
        if (!ret_m->attr.origin || ret_m->attr.origin >= ret_m->attr.base)
            return false;
    }
    if (ret_m->attr.links > 1)
        ret_m->attr.links = get32(&from);
    if (ret_m->tail_len)
        memcpy(ret_m->tail, from, ret_m->tail_len);
    return ret_m->attr.size <= VALUE_BYTES_MAX && (ret_m->tail_len <= ret_m->attr.size || ret_m->attr.type == KV_DIR);
}

bool history_decode(struct bytes in, struct meta *ret_m, uint64_t *ret_dir)
{
    struct reader r = reader_of(in);
    bool has_dir = read_u8(&r) == 0; /* no meta row begins so */
    *ret_dir = has_dir ? read_le64(&r) : 0;
    return r.ok && meta_decode(has_dir ? r.rest : in, ret_m);
}

/* ---- uploads ---- */

void upload_row_encode(const struct upload_row *s, uint8_t *to)
{
    ASSERT(!s->meta.tail_len);
    to = put64(to, s->client);
    to = put64(to, s->last_us);
    to = put64(to, s->pieces);
    to = put64(to, s->hash);
    meta_encode(&s->meta, to);
}

bool upload_row_decode(struct bytes in, struct upload_row *ret_s)
{
    const struct meta *m = &ret_s->meta;
    if (in.len < UPLOAD_HEAD_BYTES || !meta_decode(bytes_from(in, UPLOAD_HEAD_BYTES), &ret_s->meta) || m->tail_len ||
        m->n_shared || m->attr.links)
        return false;
    const uint8_t *from = in.data;
    ret_s->client = get64(&from);
    ret_s->last_us = get64(&from);
    ret_s->pieces = get64(&from);
    ret_s->hash = get64(&from);
    return true;
}

/* ---- sessions ---- */

/* The offset of the first result at or above `seq`. */
static size_t result_at(const struct session_row *s, uint64_t seq)
{
    size_t at = 0;
    while (at < s->results.len) {
        const uint8_t *from = s->results.data + at;
        if (get64(&from) >= seq)
            break;
        at += SESSION_RESULT_BYTES + (*from & RESULT_HAS_BASE ? 8 : 0);
    }
    return at;
}

bool session_result_find(const struct session_row *s, uint64_t seq, struct session_result *ret_r)
{
    size_t at = result_at(s, seq);
    if (at == s->results.len)
        return false;
    const uint8_t *from = s->results.data + at;
    if (get64(&from) != seq)
        return false;
    uint8_t err = *from++;
    ret_r->seq = seq;
    ret_r->err = (enum rgkv_err)(err & ~RESULT_HAS_BASE);
    ret_r->version = get64(&from);
    ret_r->size = get64(&from);
    ret_r->ino = get64(&from);
    ret_r->base_before = err & RESULT_HAS_BASE ? get64(&from) : 0;
    return true;
}

void session_result_insert(struct session_row *s, const struct session_result *r)
{
    size_t at = result_at(s, r->seq), later = s->results.len - at;
    size_t len = SESSION_RESULT_BYTES + (r->base_before ? 8 : 0);
    ASSERT(!later || le_read(s->results.data + at, 8) != r->seq);
    buf_grow(&s->results, len);
    uint8_t *to = s->results.data + at;
    memmove(to + len, to, later);
    to = put64(to, r->seq);
    to = put8(to, (uint8_t)(r->err | (r->base_before ? RESULT_HAS_BASE : 0)));
    to = put64(to, r->version);
    to = put64(to, r->size);
    to = put64(to, r->ino);
    if (r->base_before)
        put64(to, r->base_before);
}

void session_results_forget_below(struct session_row *s, uint64_t floor)
{
    size_t gone = result_at(s, floor);
    s->results.len -= gone;
    if (gone)
        memmove(s->results.data, s->results.data + gone, s->results.len);
}

size_t session_row_size(const struct session_row *s) { return SESSION_HEAD_BYTES + s->results.len; }

void session_row_encode(const struct session_row *s, uint8_t *to)
{
    to = put64(to, s->since_us);
    to = put64(to, s->last_us);
    to = put64(to, s->floor);
    if (s->results.len)
        memcpy(to, s->results.data, s->results.len);
}

/* The head is there and the results are whole, sorted, at or above the floor, within the window. Before FORMAT_RECOVERY
 * the late end of a rename could leave a first result below the floor, which the next use of the session drops. */
bool session_row_shaped(uint32_t format, struct bytes in)
{
    if (in.len < SESSION_HEAD_BYTES)
        return false;
    uint64_t floor = session_row_floor(in), least = floor;
    size_t at = SESSION_HEAD_BYTES;
    while (at + SESSION_RESULT_BYTES <= in.len) {
        const uint8_t *from = in.data + at;
        uint64_t seq = get64(&from);
        bool has_base = format >= FORMAT_INODES && *from & RESULT_HAS_BASE;
        bool is_late = format >= FORMAT_RECOVERY && at == SESSION_HEAD_BYTES && seq < floor;
        bool in_order = is_late || (seq >= least && seq - floor < SESSION_WINDOW);
        if (!in_order || *from - (has_base ? RESULT_HAS_BASE : 0) >= RGKV_ERR_COUNT)
            return false;
        least = is_late ? floor : seq + 1;
        at += SESSION_RESULT_BYTES + (has_base ? 8 : 0);
    }
    return at == in.len;
}

bool session_row_decode(struct bytes in, struct session_row *ret_s)
{
    if (!session_row_shaped(FORMAT_NEWEST, in))
        return false;
    const uint8_t *from = in.data;
    ret_s->since_us = get64(&from);
    ret_s->last_us = get64(&from);
    ret_s->floor = get64(&from);
    buf_set(&ret_s->results, bytes_from(in, SESSION_HEAD_BYTES));
    return true;
}

uint64_t session_row_floor(struct bytes in)
{
    const uint8_t *from = in.data + 16;
    return in.len >= SESSION_HEAD_BYTES ? get64(&from) : 0;
}

/* ---- extended attributes ---- */

bool xattr_next(struct reader *r, struct xattr *ret_x)
{
    if (!r->ok || !r->rest.len)
        return false;
    uint8_t name = read_u8(r);
    uint32_t value = read_le32(r);
    ret_x->name = read_bytes(r, name);
    ret_x->value = read_bytes(r, value);
    r->ok = r->ok && name;
    return r->ok;
}

void xattr_append(struct buf *out, const struct xattr *x)
{
    ASSERT(x->name.len && x->name.len <= KEY_COMPONENT_BYTES_MAX && x->value.len <= XATTR_BYTES_MAX);
    buf_put_u8(out, (uint8_t)x->name.len);
    buf_put_le32(out, (uint32_t)x->value.len);
    buf_put(out, x->name);
    buf_put(out, x->value);
}

bool xattr_find(struct bytes row, struct bytes name, struct xattr *ret_x)
{
    for (struct reader r = reader_of(row); xattr_next(&r, ret_x);)
        if (bytes_eq(ret_x->name, name))
            return true;
    return false;
}

void xattr_row_with(struct bytes row, struct bytes name, const struct bytes *value, struct buf *out)
{
    struct xattr x;
    for (struct reader r = reader_of(row); xattr_next(&r, &x);) {
        int order = bytes_cmp(name, x.name);
        if (value && order <= 0) {
            xattr_append(out, &(struct xattr){name, *value});
            value = NULL;
        }
        if (order)
            xattr_append(out, &x);
    }
    if (value)
        xattr_append(out, &(struct xattr){name, *value});
}

bool xattr_row_shaped(struct bytes in) { return xattr_row_shaped_within(in, XATTR_ROW_BYTES_MAX); }

bool xattr_row_shaped_within(struct bytes in, size_t bytes_max)
{
    struct reader r = reader_of(in);
    struct xattr x;
    struct bytes last = BYTES_EMPTY;
    while (xattr_next(&r, &x)) {
        if (bytes_cmp(x.name, last) <= 0)
            return false;
        last = x.name;
    }
    return r.ok && in.len > 0 && in.len <= bytes_max;
}

/* ---- totals ---- */

enum { NAMES_INDEXED = 1, HAS_GRANTS = 2, HAS_LINEAGE = 4 };

void kv_root_attrs_encode(const struct kv_root_attrs *a, struct buf *out)
{
    buf_put_le64(out, a->version);
    buf_put_le32(out, a->set);
    buf_put_le32(out, a->mode);
    buf_put_le32(out, a->uid);
    buf_put_le32(out, a->gid);
    buf_put_le64(out, (uint64_t)a->atime_ns);
    buf_put_le64(out, (uint64_t)a->mtime_ns);
    buf_put_le64(out, (uint64_t)a->ctime_ns);
    buf_put_le64(out, a->changes);
}

void kv_root_attrs_decode(struct reader *r, struct kv_root_attrs *ret_a)
{
    ret_a->version = read_le64(r);
    ret_a->set = read_le32(r);
    ret_a->mode = read_le32(r);
    ret_a->uid = read_le32(r);
    ret_a->gid = read_le32(r);
    ret_a->atime_ns = (int64_t)read_le64(r);
    ret_a->mtime_ns = (int64_t)read_le64(r);
    ret_a->ctime_ns = (int64_t)read_le64(r);
    ret_a->changes = read_le64(r);
}

bool totals_are_empty(const struct shard_totals *t)
{
    return !t->next_number && !t->root_changes && !t->root.version && !t->names_indexed && !t->has_grants &&
           !t->lineage.life;
}

void totals_encode(const struct shard_totals *t, struct buf *out)
{
    buf_put_u8(out, (t->names_indexed ? NAMES_INDEXED : 0) | (t->has_grants ? HAS_GRANTS : 0) |
                        (t->lineage.life ? HAS_LINEAGE : 0));
    buf_put_le64(out, t->next_number);
    buf_put_le64(out, t->root_changes);
    buf_put_le64(out, (uint64_t)t->root_changed_ns);
    kv_root_attrs_encode(&t->root, out);
    if (!t->lineage.life)
        return;
    buf_put_le64(out, t->lineage.life);
    buf_put_le64(out, t->lineage.parent);
    buf_put_le64(out, t->lineage.parent_epoch);
}

void totals_decode(struct reader *r, struct shard_totals *ret_t)
{
    uint8_t flags = read_u8(r);
    ret_t->names_indexed = flags & NAMES_INDEXED;
    ret_t->has_grants = flags & HAS_GRANTS;
    ret_t->next_number = read_le64(r);
    ret_t->root_changes = read_le64(r);
    ret_t->root_changed_ns = (int64_t)read_le64(r);
    kv_root_attrs_decode(r, &ret_t->root);
    ret_t->lineage = (struct shard_lineage){0};
    if (!(flags & HAS_LINEAGE))
        return;
    ret_t->lineage.life = read_le64(r);
    ret_t->lineage.parent = read_le64(r);
    ret_t->lineage.parent_epoch = read_le64(r);
}
