/* The offsets that readdir hands out, for all directories of a mount. An offset stands for a name, and a listing
 * continues after that name. So an offset stays valid when names are removed, and in another stream. Offsets are serial
 * numbers of 31 bits, because 32-bit programs keep no more.
 *
 * A name keeps its offset in later listings. The offsets that were listed least recently are forgotten when their names
 * exceed DIR_OFFSETS_BYTES_MAX. Pure. */
#ifndef RGKV_FUSE_DIR_OFFSETS_H
#define RGKV_FUSE_DIR_OFFSETS_H

#include "base/archive.h"

#define DIR_OFFSET_START 2u /* follows "." (0) and ".." (1); larger offsets follow a name */
#define DIR_OFFSET_MAX 0x7ffffffeu
#define DIR_OFFSETS_BYTES_MAX (8u << 20)

/* The size of a reply to readdir. An open directory keeps the names of its last reply, because this table may evict
 * their offsets. To bound that memory, replies are short while many directories are open. */
static inline size_t dir_page_bytes(size_t requested, unsigned open_dirs)
{
    return open_dirs > 32 ? MIN(requested, 4096) : requested;
}

struct dir_offsets {
    struct dir_run *runs;    /* the least recently listed first */
    struct name_node *index; /* the runs by their keys */
    size_t bytes;            /* of all runs */
    uint32_t last;           /* the newest offset */
};

/* A random seed makes it unlikely that an offset of an earlier mount is valid in this one. */
void dir_offsets_init(struct dir_offsets *t, uint32_t seed);
void dir_offsets_release(struct dir_offsets *t);
/* The offset for the place after `name` in the directory with the number `dir`. */
uint32_t dir_offsets_add(struct dir_offsets *t, uint64_t dir, const char *name);
/* Replaces the contents of `ret_name` by the name of that offset, without a NUL. False: the offset is forgotten, or is
 * not one of this directory. */
MUST_USE bool dir_offsets_find(const struct dir_offsets *t, uint64_t dir, uint64_t offset, struct buf *ret_name);
void dir_offsets_archive(struct archive *a, struct dir_offsets *t);

#endif
