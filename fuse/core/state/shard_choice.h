/* Chooses the shard of a new top-level directory (P105). Pure. The *home* is the shard that the name hashes to.
 *
 * A directory gets into another shard in two steps: it is made under a hidden name that hashes there, and is then
 * renamed. Its home keeps only a redirect (kv/cross/redirect.c). */
#ifndef RGKV_FUSE_SHARD_CHOICE_H
#define RGKV_FUSE_SHARD_CHOICE_H

#include "ctrl/ctrl.h"
#include "fuse/core/state/space.h"

#define HIDDEN_NAME_BYTES 48u
#define MKDIR_PREFIX ".mkdir-" /* Of the hidden name of a plain directory, which is empty until its rename. */

struct shard_use {
    bool is_listed; /* False: its group has not replied, so the shard is not chosen. */
    bool is_empty;  /* It has no directory. */
    bool is_local;  /* Its group has a member on the calling machine. */
    unsigned volumes;
    unsigned unused_volumes; /* They have neither an owner nor data. */
};

struct expected_size {
    uint64_t data_bytes;  /* Will be written at once. */
    uint64_t limit_bytes; /* The size limit; the volume may stay far below it. 0: there is no limit. */
};

struct shard_question {
    const struct ctrl_view *view;
    const struct space_disks *disks;
    const struct shard_use *uses; /* One for each shard. NULL: only the room decides. */
    uint32_t home;
    bool home_has_refused; /* Its group is full, whatever the reports say. */
    struct expected_size size;
};

bool shard_home_lacks_room(const struct shard_question *q); /* Its group is full or nearly full. */
uint32_t shard_choose(const struct shard_question *q);      /* Returns the home if no group takes writes. */

/* Gives STEM-N, with the lowest N for which that name hashes to the shard. */
void shard_name(const char *stem, uint32_t shard, uint32_t nshards, char *ret_name, size_t size);
/* The same for the stem PREFIX and 16 hex digits of `random`. */
void shard_hidden_name(const char *prefix, uint64_t random, uint32_t shard, uint32_t nshards,
                       char ret_name[static HIDDEN_NAME_BYTES]);

#endif
