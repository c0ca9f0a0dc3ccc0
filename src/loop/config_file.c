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

static const char *const names[CONFIG_VARIABLES] = {
    [CONFIG_NODE_OPTIONS] = "RGKVD_OPTIONS",
    [CONFIG_CONTROLLERS] = "RGKVFS_CONTROLLERS",
    [CONFIG_MOUNT_OPTIONS] = "RGKVFS_OPTIONS",
    [CONFIG_KEY] = "RGKVFS_KEY",
};

struct file {
    const char *path;
    struct buf content;
    enum config_variable required;
    bool assigns[CONFIG_VARIABLES];
    bool sets[CONFIG_VARIABLES]; /* The last assignment has a value, which can make up for a doubtful line. */
};

/* Returns CONFIG_VARIABLES for another name. */
static enum config_variable variable_named(struct bytes name)
{
    enum config_variable v = 0;
    while (v < CONFIG_VARIABLES && !bytes_eq(name, bytes_str(names[v])))
        v++;
    return v;
}

static bool is_used_with(enum config_variable v, enum config_variable required)
{
    return v == CONFIG_KEY || (v == CONFIG_NODE_OPTIONS) == (required == CONFIG_NODE_OPTIONS);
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

static void assign(struct config *c, struct file *f, const struct config_line *line)
{
    enum config_variable v = variable_named(line->name);
    if (line->kind != CONFIG_ASSIGNMENT || v == CONFIG_VARIABLES || !is_used_with(v, f->required))
        return;
    struct buf origin = {0};
    const char *inherited = getenv(names[v]);
    buf_printf(&origin, "%s:%u", f->path, line->number);
    set_value(&c->values[v], line->value, &origin);
    c->values[v].in_environment |= inherited && is_same_text(bytes_str(inherited), line->raw);
    f->assigns[v] = true;
    f->sets[v] = line->value.len > 0;
}

static void apply_environment(struct config *c)
{
    for (enum config_variable v = 0; v < CONFIG_VARIABLES; v++) {
        struct buf origin = {0};
        const char *inherited = getenv(names[v]);
        if (!inherited || c->values[v].in_environment)
            continue;
        buf_printf(&origin, "$%s", names[v]);
        set_value(&c->values[v], bytes_str(inherited), &origin);
    }
    if (c->values[CONFIG_KEY].text)
        setenv(names[CONFIG_KEY], c->values[CONFIG_KEY].text, 1);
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
        if (is_used_with(v, required) && is_tail_of(name, names[v]))
            return v;
        if (is_used_with(v, required))
            suggestion_consider(&s, names[v]);
    }
    return s.best ? variable_named(bytes_str(s.best)) : CONFIG_VARIABLES;
}

/* TZ or GLIBC_TUNABLES may be meant for the environment, whereas `prefix` or RGKV_SERVERS is not. */
static bool is_foreign(struct bytes name)
{
    return isupper(name.data[0]) && !(name.len >= 3 && !strncasecmp((const char *)name.data, "RGK", 3));
}

/* Appends the line's problem, if it has one. Returns true if the program must not start. */
static bool judge(const struct file *f, const struct config_line *line, struct buf *out)
{
    bool assigns = line->kind != CONFIG_NO_ASSIGNMENT;
    enum config_variable named = variable_named(line->name), meant = variable_meant(line->name, f->required);
    bool other_program = named != CONFIG_VARIABLES && !is_used_with(named, f->required);
    if (line->kind == CONFIG_ASSIGNMENT && (other_program ? f->sets[f->required] : named != CONFIG_VARIABLES))
        return false;
    if (line->kind == CONFIG_ASSIGNMENT && meant == CONFIG_VARIABLES && is_foreign(line->name))
        return false;
    if (!assigns && named != CONFIG_VARIABLES && f->assigns[named]) /* The line is `export NAME`. */
        return false;
    buf_printf(out, "%s:%u: ", f->path, line->number);
    quote_name(out, bytes_first(line->name, MIN(line->name.len, CITED_BYTES_MAX)));
    if (line->kind == CONFIG_OPEN_QUOTE) {
        buf_printf(out, " has a quote that is never closed");
        return true;
    }
    const char *wanted = names[meant == CONFIG_VARIABLES ? f->required : meant];
    if (!assigns)
        buf_printf(out, " is not an assignment: write %s=VALUE, or put # before the line", wanted);
    else
        buf_printf(out, " is not a variable of this file; did you mean %s?", wanted);
    return !f->sets[meant == CONFIG_VARIABLES ? f->required : meant];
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
        fatal = judge(f, &line, &problem);
        buf_put(fatal ? why : &c->notes, buf_bytes(&problem));
        if (!fatal && problem.len)
            buf_printf(&c->notes, " (the line is ignored)\n");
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

static void assign_all(struct config *c, struct file *f)
{
    struct config_text t;
    struct config_line line;
    config_text_init(&t, buf_bytes(&f->content));
    while (config_text_next(&t, &line))
        assign(c, f, &line);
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
    } else if (number != ENOENT && !(number == EACCES && getenv(names[required]))) {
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

enum rgkv_err config_read(struct config *c, int argc, char **argv, enum config_variable required, struct buf *why)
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
    if (!err && c->first_path)
        apply_environment(c);
    return err;
}

void config_insert(struct config *c, char *word)
{
    c->argv = mem_realloc(c->argv, ((size_t)++c->argc + 1) * sizeof(char *));
    memmove(c->argv + c->position + 1, c->argv + c->position, (size_t)(c->argc - c->position) * sizeof(char *));
    c->argv[c->position++] = word;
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
    mem_free(c->argv);
}
