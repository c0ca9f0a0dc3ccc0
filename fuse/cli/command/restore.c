/* rgkvfs restore: parses the command line, and finds the settings and the cluster. The option mask of frame/args.h has
 * no unused bit, so this command parses its arguments itself. */
#include "fuse/cli/restore/restore.h"

#include <stdio.h>
#include <unistd.h>

#include "base/quote.h"
#include "base/suggest.h"
#include "fuse/cli/backup/backup_mount.h"
#include "fuse/cli/backup/repository.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/guard/guard.h"
#include "fuse/cli/volume/stop_signal.h"
#include "fuse/cli/volume/verb.h"

enum option { ALL, CHECK, LIST, RESUME, UNDO, INCOMPLETE, OVERWRITE, FORCE, FROM, CONFIG, OPTIONS };
static const char *const names[OPTIONS] = {"--all",        "--check",     "--list",  "--resume", "--undo",
                                           "--incomplete", "--overwrite", "--force", "--from",   "--config"};

struct request {
    const char *given[OPTIONS]; /* The value of --from and --config, or the word of another option. NULL: not given. */
    const char *operand;
    char path[PATH_MAX];
};

/* ---- the command line ---- */

/* Takes the option at `**words`, and advances past its value. */
static enum rgkv_err take_option(struct request *q, char *const **words, struct buf *why)
{
    const char *word = **words;
    const struct bytes name = bytes_of(word, strcspn(word, "="));
    unsigned o = 0;
    while (o < OPTIONS && !bytes_eq(name, bytes_str(names[o])))
        o++;
    if (o == OPTIONS) {
        buf_printf(why, "restore has no option ");
        quote_name(why, name);
        return FAILURE(why, RGKV_INVALID, "%s",
                       suggest(name, names, OPTIONS, why) ? "" : "; see rgkvfs restore --help");
    }
    if (o < FROM && word[name.len])
        return FAILURE(why, RGKV_INVALID, "%s takes no value", names[o]);
    q->given[o] = o < FROM ? word : word[name.len] ? word + name.len + 1 : (*words)[1] ? *++*words : "";
    return *q->given[o] ? RGKV_OK : FAILURE(why, RGKV_INVALID, "%s needs a value", names[o]);
}

static enum rgkv_err take_words(struct request *q, char *const *words, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    for (bool has_options = true; *words && !err; words++) {
        if (has_options && !strcmp(*words, "--"))
            has_options = false;
        else if (has_options && **words == '-')
            err = take_option(q, &words, why);
        else if (q->operand)
            err = FAILURE(why, RGKV_INVALID, "restore takes one PATH; the settings name the mount");
        else
            q->operand = *words;
    }
    return err;
}

/* Returns NULL if the options go together. */
static const char *mistake_in(const struct request *q)
{
    const char *const *given = q->given;
    int alone = !!given[LIST] + !!given[RESUME] + !!given[UNDO];
    bool has_more = q->operand;
    for (unsigned o = 0; o < OPTIONS; o++)
        has_more |= given[o] && o != LIST && o != RESUME && o != UNDO && o != CONFIG;
    if (alone)
        return alone > 1 || has_more ? "--list, --resume and --undo accept no option except --config" : NULL;
    if (given[ALL] ? q->operand != NULL : !q->operand && !given[CHECK])
        return "name either a PATH or --all";
    if (given[CHECK] && (given[OVERWRITE] || given[INCOMPLETE]))
        return "--check cannot be combined with --overwrite or --incomplete";
    if (given[OVERWRITE] && strchr(q->path, '/'))
        return "--overwrite is for whole top-level directories";
    return given[INCOMPLETE] && !given[FROM] ? "--incomplete needs --from" : NULL;
}

/* Makes the operand a path from the cluster's root. An absolute one must lie below the mount. */
static enum rgkv_err take_path(struct request *q, const char *mount, struct buf *why)
{
    struct buf path = {0};
    struct bytes rest = bytes_str(q->operand), above = bytes_str(mount), name;
    bool ok = true;
    while (*q->operand == '/' && (name = bytes_take_word(&above, "/")).len)
        ok &= bytes_eq(name, bytes_take_word(&rest, "/"));
    while ((name = bytes_take_word(&rest, "/")).len) {
        ok &= !bytes_eq(name, bytes_str(".")) && !bytes_eq(name, bytes_str(".."));
        buf_printf(&path, "%s%.*s", path.len ? "/" : "", (int)name.len, (const char *)name.data);
    }
    ok &= path.len && path.len < sizeof q->path;
    (void)snprintf(q->path, sizeof q->path, "%s", buf_string(&path));
    buf_release(&path);
    if (ok)
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID,
                   "PATH begins at the cluster's root, as in db/conf or %s/db/conf, and has no . or ..; --all restores "
                   "all files",
                   mount);
}

/* ---- running ---- */

static enum rgkv_err list(const struct backup_settings *s, struct buf *why)
{
    struct buf out = {0};
    enum rgkv_err err = repository_print_list(s, &out, why);
    (void)fputs(buf_string(&out), stdout);
    buf_release(&out);
    return err;
}

/* `usable` is NULL if the settings name no tool. */
static enum rgkv_err restore(const struct request *q, const char *mount, const struct backup_settings *usable,
                             struct buf *why)
{
    struct verb_call call = {.in.mount = mount};
    const struct restore_job job = {.action = q->given[CHECK]    ? RESTORE_CHECK
                                              : q->given[RESUME] ? RESTORE_RESUME
                                              : q->given[UNDO]   ? RESTORE_UNDO
                                                                 : RESTORE_BEGIN,
                                    .settings = usable,
                                    .mount = mount,
                                    .path = q->path,
                                    .from = q->given[FROM],
                                    .takes_incomplete = q->given[INCOMPLETE],
                                    .may_overwrite = q->given[OVERWRITE],
                                    .ignores_space = q->given[FORCE],
                                    .stop = stop_signal_catch()};
    enum rgkv_err err = backup_mount_check(mount, why) ? verb_connect(&call, why) : RGKV_INVALID;
    if (!err)
        err = restore_run(&call.cluster, &job, why);
    if (err && q->given[CONFIG] &&
        memmem(buf_bytes(why).data, why->len, "`rgkvfs restore", strlen("`rgkvfs restore"))) {
        buf_printf(why, "\nwhen you run these commands, add --config ");
        quote_shell(why, bytes_str(q->given[CONFIG]));
    }
    cluster_close(&call.cluster);
    return err;
}

/* A machine without the default file of settings can still resume or undo, on its default mount. A file that the user
 * names must be right, because it says which cluster is meant. */
static enum rgkv_err run(struct request *q, struct backup_settings *s, struct buf *why)
{
    const char *file = q->given[CONFIG] ? q->given[CONFIG] : BACKUP_SETTINGS_PATH;
    bool needs_no_file = (q->given[RESUME] || q->given[UNDO]) && !q->given[CONFIG] && access(file, F_OK);
    enum rgkv_err err = backup_settings_read(s, file, "rgkvfs restore", why);
    if (!err)
        err = backup_settings_require_tool(s, why);
    if (err && needs_no_file)
        buf_clear(why);
    else if (err)
        return RGKV_INVALID;
    if (q->operand && take_path(q, s->mount, why))
        return RGKV_INVALID;
    if (mistake_in(q))
        return FAILURE(why, RGKV_INVALID, "%s", mistake_in(q));
    return q->given[LIST] ? list(s, why) : restore(q, s->mount, err ? NULL : s, why);
}

int command_restore(const struct invocation *in)
{
    struct request q = {0};
    struct backup_settings s;
    struct buf why = {0};
    guard_set_name("rgkvfs restore");
    if (take_words(&q, in->words, &why))
        return command_end(RGKV_INVALID, &why);
    if (mistake_in(&q))
        return command_end(FAILURE(&why, RGKV_INVALID, "%s; see rgkvfs restore --help", mistake_in(&q)), &why);
    enum rgkv_err err = run(&q, &s, &why);
    backup_settings_release(&s);
    return command_end(err, &why);
}
