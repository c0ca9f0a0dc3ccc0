/* Where deleted rows still take space in a table's files, and which of those ranges are worth a compaction.
 *
 * RocksDB compacts a level when it has grown, so a table that only loses rows keeps their space. It knows how many
 * deletions a file has, but not how many bytes they hide. These notes know that. They are hints of one node: a wrong
 * note costs space or a compaction, never a row.
 *
 * The module is pure. It asks the table only for range_bytes. One thread at a time may use a `struct garbage`. */
#ifndef RGKV_STORE_GARBAGE_H
#define RGKV_STORE_GARBAGE_H

#include "base/prng.h"
#include "rows/table.h"

#define GARBAGE_BYTES_MIN (1u << 20) /* Less than this in a whole table is left alone. */
#define GARBAGE_SETTLED_LOOKS 3u     /* A note has settled when so many calls of garbage_choose saw it hardly grow. */
#define GARBAGE_OVERWRITES_QUIET_US 90000000u /* The pause in overwrites that their garbage waits for. */

struct garbage_note {
    struct buf from, to;    /* [from, to) */
    uint64_t bytes;         /* What the range took on disk when it was last measured. */
    uint64_t dead_bytes;    /* An estimate, which may exceed `bytes`. */
    uint64_t deleted_bytes; /* The part of `dead_bytes` that does not come from overwrites. */
    uint64_t seen_bytes;    /* `dead_bytes` when it last grew by a sixteenth, … */
    unsigned looks;         /* … and the calls of garbage_choose since then. */
    bool chosen;
};

/* Whether the garbage of overwritten pages waits (P110). */
struct garbage_overwrites {
    uint64_t busy_us;   /* When garbage_choose last saw this garbage grow by more than 1/32, … */
    uint64_t new_bytes; /* … and its growth since then. */
    bool go_on;         /* At the last check: no pause yet, enough space, and at least GARBAGE_BYTES_MIN of garbage. */
    bool wait;          /* The garbage starts no trim: `go_on` is set, and it was smaller than `upper_bytes`. */
};

/* The owner sets the first three fields and seeds `prng`; the others begin as zeros. */
struct garbage {
    struct table *table;
    uint64_t file_bytes;  /* The usual size of a table file. */
    uint64_t upper_bytes; /* The most that levels 0 and 1 hold. Any compaction may have to rewrite them. */
    struct prng prng;
    struct garbage_note *notes; /* Sorted and disjoint; about two for each table file at most. */
    size_t n, room;
    struct garbage_note taken; /* The piece that is being compacted. */
    uint64_t table_bytes;      /* At the last look or deletion. */
    uint64_t new_bytes;        /* Of garbage since the last look. */
    unsigned quiet_looks;      /* Since garbage last came. */
    struct garbage_overwrites overwrites;
};

void garbage_release(struct garbage *g);
/* Notes what the deletions of a batch hide in the table's files. Returns those bytes. */
uint64_t garbage_add_batch(struct garbage *g, const struct table_change *changes, size_t n);
uint64_t garbage_bytes(const struct garbage *g);
/* The garbage that is still in the files, and that is compacted at the latest on a full disk. */
uint64_t garbage_returning_bytes(const struct garbage *g);
/* The size of a range, without the part of garbage_returning_bytes that must lie in the range. */
uint64_t garbage_uncounted_bytes(const struct garbage *g, struct bytes from, struct bytes to);
bool garbage_is_quiet(const struct garbage *g); /* The last looks saw hardly any new garbage. */

/* Returns the note to compact next, or NULL. It is valid until the next call of this module. */
const struct garbage_note *garbage_choose(struct garbage *g, bool space_is_short, uint64_t now_us);
/* The same for a full disk, on which garbage_choose() has found nothing: the densest note, even if it is thin. */
const struct garbage_note *garbage_last_resort(struct garbage *g);
/* Moves the part of that note before `end` to g->taken. `end` lies behind its start, and at most at its end. */
void garbage_take(struct garbage *g, const struct garbage_note *note, struct bytes end);
void garbage_taken_ends(struct garbage *g, bool compacted); /* A piece that was not compacted is noted again. */

void garbage_encode(const struct garbage *g, struct buf *out);
void garbage_decode(struct garbage *g, struct bytes in); /* `g` has no notes yet. Stops at malformed input. */

#endif
