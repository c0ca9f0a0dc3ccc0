#include <stdio.h>

#include "base/quote.h"
#include "base/staging_name.h"
#include "fuse/catalog/snapshots.h"
#include "fuse/cli/volume/verb.h"

#define NEIGHBOURS_SHOWN_MAX 10u

static void print_neighbours(const json_t *names, struct buf *out)
{
    size_t n = json_array_size(names);
    for (size_t i = 0; i < MIN(n, NEIGHBOURS_SHOWN_MAX); i++) {
        buf_printf(out, i ? ", " : "It also holds the old data of what shares the volume's shard: ");
        quote_name(out, bytes_str(json_string_value(json_array_get(names, i))));
    }
    if (n > NEIGHBOURS_SHOWN_MAX)
        buf_printf(out, " and %zu more", n - NEIGHBOURS_SHOWN_MAX);
    if (n)
        buf_put_u8(out, '\n');
}

static enum rgkv_err run(struct verb_call *call, struct buf *why)
{
    struct volume_ref ref;
    struct volume_snapshot taken;
    struct buf out = {0};
    json_t *neighbours = NULL;
    enum rgkv_err err = verb_connect_ref(call, REF_EITHER, &ref, why);
    if (!err && strchr(ref.snapshot, '@'))
        err = FAILURE(why, RGKV_INVALID, "no directory has that name, and a volume's snapshot has no @ in its own");
    if (!err && text_starts(ref.snapshot, STAGING_PREFIX))
        err = FAILURE(why, RGKV_INVALID, "names that begin with " STAGING_PREFIX " are for unfinished clones");
    if (!err)
        err = snapshots_take(&call->cluster, ref.name, ref.snapshot, &taken, why);
    if (err)
        return err;
    snapshots_print_name(ref.name, taken.name, &out);
    printf("%s\n", buf_string(&out)); /* Scripts read only this line. */
    (void)fflush(stdout);
    buf_clear(&out);
    if (snapshots_neighbours(&call->cluster, &taken, &neighbours, why))
        buf_printf(&out, "The snapshot is taken, but the volume's neighbours are unknown: %s\n", buf_string(why));
    print_neighbours(neighbours, &out);
    (void)fputs(buf_string(&out), stderr);
    json_decref(neighbours);
    buf_release(&out);
    buf_clear(why);
    return RGKV_OK;
}

enum rgkv_err verb_remove_snapshot(struct verb_call *call, struct buf *why)
{
    struct volume_ref ref;
    enum rgkv_err err = verb_connect_ref(call, REF_EITHER, &ref, why);
    if (!err && !*ref.snapshot)
        return FAILURE(why, RGKV_INVALID, "no volume has @ in its name; rm -r in a mount deletes a plain directory");
    return err ? err : snapshots_drop(&call->cluster, ref.name, ref.snapshot, why);
}

const struct verb verb_snapshot = {
    .name = "snapshot",
    .operands = "NAME[@SNAPSHOT]",
    .summary = "take a snapshot of one volume, also while it is in use",
    .details = "It has all that the volume's owner has synced. Without @SNAPSHOT its name is the time in UTC.\n"
               "The command prints NAME@SNAPSHOT. rgkvfs volume remove NAME@SNAPSHOT drops the snapshot, and\n"
               "rgkvfs DIRECTORY -o snapshot=NAME@SNAPSHOT mounts it. More: man rgkv-snapshots\n",
    .words_min = 1,
    .words_max = 1,
    .run = run,
};
