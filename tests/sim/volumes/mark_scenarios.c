/* The rollback marker (V15). One caller sets and clears the marker as a rollback does. Another caller tries to take and
 * change the volume meanwhile. */
#include "kv/volume/batch.h"
#include "kv/volume/protocol.h"
#include "tests/sim/bed.h"

#define NAME "marked"

enum { ROLLBACK = 1, OTHER };

static enum rgkv_err ask(struct sim *s, unsigned caller, enum kv_op op, const char *key)
{
    return bed_request(s, caller, &(struct kv_request){.op = op, .key = bytes_str(key), .mode = 0755});
}

/* Sets the marker, or clears it if `mark` is NULL. The volume has no owner afterwards. */
static void store_mark(struct sim *s, const struct rollback_mark *mark)
{
    uint8_t key[KEY_NUMBER_BYTES];
    struct buf value = {0}, batch = {0};
    check(s, !ask(s, ROLLBACK, KV_VOLUME_TAKE_ANY, NAME), "a rollback takes the volume");
    const struct kv_attr grant = s->bed->request_attr;
    if (mark)
        rollback_mark_put(&value, mark);
    batch_head_put(&batch, &(struct batch_head){.token = grant.version, .number = VOLUME_FIRST_BATCH});
    change_put(&batch, &(struct change){.kind = CHANGE_MARK, .ino = grant.ino, .data = buf_bytes(&value)});
    const struct kv_request q = {.op = KV_VOLUME_BATCH, .key = key_for_ino(grant.ino, key), .data = buf_bytes(&batch)};
    check(s, !bed_request(s, ROLLBACK, &q), "the mark is changed");
    check(s, !ask(s, ROLLBACK, KV_VOLUME_RELEASE, NAME), "the volume is released");
    buf_release(&value);
    buf_release(&batch);
}

static void check_barred(struct sim *s)
{
    check(s, ask(s, OTHER, KV_VOLUME_TAKE, NAME) == RGKV_NOT_PERMITTED, "no mount takes a volume with a mark");
    check(s, ask(s, OTHER, KV_PUT, NAME "/f") == RGKV_OWNED, "no mount changes a volume with a mark");
}

static void mark_lasts(struct sim *s)
{
    const uint64_t first = BED_FIRST_GROUP, second = first + 1;
    join(s, GIDS(first));
    settled(s);
    pass(s, 2000);
    check(s, !ask(s, OTHER, KV_MKDIR, NAME), "the directory is made");
    store_mark(s, &(struct rollback_mark){.source = {1, "before"}});
    check_barred(s);
    group_crash(s, GIDS(first));
    group_start(s, GIDS(first));
    check_barred(s);
    join(s, GIDS(second));
    leave(s, GIDS(first));
    settled(s);
    check_barred(s);
    store_mark(s, NULL);
    check(s, !ask(s, OTHER, KV_PUT, NAME "/f"), "the volume can be changed after the rollback");
    check(s, !ask(s, OTHER, KV_VOLUME_TAKE, NAME), "and it can be taken");
}

const struct scenario scenarios_marks[] = {
    {"W-mark", "the mark of a rollback bars other mounts, also after a crash and a move", 9, -1, SCRIPT(mark_lasts)},
    {0},
};
