/* The request and the reply of KV_DAMAGE_LIST (FORMAT_MENDING; P134), which finds the files that have lost rows.
 *
 * No index leads from a data row to its file, or from a snapshot's file to its directory. So the leader scans the
 * shard's meta rows, old rows and pins, a page for each request, and returns *records*. The client joins the records
 * into paths (client/damage_list/damage_list.h). Records and cursors have names of the whole shard, so the request
 * needs a credential for the whole cluster.
 *
 *     request    u8 pass, le32 chunk, then the key: the cursor in the request's shard
 *     reply      u8 DAMAGE_CLEAN, then le32 for each shard that the group serves and that has no lost row
 *           or   u8 DAMAGE_MORE or DAMAGE_LAST, le64 the shard's revision, le32 length and the records. After MORE the
 *                data of the next request follows, and after LAST le64 id and le64 revision of each snapshot */
#ifndef RGKV_KV_DAMAGE_PROTOCOL_H
#define RGKV_KV_DAMAGE_PROTOCOL_H

#include "kv/kv.h"

enum damage_pass {
    DAMAGE_PASS_FILES, /* Returns all records but aliases. */
    DAMAGE_PASS_LINKS, /* Returns only aliases. A shard may have millions, and few searches need them. */
};

struct damage_cursor {
    enum damage_pass pass;
    uint32_t chunk;   /* The chunks below this one are checked already, in the file at `key`. */
    struct bytes key; /* Borrowed. The key of the page's first row, without its shard. Empty: the pass begins. */
};
void damage_cursor_put(struct buf *out, const struct damage_cursor *c);
MUST_USE bool damage_cursor_parse(struct bytes in, struct damage_cursor *ret_c);

enum damage_kind {
    DAMAGE_HIT,       /* Some bytes of the file are in a lost row. */
    DAMAGE_INTACT,    /* One of the file's generations has a lost row, but no byte of the file is in such a row. */
    DAMAGE_DIRECTORY, /* Any directory. */
    DAMAGE_ALIAS,     /* A name of any file with several names. */
    DAMAGE_KINDS,
};

#define DAMAGE_NOW (UINT64_MAX - 1) /* Stands for the revision of the live files. */

struct damage_record {
    enum damage_kind kind;
    uint64_t ino;
    uint64_t born, died; /* The row holds for the revisions [born, died). A live row dies at UINT64_MAX. */
    struct bytes dentry; /* Borrowed. Empty for a version that only a pin keeps. */
    struct bytes prefix; /* Borrowed. Only for a directory. */
};
void damage_record_put(struct buf *out, const struct damage_record *d);
bool damage_record_next(struct reader *r, struct damage_record *ret_d); /* False: at the end, or r->ok is false. */

enum damage_reply { DAMAGE_CLEAN, DAMAGE_MORE, DAMAGE_LAST };

/* A rename or a transaction between shards may end with the logged result DAMAGED. A client would take that error for
 * the refusal of one copy, and retry indefinitely. The reply therefore says CROSS_SHARD, which is final for clients of
 * all releases, and marks it with `more`. */
static inline void kv_reply_set_final_damage(struct kv_reply *r)
{
    r->err = RGKV_CROSS_SHARD;
    r->more = true;
}
static inline bool kv_reply_is_final_damage(const struct kv_reply *r) { return r->err == RGKV_CROSS_SHARD && r->more; }

#endif
