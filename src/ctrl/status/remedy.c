#include "ctrl/status/remedy.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/array.h"
#include "base/quote.h"

static const char *const action_words[] = {
#define X(name, word) [REMEDY_##name] = (word),
    REMEDY_ACTIONS(X)
#undef X
};

/* ---- building ---- */

/* Appends the formatted text, without a final newline. */
PRINTF(2, 0) static void put_formatted(struct buf *out, const char *format, va_list args)
{
    va_list again;
    va_copy(again, args);
    int len = vsnprintf(NULL, 0, format, again);
    va_end(again);
    if (len <= 0)
        return;
    char *text = buf_grow(out, (size_t)len + 1);
    vsnprintf(text, (size_t)len + 1, format, args);
    out->len -= text[len - 1] == '\n' ? 2 : 1;
}

struct remedy *remedy_add(struct problem *p, enum remedy_action action, const char *machine, const char *format, ...)
{
    p->remedies = array_insert(p->remedies, &p->n_remedies, sizeof(*p->remedies), p->n_remedies);
    struct remedy *r = &p->remedies[p->n_remedies - 1];
    *r = (struct remedy){.action = action};
    snprintf(r->machine, sizeof(r->machine), "%s", machine ? machine : "");
    va_list args;
    va_start(args, format);
    put_formatted(&r->text, format, args);
    va_end(args);
    return r;
}

static void put_argument(struct remedy *r, struct bytes word)
{
    buf_put(&r->argv, word);
    buf_put_u8(&r->argv, 0);
}

void remedy_put_word(struct remedy *r, struct bytes word)
{
    if (r->command.len)
        buf_put_u8(&r->command, ' ');
    quote_shell(&r->command, word);
    put_argument(r, word);
}

void remedy_put_words(struct remedy *r, const char *format, ...)
{
    struct buf words = {0};
    va_list args;
    va_start(args, format);
    put_formatted(&words, format, args);
    va_end(args);
    for (struct bytes rest = buf_bytes(&words); rest.len;)
        remedy_put_word(r, bytes_take_field(&rest, ' '));
    buf_release(&words);
}

void remedy_set_script(struct remedy *r, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    put_formatted(&r->command, format, args);
    va_end(args);
    put_argument(r, bytes_str("bash")); /* A mount adds its path, perhaps quoted as $'…', which not every sh knows. */
    put_argument(r, bytes_str("-c"));
    put_argument(r, buf_bytes(&r->command));
}

void remedy_set_template(struct remedy *r, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    put_formatted(&r->command, format, args);
    va_end(args);
}

void problem_clear_advice(struct problem *p)
{
    ARRAY_FOR_EACH(struct remedy, r, p->remedies, p->n_remedies) {
        buf_release(&r->text);
        buf_release(&r->command);
        buf_release(&r->argv);
    }
    mem_free(p->remedies);
    p->remedies = NULL;
    p->n_remedies = 0;
    buf_release(&p->detail);
}

/* ---- text ---- */

static void print_sentences(const struct remedy *r, bool cites_command, struct buf *out)
{
    if (r->loses_data)
        buf_printf(out, "MAY LOSE DATA. ");
    if (r->machine[0])
        buf_printf(out, "On %s: ", r->machine);
    buf_put(out, buf_bytes(&r->text));
    if (r->command.len && r->text.len && out->data[out->len - 1] == '.')
        out->data[out->len - 1] = ':';
    for (struct bytes rest = buf_bytes(&r->command); cites_command && rest.len;) {
        buf_printf(out, " `");
        buf_put(out, bytes_take_field(&rest, '\n'));
        buf_printf(out, rest.len ? "`," : "`.");
    }
}

void remedy_print(const struct remedy *r, struct buf *out) { print_sentences(r, r->is_inline, out); }

void remedy_print_commands(const struct remedy *r, const char *indent, struct buf *out)
{
    for (struct bytes rest = buf_bytes(&r->command); !r->is_inline && rest.len;) {
        buf_put(out, bytes_str(indent));
        buf_put(out, bytes_take_field(&rest, '\n'));
        buf_put_u8(out, '\n');
    }
}

void problem_print_intro(const struct problem *p, struct buf *out)
{
    if (p->n_remedies == 1)
        problem_print_advice(p, out);
    else
        buf_put(out, buf_bytes(&p->detail));
}

/* Appends the detail and all remedies as one paragraph. Consumers of the JSON print "commands" after it, so the
 * paragraph may end with a colon only if all those commands belong to the last remedy. Otherwise each command is
 * quoted in its own sentence. */
void problem_print_advice(const struct problem *p, struct buf *out)
{
    const size_t start = out->len;
    bool has_commands = false;
    buf_put(out, buf_bytes(&p->detail));
    ARRAY_FOR_EACH(const struct remedy, r, p->remedies, p->n_remedies) {
        if (out->len > start && out->data[out->len - 1] != ' ')
            buf_put_u8(out, ' ');
        print_sentences(r, r->is_inline || has_commands || r + 1 < p->remedies + p->n_remedies, out);
        has_commands |= r->command.len && !r->is_inline;
    }
}

void problem_print_commands(const struct problem *p, struct buf *out)
{
    ARRAY_FOR_EACH(const struct remedy, r, p->remedies, p->n_remedies)
        remedy_print_commands(r, "", out);
}

/* ---- JSON ---- */

static json_t *remedy_json(const struct remedy *r)
{
    json_t *o = json_object(), *argv = json_array();
    /* JSON would change a name that is not UTF-8, and the command would then act on another name. */
    bool is_exact = true;
    for (struct bytes rest = buf_bytes(&r->argv); rest.len;) {
        struct bytes word = bytes_take_field(&rest, 0);
        json_t *text = json_text(word);
        is_exact &= bytes_eq(word, bytes_str(json_string_value(text)));
        json_add(argv, text);
    }
    if (!is_exact)
        json_array_clear(argv);
    json_put(o, "action", json_string(action_words[r->action]));
    json_put(o, "machine", r->machine[0] ? json_text(bytes_str(r->machine)) : json_null());
    json_put(o, "argv", argv);
    json_put(o, "loses_data", json_boolean(r->loses_data));
    json_put(o, "text", json_text(buf_bytes(&r->text)));
    json_put(o, "command", json_text(buf_bytes(&r->command)));
    return o;
}

json_t *remedies_json(const struct problem *p)
{
    json_t *all = json_array();
    ARRAY_FOR_EACH(const struct remedy, r, p->remedies, p->n_remedies)
        json_add(all, remedy_json(r));
    return all;
}

/* An action of a newer release needs a person to read its text. */
static enum remedy_action action_of(const char *word)
{
    for (enum remedy_action action = 0; action < ARRAY_LEN(action_words); action++)
        if (!strcmp(word, action_words[action]))
            return action;
    return REMEDY_INSPECT;
}

static struct bytes text_at(const json_t *array, size_t i)
{
    const char *text = json_string_value(json_array_get(array, i));
    return bytes_str(text ? text : "");
}

static bool is_listed(const json_t *commands, struct bytes command)
{
    const struct bytes line = bytes_take_field(&command, '\n');
    for (size_t i = 0; i < json_array_size(commands); i++)
        if (bytes_eq(line, text_at(commands, i)))
            return true;
    return false;
}

static void read_remedy(const json_t *from, const json_t *commands, struct problem *p)
{
    const json_t *argv = json_object_get(from, "argv");
    struct remedy *r = remedy_add(p, action_of(json_get_string(from, "action")), json_get_string(from, "machine"), "%s",
                                  json_get_string(from, "text"));
    r->loses_data = json_is_true(json_object_get(from, "loses_data"));
    buf_put(&r->command, json_get_text(from, "command"));
    r->is_inline = !is_listed(commands, buf_bytes(&r->command));
    for (size_t i = 0; i < json_array_size(argv); i++)
        put_argument(r, text_at(argv, i));
}

void remedies_from_json(const json_t *object, struct problem *p)
{
    const json_t *all = json_object_get(object, "remedies"), *commands = json_object_get(object, "commands");
    buf_put(&p->detail, json_get_text(object, "detail"));
    for (size_t i = 0; i < json_array_size(all); i++)
        read_remedy(json_array_get(all, i), commands, p);
}
