/* The map is a radix tree of four levels over the chunks. A link counts the holes below it. Only a link with both holes
 * and data leads to a node, so a change of any range writes at most seven nodes.
 *
 * A node is a whole data row of the value's generation, and its link names that row's revision. So old versions,
 * snapshots, clones and the garbage collector treat it like any chunk. Nodes are numbered in preorder from CHUNK_MAP
 * on, which makes each subtree one range of rows. */
#include "kv/fs/holes.h"

#include "kv/fs/fs.h"

#define FANOUT 128u

static_assert(1ull * FANOUT * FANOUT * FANOUT * FANOUT == VALUE_CHUNKS_MAX, "four levels cover a value");

struct link {
    uint32_t holes;    /* In chunks. */
    uint64_t revision; /* Of the node's row. 0: all chunks are holes, or none is. */
};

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
    return (struct link){chunks_of(m->attr.hole_bytes), m->attr.hole_bytes ? m->map_revision : 0};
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
    while (r.ok && n < FANOUT) {
        unsigned run = read_u8(&r);
        struct link l = {.holes = read_le32(&r)};
        if (l.holes && l.holes != child_chunks)
            l.revision = read_le64(&r);
        if (l.holes > child_chunks || run > FANOUT - n)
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
    buf_release(&row);
}

static void node_write(struct value *v, struct span s, const struct link children[FANOUT])
{
    struct buf row = {0};
    buf_put_le32(&row, 0);
    for (unsigned i = 0, end; i < FANOUT; i = end) {
        for (end = i + 1; end < FANOUT && !children[i].revision && children[end].holes == children[i].holes;)
            end++;
        buf_put_u8(&row, (uint8_t)(end - i));
        buf_put_le32(&row, children[i].holes);
        if (children[i].revision)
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
    if (!l.revision)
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

static struct link tree_set(struct value *v, struct span s, struct link l, uint32_t from, uint32_t to, bool hole)
{
    const struct link all = {.holes = hole ? s.chunks : 0};
    if (l.holes == all.holes)
        return l;
    if (from <= s.first && s.first + s.chunks <= to) {
        if (is_own(v, l))
            gc_queue_cut(v->k, v->shard, v->meta->generation, s.number, s.number + nodes_in(s.chunks), v->revision);
        return all;
    }
    struct link children[FANOUT];
    uint32_t holes = l.holes;
    node_read(&v->k->rows, v->shard, v->meta, s, l, children);
    for (unsigned i = child_at(s, from); i < FANOUT && child_span(s, i).first < to; i++) {
        holes -= children[i].holes;
        children[i] = tree_set(v, child_span(s, i), children[i], from, to, hole);
        holes += children[i].holes;
    }
    if (holes == l.holes)
        return l;
    node_drop(v, s, l);
    if (holes == all.holes)
        return all;
    node_write(v, s, children);
    return (struct link){holes, v->revision};
}

/* The value has its new size already. Only its last chunk may be a short hole. */
static void map_change(struct value *v, uint32_t from, uint32_t to, bool hole, bool ends_in_hole)
{
    struct meta *m = v->meta;
    struct link root = from < to ? tree_set(v, root_span, root_of(m), from, to, hole) : root_of(m);
    uint64_t beyond_end = (uint64_t)chunks_of(m->attr.size) * VALUE_CHUNK_BYTES - m->attr.size;
    m->map_revision = root.revision;
    m->attr.hole_bytes = (uint64_t)root.holes * VALUE_CHUNK_BYTES - (ends_in_hole ? beyond_end : 0);
}

void holes_set(struct value *v, uint32_t from, uint32_t to, bool hole)
{
    bool to_end = from < to && to == chunks_of(v->meta->attr.size);
    map_change(v, from, to, hole, to_end ? hole : meta_ends_in_hole(v->meta));
}

void holes_resize(struct value *v, uint64_t size)
{
    struct meta *m = v->meta;
    uint32_t old_end = chunks_of(m->attr.size), end = chunks_of(size);
    bool shrinks = size < m->attr.size;
    m->attr.size = size;
    if (shrinks)
        map_change(v, end, VALUE_CHUNKS_MAX, false, end && chunk_is_hole(&v->k->rows, v->shard, m, end - 1));
    else
        map_change(v, old_end, end, true, end > old_end || meta_ends_in_hole(m));
}
