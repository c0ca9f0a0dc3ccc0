/* The map is a radix tree of four levels over the chunks. A link counts the holes below it. Only a link with chunks in
 * different states needs a node, so a change of any range writes at most seven nodes.
 *
 * A link also counts the reserved holes. If that is all of them, it overrides the counts in the nodes below it, which
 * stay as they are. So a range is reserved at the same cost, however holes and data alternate in it.
 *
 * A node is a whole data row of the value's generation, and its link names that row's revision. So old versions,
 * snapshots, clones and the garbage collector treat it like any chunk. Nodes are numbered in preorder from CHUNK_MAP
 * on, which makes each subtree one range of rows. */
#include "kv/value/holes.h"

#include "kv/fs/fs.h"

#define FANOUT 128u

static_assert(1ull * FANOUT * FANOUT * FANOUT * FANOUT == VALUE_CHUNKS_MAX, "four levels cover a value");

struct link {
    uint32_t holes;    /* In chunks. */
    uint32_t reserved; /* Of these holes. */
    uint64_t revision; /* Of the node's row. 0: all chunks have the same state. */
};

static bool same_counts(struct link a, struct link b) { return a.holes == b.holes && a.reserved == b.reserved; }

/* The place of a link in the tree. */
struct span {
    uint32_t first, chunks;
    uint32_t number; /* The chunk number of the node's row. */
};
static const struct span root_span = {0, VALUE_CHUNKS_MAX, CHUNK_MAP};

static uint32_t nodes_in(uint32_t chunks) { return (chunks - 1) / (FANOUT - 1); }

static struct span child_span(struct span s, unsigned i)
{
    uint32_t chunks = s.chunks / FANOUT;
    return (struct span){s.first + i * chunks, chunks, s.number + 1 + i * nodes_in(chunks)};
}

/* The index of the first child that has a chunk from `chunk` on. */
static unsigned child_at(struct span s, uint32_t chunk)
{
    return (MAX(chunk, s.first) - s.first) / (s.chunks / FANOUT);
}

static struct link root_of(const struct meta *m)
{
    return (struct link){chunks_of(meta_hole_bytes(m)), chunks_of(m->reserved.hole_bytes),
                         meta_hole_bytes(m) ? m->map_revision : 0};
}

/* ---- nodes ---- */

/* A generation is the revision at which it began, and all rows of the shared ones are older. */
static uint64_t generation_at(const struct meta *m, uint64_t revision)
{
    uint64_t generation = m->generation;
    for (uint32_t i = 0; i < m->n_shared && generation > revision; i++)
        generation = m->shared[i].generation;
    return generation;
}

static bool node_decode(struct bytes row, uint32_t child_chunks, struct link ret_children[FANOUT])
{
    struct reader r = reader_of(row);
    unsigned n = 0;
    read_le32(&r);
    bool reserves = r.rest.len && !r.rest.data[0];
    read_bytes(&r, reserves);
    while (r.ok && n < FANOUT) {
        unsigned run = read_u8(&r);
        struct link l = {.holes = read_le32(&r)};
        l.reserved = reserves ? read_le32(&r) : 0;
        if (reserves || (l.holes && l.holes != child_chunks))
            l.revision = read_le64(&r);
        if (l.holes > child_chunks || l.reserved > l.holes || (l.revision && child_chunks == 1) || run > FANOUT - n)
            return false;
        while (run--)
            ret_children[n++] = l;
    }
    return reader_done(&r);
}

static void node_read(struct overlay *o, uint32_t shard, const struct meta *m, struct span s, struct link l,
                      struct link ret_children[FANOUT])
{
    struct buf row = {0};
    bool found = false;
    if (l.revision) {
        struct rowkey key = row_data(shard, generation_at(m, l.revision), s.number, l.revision);
        found =
            overlay_get(o, rowkey_bytes(&key), &row) && node_decode(buf_bytes(&row), s.chunks / FANOUT, ret_children);
        if (!found && !o->err && !(o->cold && o->missed))
            o->err = RGKV_DAMAGED;
    }
    for (unsigned i = 0; i < FANOUT && !found; i++)
        ret_children[i] = (struct link){.holes = l.revision ? 0 : l.holes / FANOUT};
    for (unsigned i = 0; i < FANOUT && l.reserved == l.holes; i++)
        ret_children[i].reserved = ret_children[i].holes;
    buf_release(&row);
}

static void node_write(struct value *v, struct span s, const struct link children[FANOUT], bool reserves)
{
    struct buf row = {0};
    buf_put_le32(&row, 0);
    if (reserves)
        buf_put_u8(&row, 0);
    for (unsigned i = 0, end; i < FANOUT; i = end) {
        for (end = i + 1; end < FANOUT && !children[i].revision && !children[end].revision &&
                          same_counts(children[end], children[i]);)
            end++;
        buf_put_u8(&row, (uint8_t)(end - i));
        buf_put_le32(&row, children[i].holes);
        if (reserves)
            buf_put_le32(&row, children[i].reserved);
        if (reserves || children[i].revision)
            buf_put_le64(&row, children[i].revision);
    }
    memcpy(row_put(v->k, row_data(v->shard, v->meta->generation, s.number, v->revision), row.len), row.data, row.len);
    v->meta->high = MAX(v->meta->high, 1); /* The generation has rows now. */
    buf_release(&row);
}

/* Shared rows stay for the other values. */
static bool is_own(const struct value *v, struct link l) { return l.revision >= v->meta->generation; }

static void node_drop(struct value *v, struct span s, struct link l)
{
    const struct data_id id = {.generation = v->meta->generation, .chunk = s.number, .revision = l.revision};
    if (l.revision == v->revision)
        row_delete(v->k, row_data(v->shard, id.generation, id.chunk, id.revision));
    else if (is_own(v, l))
        gc_queue_replaced(v->k, v->shard, &id, v->revision);
}

/* ---- the tree ---- */

static uint32_t tree_find(struct overlay *o, uint32_t shard, const struct meta *m, struct span s, struct link l,
                          uint32_t from, uint32_t to, bool hole)
{
    struct link children[FANOUT];
    uint32_t found = to;
    if (!l.revision || (!hole && l.holes == s.chunks))
        return (l.holes != 0) == hole ? MAX(from, s.first) : to;
    node_read(o, shard, m, s, l, children);
    for (unsigned i = child_at(s, from); i < FANOUT && found == to && child_span(s, i).first < to; i++)
        found = tree_find(o, shard, m, child_span(s, i), children[i], from, to, hole);
    return found;
}

uint32_t holes_find(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t from, uint32_t to, bool hole)
{
    return from < MIN(to, VALUE_CHUNKS_MAX) ? tree_find(o, shard, m, root_span, root_of(m), from, to, hole) : to;
}

static bool covers(uint32_t from, uint32_t to, struct span s) { return from <= s.first && s.first + s.chunks <= to; }

static uint32_t tree_unreserved(struct overlay *o, uint32_t shard, const struct meta *m, struct span s, struct link l,
                                uint32_t from, uint32_t to)
{
    struct link children[FANOUT];
    uint32_t count = 0;
    if (l.holes == l.reserved || covers(from, to, s))
        return l.holes - l.reserved;
    node_read(o, shard, m, s, l, children);
    for (unsigned i = child_at(s, from); i < FANOUT && child_span(s, i).first < to; i++)
        count += tree_unreserved(o, shard, m, child_span(s, i), children[i], from, to);
    return count;
}

uint32_t holes_unreserved(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t from, uint32_t to)
{
    return from < to ? tree_unreserved(o, shard, m, root_span, root_of(m), from, to) : 0;
}

#define REGION_CHUNKS (HOLE_MAP_REGION_BYTES / VALUE_CHUNK_BYTES)
#define LIST_NODES 64u /* A list ends with the region in which it has read this many nodes. */

struct hole_list {
    struct overlay *rows;
    uint32_t shard;
    const struct meta *meta;
    uint32_t from, to;
    unsigned n_nodes;
    uint32_t run_from, run_to; /* The last run, which is not in `out` yet. */
    struct buf *out;
};

static void list_end_run(struct hole_list *h)
{
    if (h->run_from == h->run_to)
        return;
    buf_put_le32(h->out, h->run_from);
    buf_put_le32(h->out, h->run_to);
}

/* Lists the unreserved holes in the subtree of the link. */
static void tree_list(struct hole_list *h, struct span s, struct link l)
{
    struct link children[FANOUT];
    uint32_t from = MAX(h->from, s.first);
    if (l.holes == l.reserved)
        return;
    if (l.holes - l.reserved == s.chunks) {
        if (from != h->run_to) {
            list_end_run(h);
            h->run_from = from;
        }
        h->run_to = MIN(h->to, s.first + s.chunks);
        return;
    }
    if (++h->n_nodes == LIST_NODES)
        h->to = MIN(h->to, roundup(from + 1, REGION_CHUNKS));
    node_read(h->rows, h->shard, h->meta, s, l, children);
    for (unsigned i = child_at(s, h->from); i < FANOUT && child_span(s, i).first < h->to; i++)
        tree_list(h, child_span(s, i), children[i]);
}

void holes_list(struct overlay *o, uint32_t shard, const struct meta *m, uint64_t offset, uint64_t n_regions,
                struct buf *out)
{
    uint32_t from = chunks_of(MIN(offset, VALUE_BYTES_MAX));
    uint32_t to = from + (uint32_t)MIN(n_regions, (VALUE_CHUNKS_MAX - from) / REGION_CHUNKS) * REGION_CHUNKS;
    struct hole_list h = {.rows = o, .shard = shard, .meta = m, .from = from, .to = to, .out = out};
    buf_put_le64(out, m->reserved.end);
    size_t end_place = out->len;
    buf_put_le32(out, 0);
    if (from < to)
        tree_list(&h, root_span, root_of(m));
    list_end_run(&h);
    le_write(out->data + end_place, h.to, sizeof h.to);
}

/* The rows in holes are queued already. A cut that covered them again would walk over all rows written there later.
 * The work of one command is bounded: beyond CUT_STEPS_MAX nodes or extents, the rest counts as data. */
#define CUT_STEPS_MAX 256u
#define LEVELS 4u

struct cut {
    struct overlay *rows;
    uint32_t shard;
    const struct meta *meta;
    struct value *value; /* NULL for a probe. */
    uint32_t from, to;   /* The chunks that are neither queued nor skipped yet. */
    unsigned nodes_left, extents_left;
};

static void cut_skip_holes(struct cut *c, struct span s, struct link l)
{
    struct link children[FANOUT];
    if (l.holes == s.chunks && c->value && c->extents_left) {
        c->extents_left -= c->from < s.first;
        gc_queue_range(c->value->k, c->shard, c->meta, c->from, s.first, c->value->revision);
        c->from = s.first + s.chunks;
    }
    if (!l.holes || l.holes == s.chunks || !c->nodes_left || !c->extents_left)
        return;
    c->nodes_left--;
    node_read(c->rows, c->shard, c->meta, s, l, children);
    for (unsigned i = child_at(s, c->from); i < FANOUT && child_span(s, i).first < c->to; i++)
        cut_skip_holes(c, child_span(s, i), children[i]);
}

void holes_queue_data(struct value *v, uint32_t from, uint32_t to)
{
    struct cut c = {&v->k->rows, v->shard, v->meta, v, from, MIN(to, v->meta->high), CUT_STEPS_MAX, CUT_STEPS_MAX};
    if (c.from < c.to)
        cut_skip_holes(&c, root_span, root_of(v->meta));
    gc_queue_range(v->k, v->shard, v->meta, c.from, c.to, v->revision);
}

void holes_probe_data(struct overlay *o, uint32_t shard, const struct meta *m, uint32_t from, uint32_t to)
{
    struct cut c = {o, shard, m, NULL, from, to, CUT_STEPS_MAX + LEVELS, CUT_STEPS_MAX};
    if (from < to) /* Even for a clone that has no rows yet: a punch creates rows at its edges. */
        cut_skip_holes(&c, root_span, root_of(m));
}

static struct link tree_set(struct value *v, struct span s, struct link l, uint32_t from, uint32_t to,
                            enum chunk_state state)
{
    const struct link all = state == CHUNK_RESERVED ? (struct link){l.holes, l.holes, l.revision}
                                                    : (struct link){.holes = state == CHUNK_HOLE ? s.chunks : 0};
    if (same_counts(l, all))
        return l;
    if (covers(from, to, s)) {
        if (!all.revision && is_own(v, l))
            gc_queue_cut(v->k, v->shard, v->meta->generation, s.number, s.number + nodes_in(s.chunks), v->revision);
        return all;
    }
    struct link children[FANOUT], sum = {l.holes, l.reserved, v->revision};
    node_read(&v->k->rows, v->shard, v->meta, s, l, children);
    for (unsigned i = child_at(s, from); i < FANOUT && child_span(s, i).first < to; i++) {
        struct link child = tree_set(v, child_span(s, i), children[i], from, to, state);
        sum.holes += child.holes - children[i].holes;
        sum.reserved += child.reserved - children[i].reserved;
        children[i] = child;
    }
    if (same_counts(sum, l))
        return l;
    node_drop(v, s, l);
    if (state != CHUNK_RESERVED && same_counts(sum, all))
        return all;
    node_write(v, s, children, sum.reserved);
    return sum;
}

/* Only the last chunk of a value may be short. The state of a whole one does not matter. */
static enum chunk_state short_chunk_state(const struct meta *m)
{
    return m->reserved.hole_bytes % VALUE_CHUNK_BYTES ? CHUNK_RESERVED : meta_ends_in_hole(m) ? CHUNK_HOLE : CHUNK_DATA;
}

static enum chunk_state state_of(const struct value *v, uint32_t chunk)
{
    if (!chunk_is_hole(&v->k->rows, v->shard, v->meta, chunk))
        return CHUNK_DATA;
    return holes_unreserved(&v->k->rows, v->shard, v->meta, chunk, chunk + 1) ? CHUNK_HOLE : CHUNK_RESERVED;
}

/* The value has its new size already. `last` is the state of its last chunk afterwards. */
static void map_change(struct value *v, uint32_t from, uint32_t to, enum chunk_state state, enum chunk_state last)
{
    struct meta *m = v->meta;
    struct link root = from < to ? tree_set(v, root_span, root_of(m), from, to, state) : root_of(m);
    uint64_t beyond_end = (uint64_t)chunks_of(m->attr.size) * VALUE_CHUNK_BYTES - m->attr.size;
    m->map_revision = root.revision;
    m->attr.hole_bytes =
        (uint64_t)(root.holes - root.reserved) * VALUE_CHUNK_BYTES - (last == CHUNK_HOLE ? beyond_end : 0);
    m->reserved.hole_bytes = (uint64_t)root.reserved * VALUE_CHUNK_BYTES - (last == CHUNK_RESERVED ? beyond_end : 0);
}

void holes_set(struct value *v, uint32_t from, uint32_t to, enum chunk_state state)
{
    enum chunk_state last = short_chunk_state(v->meta);
    bool to_end = from < to && to == chunks_of(v->meta->attr.size);
    map_change(v, from, to, state, to_end && (state != CHUNK_RESERVED || last == CHUNK_HOLE) ? state : last);
}

void holes_resize(struct value *v, uint64_t size)
{
    struct meta *m = v->meta;
    uint32_t old_end = chunks_of(m->attr.size), end = chunks_of(size);
    bool shrinks = size < m->attr.size;
    m->attr.size = size;
    if (shrinks) {
        map_change(v, end, VALUE_CHUNKS_MAX, CHUNK_DATA, end ? state_of(v, end - 1) : CHUNK_DATA);
        return;
    }
    map_change(v, old_end, end, CHUNK_HOLE, end > old_end ? CHUNK_HOLE : short_chunk_state(m));
    holes_set(v, old_end, MIN(end, chunks_of(m->reserved.end)), CHUNK_RESERVED);
}
