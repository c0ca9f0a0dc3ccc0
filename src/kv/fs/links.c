/* Hard links.
 *
 * A file with one name has one meta row, at the place of its name. With the second name it becomes shared:
 *
 *     place of a name      alias row: the file's number. One for each name
 *     "/number/"           the meta row of the file, with the count of its names. Its place row leads here
 *
 * So a request by name reads one row more, and a request by number does not. The last name takes the file with it; a file that has a single name
 * left stays shared until that name goes or is renamed to another shard. Since FORMAT_INODES an index row for each name leads from the file to its names.
 * All names are below one top-level directory: only there they surely stay in one shard. */
#include "kv/machine.h"

static struct bytes shared_place(uint64_t ino, uint8_t to[KEY_NUMBER_BYTES + 1])
{
    struct bytes number = place_number(ino, to);
    to[number.len] = '/';
    return bytes_of(to, number.len + 1);
}

bool place_is_shared(struct bytes place)
{
    uint64_t ino;
    struct bytes below;
    return place.len == KEY_NUMBER_BYTES + 1 && key_number(place, &ino, &below);
}

bool link_follow(struct op *o, uint8_t room[KEY_BYTES_MAX], struct bytes *place, struct meta *m)
{
    if (!m->attr.alias)
        return true;
    *place = shared_place(m->attr.ino, room);
    if (!op_find(o, *place, m))
        o->rows->err = RGKV_DAMAGED; /* a name without its file */
    return !o->rows->err;
}

struct kv_attr link_attr(struct op *o, const struct meta *name)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes place;
    struct meta file;
    if (!name->attr.alias)
        return name->attr;
    file.attr = name->attr;
    return link_follow(o, room, &place, &file) ? file.attr : name->attr;
}

void link_index_add(struct kv *k, uint32_t shard, uint64_t ino, struct bytes name)
{
    struct rowkey row = row_alias(shard, ino, name);
    if (k->format >= FORMAT_INODES)
        overlay_put(&k->rows, rowkey_bytes(&row), 0);
}

void link_index_remove(struct op *o, uint64_t ino, struct bytes name)
{
    struct rowkey row = row_alias(o->q->shard, ino, name);
    if (o->k->format >= FORMAT_INODES)
        overlay_delete(o->rows, rowkey_bytes(&row));
}

bool link_has_name_below(struct op *o, uint64_t ino, struct bytes dir)
{
    struct rowkey from = row_alias(o->q->shard, ino, BYTES_EMPTY), to = rowkey_end(from);
    struct scan s;
    bool below = false;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!below && scan_next(&s))
        below = place_below(o, bytes_from(s.key, from.len), dir);
    scan_close(&s);
    return below;
}

void link_unshare(struct op *o, struct bytes name, struct meta *m)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes place;
    if (!m->attr.alias || link_attr(o, m).links > 1 || !link_follow(o, room, &place, m))
        return;
    link_index_remove(o, m->attr.ino, name);
    op_remove(o, place);
    place_write(o, name, m);
    op_store(o, name, m);
}

static void alias_store(struct op *o, struct bytes place, const struct kv_attr *file)
{
    struct meta alias = {.attr = {.type = file->type, .alias = true, .ino = file->ino, .version = o->revision}};
    op_store(o, place, &alias);
    link_index_add(o->k, o->q->shard, file->ino, place);
}

static void file_store(struct op *o, struct bytes place, struct meta *m)
{
    m->attr.version = o->revision;
    m->attr.ctime_ns = o->q->now_ns;
    op_store(o, place, m);
}

/* ---- a name comes ---- */

static bool same_top(struct op *o, const struct meta *file)
{
    uint8_t a[KEY_BYTES_MAX], b[KEY_BYTES_MAX];
    struct bytes top = bytes_of(a, place_top(o, o->at2.parent, a));
    if (!top.len)
        return false;
    return bytes_eq(top, bytes_of(b, place_top(o, o->at.parent, b))) ||
           (place_is_shared(o->at.key) && link_has_name_below(o, file->attr.ino, top));
}

/* `at` becomes the place of the file's own row. */
static enum rgkv_err link_check(struct op *o, struct meta *ret_file)
{
    struct meta there;
    if (!op_find_meant(o, ret_file))
        return op_missing(&o->at);
    if (ret_file->attr.type == KV_DIR)
        return RGKV_NOT_PERMITTED;
    if (o->at2.err)
        return o->at2.err;
    if (op_find(o, o->at2.key, &there))
        return RGKV_EXISTS;
    return same_top(o, ret_file) ? RGKV_OK : RGKV_CROSS_SHARD;
}

enum rgkv_err op_link(struct op *o)
{
    uint8_t room[KEY_BYTES_MAX];
    struct meta m;
    enum rgkv_err err = link_check(o, &m);
    if (err)
        return err;
    struct bytes place = shared_place(m.attr.ino, room);
    if (!place_is_shared(o->at.key)) {
        alias_store(o, o->at.key, &m.attr);
        place_write(o, place, &m);
    }
    m.attr.links = MAX(m.attr.links, 1) + 1;
    file_store(o, place, &m);
    alias_store(o, o->at2.key, &m.attr);
    op_touch_parent(o, &o->at2);
    o->attr = m.attr;
    return RGKV_OK;
}

/* ---- a name goes ---- */

void link_drop(struct op *o, struct bytes name, struct meta *m)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes place;
    if (o->k->format >= FORMAT_INODES)
        link_unshare(o, name, m); /* so that its history names the directory */
    if (!m->attr.alias) {
        op_drop(o, name, m);
        return;
    }
    op_remove(o, name);
    link_index_remove(o, m->attr.ino, name);
    if (!link_follow(o, room, &place, m))
        return;
    if (m->attr.links > 1) {
        m->attr.links--;
        file_store(o, place, m);
        o->attr = m->attr; /* tells that the file lives on */
    } else
        op_drop(o, place, m);
}
