/* Pages for fuzz_watch.c: an event of each kind, for each root. */
#include "kv/watch/protocol.h"
#include "tests/fuzz/seeds.h"

static struct bytes path_put(struct buf *out, uint64_t top, const char *name)
{
    watch_step_put(out, &(struct watch_step){.name = bytes_str("d")});
    watch_step_put(out, &(struct watch_step){.dir = top, .guarded = true, .mode = 0700});
    watch_step_put(out, &(struct watch_step){.dir = top + 1, .name = bytes_str(name)});
    return buf_bytes(out);
}

static void page_put(struct buf *out, enum watch_op op)
{
    struct buf at = {0}, to = {0};
    struct watch_record e = {.op = op,
                             .revision = 2,
                             .file = {3, KV_DIR, op == WATCH_RMDIR},
                             .other = {2, op >= WATCH_RENAME ? KV_DIR : 0, op == WATCH_RENAME},
                             .crosses = op == WATCH_MOVED_OUT,
                             .at = path_put(&at, 1, "f"),
                             .to = path_put(&to, 2, "g")};
    watch_page_write(buf_grow(out, WATCH_PAGE_HEAD_BYTES), &(struct watch_page){.position = 9, .renew = true});
    watch_record_put(out, &e);
    e.revision++;
    watch_record_put(out, &e);
    buf_release(&at);
    buf_release(&to);
}

void watch_seeds(const char *dir)
{
    for (unsigned op = WATCH_CREATE; op <= WATCH_OP_LAST; op++) {
        struct buf page = {0};
        page_put(&page, op);
        for (uint8_t root = 0; root < 4; root++)
            seed_write(dir, "page", op * 4 + root, root, buf_bytes(&page));
        buf_release(&page);
    }
}
