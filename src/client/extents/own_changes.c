/* Updates the maps when the store confirms a change that this client has made. A volume's owner reports its changes
 * explicitly. On a shared mount the engine learns of them from the replies to its own patches. */
#include "base/mutant.h"
#include "client/engine.h"

void client_maps_forget(struct client *c, uint64_t ino, struct kv_span span)
{
    maps_forget(&c->extents.maps, ino, span);
}

void client_maps_drop(struct client *c, uint64_t ino)
{
    mapped_file_free(&c->extents.maps, mapped_file_find(&c->extents.maps, ino));
}

/* After any other kind of change the maps stay those of the old version, until a read of a newer one drops them. */
void maps_follow_patch(struct client *c, const struct kv_request *q, const struct kv_reply *reply)
{
    struct maps *m = &c->extents.maps;
    struct mapped_file *f = m->files ? mapped_file_find(m, reply->attr.ino) : NULL;
    if (!f || f->token || !patch_continues(q, reply, f->attr.version))
        return;
    for (unsigned i = 0; i < q->n_ranges && !MUTANT(maps_ignore_own_changes); i++)
        maps_forget(m, f->ino, (struct kv_span){q->ranges[i].offset, q->ranges[i].offset + q->ranges[i].len});
    if (q->flags & KV_TRUNCATE)
        maps_forget(m, f->ino, (struct kv_span){q->new_size, VALUE_BYTES_MAX});
    if (q->flags & KV_PUNCH)
        maps_forget(m, f->ino, q->span);
    f->attr = reply->attr;
}
