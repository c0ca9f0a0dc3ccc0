#include "fuse/cli/frame/args.h"

#include <getopt.h>
#include <stdlib.h>

#include "auth/access.h"
#include "base/duration.h"
#include "base/quote.h"
#include "base/suggest.h"
#include "ctrl/backup/backup_text.h"
#include "ctrl/text/text.h"

#define TTL_S_MAX (30u * 24u * 3600u)
#define WAIT_S_MAX 1e9
#define OPERAND 1    /* getopt returns this for an operand. */
#define LONG_KEY 256 /* The key of an option without a letter is this plus its index. */

/* The names of one option have the same key, so a prefix of several of them is not ambiguous. */
static const struct spelling {
    unsigned bit;
    const char *name; /* NULL: the option has only a letter. */
    int has_arg;
    char letter;
} spellings[] = {
    {ARG_JSON, "--json"},
    {ARG_VERBOSE, "--verbose"},
    {ARG_FORCE, "--force"},
    {ARG_CLUSTER, "--cluster", optional_argument},
    {ARG_ADDRESS, "--address", required_argument},
    {ARG_TAKE_OVER, "--take-over", optional_argument},
    {ARG_DATA, "--data", required_argument},
    {ARG_CLIENT, "--client"},
    {ARG_FRESH, "--fresh"},
    {ARG_SPARE, "--spare"},
    {ARG_TTL, "--ttl", required_argument},
    {ARG_AFTER, "--after", required_argument},
    {ARG_AFTER, "--wait"},
    {ARG_LIST, "--list"},
    {ARG_READY, "--ready"},
    {ARG_PROGRAM, "--program", required_argument},
    {ARG_SAME_PATH, "--same-path"},
    {ARG_OUTDATED, "--outdated"},
    {ARG_EVERY, "--every", required_argument},
    {ARG_EVERY, "--now"},
    {ARG_EVERY, "--replace"},
    {ARG_EVERY, "--run"},
    {ARG_CONFIG, "--config", required_argument},
    {ARG_SNAPSHOTS, "--snapshots"},
    {ARG_DEFAULT, "--default"},
    {ARG_REGISTRY, "--registry", required_argument},
    {ARG_RECOVER, "--lost", required_argument},
    {ARG_RECOVER, "--discard", required_argument},
    {ARG_RECOVER, "--export", required_argument},
    {ARG_RECOVER, "--yes"},
    {ARG_LOCK, "--nonblock", no_argument, 'n'},
    {ARG_LOCK, "--nonblocking", no_argument, 'n'},
    {ARG_LOCK, "--nb", no_argument, 'n'},
    {ARG_LOCK, "--wait", required_argument, 'w'},
    {ARG_LOCK, "--timeout", required_argument, 'w'},
    {ARG_LOCK, "--shared", no_argument, 's'},
    {ARG_LOCK, "--exclusive", no_argument, 'x'},
    {ARG_LOCK, NULL, no_argument, 'e'},
    {ARG_LOCK, "--conflict-exit-code", required_argument, 'E'},
    {ARG_LOCK, "--every", required_argument},
    {ARG_HELP, "--help", no_argument, 'h'},
    {ARG_ALL, "--all"},
    {ARG_MOUNT_OPTIONS, NULL, required_argument, 'o'},
    {ARG_IGNORED_O, NULL, no_argument, 'o'},
};

static int key_of(const struct spelling *s) { return s->letter ? s->letter : LONG_KEY + (int)(s - spellings); }

/* ---- values ---- */

static bool is_number(const char *text) { return *text && !text[strspn(text, "0123456789")]; }

static enum rgkv_err take_lock_option(char letter, const char *value, struct invocation *in, struct buf *why)
{
    char *end;
    in->has_wait |= letter == 'w';
    in->has_conflict_status |= letter == 'E';
    if (letter == 'w') {
        double seconds = strtod(value, &end);
        uint64_t us;
        if (*end && !duration_parse(bytes_str(value), BARE_SECONDS, &us, NULL))
            seconds = (double)us / 1e6;
        else if (end == value || *end || !(seconds >= 0))
            return FAILURE(why, RGKV_INVALID, "-w needs a number of seconds or a time such as 5min, not \"%s\"%s",
                           value, duration_hint(value));
        if (in->wait_us) /* -n wins. */
            in->wait_us = seconds > WAIT_S_MAX ? WAIT_UNLIMITED : (uint64_t)(seconds * 1e6);
    } else if (letter == 'E') {
        long status = strtol(value, &end, 10);
        if (end == value || *end || status < 0 || status > 255)
            return FAILURE(why, RGKV_INVALID, "-E needs a number from 0 to 255, not \"%s\"", value);
        in->conflict_status = (int)status;
    } else if (letter == 'n') {
        in->wait_us = 0;
    } else {
        in->shared = letter == 's';
    }
    return RGKV_OK;
}

static enum rgkv_err take_recover_option(const char *name, const char *value, struct invocation *in, struct buf *why)
{
    const char **machines = !strcmp(name, "--lost") ? &in->lost : &in->discard;
    if (!strcmp(name, "--yes"))
        in->yes = true;
    else if (!strcmp(name, "--export"))
        in->export_dir = value;
    else if (*machines || !*value || *value == '-')
        return FAILURE(why, RGKV_INVALID, "%s needs one list of machines, separated by commas", name);
    else
        *machines = value;
    return RGKV_OK;
}

static enum rgkv_err take_backup_option(const char *name, const char *value, struct invocation *in, struct buf *why)
{
    in->backup.now |= !strcmp(name, "--now");
    in->backup.replace |= !strcmp(name, "--replace");
    in->backup.run |= !strcmp(name, "--run");
    return value ? backup_parse_period(bytes_str(value), &in->period_s, why) : RGKV_OK;
}

static enum rgkv_err take_option(const struct spelling *s, const char *value, struct invocation *in, struct buf *why)
{
    in->given |= s->bit;
    in->json = in->given & ARG_JSON;
    switch (s->bit) {
    case ARG_CLUSTER:
        in->cluster = value ? value : "";
        break;
    case ARG_ADDRESS:
        return ctrl_parse_addr(bytes_str(value), in->address, why);
    case ARG_TAKE_OVER:
        in->store = value;
        break;
    case ARG_DATA:
        in->data = value;
        break;
    case ARG_TTL:
        if (duration_parse_s(bytes_str(value), BARE_SECONDS, &in->ttl_s, NULL) || !in->ttl_s || in->ttl_s > TTL_S_MAX)
            return FAILURE(why, RGKV_INVALID, "--ttl takes seconds or a time such as 2h, from 1s to 30d%s",
                           duration_hint(value));
        break;
    case ARG_AFTER:
        in->after = value ? value : in->after;
        in->awaits_path |= !value;
        if (value && (!is_number(value) || strlen(value) >= 20))
            return FAILURE(why, RGKV_INVALID, "--after needs a revision, which is the number in a line");
        break;
    case ARG_PROGRAM:
        in->program = value;
        break;
    case ARG_REGISTRY:
        in->registry = value;
        break;
    case ARG_CONFIG:
        in->config = value;
        return *value ? RGKV_OK : FAILURE(why, RGKV_INVALID, "--config needs a file");
    case ARG_EVERY:
        return take_backup_option(s->name, value, in, why);
    case ARG_RECOVER:
        return take_recover_option(s->name, value, in, why);
    case ARG_LOCK:
        return s->letter ? take_lock_option(s->letter, value, in, why)
                         : backup_parse_period(bytes_str(value), &in->period_s, why);
    case ARG_MOUNT_OPTIONS:
        buf_printf(&in->mount_options, "%s%s", in->mount_options.len ? "," : "", value);
    }
    return RGKV_OK;
}

/* ---- words ---- */

/* getopt takes each prefix for the option. A typo such as --forc must not act, so most commands want the whole name. */
static const struct spelling *find(int key, const char *word, unsigned syntax)
{
    struct bytes name = bytes_of(word, strcspn(word, "="));
    ARRAY_FOR_EACH(const struct spelling, s, spellings, ARRAY_LEN(spellings))
        if (syntax & s->bit && key == key_of(s) &&
            (syntax & SYNTAX_PREFIXES || (s->name ? bytes_eq(name, bytes_str(s->name)) : !word[2])))
            return s;
    return NULL;
}

static enum rgkv_err refuse_unknown(const char *command, const char *word, unsigned syntax, struct buf *why)
{
    struct suggestion best = suggestion_for(bytes_of(word, strcspn(word, "=")));
    suggestion_consider(&best, "--help");
    ARRAY_FOR_EACH(const struct spelling, s, spellings, ARRAY_LEN(spellings))
        if (syntax & s->bit && s->name)
            suggestion_consider(&best, s->name);
    buf_printf(why, "%s has no option ", command);
    quote_name(why, best.typed);
    if (!suggestion_print(&best, why))
        buf_printf(why, "; see rgkvfs %s --help", command);
    return RGKV_INVALID;
}

/* `key` is what getopt has returned for `word`. */
static enum rgkv_err take_word(int key, char *word, unsigned syntax, struct invocation *in, struct buf *why)
{
    if (key == OPERAND && (strcmp(word, "-") != 0 || syntax & SYNTAX_DASH)) {
        in->words[in->n_words++] = word;
        return RGKV_OK;
    }
    bool is_wrong = key == '?' || key == ':';
    const struct spelling *s = find(is_wrong ? optopt : key, word, syntax);
    if (!s)
        return refuse_unknown(in->name, word, syntax, why);
    if (is_wrong)
        return FAILURE(why, RGKV_INVALID, "%.*s %s value", (int)strcspn(word, "="), word,
                       key == ':' ? "needs a" : "takes no");
    return take_option(s, optarg, in, why);
}

static void describe_for_getopt(unsigned syntax, struct option *names, struct buf *letters)
{
    /* With "-" getopt returns the operands in their order, and POSIXLY_CORRECT changes nothing. */
    buf_printf(letters, "%c:", syntax & SYNTAX_OPTIONS_FIRST ? '+' : '-');
    ARRAY_FOR_EACH(const struct spelling, s, spellings, ARRAY_LEN(spellings)) {
        if (syntax & s->bit && s->name)
            *names++ = (struct option){s->name + 2, s->has_arg, NULL, key_of(s)};
        if (syntax & s->bit && s->letter)
            buf_printf(letters, "%c%s", s->letter, s->has_arg ? ":" : "");
    }
    buf_put_u8(letters, 0);
}

enum rgkv_err args_parse(const char *name, char **argv, unsigned syntax, struct invocation *ret_in, struct buf *why)
{
    struct option names[ARRAY_LEN(spellings) + 1] = {0};
    struct buf letters = {0};
    enum rgkv_err err = RGKV_OK;
    int argc = 1;
    while (argv[argc])
        argc++;
    *ret_in = (struct invocation){
        .name = name, .words = argv + 1, .ttl_s = ACCESS_INVITE_S, .wait_us = WAIT_UNLIMITED, .conflict_status = 1};
    describe_for_getopt(syntax, names, &letters);
    for (optind = 0; !err && !(syntax & SYNTAX_RAW) && !(ret_in->given & ARG_HELP);) { /* 0 resets getopt. */
        char *word = argv[MAX(optind, 1)];
        int key = getopt_long(argc, argv, (const char *)letters.data, names, NULL);
        if (key < 0)
            break;
        err = take_word(key, word, syntax, ret_in, why);
    }
    ret_in->n_before_dashes = ret_in->n_words;
    for (int i = MAX(optind, 1); i < argc; i++)
        ret_in->words[ret_in->n_words++] = argv[i];
    ret_in->words[ret_in->n_words] = NULL;
    buf_release(&letters);
    return err;
}
