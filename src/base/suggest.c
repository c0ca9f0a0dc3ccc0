#include "base/suggest.h"

#include <ctype.h>

#define WORD_BYTES_MAX 40

static int fold(uint8_t c) { return c == '_' ? '-' : tolower(c); }
static bool same(uint8_t a, uint8_t b) { return fold(a) == fold(b); }

/* The optimal string alignment distance: d[i][j] is that of the first i bytes of `a` and the first j bytes of `b`. */
static unsigned distance_of(struct bytes a, struct bytes b)
{
    unsigned d[WORD_BYTES_MAX + 1][WORD_BYTES_MAX + 1] = {{0}};
    for (unsigned i = 0; i <= WORD_BYTES_MAX; i++)
        d[i][0] = d[0][i] = i;
    for (size_t i = 1; i <= a.len; i++)
        for (size_t j = 1; j <= b.len; j++) {
            unsigned replaced = d[i - 1][j - 1] + !same(a.data[i - 1], b.data[j - 1]);
            d[i][j] = MIN(replaced, MIN(d[i - 1][j], d[i][j - 1]) + 1);
            if (i > 1 && j > 1 && same(a.data[i - 1], b.data[j - 2]) && same(a.data[i - 2], b.data[j - 1]))
                d[i][j] = MIN(d[i][j], d[i - 2][j - 2] + 1);
        }
    return d[a.len][b.len];
}

void suggestion_consider(struct suggestion *s, const char *word)
{
    struct bytes known = bytes_str(word);
    if (!s->typed.len || s->typed.len > WORD_BYTES_MAX || known.len > WORD_BYTES_MAX)
        return;
    size_t shorter = MIN(s->typed.len, known.len);
    unsigned allowed = shorter < 3 ? 0 : shorter < 6 ? 1 : shorter < 12 ? 2 : 3;
    unsigned distance = distance_of(s->typed, known);
    if (distance <= allowed && (!s->best || distance < s->distance)) {
        s->best = word;
        s->distance = distance;
    }
}

bool suggestion_print(const struct suggestion *s, struct buf *why)
{
    if (s->best)
        buf_printf(why, "; did you mean %s?", s->best);
    return s->best != NULL;
}

bool suggest(struct bytes typed, const char *const *words, size_t n, struct buf *why)
{
    struct suggestion s = suggestion_for(typed);
    for (size_t i = 0; i < n; i++)
        suggestion_consider(&s, words[i]);
    return suggestion_print(&s, why);
}
