#include "fuse/shared/open/refused_pages.h"

#include "base/hash_table.h"
#include "fuse/shared/open/mapping.h"

#define PAGE_BYTES 4096u /* The kernel's pages are multiples of this. */
#define ERRNO_LIMIT 512  /* The kernel rejects a reply with this errno or a larger one. */

struct refused_page {
    uint64_t offset;
    size_t len; /* The last page of a file is short. */
    uint8_t data[PAGE_BYTES];
    UT_hash_handle hh;
};

struct refused_pages {
    struct mount *m;
    struct refused_page *pages;
    int number;                  /* The errno of the last failure, */
    uint64_t version;            /* and the file's version then. */
    uint64_t lock_call;          /* The first call id after a lock; 0 once a read has checked the version. */
    uint64_t lost_from, lost_to; /* Covers all pages whose copy did not fit. */
    bool superseded;             /* Copies were dropped for another version of the file. */
};

static struct refused_page *page_at(const struct refused_pages *r, uint64_t offset)
{
    struct refused_page *p;
    HASH_FIND(hh, r->pages, &offset, sizeof offset, p);
    return p;
}

static void page_free(struct refused_pages *r, struct refused_page *p)
{
    HASH_DEL(r->pages, p);
    r->m->shared->refused_bytes -= PAGE_BYTES;
    mem_free(p);
}

static void free_pages(struct refused_pages *r)
{
    struct refused_page *p, *next;
    HASH_ITER(hh, r->pages, p, next)
        page_free(r, p);
}

static void keep(struct refused_pages *r, uint64_t offset, struct bytes data)
{
    struct refused_page *p = page_at(r, offset);
    if (!p && r->m->shared->refused_bytes >= REFUSED_BYTES_MAX) {
        r->lost_from = r->lost_from < r->lost_to ? MIN(r->lost_from, offset) : offset;
        r->lost_to = MAX(r->lost_to, offset + PAGE_BYTES);
        return;
    }
    if (!p) {
        p = mem_zalloc(sizeof *p);
        p->offset = offset;
        HASH_ADD(hh, r->pages, offset, sizeof offset, p);
        r->m->shared->refused_bytes += PAGE_BYTES;
    }
    p->len = MIN(data.len, PAGE_BYTES);
    memcpy(p->data, data.data, p->len);
}

static struct refused_pages *pages_of(struct mount *m, struct inode *n)
{
    if (!n->refused) {
        n->refused = mem_zalloc(sizeof *n->refused);
        n->refused->m = m;
    }
    return n->refused;
}

void refused_pages_add(struct mount *m, struct inode *n, uint64_t offset, struct bytes data, int number)
{
    struct refused_pages *r = pages_of(m, n);
    r->number = number;
    if (!r->lock_call)
        r->version = n->last.version;
    for (size_t at = 0; at < data.len; at += PAGE_BYTES)
        keep(r, offset + at, bytes_from(data, at));
}

/* `data` has the file's bytes from `from` to `to`; NULL stands for zeros. */
static void overwrite(struct refused_pages *r, struct refused_page *p, uint64_t from, uint64_t to, const uint8_t *data)
{
    uint64_t begin = MAX(from, p->offset), end = MIN(to, p->offset + p->len);
    if (begin >= end)
        return;
    if (end - begin == p->len)
        page_free(r, p);
    else if (data)
        memcpy(p->data + (begin - p->offset), data + (begin - from), end - begin);
    else
        memset(p->data + (begin - p->offset), 0, end - begin);
}

void refused_pages_written(struct inode *n, uint64_t offset, struct bytes data)
{
    for (uint64_t at = offset - offset % PAGE_BYTES; n->refused && at < offset + data.len; at += PAGE_BYTES) {
        struct refused_page *p = page_at(n->refused, at);
        if (p)
            overwrite(n->refused, p, offset, offset + data.len, data.data);
    }
}

void refused_pages_zeroed(struct inode *n, uint64_t from, uint64_t to)
{
    struct refused_pages *r = n->refused;
    struct refused_page *p, *next;
    mapping_note_change(n, from, to);
    if (!r)
        return;
    HASH_ITER(hh, r->pages, p, next)
        overwrite(r, p, from, to, NULL);
    if (to >= r->lost_to)
        r->lost_to = MIN(r->lost_to, from);
}

void refused_pages_follow_lock(struct inode *n)
{
    if (n->refused)
        n->refused->lock_call = n->refused->m->last_call + 1;
}

/* Drops the copies if the version has changed. They would hide the last lock holder's changes, and then undo them. */
static void follow_lock(struct refused_pages *r, struct call *c, uint64_t version)
{
    r->lock_call = 0;
    if (version == r->version || !r->pages)
        return;
    call_record(c, r->number, "a change through a mapping is lost: it was refused, and a lock brings a new version");
    free_pages(r);
    r->superseded = true;
}

bool refused_pages_read(struct call *c, uint64_t version, uint64_t offset, struct buf *data)
{
    struct refused_pages *r = c->node->refused;
    if (r && r->lock_call && c->id >= r->lock_call)
        follow_lock(r, c, version);
    for (size_t at = 0; r && at < data->len; at += PAGE_BYTES) {
        const struct refused_page *p = page_at(r, offset + at);
        if (p)
            memcpy(data->data + at, p->data, MIN(p->len, data->len - at));
        else if (offset + at >= r->lost_from && offset + at < r->lost_to)
            return false;
    }
    return true;
}

int refused_pages_errno(const struct inode *n)
{
    const struct refused_pages *r = n->refused;
    return r && (r->pages || r->lost_from < r->lost_to || r->superseded) ? r->number : 0;
}

void refused_pages_release(struct inode *n)
{
    if (!n->refused)
        return;
    for (const struct handle *h = n->handles; h && handle_may_write(h); h = h->node_next)
        if (handle_is_rdwr(h))
            return;
    free_pages(n->refused);
    mem_free(n->refused);
    n->refused = NULL;
}

/* `p` is NULL for loading. */
static void page_archive(struct archive *a, struct refused_pages *r, const struct refused_page *p)
{
    uint64_t offset = archive_number(a, 1, p ? p->offset : 0);
    struct bytes data = archive_bytes(a, 2, p ? bytes_of(p->data, p->len) : BYTES_EMPTY);
    if (!p && archive_check(a, data.len > 0, "a saved page is empty"))
        keep(r, offset, data);
}

void refused_pages_archive(struct archive *a, struct mount *m, struct inode *n)
{
    struct refused_pages *r = pages_of(m, n);
    ARCHIVE_NUMBER(a, 1, r->number);
    archive_check(a, r->number > 0 && r->number < ERRNO_LIMIT, "a saved error is unknown");
    ARCHIVE_NUMBER(a, 2, r->version);
    if (archive_number(a, 3, r->lock_call != 0) && archive_is_loading(a))
        refused_pages_follow_lock(n); /* The new program numbers its calls anew. */
    ARCHIVE_NUMBER(a, 4, r->lost_from);
    ARCHIVE_NUMBER(a, 5, r->lost_to);
    ARCHIVE_NUMBER(a, 6, r->superseded);
    for (const struct refused_page *p = r->pages; p && !archive_is_loading(a); p = p->hh.next)
        ARCHIVE_PART(a, 7, page_archive, r, p);
    while (archive_has(a, 7))
        ARCHIVE_PART(a, 7, page_archive, r, NULL);
}
