#include "fuse/host/option_slips.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#include "base/quote.h"

#define SEPARATORS " \t\n;" /* People write these instead of a comma. */
#define STRAYS " \t\r\n\"'"
#define OUR_VARIABLES "RGKVFS_"
#define REMEDY "Add %sNAME to the comma-separated list in RGKVFS_OPTIONS=, or put # before the line"

/* mount(8) knows these as options, but they more likely belong to a name, as in "app users". */
static bool is_plain_word(const char *word)
{
    static const char *const words[] = {"auto", "dev", "exec", "group", "loud", "owner", "silent", "user", "users"};
    for (size_t i = 0; i < ARRAY_LEN(words); i++)
        if (!strcmp(word, words[i]))
            return true;
    return false;
}

/* Also true for a flag like -f, and for a dash in place of an underscore. */
static bool looks_like_option(const char *word)
{
    char spelt[OPTION_BYTES_MAX];
    (void)snprintf(spelt, sizeof spelt, "%s", word);
    for (char *dash = strchr(spelt, '-'); dash; dash = strchr(dash, '-'))
        *dash = '_';
    if (!*word || is_plain_word(word))
        return false;
    return (word[0] == '-' && isalpha((uint8_t)word[1])) || options_is_valid(word) || options_is_valid(spelt);
}

/* Returns the last word of the value if that word looks like an option, or NULL. */
static const char *hidden_option(const char *value)
{
    const char *word = value + strlen(value);
    while (word > value && !strchr(SEPARATORS, word[-1]))
        word--;
    return word > value && looks_like_option(word) ? word : NULL;
}

static bool has_stray_edge(const char *value)
{
    return *value && (strchr(STRAYS, value[0]) || strchr(STRAYS, value[strlen(value) - 1]));
}

bool option_slip_in(const char *value) { return hidden_option(value) || has_stray_edge(value); }

static void print_slip(const char *option, const char *value, struct buf *out)
{
    const char *hidden = hidden_option(value);
    if (!option_slip_in(value))
        return;
    buf_printf(out, "warning: %s%s= has the value ", hidden ? "only a comma separates options, so " : "", option);
    quote_name(out, bytes_str(value));
    if (!hidden) {
        buf_printf(out, ", which begins or ends with a space, a line end or a quote\n");
        return;
    }
    buf_printf(out, ". If ");
    quote_name(out, bytes_str(hidden));
    buf_printf(out, " is meant as an option, write only a comma before it\n");
}

/* Returns "volume=", "prefix=" or "snapshot=" if `word` gives that option a value, or else NULL. Case is ignored. */
static const char *directory_option(struct bytes word)
{
    static const char *const options[] = {"volume=", "prefix=", "snapshot="};
    for (size_t i = 0; i < ARRAY_LEN(options); i++)
        if (word.len > strlen(options[i]) && !strncasecmp((const char *)word.data, options[i], strlen(options[i])))
            return options[i];
    return NULL;
}

static bool hides_directory(const char *value)
{
    const char *hidden = hidden_option(value);
    return hidden && directory_option(bytes_str(hidden));
}

/* Returns the first directory_option() in the line, or NULL. If the line begins with a capital, only the variable's
 * name is checked, and not its value: OLD_OPTIONS=ro,volume=db is unused on purpose. */
static const char *directory_option_in_line(const char *line)
{
    const char *option = NULL;
    struct bytes rest = bytes_str(line + (text_starts(line, OUR_VARIABLES) ? strlen(OUR_VARIABLES) : 0));
    if (isupper((uint8_t)*line))
        return directory_option(rest);
    for (struct bytes word; !option && (word = bytes_take_word(&rest, "," SEPARATORS STRAYS)).len;)
        option = directory_option(word);
    return option;
}

enum rgkv_err option_slips_check_line(const struct options *o, const char *origin, const char *line, struct buf *notes,
                                      struct buf *why)
{
    const char *option = directory_option_in_line(line);
    if (!option || o->volume[0] || o->prefix[0] || o->snapshot[0])
        return RGKV_OK;
    /* A variable like PREFIX may be meant for a command of a drop-in. */
    bool is_evident = !isupper((uint8_t)*line) || text_starts(line, OUR_VARIABLES);
    if (is_evident)
        return FAILURE(why, RGKV_INVALID, "%s: this line has no effect, so the mount would show all files. " REMEDY,
                       origin, option);
    buf_printf(notes, "warning: %s: this line has no effect, so the mount shows all files. " REMEDY "\n", origin,
               option);
    return RGKV_OK;
}

enum rgkv_err option_slips_check(const struct options *o, struct buf *why)
{
    if (o->remount || !(hides_directory(o->fsname) || hides_directory(o->snapdir)))
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID, "these options would mount all files, and not the directory that they name");
}

void option_slips_print(const struct options *o, struct buf *out)
{
    print_slip("volume", o->volume, out);
    print_slip("snapshot", o->snapshot, out);
    print_slip("prefix", o->volume[0] ? "" : o->prefix, out);
    print_slip("data", o->data_dir, out);
    print_slip("key", o->key, out);
    print_slip("fsname", o->fsname, out);
    print_slip("snapdir", o->snapdir, out);
    if (options_choice(o, "suid", "nosuid") > 0)
        buf_printf(out, "warning: suid has no effect: every rgkvfs mount is nosuid\n");
    if (options_choice(o, "dev", "nodev") > 0)
        buf_printf(out, "warning: dev has no effect: every rgkvfs mount is nodev\n");
}
