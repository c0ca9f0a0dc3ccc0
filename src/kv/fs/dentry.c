/* Where the row of a name is.
 *
 * A directory has a home: a string that its children's rows are named by, and that stays the same however often the directory is renamed. So a
 * rename moves one row, whatever is below. A name's place is its directory's home, a slash and the name; at the root it is the name alone.
 *
 *     a directory made since FORMAT_DIR_PREFIXES    home: a slash and its number, 16 hexadecimal digits
 *     one made before                        home: the place that it had then. Its meta row says so in words once the directory was renamed
 *
 * Before FORMAT_DIR_PREFIXES every home is a path, and so is every place: what was stored then is where it belongs.
 *
 * A place row says where the file or directory of a number is. There is one for each directory, for what is below one, and for a file at the
 * root that was renamed: its meta row tells that (`placed`). What was made before FORMAT_DIR_PREFIXES gets them after the switch, some at a time. A home row
 * says which directory has a home that is a path, and was renamed. */
#include "kv/machine.h"

#define HOME_IS_NUMBER 1u /* `high` of a directory's meta row */

static size_t number_write(uint64_t ino, uint8_t to[KEY_NUMBER_BYTES])
{
    static const char digits[] = "0123456789abcdef";
    to[0] = '/';
    for (unsigned i = 1; i < KEY_NUMBER_BYTES; i++)
        to[i] = (uint8_t)digits[ino >> (64 - 4 * i) & 15];
    return KEY_NUMBER_BYTES;
}

struct bytes place_number(uint64_t ino, uint8_t to[KEY_NUMBER_BYTES]) { return bytes_of(to, number_write(ino, to)); }

/* `to` may be where the place is. */
static size_t home_write(const struct meta *dir, struct bytes place, uint8_t *to)
{
    if (dir->high == HOME_IS_NUMBER)
        return number_write(dir->attr.ino, to);
    struct bytes home = dir->tail_len ? meta_tail(dir) : place;
    if (home.len)
        memmove(to, home.data, home.len);
    return home.len;
}

struct bytes place_home(const struct meta *dir, struct bytes place, struct place_room *room)
{
    return bytes_of(room->home, home_write(dir, place, room->home));
}

void place_dir_new(const struct kv *k, struct meta *dir)
{
    dir->high = k->format >= FORMAT_DIR_PREFIXES ? HOME_IS_NUMBER : 0;
}

/* ---- the rows ---- */

void place_write(struct op *o, struct bytes place, struct meta *m)
{
    struct rowkey row = row_place(o->q->shard, m->attr.ino);
    if (o->k->format < FORMAT_DIR_PREFIXES || m->attr.alias)
        return;
    memcpy(overlay_put(o->rows, rowkey_bytes(&row), place.len), place.data, place.len);
    m->attr.placed = true;
}

static bool has_row(struct bytes place, enum kv_type type) { return type == KV_DIR || key_parent(place).len; }

/* It is about to get another place; the home stays. */
void place_leave(struct op *o, struct bytes place, struct meta *m)
{
    if (m->attr.type != KV_DIR || m->high == HOME_IS_NUMBER || m->tail_len)
        return;
    struct rowkey row = row_home(o->q->shard, place);
    struct buf number = {.data = overlay_put(o->rows, rowkey_bytes(&row), 8), .cap = 8};
    buf_put_le64(&number, m->attr.ino);
    memcpy(m->tail, place.data, place.len);
    m->tail_len = (uint32_t)place.len;
}

void place_forget(struct op *o, struct bytes place, const struct meta *m)
{
    if (o->k->format >= FORMAT_DIR_PREFIXES && (m->attr.placed || has_row(place, m->attr.type))) {
        struct rowkey row = row_place(o->q->shard, m->attr.ino);
        overlay_delete(o->rows, rowkey_bytes(&row));
    }
    if (m->attr.type == KV_DIR && m->tail_len) {
        struct rowkey row = row_home(o->q->shard, meta_tail(m));
        overlay_delete(o->rows, rowkey_bytes(&row));
    }
}

/* One pass over the meta rows fills in both place rows and the alias index. */
void places_begin(struct kv *k, uint32_t shard, bool empty)
{
    struct shard *s = &k->shards[shard];
    struct rowkey begun = row_home(shard, BYTES_EMPTY);
    bool places = k->format >= FORMAT_DIR_PREFIXES && !overlay_get(&k->rows, rowkey_bytes(&begun), &k->row);
    bool index = k->format >= FORMAT_INODES && !s->totals.names_indexed && s->keys;
    if (places)
        memset(overlay_put(&k->rows, rowkey_bytes(&begun), 8), 0, 8);
    if (index) {
        s->totals.names_indexed = true;
        kv_shard_changed(k, shard);
    }
    if ((places && !empty) || index)
        expiry_places(k, shard, BYTES_EMPTY);
}

void places_add(struct kv *k, uint32_t shard, struct bytes place, struct bytes meta_row)
{
    struct kv_attr a;
    if (!attr_decode(meta_row, &a)) {
        k->rows.err = RGKV_DAMAGED;
        return;
    }
    struct rowkey row = row_place(shard, a.ino);
    if (a.alias)
        link_index_add(k, shard, a.ino, place);
    else if (has_row(place, a.type) && !(a.placed && k->format >= FORMAT_INODES))
        memcpy(overlay_put(&k->rows, rowkey_bytes(&row), place.len), place.data, place.len);
}

/* 0: there is no such row. */
static size_t place_read(struct op *o, uint64_t ino, uint8_t to[KEY_BYTES_MAX])
{
    struct rowkey row = row_place(o->q->shard, ino);
    struct buf *found = &o->k->row;
    if (!overlay_get(o->rows, rowkey_bytes(&row), found))
        return 0;
    if (found->len == 0 || found->len > KEY_BYTES_MAX) {
        o->rows->err = RGKV_DAMAGED;
        return 0;
    }
    if (place_is_moved(buf_bytes(found))) {
        struct reader r = reader_of(bytes_from(buf_bytes(found), 1));
        o->moved = o->q->within ? 0 : read_le32(&r) + 1;
        return 0;
    }
    memcpy(to, found->data, found->len);
    return found->len;
}

struct bytes place_of_number(struct op *o, uint64_t ino, uint8_t room[KEY_BYTES_MAX])
{
    return bytes_of(room, place_read(o, ino, room));
}

bool place_is_here(struct op *o, uint64_t ino)
{
    uint8_t place[KEY_BYTES_MAX];
    return place_read(o, ino, place) > 0;
}

void place_moved(struct op *o, uint64_t ino, uint32_t shard)
{
    struct rowkey row = row_place(o->q->shard, ino);
    if (o->k->format < FORMAT_REDIRECTS)
        return;
    struct buf b = {.data = overlay_put(o->rows, rowkey_bytes(&row), PLACE_MOVED_BYTES), .cap = PLACE_MOVED_BYTES};
    buf_put_u8(&b, 0);
    buf_put_le32(&b, shard);
    expiry_moved(o->k, o->q->shard, ino);
}

/* Unless it came back. */
void place_forget_moved(struct kv *k, uint32_t shard, uint64_t ino)
{
    struct rowkey row = row_place(shard, ino);
    if (overlay_get(&k->rows, rowkey_bytes(&row), &k->row) && place_is_moved(buf_bytes(&k->row)))
        overlay_delete(&k->rows, rowkey_bytes(&row));
}

/* ---- upwards ---- */

static struct bytes home_of_place(struct bytes place) { return key_parent(place); }

/* The place of the directory whose home this is; 0: the root. `to` may be where the home is. */
static size_t dir_of_home(struct op *o, struct bytes home, uint8_t to[KEY_BYTES_MAX])
{
    struct rowkey row = row_home(o->q->shard, home);
    struct bytes below;
    uint64_t ino;
    if (home.len == 0)
        return 0;
    if (key_number(home, &ino, &below)) {
        size_t len = place_read(o, ino, to);
        if (!len)
            o->rows->err = RGKV_DAMAGED;
        return len;
    }
    if (overlay_get(o->rows, rowkey_bytes(&row), &o->k->row) && o->k->row.len == 8) {
        struct reader r = reader_of(buf_bytes(&o->k->row));
        return place_read(o, read_le64(&r), to);
    }
    memmove(to, home.data, home.len);
    return home.len;
}

void place_find_parent(struct op *o, struct place *p, struct place_room *room)
{
    p->parent = place_is_shared(p->key) ? BYTES_EMPTY
                                        : bytes_of(room->parent, dir_of_home(o, home_of_place(p->key), room->parent));
}

bool place_below(struct op *o, struct bytes place, struct bytes dir)
{
    uint8_t at[KEY_BYTES_MAX];
    if (place.len)
        memcpy(at, place.data, place.len);
    for (size_t len = place.len; len; len = dir_of_home(o, home_of_place(bytes_of(at, len)), at))
        if (bytes_eq(bytes_of(at, len), dir))
            return true;
    return false;
}

size_t place_top(struct op *o, struct bytes place, uint8_t to[KEY_BYTES_MAX])
{
    uint8_t above[KEY_BYTES_MAX];
    size_t len = place.len;
    if (!len)
        return 0;
    memcpy(to, place.data, len);
    for (;;) {
        size_t up = dir_of_home(o, home_of_place(bytes_of(to, len)), above);
        if (!up)
            return len;
        memcpy(to, above, up);
        len = up;
    }
}

/* ---- downwards ---- */

struct walk {
    struct op *o;
    struct place_room *room;
    size_t home;   /* bytes of room->key: the directory's home, which the next name stands behind. 0: the root */
    size_t place;  /* bytes of room->key */
    size_t parent; /* bytes of room->parent */
};

static enum rgkv_err walk_name(struct walk *w, struct bytes name)
{
    size_t at = w->home;
    if (at + 1 + name.len > KEY_BYTES_MAX)
        return RGKV_NAME_TOO_LONG;
    if (at)
        w->room->key[at++] = '/';
    memcpy(w->room->key + at, name.data, name.len);
    w->place = at + name.len;
    return RGKV_OK;
}

static enum rgkv_err walk_into(struct walk *w, struct bytes name)
{
    struct meta m;
    struct bytes place = bytes_of(w->room->key, w->place);
    if (!op_find(w->o, place, &m))
        return RGKV_NOT_FOUND;
    if (m.attr.type != KV_DIR)
        return RGKV_NOT_DIR;
    if (op_tells(w->o, name) && !confine_allows(w->o, place))
        return RGKV_NOT_FOUND;
    op_tell(w->o, name, &m.attr);
    memcpy(w->room->parent, place.data, place.len);
    w->parent = place.len;
    w->home = home_write(&m, place, w->room->key);
    return RGKV_OK;
}

/* The root, or what has the number that the path begins with. *ret_below: the rest of the path, empty if that is meant itself. */
static enum rgkv_err walk_begin(struct walk *w, struct bytes path, struct bytes *ret_below)
{
    uint64_t ino;
    *ret_below = path;
    if (!key_number(path, &ino, ret_below))
        return RGKV_OK;
    w->place = place_read(w->o, ino, w->room->key);
    if (!w->place)
        return RGKV_NOT_FOUND;
    return ret_below->len ? walk_into(w, BYTES_EMPTY) : RGKV_OK;
}

static enum rgkv_err walk(struct walk *w, struct bytes path)
{
    enum rgkv_err err = walk_begin(w, path, &path);
    while (!err && path.len) {
        const uint8_t *slash = memchr(path.data, '/', path.len);
        struct bytes name = bytes_first(path, slash ? (size_t)(slash - path.data) : path.len);
        err = walk_name(w, name);
        if (!slash)
            break;
        if (!err)
            err = walk_into(w, name);
        path = bytes_from(path, name.len + 1);
    }
    return err;
}

void place_find(struct op *o, struct bytes path, struct place_room *room, struct place *ret_p)
{
    *ret_p = (struct place){.key = path};
    if (!path.len || !memchr(path.data, '/', path.len))
        return;
    struct walk w = {.o = o, .room = room};
    ret_p->err = walk(&w, path);
    ret_p->key = bytes_of(room->key, ret_p->err ? 0 : w.place);
    ret_p->parent = bytes_of(room->parent, w.parent);
    if (!ret_p->err && !w.parent)
        place_find_parent(o, ret_p, room); /* it was named by its number alone */
}

bool place_follow(struct op *o, uint64_t ino, struct place_room *room, struct place *p)
{
    size_t len =
        o->k->format >= FORMAT_DIR_PREFIXES && confine_allows_number(o, ino) ? place_read(o, ino, room->key) : 0;
    if (!len)
        return false;
    *p = (struct place){.key = bytes_of(room->key, len)};
    place_find_parent(o, p, room);
    return true;
}
