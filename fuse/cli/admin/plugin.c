/* rgkvfs plugin: the command line of fuse/plugin. */
#include <stdio.h>

#include "base/quote.h"
#include "base/suggest.h"
#include "fuse/catalog/spec.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/frame/hints.h"
#include "fuse/cli/setup/engines.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/attach/supervisor.h"
#include "fuse/plugin/docker/actions.h"
#include "fuse/plugin/kubernetes/manifest.h"
#include "fuse/plugin/server.h"
#include "loop/config_file.h"

static enum rgkv_err enable(const struct invocation *in, struct buf *why)
{
    struct settings settings;
    const char *kubelet_dir = in->n_words ? in->words[0] : NULL;
    enum rgkv_err err = kubelet_dir ? engines_check_kubelet_dir(kubelet_dir, why) : RGKV_OK;
    if (!err)
        err = settings_load(&settings, why);
    if (!err)
        err = engines_start_plugin(why);
    if (err == RGKV_PENDING)
        puts("This machine has no systemd. Run this now, and at each boot before the engine:\n\n    rgkvfs plugin &");
    else if (!err)
        puts("The plug-in runs. Make a volume with: docker volume create --driver rgkvfs NAME");
    return err && err != RGKV_PENDING ? err : engines_start_csi(kubelet_dir, why);
}

static enum rgkv_err manifest(const struct invocation *in, struct buf *why)
{
    struct buf yaml = {0};
    struct manifest_options o = {.snapshots = in->given & ARG_SNAPSHOTS,
                                 .is_default = in->given & ARG_DEFAULT,
                                 .registry = in->registry};
    enum rgkv_err err = manifest_print(&o, &yaml, why);
    (void)fputs(buf_string(&yaml), stdout);
    if (!err && o.is_default)
        local_log("if another class is a default, too, as local-path is in k3s, a claim gets the class that was made "
                  "last; \"The default class\" in rgkv-kubernetes(7) says how to leave only one");
    buf_release(&yaml);
    return err;
}

static enum rgkv_err make_private(const struct invocation *in, struct buf *why)
{
    struct buf lines = {0};
    if (!(in->given & ARG_ALL))
        return FAILURE(why, RGKV_INVALID,
                       "write: rgkvfs plugin private --all, or: rgkvfs volume set NAME private=true");
    enum rgkv_err err = action_make_all_private(&lines, why);
    printf("%s%s", buf_string(&lines), err ? "" : "All volumes are private.\n");
    buf_release(&lines);
    return err;
}

static enum rgkv_err supervise(const struct invocation *in, struct buf *why)
{
    enum rgkv_err err = slot_name_is_valid(in->words[0]) ? RGKV_OK : spec_check_name(in->words[0], why);
    return err ? err : supervisor_run(in->words[0], why);
}

static enum rgkv_err clear_up(const struct invocation *in, struct buf *why)
{
    struct slot s;
    if (!slot_name_is_valid(in->words[0]) && spec_check_name(in->words[0], why))
        return RGKV_INVALID;
    slot_init(&s, in->words[0]);
    supervisor_clear_up_after(&s);
    return RGKV_OK;
}

static const struct action {
    const char *name;
    int words_min, words_max;
    enum rgkv_err (*run)(const struct invocation *in, struct buf *why);
    unsigned syntax;
    bool only_prints; /* The action needs neither root nor the plug-in's directories. */
} actions[] = {
    {"enable", 0, 1, enable},
    {"manifest", 0, 0, manifest, ARG_SNAPSHOTS | ARG_DEFAULT | ARG_REGISTRY, .only_prints = true},
    {"private", 0, 0, make_private, ARG_ALL},
    {"supervise", 1, 1, supervise}, /* These two are for rgkvfs-volume@.service. */
    {"clear-up", 1, 1, clear_up},
};

/* A host may have any name, so only a word that resembles an action, or that has a hint, is taken for a mistake. */
static enum rgkv_err check_controllers(const char *word, struct buf *why)
{
    struct suggestion s = suggestion_for(bytes_str(word));
    for (size_t i = 0; i < ARRAY_LEN(actions); i++)
        suggestion_consider(&s, actions[i].name);
    buf_printf(why, "plugin has no action ");
    quote_name(why, bytes_str(word));
    if (!hints_for_unknown("plugin", word, why) && !suggestion_print(&s, why)) {
        buf_clear(why);
        return RGKV_OK;
    }
    return RGKV_INVALID;
}

static enum rgkv_err serve(char **argv, struct buf *why)
{
    const char *controllers = "";
    struct invocation in;
    enum rgkv_err err = args_parse("plugin", argv, ARG_MOUNT_OPTIONS, &in, why);
    for (int i = 0; i < in.n_words && !err; i++)
        if (*controllers)
            err = FAILURE(why, RGKV_INVALID, "plugin has no action %s; see rgkvfs plugin --help", controllers);
        else
            err = check_controllers(controllers = in.words[i], why);
    if (!err)
        err = local_prepare(why);
    if (!err)
        err = server_run(controllers, buf_string(&in.mount_options), why);
    buf_release(&in.mount_options);
    return err;
}

static enum rgkv_err serve_configured(int argc, char **argv, struct buf *why)
{
    struct config c;
    struct buf words = {0};
    enum rgkv_err err = config_read(&c, argc, argv, CONFIG_PLUGIN_OPTIONS, why);
    const struct config_value *options = &c.values[CONFIG_PLUGIN_OPTIONS];
    config_print_notes(&c, "rgkvfs");
    config_export(&c);
    if (!err && options->text)
        config_insert_words(&c, options->text, &words);
    if (!err && (err = serve(c.argv, why)) == RGKV_INVALID && words.len)
        buf_printf(why, " (%s)", options->origin);
    config_release(&c);
    buf_release(&words);
    return err;
}

static enum rgkv_err act(const struct action *a, char **argv, struct buf *why)
{
    struct invocation in;
    if (args_parse("plugin", argv, a->syntax, &in, why))
        return RGKV_INVALID;
    if (in.n_words < a->words_min || in.n_words > a->words_max)
        return FAILURE(why, RGKV_INVALID, "%s has other arguments; see rgkvfs plugin --help", a->name);
    enum rgkv_err err = a->only_prints ? RGKV_OK : local_prepare(why);
    return err ? err : a->run(&in, why);
}

int command_plugin(const struct invocation *in)
{
    struct buf why = {0};
    const char *name = in->n_words ? in->words[0] : "";
    ARRAY_FOR_EACH(const struct action, a, actions, ARRAY_LEN(actions))
        if (!strcmp(name, a->name))
            return command_end(act(a, in->words, &why), &why);
    return command_end(serve_configured(in->n_words + 1, in->words - 1, &why), &why);
}
