/* The version that an open file reads, the beginning of its value, and how far the program has got. read_rule.h
 * decides when it changes. Pure. */
#ifndef RGKV_FUSE_PIN_H
#define RGKV_FUSE_PIN_H

#include "fuse/core/caller/answer.h"
#include "fuse/shared/open/lineage.h"

#define PIN_HEAD_BYTES_MAX (128u << 10) /* of the value that travels with the open */
#define PIN_FRESH_US 100000u            /* how long the version of an open or an fstat counts as new */
#define PIN_REST_US (PIN_FRESH_US / 2)  /* less: the first read is of the version whose size fstat returned */

struct pin {
    bool set;
    uint64_t version, size; /* as in kv_attr, and so are the times */
    uint64_t origin;        /* kv_attr_origin */
    uint64_t hole_bytes;
    int64_t mtime_ns, ctime_ns;
    uint64_t since_us;   /* when an open or an fstat fetched the version; 0: it has been read since */
    bool may_write;      /* set once, by the owner: the handle may write as well */
    uint64_t next;       /* where the last read ended */
    bool ended;          /* that read returned nothing */
    bool awaits_end;     /* that read was short, so the program will probably read again to get the end */
    bool end_seen;       /* the program has surely seen that end */
    bool end_maybe_seen; /* an unknown caller got it: the next one is not hidden */
    bool served;         /* bytes of this version were given out */
    bool renew;          /* READ_RENEWED */
    bool outdated;       /* the store has replaced this version, which therefore changes no more */
    uint64_t used_us;    /* when it was opened, or read last; set by the owner */
    struct buf head;     /* of the value, from 0 */
    bool head_is_cache;  /* the head may be dropped even if it is the whole value (heads.h) */
};
static inline bool pin_needs_store(const struct pin *p)
{
    return p->set && (p->head_is_cache || p->size > p->head.len);
}
void pin_release(struct pin *p);
void pin_drop(struct pin *p);
/* True if the program is not in the middle of reading: the pin has been unused for PIN_REST_US, and the program has
 * either read nothing, or has read everything and is not expected to read again for the end of the file. */
bool pin_rests(const struct pin *p, uint64_t now_us);

/* True if an open or an fstat has just fetched the version, and the program has not read it yet. */
bool pin_is_fresh(const struct pin *p, uint64_t now_us);

/* True if a replacement lies between the pinned version and `a`, which may be older. An empty pinned version never
 * counts as replaced by a newer one, because any value continues it. */
bool pin_replaced(const struct pin *p, const struct lineage *l, const struct kv_attr *a);
/* True if a read that ends at `end` may return other bytes from the version `a` than from the pinned version. */
bool pin_lags(const struct pin *p, const struct kv_attr *a, uint64_t end);
/* The facts (enum read_fact) that the pin knows of a read at `offset`. */
unsigned pin_facts(const struct pin *p, uint64_t offset, uint64_t now_us);
/* The bytes to ask for when the pin may move. A small value is taken whole: the store keeps no old version of it. */
struct kv_range pin_range(uint64_t offset, uint32_t size);
/* False: the pinned version has more bytes there than the pin holds. */
bool pin_cached(const struct pin *p, uint64_t offset, uint32_t size, struct bytes *ret_data);
/* The pin moves to the version `a`, whose bytes from `offset` on are `data`. */
void pin_take(struct pin *p, const struct kv_attr *a, uint64_t offset, struct bytes data, uint64_t since_us);
/* The same for a version that continues the pinned one: the reader's progress stays. */
void pin_continue(struct pin *p, const struct kv_attr *a, uint64_t offset, struct bytes data);
/* A read at `offset` returned `len` bytes. Linux 6.1 and 6.12 send sendfile and splice as ordinary reads, and hide the
 * first end of the file from a program that `copies` so. */
void pin_gave(struct pin *p, uint64_t offset, size_t len, enum answer copies);

#endif
