/* Input: a text for .ctrl/txn.
 *
 * Each transaction must be one that a shard accepts. The text must mean the same in pieces, also if the parser is saved
 * and loaded between them. An error must name a line, and be safe to print. */
#include "base/quote.h"
#include "fuse/txn/text.h"
#include "tests/fuzz/fuzz.h"

static const struct mount_names names = {"/mnt/kv", ".snapshots"};

static void take_transaction(struct txn_text *t, struct buf *out)
{
    struct buf request = {0};
    struct txn parsed;
    txn_caller_put(&request, &(struct txn_caller){0});
    buf_put(&request, buf_bytes(&t->lines));
    ASSERT(txn_parse(buf_bytes(&request), &parsed));
    buf_put(out, parsed.lines);
    txn_text_cite(t, 1, out);
    txn_text_clear(t);
    buf_release(&request);
}

static void save_and_load(struct txn_text *t)
{
    struct archive_pass saved, loaded;
    struct archive a;
    archive_save(&saved, &a);
    txn_text_archive(&a, t);
    archive_leave(&a);
    txn_text_release(t);
    archive_load(&loaded, buf_bytes(&saved.out), &a);
    txn_text_archive(&a, t);
    archive_leave(&a);
    ASSERT(!archive_has_failed(&a));
    archive_pass_release(&loaded);
    archive_pass_release(&saved);
}

/* Appends the transactions. Returns false if the text is wrong or unfinished. */
static bool parse(struct bytes text, size_t piece_bytes, struct buf *out)
{
    struct txn_text t = {0};
    struct buf why = {0};
    enum rgkv_err err = RGKV_PENDING;
    while (text.len && err == RGKV_PENDING) {
        struct bytes piece = bytes_first(text, MIN(text.len, piece_bytes));
        text = bytes_from(text, piece.len);
        save_and_load(&t);
        while (!(err = txn_text_feed(&t, &names, &piece, &why)))
            take_transaction(&t, out);
    }
    bool valid = err == RGKV_PENDING && !txn_text_is_unfinished(&t, &why);
    ASSERT(valid == !why.len);
    ASSERT(valid || (bytes_starts(buf_bytes(&why), bytes_str("line ")) && quote_is_safe(buf_bytes(&why))));
    buf_release(&why);
    txn_text_release(&t);
    return valid;
}

/* A wrong line that begins with `commit` commits if a piece ends there, so only a valid text has equal results. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf whole = {0}, split = {0};
    bool valid = parse(bytes_of(data, size), SIZE_MAX, &whole);
    bool valid_in_pieces = parse(bytes_of(data, size), 1 + size % 13, &split);
    ASSERT(bytes_starts(buf_bytes(&split), buf_bytes(&whole)));
    ASSERT(!valid || (valid_in_pieces && split.len == whole.len));
    buf_release(&whole);
    buf_release(&split);
    return 0;
}
