#include "auth/key_dir.h"

void key_dir_init(struct key_dir *d, const struct access_line *l, const uint8_t *successor)
{
    ASSERT(l->path[0]);
    *d = (struct key_dir){.line = *l, .successor = key_id(successor ? successor : l->key)};
}

static struct kv_request attribute(enum kv_op op, const char *name)
{
    return (struct kv_request){.op = op,
                               .key = bytes_str(ACCESS_FILE),
                               .xattr_name = bytes_str(name),
                               .mode = KEY_LIST_MODE};
}

struct kv_request key_dir_forget(const char *name) { return attribute(KV_XATTR_REMOVE, name); }

static struct bytes encode(struct key_dir *d)
{
    struct buf b = {.data = d->room, .cap = sizeof(d->room)}; /* never grows */
    buf_put_le64(&b, d->number);
    buf_put_le64(&b, key_id(d->line.key));
    buf_put_le64(&b, d->successor);
    return buf_bytes(&b);
}

bool key_dir_next(struct key_dir *d, struct kv_request *ret_q)
{
    switch (d->step) {
    case KEY_DIR_READ:
        *ret_q = attribute(KV_XATTR_GET, d->line.name);
        break;
    case KEY_DIR_STAT_NUMBER:
        *ret_q = (struct kv_request){.op = KV_STAT, .key = access_number_key(d->number, (char *)d->room)};
        break;
    case KEY_DIR_STAT_PATH:
        *ret_q = (struct kv_request){.op = KV_STAT, .key = bytes_str(d->line.path)};
        break;
    case KEY_DIR_WRITE:
        *ret_q = attribute(KV_XATTR_SET, d->line.name);
        ret_q->data = encode(d);
        break;
    case KEY_DIR_DONE:
        return false;
    }
    return true;
}

static enum key_dir_step attribute_read(struct key_dir *d, struct bytes value)
{
    struct reader r = reader_of(value);
    uint64_t own = key_id(d->line.key), number = read_le64(&r);
    uint64_t first = read_le64(&r), second = read_le64(&r);
    if (!r.ok || !number || (first != own && second != own))
        return KEY_DIR_STAT_PATH;
    d->number = number;
    d->has_successor = first == d->successor || second == d->successor;
    return KEY_DIR_STAT_NUMBER;
}

static enum key_dir_step step_after(struct key_dir *d, const struct kv_reply *found)
{
    bool is_dir = found && found->attr.type == KV_DIR;
    switch (d->step) {
    case KEY_DIR_READ:
        return attribute_read(d, found ? found->data : BYTES_EMPTY);
    case KEY_DIR_STAT_NUMBER:
        if (!is_dir)
            return KEY_DIR_STAT_PATH;
        return d->has_successor ? KEY_DIR_DONE : KEY_DIR_WRITE;
    case KEY_DIR_STAT_PATH:
        if (!is_dir || (found->attr.ino == d->number && d->has_successor))
            return KEY_DIR_DONE;
        d->number = found->attr.ino;
        return KEY_DIR_WRITE;
    case KEY_DIR_WRITE:
    case KEY_DIR_DONE:
        break;
    }
    return KEY_DIR_DONE;
}

void key_dir_replied(struct key_dir *d, enum rgkv_err err, const struct kv_reply *reply)
{
    bool missing = d->step != KEY_DIR_WRITE && (err == RGKV_NO_DATA || err == RGKV_NOT_FOUND || err == RGKV_NOT_DIR);
    d->err = missing ? RGKV_OK : err;
    d->step = d->err ? KEY_DIR_DONE : step_after(d, err ? NULL : reply);
}
