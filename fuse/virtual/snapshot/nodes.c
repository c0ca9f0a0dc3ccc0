#include "fuse/virtual/snapshot/nodes.h"

#include <endian.h>

#define ST_INO_MIN (1ull << 52)

static_assert((NSHARDS_MAX + 1ull) << INO_SHARD_BIT < SNAP_ID_MIN, "no file of the store has the id of a snapshot's");

#define LISTINGS_BYTES_MAX (16u << 20)
#define LISTINGS_MIN 16u /* Listings kept at any size, so that a walk does not reread a huge parent directory. */

void snap_listing_release(struct snap_listing *l)
{
    charge_release(&l->charge);
    mem_free(l->entries);
    buf_release(&l->names);
    buf_release(&l->attrs);
    *l = (struct snap_listing){0};
}

/* An entrance's names change, so its listing must stay. */
void snap_listing_used(struct snap_nodes *t, struct snap_node *n)
{
    struct snap_listing *l = &n->listing;
    size_t bytes = snap_is_entrance(n) ? 0 : l->room * sizeof *l->entries + l->names.cap + l->attrs.cap;
    budget_charge(&t->listings, &l->charge, l, MIN(bytes, LISTINGS_BYTES_MAX / LISTINGS_MIN));
    for (struct snap_listing *old; (old = budget_evict(&t->listings, LISTINGS_BYTES_MAX));)
        snap_listing_release(old);
}

/* ---- the table ---- */

struct snap_node *snap_node_by_id(const struct snap_nodes *t, uint64_t id)
{
    struct snap_node *n;
    HASH_FIND(by_id, t->by_id, &id, sizeof(id), n);
    return n;
}

struct snap_node *snap_node_by_key(const struct snap_nodes *t, const struct snap_key *k)
{
    struct snap_node *n;
    HASH_FIND(by_key, t->by_key, k, sizeof(*k), n);
    return n;
}

struct snap_node *snap_node_add(struct snap_nodes *t, uint64_t id, struct snap_node *parent, const char *name,
                                const struct snap_key *k)
{
    struct snap_node *n = mem_zalloc(sizeof(*n) + strlen(name) + 1);
    n->id = id ? id : ++t->last_id;
    n->key = *k;
    n->parent = parent;
    memcpy(n->name, name, strlen(name) + 1);
    if (parent) {
        n->top = snap_is_entrance(parent) ? n : parent->top;
        parent->children++;
    }
    HASH_ADD(by_id, t->by_id, id, sizeof(n->id), n);
    HASH_ADD(by_key, t->by_key, key, sizeof(n->key), n);
    return n;
}

static void node_free(struct snap_nodes *t, struct snap_node *n)
{
    ASSERT(t->by_id && t->by_key);
    HASH_DELETE(by_id, t->by_id, n);
    HASH_DELETE(by_key, t->by_key, n);
    snap_listing_release(&n->listing);
    mem_free(n);
}

void snap_node_forget(struct snap_nodes *t, struct snap_node *n, uint64_t lookups)
{
    n->lookups -= MIN(n->lookups, lookups);
    while (!snap_is_entrance(n) && !n->lookups && !n->children) {
        struct snap_node *parent = n->parent;
        node_free(t, n);
        parent->children--;
        n = parent;
    }
}

void snap_nodes_init(struct snap_nodes *t) { *t = (struct snap_nodes){.last_id = SNAP_ID_MIN - 1, .prefix = ""}; }

void snap_nodes_release(struct snap_nodes *t)
{
    struct snap_node *n = t->by_id;
    HASH_CLEAR(by_key, t->by_key);
    HASH_CLEAR(by_id, t->by_id);
    while (n) {
        struct snap_node *next = n->by_id.next;
        snap_listing_release(&n->listing);
        mem_free(n);
        n = next;
    }
}

/* ---- numbers ---- */

uint64_t snap_st_ino(uint64_t snapshot, const struct kv_attr *a)
{
    const uint64_t identity[] = {htole64(a->ino), htole64(a->type == KV_DIR ? snapshot : a->version)};
    return ST_INO_MIN | hash64(bytes_of(identity, sizeof(identity))) % ST_INO_MIN;
}

/* A top has no inode number in its key, so the entrance's listing can tell this number too. */
uint64_t snap_node_st_ino(const struct snap_node *n)
{
    if (snap_is_entrance(n))
        return snap_st_ino(0, &(struct kv_attr){.type = KV_DIR, .ino = n->key.entrance});
    return snap_st_ino(n->key.snapshot, n == n->top ? &(struct kv_attr){.type = KV_DIR} : &n->attr);
}

/* ---- paths ---- */

/* Appends the names from below `start` down to `n`, each after a slash unless `out` is empty. */
static void put_names(const struct snap_node *start, const struct snap_node *n, struct buf *out)
{
    size_t len = 0;
    for (const struct snap_node *at = n; at != start; at = at->parent)
        len += 1 + strlen(at->name);
    len -= len && !out->len;
    uint8_t *begin = buf_grow(out, len), *end = begin + len;
    for (; n != start; n = n->parent) {
        end -= strlen(n->name);
        memcpy(end, n->name, strlen(n->name));
        if (end > begin)
            *--end = '/';
    }
}

void snap_print_path(const struct snap_node *n, struct buf *out)
{
    if (!snap_is_entrance(n))
        put_names(n->top->parent, n, out);
}

static void put_number(uint64_t ino, struct buf *out)
{
    uint8_t room[KEY_NUMBER_BYTES];
    buf_put(out, key_for_ino(ino, room));
}

void snap_address_top(const struct snap_nodes *t, uint64_t snapshot, enum snap_top reach, struct buf *room,
                      struct kv_request *q)
{
    buf_clear(room);
    if (reach == TOP_BY_NUMBER)
        put_number(t->dir, room);
    else
        buf_put(room, bytes_str(t->prefix));
    q->fs_snapshot = snapshot;
    q->shard = t->dir_shard;
    q->within = reach == TOP_BY_NUMBER ? t->dir : 0;
    q->key = buf_bytes(room);
}

void snap_address(const struct snap_nodes *t, const struct snap_node *n, const char *name, struct buf *room,
                  struct kv_request *q)
{
    bool names_contents = name || q->op == KV_LIST; /* Only then can the number of `n` itself begin the path. */
    const struct snap_node *start = n;
    while (start != n->top && !(start->attr.indexed && (start != n || names_contents)))
        start = start->parent;
    snap_address_top(t, n->key.snapshot, n->top->reach, room, q);
    if (start->attr.indexed && (start != n || names_contents)) {
        buf_clear(room);
        put_number(start->attr.ino, room);
    }
    size_t key_len = room->len;
    put_names(start, n, room);
    if (name)
        buf_printf(room, "%s%s", room->len ? "/" : "", name);
    struct bytes path = buf_bytes(room);
    q->key = key_len ? bytes_first(path, key_len) : key_top(path);
    q->data = bytes_from(path, MIN(q->key.len + 1, path.len));
    if (n != n->top)
        q->shard = (uint32_t)n->key.shard;
}
