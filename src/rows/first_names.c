#include "rows/first_names.h"

#include "base/secret_hash.h"

static struct dir_note *slot_of(struct first_names *f, struct bytes dir)
{
    return &f->slots[secret_hash(dir) % FIRST_NAMES_SLOTS];
}

void first_names_release(struct first_names *f)
{
    for (unsigned i = 0; i < FIRST_NAMES_SLOTS; i++) {
        buf_release(&f->slots[i].dir);
        buf_release(&f->slots[i].rest);
        buf_release(&f->slots[i].names);
    }
}

struct dir_note *first_names_of(struct first_names *f, struct bytes dir)
{
    struct dir_note *d = slot_of(f, dir);
    if (!bytes_eq(buf_bytes(&d->dir), dir)) {
        buf_set(&d->dir, dir);
        buf_set(&d->rest, dir);
        d->names.len = d->n = 0;
    }
    return d;
}

static void name_insert(struct dir_note *d, size_t at, struct bytes name)
{
    size_t behind = d->names.len - at;
    buf_grow(&d->names, name.len + 1);
    memmove(d->names.data + at + name.len + 1, d->names.data + at, behind);
    memcpy(d->names.data + at, name.data, name.len);
    d->names.data[at + name.len] = 0;
    d->n++;
}

static void name_remove(struct dir_note *d, size_t at)
{
    size_t len = dir_note_name(d, at).len + 1;
    d->names.len -= len;
    memmove(d->names.data + at, d->names.data + at + len, d->names.len - at);
    d->n--;
}

static void end_before_last(struct dir_note *d)
{
    size_t at = (size_t)((uint8_t *)memrchr(d->names.data, 0, d->names.len - 1) - d->names.data) + 1;
    buf_set(&d->rest, buf_bytes(&d->dir));
    buf_put(&d->rest, dir_note_name(d, at));
    name_remove(d, at);
}

static void name_change(struct dir_note *d, struct bytes name, bool there)
{
    size_t at = 0;
    while (at < d->names.len && bytes_cmp(dir_note_name(d, at), name) < 0)
        at += dir_note_name(d, at).len + 1;
    bool noted = at < d->names.len && bytes_eq(dir_note_name(d, at), name);
    if (there && !noted)
        name_insert(d, at, name);
    if (!there && noted)
        name_remove(d, at);
    if (d->n > FIRST_NAMES_MAX)
        end_before_last(d);
}

/* The key of a directory ends with a NUL, and a name has none. */
static struct dir_note *note_covering(struct first_names *f, struct bytes key)
{
    const uint8_t *end = memrchr(key.data, 0, key.len);
    if (!end)
        return NULL;
    struct bytes dir = bytes_first(key, (size_t)(end - key.data) + 1);
    struct dir_note *d = slot_of(f, dir);
    return bytes_eq(buf_bytes(&d->dir), dir) && bytes_cmp(key, buf_bytes(&d->rest)) < 0 ? d : NULL;
}

void first_names_change(struct first_names *f, struct bytes key, bool there)
{
    struct dir_note *d = note_covering(f, key);
    if (d)
        name_change(d, bytes_from(key, d->dir.len), there);
}

void first_names_forget(struct first_names *f, struct bytes key)
{
    struct dir_note *d = note_covering(f, key);
    if (d)
        buf_clear(&d->dir);
}

bool dir_note_extend(struct dir_note *d, struct bytes key, bool is_row)
{
    buf_set(&d->rest, key);
    if (!is_row || d->n == FIRST_NAMES_MAX)
        return false;
    name_insert(d, d->names.len, bytes_from(key, d->dir.len));
    buf_put_u8(&d->rest, 0);
    return true;
}
