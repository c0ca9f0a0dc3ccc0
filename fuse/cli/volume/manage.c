#include <stdio.h>

#include "base/size.h"
#include "fuse/catalog/manage.h"
#include "fuse/catalog/removal.h"
#include "fuse/catalog/rename.h"
#include "fuse/cli/volume/verb.h"
#include "fuse/plugin/attach/release.h"

#define OPTIONS_HELP                                                                                                   \
    "  size=20G|none       the limit; it needs the cluster secret\n"                                                   \
    "  private=true|false  whether only root reaches it through a mount of all files\n"                                \
    "  snapshots=on|off    whether scheduled snapshots have it; backups always do\n"                                   \
    "  shared=true|false   whether the containers of all machines can use it at once\n"

static enum rgkv_err parse_options(char *const *words, struct spec *ret_s, struct buf *why)
{
    json_t *options = verb_options(words);
    enum rgkv_err err = spec_parse(options, ret_s, why);
    json_decref(options);
    return err;
}

/* Ignores a failure of its request, because the options are set already. */
static void warn_of_limit(struct verb_call *call, const char *name, uint64_t max_bytes)
{
    struct buf text = {0};
    struct top_dir d;
    bool warns = size_warn(&text, "size", max_bytes);
    if (!warns && max_bytes && !registry_stat(&call->cluster, name, &d, &text) && d.bytes > max_bytes) {
        buf_printf(&text, "the files take ");
        size_print(&text, d.bytes);
        buf_printf(&text, " already, so none can grow");
        warns = true;
    }
    if (warns)
        (void)fprintf(stderr, "rgkvfs: warning: %s\n", buf_string(&text));
    buf_release(&text);
}

/* The mount of a container that has just ended may still be storing its changes. */
static enum rgkv_err connect_after_release(struct verb_call *call, const char *name, struct buf *why)
{
    enum rgkv_err err = verb_connect(call, why);
    if (!err && spec_name_is_valid(name))
        release_settle(name);
    return err;
}

static enum rgkv_err create(struct verb_call *call, struct buf *why)
{
    struct spec spec;
    struct registry_entry e;
    const char *name = call->in.words[0];
    enum rgkv_err err;
    if ((err = spec_check_name(name, why)) || (err = parse_options(call->in.words + 1, &spec, why)) ||
        (err = verb_connect(call, why)) || (err = manage_create(&call->cluster, name, &spec, EXISTING_FAILS, why)))
        return err;
    warn_of_limit(call, name, spec.max_bytes);
    if (!registry_find(&call->cluster, name, &e, why) && e.adopted)
        printf("The directory %s existed, and is a volume now, with its files.\n", name);
    return RGKV_OK;
}

const struct verb verb_create = {
    .name = "create",
    .operands = "NAME [OPTION=VALUE...]",
    .summary = "make a volume",
    .details = "A top-level directory of that name becomes the volume. The options are:\n\n" OPTIONS_HELP
               "  uid=N gid=N         the owner of a new directory\n\n"
               "  rgkvfs volume create db size=20G\n",
    .words_min = 1,
    .words_max = INT_MAX,
    .syntax = ARG_IGNORED_O, /* The engines want -o before each option. */
    .run = create,
};

static enum rgkv_err set(struct verb_call *call, struct buf *why)
{
    struct volume_ref ref;
    struct spec spec;
    for (char *const *word = call->in.words + 1; *word; word++)
        if (text_starts(*word, "uid=") || text_starts(*word, "gid="))
            return FAILURE(why, RGKV_INVALID, "uid= and gid= are only for a new volume: use chown");
    enum rgkv_err err;
    if ((err = verb_parse_ref(call->in.words[0], REF_VOLUME, &ref, why)) ||
        (err = parse_options(call->in.words + 1, &spec, why)) ||
        (err = spec.sharing ? connect_after_release(call, ref.name, why) : verb_connect(call, why)) ||
        (err = manage_set(&call->cluster, ref.name, &spec, why)))
        return err;
    warn_of_limit(call, ref.name, spec.max_bytes);
    return RGKV_OK;
}

const struct verb verb_set = {
    .name = "set",
    .operands = "NAME OPTION=VALUE...",
    .summary = "change the limit or another option of a volume or a top-level directory",
    .details = "Only shared= needs a volume that nobody uses. The options are:\n\n" OPTIONS_HELP
               "\n  rgkvfs volume set db size=40G\n",
    .words_min = 2,
    .words_max = INT_MAX,
    .syntax = ARG_IGNORED_O,
    .run = set,
};

static enum rgkv_err run_rename(struct verb_call *call, struct buf *why)
{
    struct volume_ref ref;
    enum rgkv_err err;
    if ((err = verb_parse_ref(call->in.words[0], REF_VOLUME, &ref, why)) ||
        (err = spec_check_name(call->in.words[1], why)) || (err = connect_after_release(call, ref.name, why)))
        return err;
    return rename_volume(&call->cluster, ref.name, call->in.words[1], why);
}

const struct verb verb_rename = {
    .name = "rename",
    .operands = "NAME NEW_NAME",
    .summary = "give a volume that nobody uses another name",
    .details = "The volume keeps its limit, its options and its snapshots. Containers need the new name.\n"
               "Podman learns it by: podman volume reload\n",
    .words_min = 2,
    .words_max = 2,
    .run = run_rename,
};

static enum rgkv_err remove_volume(struct verb_call *call, struct buf *why)
{
    const char *name = call->in.words[0];
    if (strchr(name, '@'))
        return verb_remove_snapshot(call, why);
    enum rgkv_err err = spec_check_name(name, why);
    if (!err)
        err = connect_after_release(call, name, why);
    return err ? err : removal_remove(&call->cluster, name, removal_right_of(call->in.given & ARG_FORCE), why);
}

const struct verb verb_remove = {
    .name = "remove",
    .alias = "rm",
    .operands = "[--force] NAME[@SNAPSHOT]",
    .summary = "move a volume aside for seven days, or drop a snapshot at once",
    .words_min = 1,
    .words_max = 1,
    .syntax = ARG_FORCE,
    .run = remove_volume,
};

static enum rgkv_err restore(struct verb_call *call, struct buf *why)
{
    enum rgkv_err err = verb_connect(call, why);
    return err ? err : removal_restore(&call->cluster, call->in.words[0], call->in.words[1], why);
}

const struct verb verb_restore = {
    .name = "restore",
    .operands = "NAME [NEW_NAME]",
    .summary = "bring a removed volume back",
    .details = "NAME means the last removal of that name. rgkvfs volume list has the directories of earlier ones.\n"
               "The volume of a deleted claim of Kubernetes can be named NAMESPACE/CLAIM.\n",
    .words_min = 1,
    .words_max = 2,
    .run = restore,
};
