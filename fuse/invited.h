/* The key file of a mount: which one it is, and an invite in it, which is exchanged at the first mount for a key that nobody else has seen. */
#ifndef RGKV_FUSE_INVITED_H
#define RGKV_FUSE_INVITED_H

#include "fuse/embedded.h"
#include "auth/key_file.h"

struct invited {
    char path[KEY_PATH_BYTES + 80];
    char fresh[KEY_PATH_BYTES + 88]; /* beside it: the new key, until the cluster knows it */
    bool once;                       /* the file is an invite */
};

/* The directory that the key is for becomes the prefix, unless one was given. A file that is missing or wrong is told of by the first contact. */
void invited_begin(struct invited *v, struct options *o, const struct embedded *e);
/* Writes the new key beside the old one, unless it is there since a mount that was killed. With a sentence. */
MUST_USE enum rgkv_err invited_prepare(const struct invited *v, uint8_t ret_public[ED25519_BYTES], struct buf *why);
/* The new key takes the place of the invite. False: there is none, or it cannot. */
bool invited_finish(struct invited *v);

#endif
