/* A cache of redirects. The contents of a renamed top-level directory may be in another shard than its name
 * (kv/cross/redirect.c). The name's shard replies with a redirect, and the cache sends later requests straight to the
 * right shard. A stale entry costs one more request. A file that a request names by inode number is cached under that
 * number, because its name may belong to another file by now. */
#include "client/engine.h"

struct name {
    UT_hash_handle hh;
    uint32_t shard;
    uint8_t text[];
};

static struct name *name_find(const struct client *c, struct bytes top)
{
    struct name *n = NULL;
    if (c->names && top.len)
        HASH_FIND(hh, c->names, top.data, top.len, n);
    return n;
}

static void name_forget(struct client *c, struct name *n)
{
    HASH_DELETE(hh, c->names, n);
    mem_free(n);
}

static struct bytes number_of(const struct kv_request *q, uint8_t room[KEY_NUMBER_BYTES])
{
    if (q->flags & KV_IF_INO)
        return key_for_ino(q->ino, room);
    return q->key.len && q->key.data[0] == '/' ? bytes_first(q->key, MIN(q->key.len, KEY_NUMBER_BYTES)) : BYTES_EMPTY;
}

static const struct name *name_of(const struct client *c, const struct kv_request *q)
{
    uint8_t room[KEY_NUMBER_BYTES];
    const struct name *n = name_find(c, number_of(q, room));
    return n ? n : name_find(c, key_top(q->key));
}

bool names_route(const struct client *c, const struct kv_request *q, uint32_t *ret_shard)
{
    const struct name *n = c->names ? name_of(c, q) : NULL;
    *ret_shard = n ? n->shard : kv_key_shard(q->key, c->view.nshards);
    return n != NULL;
}

uint32_t names_shard(const struct client *c, struct bytes key)
{
    const struct name *n = name_find(c, key_top(key));
    return n ? n->shard : kv_key_shard(key, c->view.nshards);
}

struct kv_shard_hint names_hint(const struct client *c, struct bytes key)
{
    const struct name *n = name_find(c, key_top(key));
    return (struct kv_shard_hint){.known = n != NULL, .shard = n ? n->shard : 0};
}

void names_learn(struct client *c, struct kv_request *q, uint32_t shard)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct bytes number = number_of(q, room), top = number.len ? number : key_top(q->key);
    struct name *n = name_find(c, top);
    if (kv_by_number(q))
        q->flags |= KV_NUMBER_REDIRECTED;
    if (n)
        name_forget(c, n);
    if (!top.len || (!number.len && shard == kv_key_shard(q->key, c->view.nshards)))
        return;
    if (HASH_COUNT(c->names) >= CLIENT_NAMES_MAX)
        name_forget(c, c->names);
    n = mem_zalloc(sizeof(*n) + top.len);
    n->shard = shard;
    memcpy(n->text, top.data, top.len);
    HASH_ADD_KEYPTR(hh, c->names, n->text, top.len, n);
}

/* The cache may have bypassed the shard that knows the file or has its old version. A path also becomes invalid when
 * its top-level directory is renamed. So the search tries the key's shard, and then the shard in which the file was
 * created. */
bool names_search(const struct client *c, struct request *r, enum rgkv_err err, uint32_t *ret_shard)
{
    const struct kv_request *q = &r->kv;
    bool old_version = (q->op == KV_GET || q->op == KV_PIN) && q->flags & KV_IF_VERSION;
    if (!kv_by_number(q) || (err != RGKV_NOT_FOUND && !(err == RGKV_STALE && old_version)))
        return false;
    uint32_t of_key = kv_key_shard(q->key, c->view.nshards), of_number = kv_ino_shard(q->ino, c->view.nshards);
    bool is_path = q->key.data[0] != '/' && key_top(q->key).len < q->key.len;
    if (!r->sent_on && q->shard != of_key) {
        *ret_shard = of_key;
        return true;
    }
    if (r->tried_first_shard || of_number == q->shard || of_number == of_key || !(is_path || old_version))
        return false;
    r->tried_first_shard = true;
    *ret_shard = of_number;
    return true;
}

void names_free(struct client *c)
{
    while (c->names)
        name_forget(c, c->names);
}
