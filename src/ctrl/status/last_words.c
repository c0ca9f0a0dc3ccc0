#include "ctrl/status/last_words.h"

#include "base/quote.h"
#include "ctrl/status/outage_advice.h"

#define RECOVER "rgkvfs recover --data"
#define RECOVERY ". To continue with what is intact (rgkvd --salvage, which may lose data), run: " RECOVER " "

void last_words_put_recovery(const char *data_dir, struct buf *line)
{
    buf_printf(line, RECOVERY);
    quote_shell(line, bytes_str(data_dir));
}

/* Returns the offset of `words` in the line, or the line's length. */
static size_t find(struct bytes line, const char *words)
{
    const uint8_t *at = line.len ? memmem(line.data, line.len, words, strlen(words)) : NULL;
    return at ? (size_t)(at - line.data) : line.len;
}

/* `dir` is quoted for a shell. A directory that needed escapes is only shown, and gets no argv. */
static void advise_recovery(struct bytes dir, struct problem *p)
{
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL, "Unmount the store, run this, and mount it again.");
    r->loses_data = true;
    if (bytes_starts(dir, bytes_str("$"))) {
        remedy_set_template(r, RECOVER " %.*s", (int)dir.len, (const char *)dir.data);
        return;
    }
    remedy_put_words(r, RECOVER);
    remedy_put_word(r, dir.len >= 2 && dir.data[0] == '\'' ? bytes_of(dir.data + 1, dir.len - 2) : dir);
}

void last_words_advise(struct bytes line, struct problem *p)
{
    const size_t recovery = find(line, RECOVERY), identity = find(line, LAST_WORDS_IDENTITY);
    problem_clear_advice(p);
    buf_printf(&p->detail, "When the embedded node last died, its log ended with: ");
    buf_put(&p->detail, bytes_first(line, MIN(recovery, identity)));
    buf_put_u8(&p->detail, '.');
    if (recovery < line.len)
        advise_recovery(bytes_from(line, recovery + strlen(RECOVERY)), p);
    else if (identity < line.len)
        remedy_add(p, REMEDY_INSPECT, NULL, "Put that file back.");
    else
        remedy_add(p, REMEDY_INSPECT, NULL, "If the node keeps dying, fix the cause that this log line names.");
    if (MIN(recovery, identity) < line.len)
        advise_backup(p);
}
