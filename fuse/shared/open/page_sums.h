/* Checksums of the stored bytes from which the kernel's pages of one file were made. The kernel writes a changed page
 * back as a whole, so the mount must find out first whether another mount has changed that page meanwhile. The table
 * takes about 0.1 % of the bytes that the kernel has read. Pure. */
#ifndef RGKV_FUSE_PAGE_SUMS_H
#define RGKV_FUSE_PAGE_SUMS_H

#include "base/archive.h"

#define SUM_PAGE_BYTES 4096u /* The kernel's pages are multiples of this. */
#define SUM_CHUNK_BYTES (64 * SUM_PAGE_BYTES)

struct page_sums { /* {0} is empty. */
    struct sum_chunk *chunks;
};

/* The `len` bytes at `offset` are `data` and then zeros, in that version of the file. `offset` begins a page. */
void page_sums_set(struct page_sums *s, uint64_t version, uint64_t offset, size_t len, struct bytes data);
/* Forgets the pages that have a byte from `from` up to `to`. */
void page_sums_forget(struct page_sums *s, uint64_t from, uint64_t to);
/* Returns a version that is no newer than any in which these pages were set. UINT64_MAX: none of them has a sum. */
uint64_t page_sums_oldest(const struct page_sums *s, uint64_t offset, size_t len);
/* True if writing `len` bytes at `offset` undoes no change. `stored` is what the file has in those pages now. */
bool page_sums_match(const struct page_sums *s, uint64_t offset, size_t len, struct bytes stored);

/* The chunks are numbered in the order of their first use, and stay until page_sums_release. */
unsigned page_sums_chunk_count(const struct page_sums *s);
uint64_t page_sums_chunk_offset(const struct page_sums *s, unsigned number);

void page_sums_release(struct page_sums *s);
void page_sums_archive(struct archive *a, struct page_sums *s);

#endif
