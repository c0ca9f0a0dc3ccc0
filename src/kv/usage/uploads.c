/* An upload may replace a file in a full directory, so it cannot count with the files. limits.c checks two things
 * instead: the upload must fit in place of the file that it names, and all open uploads together must fit the limit. */
#include "kv/usage/usage.h"

/* The file that the piece's key names. */
struct destination {
    uint64_t owner;
    uint64_t credit; /* The charge that a commit would replace. */
};

uint64_t usage_owner_for_write(const struct op *o)
{
    return o->q->max_bytes ? o->q->within : owner_of(ledger_of(o), o->at.key);
}

static struct destination destination_find(const struct op *o)
{
    struct op copy = *o; /* The lookup may note that the file has moved, which is no concern of a piece. */
    struct meta file;
    bool found = op_find_file(&copy, &file) && file.attr.type == KV_FILE;
    return (struct destination){.owner = usage_owner_for_write(&copy),
                                .credit = found ? USAGE_NAME_BYTES + meta_charged(&file) : 0};
}

void usage_upload_grew(struct op *o, const struct meta *upload)
{
    const struct ledger l = ledger_of(o);
    struct usage_upload u;
    if (o->k->format < FORMAT_LARGE)
        return;
    struct destination to = destination_find(o);
    if (!upload_charge_read(l, o->q->upload.id, &u))
        u.owner = to.owner;
    uint64_t bytes = meta_allocated(upload), charge = USAGE_NAME_BYTES + bytes;
    if (!u.owner)
        return;
    struct growth *g = growth_of(o->k, u.owner);
    if (g)
        g->upload_name_charge = (int64_t)USAGE_NAME_BYTES - (int64_t)to.credit;
    if (bytes == u.bytes)
        return;
    if (g && bytes > u.bytes) {
        g->uploaded = true;
        g->upload_excess = charge - MIN(charge, to.credit);
    }
    counter_add_uploading(l, u.owner, bytes - u.bytes);
    u.bytes = bytes;
    upload_charge_store(l, o->q->upload.id, &u);
}

void usage_upload_ended(struct kv *k, uint32_t shard, uint64_t id)
{
    const struct ledger l = {k, shard};
    struct usage_upload u;
    if (k->format < FORMAT_LARGE || !upload_charge_read(l, id, &u))
        return;
    counter_add_uploading(l, u.owner, 0 - u.bytes);
    row_delete(k, row_usage(shard, USAGE_UPLOAD, id));
}

void usage_upload_probe(struct op *o)
{
    struct usage_upload u;
    if (o->k->format < FORMAT_LARGE || !upload_charge_read(ledger_of(o), o->q->upload.id, &u))
        return;
    usage_probe_top(ledger_of(o), u.owner);
}
