#include "loop/config_file.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/quote.h"
#include "base/suggest.h"
#include "loop/config_text.h"

#define FILE_BYTES_MAX 65536u
#define CITED_BYTES_MAX 60u
#define MISSPELT_EDITS_MAX 2u
#define IGNORED " (the line is ignored)"

struct file {
    const char *path;
    struct buf content;
    enum config_variable required;
    bool assigns[CONFIG_VARIABLES];
    bool sets[CONFIG_VARIABLES]; /* The last assignment has a value, which can make up for a doubtful line. */
};

static const char *name_of(enum config_variable v) { return config_definitions[v].name; }

static bool is_used_with(enum config_variable v, enum config_variable required)
{
    return v < CONFIG_VARIABLES &&
           (config_definitions[v].required == CONFIG_VARIABLES || config_definitions[v].required == required);
}

/* A node and a mount may share a file. The files of the other services have variables of any name for other
 * programs. */
static bool is_of_node_or_mount(enum config_variable v)
{
    return is_used_with(v, CONFIG_NODE_OPTIONS) || is_used_with(v, CONFIG_CONTROLLERS);
}

static bool may_hold_passwords(const struct file *f) { return config_definitions[f->required].is_command; }

/* True if the value of an interval or a path includes the next assignment, because a newline or a closing quote is
 * missing. Such a value is never used, since a message about it would quote that assignment, perhaps a password. */
static bool swallows_assignment(const struct file *f, const struct config_line *line)
{
    enum config_variable v = config_variable_named(line->name);
    if (!may_hold_passwords(f) || !is_used_with(v, f->required) || config_definitions[v].is_command)
        return false;
    return line->kind == CONFIG_ASSIGNMENT && line->value.len && memchr(line->value.data, '=', line->value.len);
}

/* ---- assignments ---- */

static void set_value(struct config_value *v, struct bytes text, struct buf *origin)
{
    struct buf copy = {0};
    buf_put(&copy, text);
    mem_free(v->text);
    mem_free(v->origin);
    v->text = buf_string(&copy);
    v->origin = buf_string(origin);
}

/* Returns 0 at the end. The function skips all characters that systemd may read differently from us. */
static uint8_t take_significant(struct bytes *text)
{
    while (text->len) {
        uint8_t c = text->data[0];
        *text = bytes_from(*text, 1);
        if (isgraph(c) && !strchr("\"'\\", c))
            return c;
    }
    return 0;
}

static bool is_same_text(struct bytes a, struct bytes b)
{
    for (uint8_t c; (c = take_significant(&a)) == take_significant(&b);)
        if (!c)
            return true;
    return false;
}

/* No variable is expanded here, and the text of `export PATH=$PATH:/opt/bin` would be a harmful value. */
static bool needs_shell(const struct config_line *line) { return line->exported && line->has_expansion; }

/* True for the variables that systemd or a login sets without being asked (systemd.exec(5)). */
static bool is_preset(struct bytes name)
{
    static const char *const names[] = {"PATH", "HOME", "USER", "LOGNAME", "SHELL", "TERM", "LANG", "LANGUAGE"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        if (bytes_eq(name, bytes_str(names[i])))
            return true;
    return bytes_starts(name, bytes_str("LC_"));
}

/* Keeps another program's variable for config_export(), unless the environment overrides it. Nothing overrides a line
 * with `export`, as in a shell. */
static void keep_for_export(struct config *c, const struct config_line *line)
{
    size_t before = c->exports.len;
    buf_put(&c->exports, line->name);
    const char *inherited = getenv(buf_string(&c->exports) + before);
    buf_put(&c->exports, line->value);
    buf_put_u8(&c->exports, 0);
    bool may_be_overridden = !line->exported && !is_preset(line->name);
    if (needs_shell(line) || (inherited && may_be_overridden && !is_same_text(bytes_str(inherited), line->raw)))
        c->exports.len = before;
}

static void assign(struct config *c, struct file *f, const struct config_line *line)
{
    enum config_variable v = config_variable_named(line->name);
    if (line->kind != CONFIG_ASSIGNMENT || swallows_assignment(f, line))
        return;
    if (!is_used_with(v, f->required)) {
        keep_for_export(c, line);
        return;
    }
    struct buf origin = {0};
    const char *inherited = getenv(name_of(v));
    buf_printf(&origin, "%s:%u", f->path, line->number);
    set_value(&c->values[v], line->value, &origin);
    c->values[v].in_environment |= inherited && is_same_text(bytes_str(inherited), line->raw);
    f->assigns[v] = true;
    f->sets[v] = line->value.len > 0;
}

/* A unit may set a variable to its fallback, for the commands of drop-ins. That overrides nothing. */
static void apply_environment(struct config *c, enum config_variable required)
{
    for (enum config_variable v = 0; v < CONFIG_VARIABLES; v++) {
        struct buf origin = {0};
        const char *inherited = getenv(name_of(v)), *fallback = config_definitions[v].fallback;
        bool overrides = inherited && !c->values[v].in_environment && !(fallback && !strcmp(inherited, fallback));
        if (!is_used_with(v, required) || (!overrides && (c->values[v].text || !fallback)))
            continue;
        buf_printf(&origin, "$%s", name_of(v));
        set_value(&c->values[v], bytes_str(overrides ? inherited : fallback), &origin);
    }
}

static void export_value(const struct config *c, enum config_variable v)
{
    if (c->values[v].text)
        setenv(name_of(v), c->values[v].text, 1);
}

void config_export(const struct config *c)
{
    for (struct bytes rest = buf_bytes(&c->exports); rest.len;) {
        const char *name = (const char *)bytes_take_field(&rest, 0).data;
        setenv(name, (const char *)rest.data, 1);
        (void)bytes_take_field(&rest, 0);
    }
    for (enum config_variable v = 0; v < CONFIG_VARIABLES; v++)
        export_value(c, v);
}

/* ---- doubtful lines ---- */

static bool is_tail_of(struct bytes word, const char *name)
{
    const char *tail = strchr(name, '_') + 1;
    struct suggestion s = suggestion_for(word);
    suggestion_consider(&s, tail);
    return s.best && s.distance <= (strlen(tail) > 3);
}

/* Returns the variable that a misspelt name resembles, or CONFIG_VARIABLES. */
static enum config_variable variable_meant(struct bytes name, enum config_variable required)
{
    struct suggestion s = suggestion_for(name);
    for (enum config_variable v = 0; v < CONFIG_VARIABLES; v++) {
        if (is_used_with(v, required) && is_tail_of(name, name_of(v)))
            return v;
        if (is_used_with(v, required))
            suggestion_consider(&s, name_of(v));
    }
    return s.best ? config_variable_named(bytes_str(s.best)) : CONFIG_VARIABLES;
}

/* TZ or GLIBC_TUNABLES may be meant for the environment, whereas `prefix` or RGKV_SERVERS is not. */
static bool is_foreign(struct bytes name)
{
    return isupper(name.data[0]) && !(name.len >= 3 && !strncasecmp((const char *)name.data, "RGK", 3));
}

/* A command may use any name, so only a near miss that it does not mention is a mistake. */
static bool is_misspelt(const struct config *c, const struct file *f, struct bytes name, enum config_variable meant)
{
    const char *command = c->values[f->required].text;
    struct suggestion s = suggestion_for(name);
    if (meant == CONFIG_VARIABLES || (command && memmem(command, strlen(command), name.data, name.len)))
        return false;
    suggestion_consider(&s, name_of(meant));
    return s.best && s.distance <= MISSPELT_EDITS_MAX;
}

static bool is_doubtful(const struct config *c, const struct file *f, const struct config_line *line)
{
    enum config_variable named = config_variable_named(line->name), meant = variable_meant(line->name, f->required);
    if (line->kind != CONFIG_ASSIGNMENT) /* `export NAME` is harmless. */
        return line->kind != CONFIG_NO_ASSIGNMENT || named == CONFIG_VARIABLES || !f->assigns[named];
    if (is_used_with(named, f->required))
        return false;
    if (!is_of_node_or_mount(f->required))
        return is_misspelt(c, f, line->name, meant);
    if (is_of_node_or_mount(named))
        return !f->sets[f->required];
    return meant != CONFIG_VARIABLES || !is_foreign(line->name);
}

/* Appends the line's place and its first word. In a file with passwords, omits a word that is not followed by `=`. */
static void cite(const struct file *f, const struct config_line *line, struct buf *out)
{
    buf_printf(out, "%s:%u: ", f->path, line->number);
    if (line->kind == CONFIG_NO_ASSIGNMENT && may_hold_passwords(f))
        buf_printf(out, "this line");
    else
        quote_name(out, bytes_first(line->name, MIN(line->name.len, CITED_BYTES_MAX)));
}

/* The value may be a password, so no message has it. A command must not run without one of its variables. */
static bool judge_export(const struct file *f, const struct config_line *line, struct buf *out)
{
    if (!needs_shell(line) && !line->keeps_comment)
        return false;
    cite(f, line, out);
    if (!needs_shell(line)) {
        buf_printf(out, " keeps the # and the text after it: put the value in quotes, and a comment after them");
        return false;
    }
    struct buf name = {0};
    buf_put(&name, line->name);
    bool fatal = !getenv(buf_string(&name));
    buf_release(&name);
    buf_printf(out, " has a $ or `, but no shell reads this file: write the value itself, in single quotes%s",
               fatal ? "" : IGNORED);
    return fatal;
}

/* True if the line looks like a mount option, such as `volume=db`, `allow_other` or `-o ro`. False for an address. */
static bool is_like_mount_option(const struct file *f, const struct config_line *line)
{
    if (f->required != CONFIG_CONTROLLERS || !line->name.len || !(islower(*line->name.data) || *line->name.data == '-'))
        return false;
    return line->kind == CONFIG_ASSIGNMENT || *line->name.data == '-' || memchr(line->name.data, '_', line->name.len);
}

/* Appends the line's problem, if it has one. Returns true if the program must not start. */
static bool judge(const struct config *c, const struct file *f, const struct config_line *line, struct buf *out)
{
    if (swallows_assignment(f, line)) {
        cite(f, line, out);
        buf_printf(out, " has '=' in its value: close its quotes, and give each assignment its own line");
        return true;
    }
    if (!is_doubtful(c, f, line))
        return !is_of_node_or_mount(f->required) && !is_used_with(config_variable_named(line->name), f->required) &&
               judge_export(f, line, out);
    cite(f, line, out);
    if (line->kind == CONFIG_OPEN_QUOTE) {
        buf_printf(out, " has a quote that is never closed");
        return true;
    }
    if (line->kind == CONFIG_SEVERAL) { /* systemd has always ignored such a line, so a node with one must start. */
        bool fatal = !is_of_node_or_mount(f->required) || !f->sets[f->required];
        buf_printf(out, " is followed by another assignment: give each its own line, or put the value in quotes%s",
                   fatal ? "" : IGNORED);
        return fatal;
    }
    enum config_variable meant = variable_meant(line->name, f->required);
    enum config_variable wanted = meant == CONFIG_VARIABLES ? f->required : meant;
    if (meant == CONFIG_VARIABLES && is_like_mount_option(f, line))
        buf_printf(out,
                   " is not a variable of this file; mount options belong after %s=", name_of(CONFIG_MOUNT_OPTIONS));
    else if (line->kind == CONFIG_NO_ASSIGNMENT)
        buf_printf(out, " is not an assignment: write %s=VALUE, or put # before the line", name_of(wanted));
    else
        buf_printf(out, " is not a variable of this file; did you mean %s?", name_of(wanted));
    buf_printf(out, "%s", f->sets[wanted] ? IGNORED : "");
    return !f->sets[wanted];
}

static enum rgkv_err check_lines(struct config *c, const struct file *f, struct buf *why)
{
    struct config_text t;
    struct config_line line;
    struct buf problem = {0};
    bool fatal = false;
    config_text_init(&t, buf_bytes(&f->content));
    while (!fatal && config_text_next(&t, &line)) {
        buf_clear(&problem);
        fatal = judge(c, f, &line, &problem);
        buf_put(fatal ? why : &c->notes, buf_bytes(&problem));
        if (!fatal && problem.len)
            buf_put_u8(&c->notes, '\n');
    }
    config_text_release(&t);
    buf_release(&problem);
    return fatal ? RGKV_INVALID : RGKV_OK;
}

/* ---- files ---- */

/* Returns 0 or an errno. */
static int load(const char *path, struct buf *content)
{
    FILE *in = fopen(path, "re");
    if (!in)
        return errno;
    content->len = fread(buf_grow(content, FILE_BYTES_MAX + 1), 1, FILE_BYTES_MAX + 1, in);
    int number = ferror(in) ? errno : content->len > FILE_BYTES_MAX ? EFBIG : 0;
    fclose(in);
    return number;
}

static void keep_unused(struct config *c, const struct file *f, const struct config_text *t,
                        const struct config_line *line)
{
    struct bytes rest = bytes_from(buf_bytes(&t->text), line->offset), text = bytes_take_field(&rest, '\n');
    if (config_variable_named(line->name) != CONFIG_VARIABLES)
        return;
    buf_printf(&c->unused, "%s:%u%c", f->path, line->number, 0);
    if (line->kind == CONFIG_ASSIGNMENT)
        buf_printf(&c->unused, "%.*s=%.*s%c", (int)line->name.len, (const char *)line->name.data, (int)line->value.len,
                   line->value.len ? (const char *)line->value.data : "", 0);
    else
        buf_printf(&c->unused, "%.*s%c", (int)text.len, (const char *)text.data, 0);
}

static void assign_all(struct config *c, struct file *f)
{
    struct config_text t;
    struct config_line line;
    config_text_init(&t, buf_bytes(&f->content));
    while (config_text_next(&t, &line)) {
        assign(c, f, &line);
        keep_unused(c, f, &t, &line);
    }
    config_text_release(&t);
}

/* The node's service may not read a file that is only root's, but systemd has read it. */
static enum rgkv_err read_file(struct config *c, const char *path, enum config_variable required, struct buf *why)
{
    struct file f = {.path = path, .required = required};
    enum rgkv_err err = RGKV_OK;
    int number = load(path, &f.content);
    if (!number) {
        assign_all(c, &f);
        err = check_lines(c, &f, why);
    } else if (number != ENOENT && !(number == EACCES && getenv(name_of(required)))) {
        err = FAILURE(why, RGKV_IO, "%s cannot be read: %s", path, strerror(number));
    }
    buf_release(&f.content);
    return err;
}

/* Returns the FILE of `--config FILE` or `--config=FILE` and advances `at`, or returns NULL. */
static const char *take_path(int argc, char **argv, int *at)
{
    static const char joined[] = "--config=";
    if (text_starts(argv[*at], joined))
        return argv[*at] + strlen(joined);
    if (strcmp(argv[*at], "--config") != 0)
        return NULL;
    return *at + 1 < argc ? argv[++*at] : "";
}

enum rgkv_err config_peek(struct config *c, int argc, char **argv, enum config_variable required, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    *c = (struct config){.argv = mem_zalloc(((size_t)argc + 1) * sizeof(char *))};
    for (int at = 0; at < argc && !err; at++) {
        const char *path = take_path(argc, argv, &at);
        if (!path) {
            c->argv[c->argc++] = argv[at];
            continue;
        }
        if (!c->first_path) {
            c->first_path = path;
            c->position = c->argc;
        }
        err = *path ? read_file(c, path, required, why) : FAILURE(why, RGKV_INVALID, "--config needs a file");
    }
    if (c->first_path)
        apply_environment(c, required);
    return err;
}

enum rgkv_err config_read(struct config *c, int argc, char **argv, enum config_variable required, struct buf *why)
{
    enum rgkv_err err = config_peek(c, argc, argv, required, why);
    if (!err)
        export_value(c, CONFIG_KEY);
    return err;
}

enum rgkv_err config_read_file(struct config *c, const char *path, enum config_variable required, struct buf *why)
{
    return config_read(c, 2, (char *[]){"--config", (char *)path}, required, why);
}

void config_insert(struct config *c, char *word)
{
    c->argv = mem_realloc(c->argv, ((size_t)++c->argc + 1) * sizeof(char *));
    memmove(c->argv + c->position + 1, c->argv + c->position, (size_t)(c->argc - c->position) * sizeof(char *));
    c->argv[c->position++] = word;
}

void config_insert_words(struct config *c, const char *value, struct buf *words)
{
    config_text_split(bytes_str(value), words);
    for (size_t at = 0; at < words->len; at += strlen((char *)words->data + at) + 1)
        config_insert(c, (char *)words->data + at);
}

void config_print_notes(const struct config *c, const char *program)
{
    struct bytes rest = buf_bytes(&c->notes);
    for (struct bytes line; (line = bytes_take_word(&rest, "\n")).len;)
        fprintf(stderr, "%s: %.*s\n", program, (int)line.len, (const char *)line.data);
}

void config_release(struct config *c)
{
    for (enum config_variable v = 0; v < CONFIG_VARIABLES; v++) {
        mem_free(c->values[v].text);
        mem_free(c->values[v].origin);
    }
    buf_release(&c->notes);
    buf_release(&c->exports);
    buf_release(&c->unused);
    mem_free(c->argv);
}
