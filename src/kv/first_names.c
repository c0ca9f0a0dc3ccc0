#include "kv/first_names.h"

static struct first_name *slot_of(struct first_names *f, struct bytes dir) { return &f->slots[hash64(dir) % FIRST_NAMES_SLOTS]; }

void first_names_release(struct first_names *f)
{
    for (unsigned i = 0; i < FIRST_NAMES_SLOTS; i++) {
        buf_release(&f->slots[i].dir);
        buf_release(&f->slots[i].key);
    }
}

void first_names_note(struct first_names *f, struct bytes dir, struct bytes key)
{
    struct first_name *n = slot_of(f, dir);
    buf_clear(&n->dir);
    buf_put(&n->dir, dir);
    buf_clear(&n->key);
    buf_put(&n->key, key);
}

struct bytes first_names_of(struct first_names *f, struct bytes dir)
{
    const struct first_name *n = slot_of(f, dir);
    return bytes_eq(buf_bytes(&n->dir), dir) ? buf_bytes(&n->key) : dir;
}

/* The key of a directory ends with a NUL, and a name has none. */
void first_names_put(struct first_names *f, struct bytes key)
{
    const uint8_t *end = memrchr(key.data, 0, key.len);
    if (!end)
        return;
    struct bytes dir = bytes_first(key, (size_t)(end - key.data) + 1);
    if (bytes_cmp(key, first_names_of(f, dir)) < 0)
        first_names_note(f, dir, key);
}
