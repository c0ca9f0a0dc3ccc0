#include "fuse/host/option_slips.h"

#include "base/quote.h"

#define BLANKS " \t\n"

/* mount(8) knows these as options, but they more likely belong to a name, as in "app users". */
static bool is_plain_word(const char *word)
{
    static const char *const words[] = {"auto", "dev", "exec", "group", "loud", "owner", "silent", "user", "users"};
    for (size_t i = 0; i < ARRAY_LEN(words); i++)
        if (!strcmp(word, words[i]))
            return true;
    return false;
}

/* Returns the last word of the value if that word is an option, or NULL. */
static const char *hidden_option(const char *value)
{
    const char *word = value + strlen(value);
    while (word > value && !strchr(BLANKS, word[-1]))
        word--;
    return word > value && *word && !is_plain_word(word) && options_is_valid(word) ? word : NULL;
}

bool option_slip_hides_option(const char *value) { return hidden_option(value); }

static void print_hidden(const char *option, const char *value, struct buf *out)
{
    const char *hidden = hidden_option(value);
    if (!hidden)
        return;
    buf_printf(out, "warning: only a comma separates options, so %s= has the value ", option);
    quote_name(out, bytes_str(value));
    buf_printf(out, ". If ");
    quote_name(out, bytes_str(hidden));
    buf_printf(out, " is meant as an option, write only a comma before it\n");
}

void option_slips_print(const struct options *o, struct buf *out)
{
    print_hidden("volume", o->volume, out);
    print_hidden("snapshot", o->snapshot, out);
    print_hidden("prefix", o->volume[0] ? "" : o->prefix, out);
    print_hidden("data", o->data_dir, out);
    print_hidden("key", o->key, out);
    print_hidden("fsname", o->fsname, out);
    print_hidden("snapdir", o->snapdir, out);
    if (options_choice(o, "suid", "nosuid") > 0)
        buf_printf(out, "warning: suid has no effect: every rgkvfs mount is nosuid\n");
    if (options_choice(o, "dev", "nodev") > 0)
        buf_printf(out, "warning: dev has no effect: every rgkvfs mount is nodev\n");
}
