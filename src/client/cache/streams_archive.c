/* A successor has no leases. It ends its predecessor's streams first, so that no leader waits for them, and so that a
 * late renewal of the predecessor cannot affect a stream that is in use. */
#include "client/cache/cache_internal.h"

static void stream_archive(struct archive *a, struct cache_stream *s)
{
    ARCHIVE_NUMBER(a, 1, s->gid);
    ARCHIVE_NUMBER(a, 2, s->id);
    ARCHIVE_NUMBER(a, 3, s->kernel);
    ARCHIVE_NUMBER(a, 4, s->acked);
}

void cache_archive(struct archive *a, struct cache *k)
{
    for (struct cache_stream *s = k->streams; s; s = s->next)
        if (s->id)
            ARCHIVE_PART(a, 1, stream_archive, s);
    while (archive_has(a, 1)) {
        struct cache_stream *s = mem_zalloc(sizeof *s);
        ARCHIVE_PART(a, 1, stream_archive, s);
        s->state = STREAM_IS_ENDING;
        s->seen = s->acked;
        LL_PREPEND(k->streams, s);
    }
}
