#include "fuse/virtual/txn/line.h"

#include <ctype.h>
#include <stdckdint.h>

#include "base/quote.h"
#include "base/suggest.h"
#include "fuse/core/inode/tree.h"
#include "kv/lifetime.h"

#define CITED_BYTES_MAX 60u
#define BLANKS " \t"

/* After the first error every function here does nothing. */
struct cursor {
    struct bytes rest;
    const struct mount_names *names;
    const char *usage; /* The form of this line, for errors. */
    enum rgkv_err err;
    struct buf *why;
};

static bool is_blank(uint8_t c) { return c == ' ' || c == '\t'; }
static bool is(struct bytes word, const char *text) { return bytes_eq(word, bytes_str(text)); }

static struct bytes peek(const struct cursor *c)
{
    struct bytes rest = c->rest;
    return c->err ? BYTES_EMPTY : bytes_take_word(&rest, BLANKS);
}

static void skip(struct cursor *c, struct bytes word)
{
    c->rest = bytes_from(c->rest, (size_t)(word.data - c->rest.data) + word.len);
}

static bool accept(struct cursor *c, const char *keyword)
{
    struct bytes word = peek(c);
    if (is(word, keyword))
        skip(c, word);
    return is(word, keyword);
}

static bool at_end(const struct cursor *c)
{
    struct bytes word = peek(c);
    return !word.len || word.data[0] == '#';
}

static void refuse(struct cursor *c, const char *sentence)
{
    if (!c->err)
        c->err = FAILURE(c->why, RGKV_INVALID, "%s; write: %s", sentence, c->usage);
}

static void refuse_word(struct cursor *c, enum rgkv_err err, struct bytes word, const char *sentence)
{
    quote_name(c->why, bytes_first(word, MIN(word.len, CITED_BYTES_MAX)));
    c->err = FAILURE(c->why, err, "%s %s", word.len > CITED_BYTES_MAX ? "..." : "", sentence);
}

/* ---- words ---- */

static void take_word(struct cursor *c, struct buf *out)
{
    if (!peek(c).len)
        refuse(c, "the line is incomplete");
    else if (!quote_take_name(&c->rest, out))
        refuse(c, "a quote is not closed, or an escape is not one of \\\" \\\\ \\n \\r \\t \\xHH");
    else if (c->rest.len && !is_blank(c->rest.data[0]))
        refuse(c, "a closing quote must be followed by a space");
}

static uint64_t take_number(struct cursor *c, const char *otherwise)
{
    struct bytes word = peek(c);
    uint64_t n = 0;
    bool valid = word.len > 0;
    for (size_t i = 0; valid && i < word.len; i++)
        valid = isdigit(word.data[i]) && !ckd_mul(&n, n, 10) && !ckd_add(&n, n, word.data[i] - '0');
    if (valid)
        skip(c, word);
    else
        refuse(c, otherwise);
    return n;
}

/* ---- paths ---- */

static bool strip_mountpoint(struct bytes *path, const char *mountpoint)
{
    struct bytes top = bytes_str(mountpoint);
    if (!top.len || !bytes_starts(*path, top) || (path->len > top.len && path->data[top.len] != '/'))
        return false;
    *path = bytes_from(*path, top.len);
    return true;
}

static void join_names(struct bytes path, struct buf *out)
{
    for (struct bytes name; (name = bytes_take_word(&path, "/")).len;) {
        if (is(name, "."))
            continue;
        if (out->len)
            buf_put_u8(out, '/');
        buf_put(out, name);
    }
}

/* Converts `path` into a key in `out`, and refuses an invalid one. `path` is relative to the mount's root, and is the
 * end of `typed`, which error messages quote. */
static void take_key(struct cursor *c, struct bytes typed, struct bytes path, const char *snapdir, struct buf *out)
{
    join_names(path, out);
    if (!out->len)
        return;
    enum rgkv_err err = kv_key_check(buf_bytes(out));
    if (is(key_top(buf_bytes(out)), CONTROL_DIR) || is(key_top(buf_bytes(out)), snapdir))
        refuse_word(c, RGKV_NOT_PERMITTED, typed, "is a control file or a snapshot");
    else if (err == RGKV_NAME_TOO_LONG)
        refuse_word(c, err, typed, "is too long: a name may have 255 bytes, and a path 1024");
    else if (err || memchr(typed.data, 0, typed.len))
        refuse_word(c, RGKV_INVALID, typed, "has a .. or a NUL byte");
}

enum rgkv_err line_key_of(struct bytes path, const char *snapdir, struct buf *key, struct buf *why)
{
    struct cursor c = {.why = why};
    take_key(&c, bytes_str("it"), path, snapdir, key);
    return c.err;
}

static void normalize_path(struct cursor *c, struct bytes typed, struct buf *out)
{
    struct bytes path = typed;
    if (path.len && path.data[0] == '/' && !strip_mountpoint(&path, c->names->mountpoint)) {
        refuse_word(c, RGKV_INVALID, typed, "is not below the mount point ");
        quote_name(c->why, bytes_str(c->names->mountpoint));
        buf_printf(c->why, "; write a path relative to that");
        return;
    }
    take_key(c, typed, path, c->names->snapdir, out);
    if (!out->len)
        refuse_word(c, RGKV_INVALID, typed, "names no file below the mount point");
}

static bool ends_with(struct bytes text, const char *end)
{
    return text.len >= strlen(end) && is(bytes_from(text, text.len - strlen(end)), end);
}

/* Returns true if only a directory can have the path as it is written. */
static bool take_path(struct cursor *c, struct buf *out)
{
    struct buf typed = {0};
    take_word(c, &typed);
    if (!c->err)
        normalize_path(c, buf_bytes(&typed), out);
    bool names_dir = ends_with(buf_bytes(&typed), "/") || ends_with(buf_bytes(&typed), "/.");
    buf_release(&typed);
    return names_dir;
}

/* ---- what follows the first path ---- */

static void parse_condition(struct cursor *c, struct parsed_line *l)
{
    if (accept(c, "version")) {
        l->version = take_number(c, "the version is not a number");
    } else if (accept(c, "etag")) {
        l->verb = TXN_IF_ETAG;
        take_word(c, &l->value);
        if (!txn_etag_valid(buf_bytes(&l->value)))
            refuse(c, "the tag is not a value of user.rgkv.etag");
    } else if (accept(c, "absent")) {
        l->verb = TXN_IF_ABSENT;
    } else if (accept(c, "exists")) {
        l->verb = TXN_IF_EXISTS;
    } else if (accept(c, "=")) {
        l->verb = TXN_IF_VALUE;
        take_word(c, &l->value);
    } else {
        refuse(c, "the condition is not known");
    }
}

static void parse_value(struct cursor *c, struct parsed_line *l)
{
    bool has_joined_equals = at_end(c) ? l->path.len && memchr(l->path.data, '=', l->path.len) : peek(c).data[0] == '=';
    if (accept(c, "="))
        take_word(c, &l->value);
    else if (has_joined_equals)
        refuse(c, "the = must be a word of its own, with a space on each side");
    else
        l->value_bytes = take_number(c, "the path is followed by neither = nor a byte count");
}

static void parse_target(struct cursor *c, struct parsed_line *l)
{
    if (take_path(c, &l->operand) && !c->err)
        c->err = FAILURE(c->why, RGKV_NOT_DIR, "the target of mv ends with a slash; write the new path of the file");
}

static void check_attribute(struct cursor *c, struct bytes name, struct buf *value)
{
    if (!bytes_starts(name, bytes_str("user.")))
        refuse_word(c, RGKV_NOT_PERMITTED, name, "does not begin with user.");
    else if (lifetime_is_xattr(name) && !lifetime_value_normalize(name, value))
        refuse_word(c, RGKV_INVALID, name, "cannot have that value; see rgkv-expiry(7)");
    else if (!lifetime_is_xattr(name) && bytes_starts(name, bytes_str("user.rgkv.")))
        refuse_word(c, RGKV_NOT_PERMITTED, name, "cannot be set");
}

static void parse_attribute(struct cursor *c, struct parsed_line *l)
{
    struct buf *name = &l->operand;
    take_word(c, name);
    if (!name->len || name->len > KEY_COMPONENT_BYTES_MAX || memchr(name->data, 0, name->len))
        refuse(c, "the name of an attribute has 1 to 255 bytes, and no NUL");
    (void)accept(c, "=");
    take_word(c, &l->value);
    if (!c->err)
        check_attribute(c, buf_bytes(name), &l->value);
}

static const struct form {
    const char *name;
    enum txn_verb verb;
    void (*parse_rest)(struct cursor *c, struct parsed_line *l); /* NULL: the path is all. */
    const char *usage;
} forms[] = {
    {"if", TXN_IF_VERSION, parse_condition, "if PATH and then etag TAG, version N, absent, exists, or = VALUE"},
    {"put", TXN_PUT, parse_value, "put PATH = VALUE, or put PATH COUNT and then the bytes"},
    {"append", TXN_APPEND, parse_value, "append PATH = VALUE, or append PATH COUNT and then the bytes"},
    {"rm", TXN_REMOVE, NULL, "rm PATH"},
    {"mkdir", TXN_MKDIR, NULL, "mkdir PATH"},
    {"setfattr", TXN_SET_XATTR, parse_attribute, "setfattr PATH NAME VALUE"},
    {"mv", TXN_RENAME, parse_target, "mv PATH PATH"},
};

/* ---- the line ---- */

static void refuse_verb(struct cursor *c)
{
    struct suggestion s = suggestion_for(peek(c));
    suggestion_consider(&s, "commit");
    for (size_t i = 0; i < ARRAY_LEN(forms); i++)
        suggestion_consider(&s, forms[i].name);
    refuse_word(c, RGKV_INVALID, peek(c), "is not a command");
    if (!suggestion_print(&s, c->why))
        buf_printf(c->why, "; a line begins with if, put, append, rm, mkdir, setfattr, mv or commit");
}

static void parse_statement(struct cursor *c, struct parsed_line *l)
{
    for (const struct form *f = forms; f < forms + ARRAY_LEN(forms); f++) {
        if (!accept(c, f->name))
            continue;
        c->usage = f->usage;
        l->kind = LINE_STATEMENT;
        l->verb = f->verb;
        l->names_dir = take_path(c, &l->path);
        if (f->parse_rest)
            f->parse_rest(c, l);
        return;
    }
    refuse_verb(c);
}

enum rgkv_err line_parse(struct bytes text, const struct mount_names *names, struct parsed_line *ret_line,
                         struct buf *why)
{
    struct cursor c = {.rest = text, .names = names, .usage = "commit", .why = why};
    struct parsed_line l = {0};
    if (text.len && memchr(text.data, 0, text.len))
        return FAILURE(why, RGKV_INVALID, "the line has a NUL byte; write \\x00 in quotes, or use a byte count");
    if (accept(&c, "commit"))
        l.kind = LINE_COMMIT;
    else if (!at_end(&c))
        parse_statement(&c, &l);
    if (!at_end(&c))
        refuse(&c, "the line has too many words (a word with spaces needs double quotes)");
    if (c.err)
        parsed_line_release(&l);
    else
        *ret_line = l;
    return c.err;
}

void parsed_line_release(struct parsed_line *l)
{
    buf_release(&l->path);
    buf_release(&l->operand);
    buf_release(&l->value);
}

bool line_is_command(struct bytes word)
{
    for (size_t i = 0; i < ARRAY_LEN(forms); i++)
        if (is(word, forms[i].name))
            return true;
    return is(word, "commit");
}

static const char *name_of(enum txn_verb verb)
{
    for (size_t i = 0; i < ARRAY_LEN(forms); i++)
        if (forms[i].verb == verb)
            return forms[i].name;
    return "if";
}

void line_print(const struct txn_line *l, struct buf *out)
{
    buf_printf(out, "%s ", name_of(l->verb));
    quote_name(out, l->key);
    if (l->names_dir)
        buf_put_u8(out, '/');
    if (l->verb == TXN_RENAME || l->verb == TXN_SET_XATTR) {
        buf_put_u8(out, ' ');
        quote_name(out, l->key2);
    } else if (l->verb == TXN_IF_VERSION) {
        buf_printf(out, " version %llu", (unsigned long long)l->version);
    } else if (l->verb == TXN_IF_ETAG) {
        buf_printf(out, " etag %.*s", (int)l->data.len, (const char *)l->data.data);
    } else if (!txn_verb_changes(l->verb)) {
        buf_printf(out, l->verb == TXN_IF_ABSENT ? " absent" : l->verb == TXN_IF_EXISTS ? " exists" : " = ...");
    }
}
