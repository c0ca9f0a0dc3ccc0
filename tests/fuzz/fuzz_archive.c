/* Input: a saved record (base/archive.h), which is loaded as a tree with a field of each type.
 *
 * A tree that was loaded must be saved, loaded again, and then be saved as the same bytes. */
#include "base/archive.h"
#include "tests/fuzz/fuzz.h"

#define DEPTH_MAX 8u /* Deeper records are unknown fields. */

struct tree {
    uint64_t number;
    char text[16];
    struct buf bytes;
    struct tree *children;
    unsigned n_children;
};

/* NOLINTNEXTLINE(misc-no-recursion) */
static void tree_archive(struct archive *a, struct tree *t, unsigned depth)
{
    ARCHIVE_NUMBER(a, 1, t->number);
    archive_text(a, 2, t->text, sizeof t->text);
    archive_buf(a, 3, &t->bytes);
    if (depth < DEPTH_MAX && archive_has(a, 4)) {
        t->n_children = archive_count(a, 4);
        t->children = mem_zalloc(t->n_children * sizeof *t->children);
    }
    for (unsigned i = 0; i < t->n_children; i++)
        ARCHIVE_PART(a, 4, tree_archive, &t->children[i], depth + 1);
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static void tree_release(struct tree *t)
{
    for (unsigned i = 0; i < t->n_children; i++)
        tree_release(&t->children[i]);
    mem_free(t->children);
    buf_release(&t->bytes);
}

/* False: the input is refused. */
static bool load_and_save(struct bytes in, struct buf *out)
{
    struct tree t = {0};
    struct archive_pass pass;
    struct archive a;
    archive_load(&pass, in, &a);
    tree_archive(&a, &t, 0);
    archive_leave(&a);
    bool loaded = !archive_has_failed(&a);
    archive_pass_release(&pass);

    archive_save(&pass, &a);
    tree_archive(&a, &t, 0);
    archive_leave(&a);
    ASSERT(!archive_has_failed(&a));
    buf_put(out, buf_bytes(&pass.out));
    archive_pass_release(&pass);
    tree_release(&t);
    return loaded;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf first = {0}, second = {0};
    if (load_and_save(bytes_of(data, size), &first)) {
        bool loaded = load_and_save(buf_bytes(&first), &second);
        ASSERT(loaded && bytes_eq(buf_bytes(&first), buf_bytes(&second)));
    }
    buf_release(&first);
    buf_release(&second);
    return 0;
}
