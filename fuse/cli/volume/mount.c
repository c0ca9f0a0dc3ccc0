/* The verb mount. It finds the cluster as the other verbs do, and then executes the ordinary command line of a mount.
 * That line names the controllers and the key, so the mount cannot reach another store. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/volume/verb.h"
#include "fuse/host/files.h"
#include "fuse/host/options.h"

/* Refuses wrong options, and those that name another volume or store. The mount itself would let the last one win. */
static enum rgkv_err check_options(char *directory, char *given, struct buf *why)
{
    struct options o;
    if (options_parse(4, (char *[]){"rgkvfs", directory, "-o", given, NULL}, &o, why))
        return RGKV_INVALID;
    if (o.data_dir[0])
        return FAILURE(why, RGKV_INVALID,
                       "volume mount does not accept data=; run rgkvfs DIRECTORY -o "
                       "data=STORE,volume=NAME");
    if (strstr(strstr(o.given, ",volume=") + 1, ",volume="))
        return FAILURE(why, RGKV_INVALID, "the volume is named already, so leave volume= out");
    return RGKV_OK;
}

static void warn_of_private_store(const char *directory)
{
    struct buf text = {0};
    buf_printf(&text, "the volume is in a private store, whose node ends with that store's own mount. Unmount ");
    quote_name(&text, bytes_str(directory));
    (void)fprintf(stderr, "rgkvfs: warning: %s first\n", buf_string(&text));
    buf_release(&text);
}

/* Returns only after a failure. The user's options come last, so that their key= wins. */
static enum rgkv_err execute(struct verb_call *call, char *directory, const char *given, struct buf *why)
{
    char program[PATH_MAX];
    struct buf source = {0}, options = {0};
    if (strchr(call->key, ','))
        return FAILURE(why, RGKV_INVALID, "the path of the key file has a comma, so no mount option can name it");
    if (call->has_embedded_node)
        warn_of_private_store(directory);
    for (unsigned i = 0; i < call->controllers.n; i++)
        buf_printf(&source, "%s%s", i ? "," : "", call->controllers.addrs[i]);
    if (call->key[0])
        buf_printf(&options, "key=%s,", call->key);
    buf_printf(&options, "%s", given);
    cluster_close(&call->cluster);
    call->cluster = (struct cluster){0};
    if (realpath("/proc/self/exe", program))
        execv(program, (char *[]){program, buf_string(&source), directory, "-o", buf_string(&options), NULL});
    enum rgkv_err err = file_failure("this program", "executed again", why);
    buf_release(&source);
    buf_release(&options);
    return err;
}

static enum rgkv_err run(struct verb_call *call, struct buf *why)
{
    const char *name = call->in.words[0], *path = call->in.words[1];
    struct buf *extra = &call->in.mount_options, given = {0}, directory = {0};
    if (strchr(name, ','))
        return FAILURE(why, RGKV_INVALID, "a volume name must not contain a comma; options belong after -o");
    buf_printf(&directory, "%s%s", *path == '-' ? "./" : "", path);
    buf_printf(&given, "volume=%s%s", name, extra->len ? "," : "");
    buf_put(&given, buf_bytes(extra));
    enum rgkv_err err = check_options(buf_string(&directory), buf_string(&given), why);
    if (!err)
        err = verb_connect(call, why);
    if (!err)
        err = execute(call, buf_string(&directory), buf_string(&given), why);
    buf_release(&given);
    buf_release(&directory);
    return err;
}

const struct verb verb_mount = {
    .name = "mount",
    .operands = "[-o OPTIONS] NAME DIRECTORY",
    .summary = "mount a volume on this machine, which becomes its owner",
    .details = "It is the same as rgkvfs DIRECTORY -o volume=NAME, with the cluster and the key of the other verbs.\n"
               "A missing volume is created, unless -o nocreate is given. It is private unless -o private=false is.\n"
               "rgkvfs umount DIRECTORY releases it.\n\n"
               "  rgkvfs volume mount db /mnt/db -o allow_other\n",
    .words_min = 2,
    .words_max = 2,
    .ends_with_path = true,
    .syntax = ARG_MOUNT_OPTIONS,
    .run = run,
};
