#include <inttypes.h>
#include <stdio.h>

#include "base/quote.h"
#include "fuse/catalog/clone.h"
#include "fuse/catalog/rollback.h"
#include "fuse/catalog/spec.h"
#include "fuse/cli/volume/stop_signal.h"
#include "fuse/cli/volume/verb.h"
#include "fuse/plugin/attach/release.h"

static void draw_count(void *arg, uint64_t names)
{
    struct verb_call *call = arg;
    char title[64];
    (void)snprintf(title, sizeof title, "reading the snapshot: %" PRIu64 " names", names);
    progress_bar_draw(&call->bar, title, NULL);
}

static struct walk_observer observer_for(struct verb_call *call, const char *title)
{
    call->title = title;
    return (struct walk_observer){.counted = draw_count, .report = verb_report, .arg = call};
}

/* The line is flushed, because the command may be killed afterwards. */
static void print_undo(const struct verb_call *call, const struct rollback *r)
{
    struct buf line = {0};
    buf_printf(&line, "%sthe state before it is kept; to undo: ",
               r->resumes ? "an unfinished rollback goes on, and " : "the rollback begins, and ");
    rollback_command_put(&line, bytes_str(r->name), r->mark.undo.name);
    if (call->in.mount) {
        buf_printf(&line, " ");
        quote_shell(&line, bytes_str(call->in.mount));
    }
    printf("%s\n", buf_string(&line));
    (void)fflush(stdout);
    buf_release(&line);
}

static void print_done(const char *name, const char *what, const char *source)
{
    struct buf line = {0};
    quote_name(&line, bytes_str(name));
    buf_printf(&line, " is %s ", what);
    quote_name(&line, bytes_str(source));
    printf("%s\n", buf_string(&line));
    buf_release(&line);
}

/* Tells the user to add the mount point to a suggested command, which could otherwise reach another cluster. */
static void name_the_mount(const struct verb_call *call, struct buf *why)
{
    const struct bytes command = bytes_str("rgkvfs volume ");
    if (!call->in.mount || !why->len || !memmem(why->data, why->len, command.data, command.len))
        return;
    buf_printf(why, "\nend each such command with the mount point ");
    quote_shell(why, bytes_str(call->in.mount));
}

static enum rgkv_err roll_back(struct verb_call *call, struct buf *why)
{
    struct volume_ref ref;
    struct rollback r = {0};
    enum rgkv_err err = verb_connect_ref(call, REF_SNAPSHOT, &ref, why);
    if (err)
        return err;
    if (spec_name_is_valid(ref.name))
        release_settle(ref.name);
    struct walk_observer observer = observer_for(call, "rolling back");
    observer.stop = stop_signal_catch();
    err = rollback_begin(&call->cluster, ref.name, ref.snapshot, call->in.given & ARG_FORCE, observer, &r, why);
    progress_bar_clear(&call->bar);
    if (!err && r.mark.undo.id)
        print_undo(call, &r);
    if (!err)
        err = rollback_finish(&r, why);
    rollback_end(&r);
    progress_bar_clear(&call->bar);
    if (err)
        name_the_mount(call, why);
    if (!err)
        print_done(ref.name, "rolled back to", call->in.words[0]);
    return err;
}

const struct verb verb_rollback = {
    .name = "rollback",
    .operands = "[--force] NAME@SNAPSHOT",
    .summary = "make a volume equal to a snapshot",
    .details = "The volume must not be in use. The command first takes a snapshot as its undo, and names it.\n"
               "After an interruption the volume does not start, and the same command goes on.\n"
               "--force skips the check of the disks' free space. More: man rgkv-snapshots\n",
    .words_min = 1,
    .words_max = 1,
    .syntax = ARG_FORCE,
    .run = roll_back,
};

static enum rgkv_err make_clone(struct verb_call *call, struct buf *why)
{
    struct volume_ref ref;
    const char *name = call->in.words[1];
    enum rgkv_err err = spec_check_name(name, why);
    if (err || (err = verb_connect_ref(call, REF_EITHER, &ref, why)))
        return err;
    err = clone_make(&call->cluster, ref.name, ref.snapshot, name, observer_for(call, "cloning"), why);
    progress_bar_clear(&call->bar);
    if (!err)
        print_done(name, "a clone of", call->in.words[0]);
    return err;
}

const struct verb verb_clone = {
    .name = "clone",
    .operands = "NAME[@SNAPSHOT] NEW_NAME",
    .summary = "make a new volume from a snapshot",
    .details =
        "Without a snapshot the volume is cloned as it is now, also while it is in use.\n"
        "The clone gets its limit and options, and appears when it is complete. More: man rgkv-snapshots\n" PODMAN_HELP,
    .words_min = 2,
    .words_max = 2,
    .run = make_clone,
};
