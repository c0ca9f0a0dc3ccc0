/* "Did you mean": finds the known word that is closest to a mistyped one.
 *
 *     struct suggestion s = suggestion_for(typed);
 *     for (…each known word…)
 *         suggestion_consider(&s, word);
 *     suggestion_print(&s, why);
 */
#ifndef RGKV_BASE_SUGGEST_H
#define RGKV_BASE_SUGGEST_H

#include "base/bytes.h"

struct suggestion {
    struct bytes typed; /* Borrowed. */
    const char *best;   /* The closest word so far, borrowed; NULL if none was close enough. */
    unsigned distance;  /* The number of edits between `typed` and `best`. */
};

static inline struct suggestion suggestion_for(struct bytes typed) { return (struct suggestion){.typed = typed}; }

/* A word is close if few insertions, deletions, replacements or swaps of neighbours lead to it: one for a short word,
 * up to three for a long one. Case is ignored, and so is the difference between `-` and `_`. The first of two equally
 * close words wins. */
void suggestion_consider(struct suggestion *s, const char *word);
/* Appends "; did you mean WORD?" and returns true, if a word was close. */
bool suggestion_print(const struct suggestion *s, struct buf *why);
/* All three steps, for an array of words. */
bool suggest(struct bytes typed, const char *const *words, size_t n, struct buf *why);

#endif
