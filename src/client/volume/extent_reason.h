/* Says why a volume gets no extent reads (V17), for `.ctrl/mount/extent_reads`. No read depends on the result. Pure. */
#ifndef RGKV_CLIENT_VOLUME_EXTENT_REASON_H
#define RGKV_CLIENT_VOLUME_EXTENT_REASON_H

#include "client/client.h"

struct volume;

/* What has happened since extent reads were last allowed or forbidden. */
struct extent_history {
    bool map_refused; /* The last request for a map has failed. */
    bool had_map, had_pieces;
    enum { LAST_READ_NONE, LAST_READ_GOOD, LAST_READ_FAILED } last_read;
};

/* What only the caller knows about its connection to the local member. */
struct extent_path {
    bool has_tls, has_socket, is_root;
};

/* True if a large file was read since the last call. Compute the reason only then, because idle connections close. */
bool volume_extent_reason_is_due(struct volume *v);
struct local_member volume_local_member(const struct volume *v);
/* Returns a literal of the form "CODE: SENTENCE". Scripts may compare the code. */
const char *volume_extent_reason(const struct volume *v, struct local_member member, struct extent_path path);

#endif
