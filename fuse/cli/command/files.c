#include "fuse/cli/command/files.h"

#include <stdio.h>
#include <unistd.h>

#include "base/quote.h"

static const char *advice_for(int number)
{
    if (number == EHOSTDOWN || number == EKEYREJECTED)
        return ". This says why: rgkvfs health";
    return number == EACCES && geteuid() ? ". Run the command as the user who mounted, or with sudo" : "";
}

void command_complain(const char *mount, const char *name, int number)
{
    struct buf path = {0};
    quote_text(&path, bytes_str(mount));
    fprintf(stderr, "rgkvfs: %s/.ctrl/%s: %s%s\n", buf_string(&path), name, strerror(number), advice_for(number));
    buf_release(&path);
}

bool command_read_file(const char *mount, const char *name, struct buf *out)
{
    int number = reply_read(mount, name, out);
    if (number)
        command_complain(mount, name, number);
    return !number;
}

static void print_outcome(const char *name, const struct written *w)
{
    struct bytes rest = buf_bytes(&w->reasons);
    for (struct bytes line; (line = bytes_take_word(&rest, "\n")).len;)
        fprintf(stderr, "rgkvfs: %s%.*s\n", w->number ? "" : "warning: ", (int)line.len, (const char *)line.data);
    if (w->number && !w->reasons.len)
        fprintf(stderr, "rgkvfs: %s: %s; .ctrl/error of the mount may say more\n", name, strerror(w->number));
}

static int code_of(int number)
{
    return number == EHOSTDOWN || number == ETIMEDOUT || number == EKEYREJECTED ? COMMAND_DOWN : COMMAND_REFUSED;
}

int command_ask_file(const char *mount, const char *name, char *const *words, int n, struct buf *answer)
{
    struct buf text = {0};
    for (int i = 0; i < n; i++)
        buf_printf(&text, "%s%s", i ? " " : "", words[i]);
    buf_printf(&text, "\n");
    struct written w = reply_ask(mount, name, buf_bytes(&text), answer);
    if (w.opened)
        print_outcome(name, &w);
    else
        command_complain(mount, name, w.number);
    buf_release(&text);
    buf_release(&w.reasons);
    return w.number ? code_of(w.number) : COMMAND_OK;
}

int command_write_file(const char *mount, const char *name, char *const *words, int n)
{
    return command_ask_file(mount, name, words, n, NULL);
}

int command_write(const struct invocation *in)
{
    return command_write_file(in->mount, in->name, in->words, in->n_words);
}

int command_evict(const struct invocation *in)
{
    if (in->n_words != 1) {
        fprintf(stderr, "rgkvfs: evict takes one volume; a mount point after it needs a slash, as in ./kv\n");
        return COMMAND_WRONG;
    }
    struct buf name = {0};
    quote_name(&name, bytes_str(in->words[0]));
    int code = command_write_file(in->mount, "volumes", (char *[]){"end", buf_string(&name)}, 2);
    buf_release(&name);
    return code;
}

int command_show(const struct invocation *in)
{
    struct buf text = {0};
    bool ok = command_read_file(in->mount, in->name, &text);
    fwrite(text.data, 1, text.len, stdout);
    buf_release(&text);
    return ok ? COMMAND_OK : COMMAND_DOWN;
}
