#include "node/core/list_guard.h"

#include "kv/scan/protocol.h"
#include "kv/txn/map_keys.h"

/* No other name sorts between the list and its substitute, so a listing stays in order. */
#define SUBSTITUTE_PREFIX KEY_LIST_FILE "\001"

static bool is_list(struct bytes name) { return bytes_eq(name, bytes_str(KEY_LIST_FILE)); }

/* The first numbered name that hashes to the list's shard. */
static void substitute(uint32_t nshards, struct buf *out)
{
    uint32_t shard = kv_key_shard(bytes_str(KEY_LIST_FILE), nshards);
    unsigned number = 0;
    do {
        buf_clear(out);
        buf_printf(out, SUBSTITUTE_PREFIX "%u", number++);
    } while (kv_key_shard(buf_bytes(out), nshards) != shard);
}

static void translate(struct bytes *key, uint32_t nshards, struct buf *room)
{
    if (!is_list(*key) && !bytes_starts(*key, bytes_str(KEY_LIST_FILE "/")))
        return;
    substitute(nshards, room);
    buf_put(room, bytes_from(*key, strlen(KEY_LIST_FILE)));
    *key = buf_bytes(room);
}

static void translate_line_key(const void *nshards, struct bytes *key, struct buf *room)
{
    translate(key, *(const uint32_t *)nshards, room);
}

static bool mentions_list(struct bytes data)
{
    return data.len && memmem(data.data, data.len, KEY_LIST_FILE, strlen(KEY_LIST_FILE));
}

/* No line of a transaction is meant for the list. */
static void translate_txn(struct kv_request *q, uint32_t nshards, struct buf *room)
{
    if (mentions_list(q->data))
        txn_map_keys(q, translate_line_key, &nshards, room);
}

/* Translates the paths in a scan of the root. A malformed request stays as it is, and the shard refuses it. */
static void translate_scan(struct kv_request *q, uint32_t nshards, struct buf *room)
{
    struct scan_request s;
    struct buf after = {0}, hidden = {0}, scratch = {0};
    if (!mentions_list(q->data) || !scan_request_parse(q->data, &s))
        return;
    translate(&s.after, nshards, &after);
    while (s.hidden.len) {
        struct bytes path = bytes_take_field(&s.hidden, '\0');
        translate(&path, nshards, &scratch);
        buf_put(&hidden, path);
        buf_put_u8(&hidden, '\0');
    }
    s.hidden = buf_bytes(&hidden);
    scan_request_put(room, &s);
    q->data = buf_bytes(room);
    buf_release(&after);
    buf_release(&hidden);
    buf_release(&scratch);
}

static bool lists_root(const struct kv_request *q) { return q->op == KV_LIST && !q->key.len; }
static bool scans_root(const struct kv_request *q) { return q->op == KV_SCAN && !q->key.len; }

void list_guard_translate(struct kv_request *q, uint32_t nshards, struct buf room[static 2])
{
    if (q->op == KV_TXN)
        translate_txn(q, nshards, &room[0]);
    if (scans_root(q))
        translate_scan(q, nshards, &room[0]);
    if (q->op == KV_TXN || list_guard_is_for_list(q))
        return;
    translate(&q->key, nshards, &room[0]);
    if (kv_has_key2(q) || lists_root(q))
        translate(&q->key2, nshards, &room[1]);
    if (lists_root(q) && q->list.names_max == 1)
        q->list.names_max = 2; /* A page of only the list would be empty, and the client could not go on. */
}

static void filter_names(struct bytes names, struct bytes stand_in, struct buf *out)
{
    struct reader r = reader_of(names);
    struct kv_dirent d;
    while (kv_dirent_next(&r, &d)) {
        if (is_list(d.name))
            continue;
        if (bytes_eq(d.name, stand_in))
            d.name = bytes_str(KEY_LIST_FILE);
        kv_dirent_append(out, &d);
    }
}

static void filter_parts(struct bytes parts, struct bytes stand_in, struct buf *out)
{
    struct reader r = reader_of(parts);
    struct kv_part p;
    struct buf names = {0};
    while (kv_part_next(&r, &p)) {
        buf_clear(&names);
        filter_names(p.names, stand_in, &names);
        if (p.more && !names.len)
            break; /* The page ended right after the list. The client asks for this shard again. */
        buf_put_le32(out, p.shard);
        buf_put_u8(out, p.more);
        buf_put_le32(out, (uint32_t)names.len);
        buf_put(out, buf_bytes(&names));
    }
    buf_release(&names);
}

static void filter_page(struct bytes page, uint32_t nshards, struct buf *out)
{
    struct reader r = reader_of(page);
    struct buf path = {0};
    buf_put(out, read_bytes(&r, SCAN_PAGE_HEAD_BYTES));
    for (struct scan_entry e; scan_entry_next(&r, &e);) {
        buf_set(&path, e.path);
        if (!list_guard_show_key(&path, nshards))
            continue;
        e.path = buf_bytes(&path);
        scan_entry_put(out, &e);
    }
    buf_release(&path);
}

void list_guard_filter(const struct kv_request *q, uint32_t nshards, struct kv_reply *reply, struct buf *room)
{
    struct buf stand_in = {0};
    if (!(lists_root(q) || scans_root(q)) || reply->err || !mentions_list(reply->data))
        return;
    substitute(nshards, &stand_in);
    if (scans_root(q))
        filter_page(reply->data, nshards, room);
    else if (q->flags & KV_ALL_SHARDS)
        filter_parts(reply->data, buf_bytes(&stand_in), room);
    else
        filter_names(reply->data, buf_bytes(&stand_in), room);
    reply->data = buf_bytes(room);
    buf_release(&stand_in);
}

bool list_guard_show_key(struct buf *key, uint32_t nshards)
{
    struct buf stand_in = {0};
    if (!bytes_starts(buf_bytes(key), bytes_str(SUBSTITUTE_PREFIX)))
        return !is_list(buf_bytes(key));
    substitute(nshards, &stand_in);
    size_t len = stand_in.len, shown_len = strlen(KEY_LIST_FILE);
    if (bytes_starts(buf_bytes(key), buf_bytes(&stand_in)) && (key->len == len || key->data[len] == '/')) {
        memmove(key->data + shown_len, key->data + len, key->len - len);
        key->len -= len - shown_len;
    }
    buf_release(&stand_in);
    return true;
}
