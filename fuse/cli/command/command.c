#include "fuse/cli/command/command.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/quote.h"
#include "base/size.h"
#include "base/suggest.h"
#include "ctrl/text/text.h"
#include "fuse/cli/frame/cluster_mount.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/cli/frame/hints.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/virtual/control/control_tree.h"
#include "fuse/host/target.h"
#include "fuse/host/mountpoint.h"
#include "fuse/host/options.h"

static const struct command *command_named(const char *word)
{
    for (size_t i = 0; i < n_commands; i++)
        if (!strcmp(commands[i].name, word))
            return &commands[i];
    return NULL;
}

/* ---- help ---- */

void command_print_usage(void)
{
    printf("usage: rgkvfs [CONTROLLER,CONTROLLER,...] MOUNTPOINT [-o OPTIONS] [-f] [-d]\n"
           "       rgkvfs COMMAND [ARGUMENT...] [MOUNTPOINT]\n\n"
           "Mounts a replicated key/value store, in which each key is a file:\n"
           "  echo hello > /mnt/kv/greeting    put: replace the value in one step\n"
           "  cat /mnt/kv/greeting             get: read the newest value\n"
           "  echo line >> /mnt/kv/log         append: add the line exactly once\n"
           "  cat /mnt/kv/.ctrl/status         the files in .ctrl control the cluster\n"
           "CONTROLLER is the HOST:PORT of a node, which runs rgkvd. Without controllers, a\n"
           "mount of all files is a private store on this machine.\n\n"
           "Commands for every day:\n");
    const struct command *c = commands;
    for (; !c->topic; c++)
        printf("  %-10s  %s\n", c->name, c->summary);
    printf("\nMore commands:");
    for (; c < commands + n_commands; c++) {
        if (c->topic)
            printf("\n  %-21s", c->topic);
        printf(" %s", c->name);
    }
    printf("\n\nrgkvfs help COMMAND explains a command, and rgkvfs help options the options of a\n"
           "mount. The manual begins with man rgkv.\n\n"
           "Exit status of most commands: 0 success, 1 refused, 2 the cluster does not\n"
           "answer, 3 wrong usage or no mount.\n");
}

static int print_help(const struct command *c, const char *word)
{
    if (c->help) {
        c->help(word);
        return COMMAND_OK;
    }
    unsigned shown = c->own_operands ? 0 : c->syntax;
    printf("usage: rgkvfs %s%s%s%s%s%s%s%s\n\n", c->name, shown & ARG_JSON ? " [--json]" : "",
           shown & ARG_VERBOSE ? " [--verbose]" : "", shown & ARG_FORCE ? " [--force]" : "",
           shown & ARG_CLUSTER ? " [--cluster[=HOST,...]]" : "", c->operands ? " " : "", c->operands ? c->operands : "",
           c->own_operands ? "" : " [MOUNTPOINT]");
    printf("%c%s.\n", c->summary[0] - 'a' + 'A', c->summary + 1);
    if (c->details)
        printf("\n%s", c->details);
    if (c->unmounted)
        printf("\nWithout a mount it asks the cluster that /etc/default names, prints the state and exits with 3.\n"
               "With --cluster it needs no mount, and has its usual exit status.\n");
    if (!c->own_operands)
        printf("\nMOUNTPOINT can be left out inside a mount, or if %s. More: man rgkvfs-commands\n",
               c->subject == SUBJECT_MOUNT ? "there is only one" : "all mounts have one cluster and key");
    return COMMAND_OK;
}

/* --help wins over any mistake before it. */
static bool wants_help(int argc, char *const *argv)
{
    for (int i = 2; i < argc && strcmp(argv[i], "--") != 0; i++)
        if (!strcmp(argv[i], "--help") || !strcmp(argv[i], "-h"))
            return true;
    return false;
}

/* ---- words that are no command ---- */

/* Returns false if the word resembles neither a command nor a control file, and has no hint. */
static bool explain_unknown(const char *word, struct buf *why)
{
    struct suggestion s = suggestion_for(bytes_str(word));
    for (size_t i = 0; i < n_commands; i++)
        suggestion_consider(&s, commands[i].name);
    quote_name(why, bytes_str(word));
    bool is_file = control_child(control_id(CONTROL_TOP, 0), word);
    buf_printf(why, is_file ? " is not a command" : " is neither a command nor a directory");
    if (hints_for_unknown("", word, why))
        return true;
    if (is_file)
        buf_printf(why, ", but the file MOUNTPOINT/.ctrl/%s: rgkvfs help has an example", word);
    return is_file || suggestion_print(&s, why);
}

static bool is_mount_option(const char *word)
{
    return !strncmp(word, "-o", 2) || !strncmp(word, "-f", 2) || !strncmp(word, "-d", 2);
}

/* Such a command line cannot be a mount: its first word is no source and no existing mount point. */
static bool is_misspelt(int argc, char *const *argv)
{
    struct stat st;
    struct buf unused = {0};
    for (int i = 2; i < argc; i++)
        if (is_mount_option(argv[i]))
            return false;
    if (argv[1][0] == '-' || strpbrk(argv[1], "/.,:[") || !strcmp(argv[1], "none") || !lstat(argv[1], &st) ||
        errno != ENOENT)
        return false;
    bool resembles = explain_unknown(argv[1], &unused);
    buf_release(&unused);
    return resembles;
}

void command_meant(int argc, char *const *argv, struct buf *out)
{
    for (int i = 1; i < argc; i++)
        if (!strncmp(argv[i], "--", 2) && command_named(argv[i] + 2)) {
            buf_printf(out, "; you can run: rgkvfs %s", argv[i] + 2);
            return;
        }
}

bool command_is(int argc, char *const *argv)
{
    struct stat st;
    if (options_is_helper(argv[0]) || argc < 2)
        return false;
    if (!command_named(argv[1]))
        return is_misspelt(argc, argv);
    if (argc > 2 ? !is_mount_option(argv[2]) : command_mount_covers(argv[1]))
        return true;
    return stat(argv[1], &st) || !S_ISDIR(st.st_mode) || (argc == 2 && !mountpoint_is_empty(argv[1]));
}

/* ---- arguments ---- */

/* A rate such as 20M/s is the only operand that has a slash. */
static bool is_path(const char *word)
{
    uint64_t unused;
    const char *slash = strchr(word, '/');
    return slash && (strcmp(slash, "/s") != 0 || size_parse(bytes_of(word, (size_t)(slash - word)), &unused));
}

/* Where all operands are optional, a plain name is a mount point if there is such a mount. */
static bool names_mount(const struct command *c, const char *word)
{
    struct buf unused = {0};
    bool is_operand = c->operands[0] != '[' || isdigit((uint8_t)word[0]) || command_named(word);
    bool found = !is_operand && !command_mount_covers(word) && !command_mount_check(word, &unused);
    buf_release(&unused);
    return found;
}

/* The last word is the mount point if it is a path, or if the command takes no other words. Returns 0 or an errno. */
static int take_mount(const struct command *c, struct invocation *in, struct buf *why)
{
    const char *last = in->n_words ? in->words[in->n_words - 1] : NULL;
    if (!last || (c->operands && !is_path(last) && !names_mount(c, last)))
        return 0;
    in->mount = last;
    in->n_words--;
    struct mounted there;
    if (c->without_ctrl && mountpoint_probe(last, &there) && there.rgkvfs) /* A call may wait, or fail. */
        return 0;
    int number = command_mount_check(last, why);
    return number == ENOTCONN && c->dead_mount ? 0 : number;
}

static bool check_words(const struct command *c, const struct invocation *in, struct buf *why)
{
    if (!c->operands && in->n_words)
        buf_printf(why, "%s takes only a mount point; see rgkvfs %s --help", c->name, c->name);
    else if (c->operands && c->operands[0] != '[' && !in->n_words)
        buf_printf(why, "the arguments of %s are missing: write rgkvfs %s %s", c->name, c->name, c->operands);
    else
        return true;
    return false;
}

/* `rgkvfs help WORD`, and `rgkvfs help` without a mount, need no control file. */
static int help_without_mount(const char *word, struct buf *why)
{
    const struct command *c = word ? command_named(word) : NULL;
    buf_clear(why);
    if (c)
        return print_help(c, NULL);
    if (word && !strcmp(word, "options"))
        fputs(options_usage, stdout);
    else if (word && explain_unknown(word, why))
        return COMMAND_WRONG;
    else
        command_print_usage();
    return COMMAND_OK;
}

/* ---- without a mount ---- */

/* Returns false if --cluster finds no cluster, so that a mount must tell the state. */
static bool run_on_cluster(const struct command *c, const struct invocation *in, int *ret_code, struct buf *why)
{
    struct target t;
    target_find(&t);
    if (in->cluster[0] && ctrl_parse_addrs(bytes_str(in->cluster), t.addrs, MEMBERS_MAX, &t.n, why))
        *ret_code = COMMAND_WRONG;
    else if (t.n)
        *ret_code = c->unmounted(&t, in, why);
    else
        return false;
    return true;
}

/* `why` says that the mount is missing. Monitors must notice that, whatever the state of the cluster is. */
static int run_without_mount(const struct command *c, const struct invocation *in, struct buf *why)
{
    struct target t;
    if (!c->unmounted || in->n_words || command_mount_exists(in->mount))
        return COMMAND_WRONG;
    target_find(&t);
    if (!t.n) {
        buf_printf(why, "; to ask a cluster without a mount, add --cluster=HOST");
        return COMMAND_WRONG;
    }
    int code = c->unmounted(&t, in, why);
    fflush(stdout);
    if (code != COMMAND_WRONG && in->json) /* `check` has only one stream, which must stay JSON. */
        buf_clear(why);
    return in->cluster ? code : COMMAND_WRONG;
}

/* ---- running ---- */

static bool find_mount(const struct command *c, char ret_path[static PATH_MAX], struct buf *why)
{
    if (c->subject == SUBJECT_MOUNT)
        return command_mount_find(ret_path, !c->without_ctrl, why);
    return cluster_mount_find(ret_path, c->subject == SUBJECT_ALL_FILES, why);
}

/* The caller prints `why` if the result is COMMAND_WRONG. */
static int run_on_mount(const struct command *c, struct invocation in, struct buf *why)
{
    char found[PATH_MAX];
    bool is_help = !strcmp(c->name, "help");
    int code, operands = 0;
    if (c->count_operands && c->count_operands(&in, &operands, why))
        return COMMAND_WRONG;
    if (in.cluster && (in.cluster[0] || !in.n_words) && run_on_cluster(c, &in, &code, why))
        return code;
    int number = in.n_words > operands ? take_mount(c, &in, why) : 0;
    if (number == EHOSTDOWN)
        return command_end(RGKV_UNREACHABLE, why);
    if (number)
        return run_without_mount(c, &in, why);
    if (!check_words(c, &in, why))
        return COMMAND_WRONG;
    if (is_help && in.n_words)
        return help_without_mount(in.words[0], why);
    if (!in.mount && find_mount(c, found, why))
        in.mount = found;
    if (!in.mount && in.n_words)
        buf_printf(why, "; after other arguments a mount point needs a slash, as in ./kv");
    if (!in.mount)
        return is_help ? help_without_mount(NULL, why) : run_without_mount(c, &in, why);
    buf_clear(why);
    return c->without_ctrl || reply_begin(in.mount, why) ? c->run(&in) : COMMAND_WRONG;
}

static int run(int argc, char **argv)
{
    const struct command *c = command_named(argv[1]);
    struct invocation in;
    struct buf why = {0};
    if (!c) {
        explain_unknown(argv[1], &why);
        return command_end(RGKV_INVALID, &why);
    }
    if (!(c->syntax & ARG_HELP) && wants_help(argc, argv))
        return print_help(c, argv[2]);
    enum rgkv_err err = args_parse(c->name, argv + 1, c->syntax, &in, &why);
    if (c->prepare)
        c->prepare(&in);
    if (err && !c->usage_status)
        return command_end(RGKV_INVALID, &why);
    if (err) { /* Such a command runs a program, so its messages carry its own name. */
        fprintf(stderr, "rgkvfs %s: %s\n", c->name, buf_string(&why));
        buf_release(&why);
        return c->usage_status;
    }
    int code = in.given & ARG_HELP ? print_help(c, NULL) : c->own_operands ? c->run(&in) : run_on_mount(c, in, &why);
    if (code == COMMAND_WRONG && why.len)
        fprintf(stderr, "rgkvfs: %s\n", buf_string(&why));
    buf_release(&why);
    return code;
}

int command_run(int argc, char **argv)
{
    const char *hint = hints_for_misuse(argv[1], argv[2]); /* The parser reorders the words. */
    int code = run(argc, argv);
    if (hint && (code == COMMAND_REFUSED || code == COMMAND_WRONG))
        fprintf(stderr, "rgkvfs: %s\n", hint);
    return command_finish(code);
}
