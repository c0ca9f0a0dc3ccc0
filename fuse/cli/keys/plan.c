#include "fuse/cli/keys/plan.h"

#include <stdlib.h>

#include "base/records_dir.h"
#include "rows/key.h"

static bool is(struct bytes name, const char *text) { return bytes_eq(name, bytes_str(text)); }

const char *plan_check_names(struct bytes path)
{
    if (path.len && memchr(path.data, '\0', path.len))
        return "a path cannot have a NUL byte";
    for (bool has_more = path.len; has_more;) {
        has_more = memchr(path.data, '/', path.len);
        const struct bytes name = bytes_take_field(&path, '/');
        if (!name.len || (has_more && !path.len))
            return "a path cannot have two slashes in a row";
        if (is(name, ".") || is(name, ".."))
            return "the names . and .. are refused";
        if (is(name, ".ctrl") || is(name, ".snapshots") || is(name, RECORDS_DIR))
            return "the names .ctrl, .snapshots and " RECORDS_DIR " are reserved";
        if (name.len > KEY_COMPONENT_BYTES_MAX)
            return "a name is limited to 255 bytes";
    }
    return NULL;
}

static void append(struct import_plan *p, struct plan_key k)
{
    ARRAY_RESERVE_ONE(p->keys, p->n, p->room);
    p->keys[p->n++] = k;
}

static struct plan_key with_bytes(struct plan_key k, struct bytes path, struct bytes value)
{
    k.bytes = blob_alloc(path.len + value.len);
    k.path_len = (uint32_t)path.len;
    struct buf out = {.data = k.bytes->data, .cap = k.bytes->len};
    buf_put(&out, path);
    buf_put(&out, value);
    return k;
}

static const char *check(const struct import_plan *p, struct bytes path, struct bytes value, enum kv_type type)
{
    if (!path.len && type != KV_DIR)
        return "the key is empty";
    if (type == KV_DIR && value.len)
        return "it ends with a slash, so it is a directory, which cannot have a value";
    if (type == KV_LINK && (!value.len || value.len > SYMLINK_BYTES_MAX || memchr(value.data, '\0', value.len)))
        return "the target of the symbolic link is empty, too long, or has a NUL byte";
    return path.len > p->path_bytes_max ? "a path from the store's root exceeds 1024 bytes" : plan_check_names(path);
}

void plan_add(struct import_plan *p, struct bytes key, struct bytes value, struct plan_key k)
{
    struct bytes path = key;
    if (path.len && path.data[path.len - 1] == '/') {
        k.type = KV_DIR;
        path.len = is(path, "./") ? 0 : path.len - 1;
    }
    if (path.len > 1 && path.data[0] == '/')
        path = bytes_from(path, 1);
    const char *reason = check(p, path, value, k.type);
    if (reason)
        p->refuse(p->arg, key, reason);
    else
        append(p, with_bytes(k, path, value));
}

/* Compares as if a slash were the lowest byte, so that the contents of a directory follow it without a gap. */
static int compare_paths(struct bytes a, struct bytes b)
{
    size_t i = 0;
    while (i < a.len && i < b.len && a.data[i] == b.data[i])
        i++;
    if (i == a.len || i == b.len)
        return (a.len > b.len) - (a.len < b.len);
    return (a.data[i] == '/' ? 0 : a.data[i]) - (b.data[i] == '/' ? 0 : b.data[i]);
}

static int compare_keys(const void *a, const void *b) { return compare_paths(plan_path(a), plan_path(b)); }
static int compare_path_to_key(const void *path, const void *k)
{
    return compare_paths(*(const struct bytes *)path, plan_path(k));
}

/* True if `path` is `dir`, or below it. */
static bool is_within(struct bytes path, struct bytes dir)
{
    return !dir.len || (bytes_starts(path, dir) && (path.len == dir.len || path.data[dir.len] == '/'));
}

static void append_dir(struct import_plan *p, struct bytes path)
{
    append(p, with_bytes((struct plan_key){.type = KV_DIR, .mode = PLAN_NO_MODE}, path, BYTES_EMPTY));
}

/* Appends the next key in sorted order, preceded by any parent directories that the plan lacks. Refuses a key that
 * collides with the previous one. */
static void append_with_parents(struct import_plan *p, struct plan_key k)
{
    const struct bytes path = plan_path(&k);
    if (!p->n && !path.len) {
        append(p, k);
        return;
    }
    if (!p->n)
        append_dir(p, BYTES_EMPTY);
    const struct plan_key last = p->keys[p->n - 1];
    if (bytes_eq(plan_path(&last), path))
        p->refuse(p->arg, path, "the input has this key twice");
    else if (last.type != KV_DIR && is_within(path, plan_path(&last)))
        p->refuse(p->arg, plan_path(&last), "it has a value, and is also the directory of another key");
    for (size_t i = 1; i < path.len; i++)
        if (path.data[i] == '/' && !is_within(plan_path(&last), bytes_first(path, i)))
            append_dir(p, bytes_first(path, i));
    append(p, k);
}

void plan_complete(struct import_plan *p)
{
    struct plan_key *keys = p->keys;
    const size_t n = p->n;
    p->keys = NULL;
    p->n = p->room = 0;
    if (n)
        qsort(keys, n, sizeof *keys, compare_keys);
    else
        append_dir(p, BYTES_EMPTY);
    for (size_t i = 0; i < n; i++)
        append_with_parents(p, keys[i]);
    mem_free(keys);
}

struct plan_key *plan_find(const struct import_plan *p, struct bytes path)
{
    return bsearch(&path, p->keys, p->n, sizeof *p->keys, compare_path_to_key);
}

void plan_release(struct import_plan *p)
{
    for (size_t i = 0; i < p->n; i++)
        blob_unref(p->keys[i].bytes);
    mem_free(p->keys);
}
