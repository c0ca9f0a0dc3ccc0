/* The *seal* of a log: a small file beside the segments that records how much of the log is durable (P117). Without the
 * seal, a bad block at the end of the log would look like an unfinished write.
 *
 * The file has two slots of one block each. A write goes to the older slot, so a torn write leaves the newer one.
 * A slot holds these numbers, each of 8 bytes and little-endian, and then zeros:
 *
 *     generation | segment | offset | last index | last term | commit | term_max | lost index | lost term | hash
 *
 * The hash is XXH3 of the numbers before it, seeded with the log's identity. All calls block. After an error other than
 * DAMAGED the vfs has the sentence. */
#ifndef RGKV_STORE_WAL_SEAL_H
#define RGKV_STORE_WAL_SEAL_H

#include "store/wal/wal.h"

#define WAL_SEAL_NAME "seal"

struct seal_record {
    uint64_t segment, offset;  /* The log is durable up to this byte of this segment. */
    struct raft_entry_id last; /* The last entry of that part of the log. */
    uint64_t commit;
    uint64_t term_max;         /* The log gets no higher term until a newer record allows that term. */
    struct raft_entry_id lost; /* The last entry of a lost tail that the log still lacks. {0}: none. */
};

struct seal {              /* {0} is a seal without a file. */
    struct vfs_file *file; /* NULL also after a failed write. */
    uint64_t seed, generation;
    struct seal_record newer, older; /* The record of an invalid slot is {0}. */
};

/* Reads the file from the disk (P116). NOT_FOUND; DAMAGED if no slot is valid; or an error of the disk. */
MUST_USE enum rgkv_err seal_open(struct seal *s, struct vfs *v, const char *dir, const struct wal_identity *id);
/* Replaces the file atomically and durably. Both slots get `record`. */
MUST_USE enum rgkv_err seal_create(struct seal *s, struct vfs *v, const char *dir, const struct wal_identity *id,
                                   const struct seal_record *record);
/* Makes `record` durable in the older slot, unless both slots have it. After NO_SPACE the call may be repeated. Any
 * other error closes the file, and only seal_create() may follow. */
MUST_USE enum rgkv_err seal_write(struct seal *s, struct vfs *v, const struct seal_record *record);
void seal_close(struct seal *s, struct vfs *v);

#endif
