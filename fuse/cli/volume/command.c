#include "fuse/cli/volume/command.h"

#include <ctype.h>
#include <stdio.h>

#include "base/quote.h"
#include "base/suggest.h"
#include "fuse/cli/frame/hints.h"
#include "fuse/cli/volume/verb.h"

static const struct verb *const verbs[] = {
    &verb_list,   &verb_inspect, &verb_create, &verb_mount,    &verb_set,      &verb_rename,
    &verb_remove, &verb_restore, &verb_import, &verb_snapshot, &verb_rollback, &verb_clone,
};

static const struct verb *verb_named(const char *word)
{
    for (size_t i = 0; word && i < ARRAY_LEN(verbs); i++)
        if (!strcmp(verbs[i]->name, word) || (verbs[i]->alias && !strcmp(verbs[i]->alias, word)))
            return verbs[i];
    return NULL;
}

void volume_command_help(const char *word)
{
    const struct verb *v = verb_named(word);
    if (v) {
        printf("usage: rgkvfs volume %s %s [MOUNTPOINT]\n\n%c%s.\n", v->name, v->operands, toupper(v->summary[0]),
               v->summary + 1);
        if (v->details)
            printf("\n%s", v->details);
    } else {
        printf("usage: rgkvfs volume VERB ARGUMENT... [MOUNTPOINT]\n\nManage volumes. The verbs are:\n\n");
        for (size_t i = 0; i < ARRAY_LEN(verbs); i++)
            printf("  %-10s %s\n", verbs[i]->name, verbs[i]->summary);
        printf("\nrgkvfs volume VERB --help explains a verb.");
        for (size_t i = 0; i < ARRAY_LEN(verbs); i++)
            if (verbs[i]->alias)
                printf(" %s means %s.", verbs[i]->alias, verbs[i]->name);
        putchar('\n');
    }
    printf("\nMOUNTPOINT names the cluster. It can be left out inside a mount, or if all mounts have one cluster\n"
           "and key. Without any mount, /etc/default/rgkvfs names the cluster. More: man rgkvfs-commands\n");
}

static enum rgkv_err refuse_verb(const char *word, struct buf *why)
{
    struct suggestion s = suggestion_for(bytes_str(word ? word : ""));
    for (size_t i = 0; word && i < ARRAY_LEN(verbs); i++)
        suggestion_consider(&s, verbs[i]->name);
    buf_printf(why, word ? "volume has no verb " : "volume needs a verb");
    if (word)
        quote_name(why, bytes_str(word));
    if (!hints_for_unknown("volume", word ? word : "", why) && !suggestion_print(&s, why))
        for (size_t i = 0; i < ARRAY_LEN(verbs); i++)
            buf_printf(why, "%s %s", i ? "," : "; its verbs are", verbs[i]->name);
    return RGKV_INVALID;
}

/* Takes the last word as the mount point if it is a path: no name has a slash, and no option has one before its "=". */
static void take_mount(const struct verb *v, struct invocation *in)
{
    const char *last = in->n_words ? in->words[in->n_words - 1] : "";
    bool is_path = last[strcspn(last, "/=")] == '/' || !strcmp(last, ".") || !strcmp(last, "..");
    if (is_path && (in->n_words > v->words_min || (*last == '/' && !v->ends_with_path))) {
        in->mount = last;
        in->words[--in->n_words] = NULL;
    }
}

static enum rgkv_err run_verb(const struct verb *v, struct verb_call *call, struct buf *why)
{
    take_mount(v, &call->in);
    if (call->in.n_words < v->words_min || call->in.n_words > v->words_max)
        return FAILURE(why, RGKV_INVALID, "write: rgkvfs %s %s [MOUNTPOINT]%s", call->in.name, v->operands,
                       call->in.n_words > v->words_max ? "; a mount point needs a slash, as in ./kv" : "");
    return v->run(call, why);
}

enum rgkv_err volume_command_run(const struct invocation *in, struct buf *why)
{
    const struct verb *v = verb_named(in->words[0]);
    struct verb_call call = {0};
    char name[32];
    if (!v)
        return refuse_verb(in->words[0], why);
    (void)snprintf(name, sizeof name, "volume %s", v->name);
    enum rgkv_err err = args_parse(name, in->words, v->syntax, &call.in, why) ? RGKV_INVALID : run_verb(v, &call, why);
    progress_bar_clear(&call.bar);
    cluster_close(&call.cluster);
    buf_release(&call.in.mount_options);
    return err;
}
