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

/* Sets the checksums of the `len` bytes at `offset`, which must begin a page. In that version of the file, these bytes
 * are `data` followed by zeros. */
void page_sums_set(struct page_sums *s, uint64_t version, uint64_t offset, size_t len, struct bytes data);
/* Forgets the checksums of all pages that overlap the range from `from` up to `to`. */
void page_sums_forget(struct page_sums *s, uint64_t from, uint64_t to);
/* Returns a lower bound of the versions for which these pages' checksums were set. UINT64_MAX: no page has one. */
uint64_t page_sums_oldest(const struct page_sums *s, uint64_t offset, size_t len);
/* True if writing `len` bytes at `offset` undoes no change. `stored` is the current content of those pages. */
bool page_sums_match(const struct page_sums *s, uint64_t offset, size_t len, struct bytes stored);

/* The chunks are numbered in the order of their first use, and stay until page_sums_release. */
unsigned page_sums_chunk_count(const struct page_sums *s);
uint64_t page_sums_chunk_offset(const struct page_sums *s, unsigned number);

void page_sums_release(struct page_sums *s);
void page_sums_archive(struct archive *a, struct page_sums *s);

#endif
