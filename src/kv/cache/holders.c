#include "kv/cache/holders.h"

#include "base/array.h"

struct lease_holders *lease_holders_new(void) { return mem_zalloc(sizeof(struct lease_holders)); }

void lease_holders_free(struct lease_holders *h)
{
    mem_free(h->by_client);
    mem_free(h);
}

/* The index of the first holder with this or a higher id. */
static unsigned position(const struct lease_holders *h, uint64_t client)
{
    return ARRAY_SEARCH(h->by_client, h->n, client, client);
}

const struct lease_holder *kv_lease_holder_at(const struct kv *k, unsigned i)
{
    return i < k->lease_holders->n ? &k->lease_holders->by_client[i] : NULL;
}

const struct lease_holder *kv_lease_holder(const struct kv *k, uint64_t client)
{
    const struct lease_holder *found = kv_lease_holder_at(k, position(k->lease_holders, client));
    return found && found->client == client ? found : NULL;
}

static void insert(struct lease_holders *h, struct lease_holder holder)
{
    unsigned at = position(h, holder.client);
    ARRAY_RESERVE_ONE(h->by_client, h->n, h->room);
    memmove(h->by_client + at + 1, h->by_client + at, (h->n++ - at) * sizeof(holder));
    h->by_client[at] = holder;
}

static void erase(struct lease_holders *h, uint64_t client)
{
    unsigned at = position(h, client);
    memmove(h->by_client + at, h->by_client + at + 1, (--h->n - at) * sizeof(*h->by_client));
}

void lease_holders_load(struct kv *k)
{
    struct rowkey from = row_lease_holders(), to = rowkey_end(from);
    struct scan s;
    if (k->format < FORMAT_READ_LEASES)
        return;
    scan_open(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (!k->rows.err && scan_next(&s)) {
        struct reader key = reader_of(bytes_from(s.key, from.len));
        uint64_t client = read_be64(&key);
        if (reader_done(&key) && s.value.len == 1 && s.value.data[0] <= 1)
            insert(k->lease_holders, (struct lease_holder){client, s.value.data[0]});
        else
            k->rows.err = RGKV_DAMAGED;
    }
    scan_close(&s);
}

enum rgkv_err lease_holder_apply(struct kv *k, const struct kv_command *c)
{
    struct lease_holders *h = k->lease_holders;
    bool known = kv_lease_holder(k, c->holder.client);
    if (k->format < FORMAT_READ_LEASES)
        return RGKV_INVALID;
    if (!known && c->listed && h->n >= LEASE_HOLDERS_MAX)
        return RGKV_BUSY;
    if (known)
        erase(h, c->holder.client);
    if (c->listed) {
        insert(h, c->holder);
        *row_put(k, row_lease_holder(c->holder.client), 1) = c->holder.kernel;
    } else if (known)
        row_delete(k, row_lease_holder(c->holder.client));
    return RGKV_OK;
}
