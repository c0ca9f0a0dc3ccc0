#include "tests/sim/txns/verbs_model.h"

#include <stdio.h>

static_assert(RGKV_ERR_COUNT <= 64, "each error has a bit");
#define ERROR(name) (UINT64_C(1) << RGKV_##name)

/* What earlier lines have done to the file at a name. */
enum { WRITTEN = 1, MADE = 2, GOT_XATTR = 4, MOVED_HERE = 8 };

struct run {
    struct model now;
    const struct model *before;
    unsigned uses[MODEL_NAMES];
};

static bool holds(const struct model *m, const struct model_line *l)
{
    const struct model_file *f = &m->files[l->name];
    switch (l->verb) {
    case TXN_IF_ABSENT:
        return !f->type;
    case TXN_IF_EXISTS:
        return f->type;
    case TXN_IF_VERSION:
        return f->version == l->version;
    case TXN_IF_ETAG:
        return f->type && f->ino == l->ino && f->version == l->version;
    case TXN_IF_VALUE:
        return f->type == KV_FILE && strcmp(f->value, l->text) == 0;
    default:
        return true;
    }
}

static uint64_t path_error(const struct model *m, unsigned name)
{
    uint64_t error = 0;
    for (unsigned dir = m->names[name].parent; dir != MODEL_ROOT; dir = m->names[dir].parent)
        if (m->files[dir].type != KV_DIR)
            error = m->files[dir].type ? ERROR(NOT_DIR) : ERROR(NOT_FOUND);
    return error;
}

/* `tolerated` are the uses that may come before this one. A broken path may give its error from before the
 * transaction. */
static uint64_t name_errors(const struct run *r, unsigned name, unsigned tolerated)
{
    uint64_t errors = path_error(&r->now, name);
    if (errors)
        errors |= path_error(r->before, name);
    return errors | (r->uses[name] & ~tolerated ? ERROR(REPEATED) : 0);
}

static uint64_t not_a_dir(const struct model_file *f) { return f->type == KV_DIR ? ERROR(IS_DIR) : 0; }
static uint64_t present(const struct model_file *f) { return f->type ? 0 : ERROR(NOT_FOUND); }

static uint64_t change_errors(const struct run *r, const struct model_line *l)
{
    const struct model *m = &r->now;
    const struct model_file *f = &m->files[l->name];
    switch (l->verb) {
    case TXN_PUT:
    case TXN_APPEND:
        return name_errors(r, l->name, GOT_XATTR) | not_a_dir(f);
    case TXN_MKDIR:
        return name_errors(r, l->name, 0) | (f->type ? ERROR(EXISTS) : 0);
    case TXN_SET_XATTR:
        return name_errors(r, l->name, WRITTEN | MADE | GOT_XATTR) | present(f);
    case TXN_REMOVE:
        return name_errors(r, l->name, 0) | present(f) | not_a_dir(f);
    case TXN_RENAME:
        return name_errors(r, l->name, 0) | present(f) | not_a_dir(f) | name_errors(r, l->target, 0) |
               not_a_dir(&m->files[l->target]) |
               (m->names[l->name].shard != m->names[l->target].shard ? ERROR(CROSS_SHARD) : 0);
    default:
        return 0;
    }
}

static void text_write(char text[static MODEL_TEXT_BYTES], size_t at, const char *more)
{
    int len = snprintf(text + at, MODEL_TEXT_BYTES - at, "%s", more);
    ASSERT(at + (size_t)len < MODEL_TEXT_BYTES);
}

static void change(struct run *r, const struct model_line *l)
{
    struct model_file *f = &r->now.files[l->name];
    switch (l->verb) {
    case TXN_PUT:
    case TXN_APPEND:
        text_write(f->value, l->verb == TXN_APPEND ? strlen(f->value) : 0, l->text);
        f->type = KV_FILE;
        f->changed = true;
        r->uses[l->name] |= WRITTEN;
        break;
    case TXN_MKDIR:
        f->type = KV_DIR;
        r->uses[l->name] |= MADE;
        break;
    case TXN_SET_XATTR:
        text_write(f->xattr, 0, l->text);
        f->changed = true;
        r->uses[l->name] |= GOT_XATTR;
        break;
    case TXN_RENAME:
        r->now.files[l->target] = *f;
        r->now.files[l->target].changed = true;
        r->uses[l->target] |= MOVED_HERE;
        *f = (struct model_file){0};
        break;
    case TXN_REMOVE:
        *f = (struct model_file){0};
        break;
    default:
        break;
    }
}

struct model_result model_run(struct model *m, const struct model_line *lines, unsigned n)
{
    struct model_result result = {0};
    for (unsigned i = 0; i < n; i++) {
        result.errors[i] = holds(m, &lines[i]) ? 0 : ERROR(CONDITION);
        result.fails |= result.errors[i] != 0;
    }
    if (result.fails)
        return result;
    struct run r = {.now = *m, .before = m};
    uint64_t failed_shards = 0;
    for (unsigned i = 0; i < n; i++) {
        uint64_t shard = UINT64_C(1) << m->names[lines[i].name].shard;
        if (failed_shards & shard)
            continue;
        result.errors[i] = change_errors(&r, &lines[i]);
        if (result.errors[i])
            failed_shards |= shard;
        else
            change(&r, &lines[i]);
    }
    result.fails = failed_shards != 0;
    if (!result.fails)
        *m = r.now;
    return result;
}
