/* Compaction of a range by hand.
 *
 * RocksDB bounds such a compaction by its input files and by what each of them overlaps on the next level. But it also
 * rewrites all that lies between two of them, and the output must fit on the disk beside the input. So a range that is
 * larger than the free space is compacted in pieces. */
#include "store/rocks/internal.h"

#include <stdlib.h>
#include <sys/statvfs.h>

#define PIECE_BYTES (8u << 20)

struct file_end {
    struct bytes key; /* The last one. */
    uint64_t bytes;
};

static void compact(struct table_rocks *t, struct bytes first, struct bytes last)
{
    rocksdb_compactoptions_t *o = rocksdb_compactoptions_create();
    rocksdb_compactoptions_set_exclusive_manual_compaction(o, 0);
    rocksdb_compactoptions_set_bottommost_level_compaction(o, 3 /* what this run has not written itself */);
    rocksdb_compact_range_opt(t->db, o, (const char *)first.data, first.len, (const char *)last.data, last.len);
    rocksdb_compactoptions_destroy(o);
}

static int by_key(const void *a, const void *b)
{
    return bytes_cmp(((const struct file_end *)a)->key, ((const struct file_end *)b)->key);
}

/* The files that end in the range, sorted. The keys borrow from `files`; the caller frees the array. */
static struct file_end *list_ends(const rocksdb_livefiles_t *files, struct bytes from, struct bytes to, size_t *ret_n)
{
    int count = rocksdb_livefiles_count(files);
    struct file_end *ends = mem_alloc(((size_t)count + 1) * sizeof(*ends));
    size_t n = 0;
    for (int i = 0; i < count; i++) {
        size_t len;
        const char *text = rocksdb_livefiles_largestkey(files, i, &len);
        struct bytes key = bytes_of(text, len);
        if (bytes_cmp(from, key) < 0 && bytes_cmp(key, to) < 0)
            ends[n++] = (struct file_end){key, rocksdb_livefiles_size(files, i)};
    }
    qsort(ends, n, sizeof(*ends), by_key);
    *ret_n = n;
    return ends;
}

void table_rocks_piece_end(struct table_rocks *t, struct bytes from, struct bytes to, uint64_t bytes, struct buf *end)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(t->db);
    size_t n, i = 0;
    struct file_end *ends = list_ends(files, from, to, &n);
    for (; i < n && ends[i].bytes < bytes; i++)
        bytes -= ends[i].bytes;
    buf_set(end, i < n ? ends[i].key : to);
    if (i < n)
        buf_put_u8(end, 0);
    mem_free(ends);
    rocksdb_livefiles_destroy(files);
}

static void compact_in_pieces(struct table_rocks *t, struct bytes from, struct bytes to)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(t->db);
    size_t n;
    struct file_end *ends = list_ends(files, from, to, &n);
    struct buf first = {0};
    uint64_t bytes = 0;
    buf_put(&first, from);
    for (size_t i = 0; i < n; i++) {
        bytes += ends[i].bytes;
        if (bytes < PIECE_BYTES || bytes_cmp(ends[i].key, buf_bytes(&first)) < 0)
            continue;
        compact(t, buf_bytes(&first), ends[i].key);
        bytes = 0;
        buf_set(&first, ends[i].key);
        buf_put_u8(&first, 0);
    }
    compact(t, buf_bytes(&first), to);
    buf_release(&first);
    mem_free(ends);
    rocksdb_livefiles_destroy(files);
}

void table_rocks_compact(struct table_rocks *t, struct bytes from, struct bytes to)
{
    struct statvfs s;
    bool known = statvfs(t->dir, &s) == 0 && s.f_blocks;
    if (known && (uint64_t)s.f_bavail * s.f_frsize < table_rocks_range_bytes(&t->table, from, to))
        compact_in_pieces(t, from, to);
    else
        compact(t, from, to);
}
