#include "fuse/catalog/import.h"

#include <stdio.h>

#include "fuse/cli/volume/stop_signal.h"
#include "fuse/cli/volume/verb.h"

static void print_note(void *arg, const char *line)
{
    struct verb_call *call = arg;
    progress_bar_clear(&call->bar);
    (void)fprintf(stderr, "rgkvfs: %s\n", line);
}

static void report_comparison(void *arg, const struct progress *p)
{
    struct verb_call *call = arg;
    progress_bar_draw(&call->bar, "comparing the copy", p);
}

static enum rgkv_err import(struct verb_call *call, struct buf *why)
{
    struct import job = {.directory = call->in.words[0],
                         .name = call->in.words[1],
                         .force = call->in.given & ARG_FORCE,
                         .report = verb_report,
                         .report_comparison = report_comparison,
                         .note = print_note,
                         .arg = call};
    json_t *options = verb_options(call->in.words + 2);
    enum rgkv_err err = spec_check_name(job.name, why);
    if (!err)
        err = spec_parse(options, &job.spec, why);
    json_decref(options);
    if (err || (err = verb_connect(call, why)))
        return err;
    call->title = "copying the files";
    job.stop = stop_signal_catch();
    return import_run(&call->cluster, &job, why);
}

const struct verb verb_import = {
    .name = "import",
    .operands = "[--force] DIRECTORY NAME [OPTION=VALUE...]",
    .summary = "copy a local directory into a new volume",
    .details = "Stop the programs that use DIRECTORY first. The volume appears when it is complete, and has the\n"
               "options of create. --force leaves devices and other file systems out.\n" PODMAN_HELP,
    .words_min = 2,
    .words_max = INT_MAX,
    .syntax = ARG_FORCE | ARG_IGNORED_O,
    .run = import,
};
