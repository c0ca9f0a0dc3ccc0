/* The calls on names. Their checks come in the order of Linux. */
#include "client/volume/calls.h"
#include "kv/mode.h"

static bool is_dot(struct bytes text) { return bytes_eq(text, bytes_str(".")); }
static bool is_dot_dot(struct bytes text) { return bytes_eq(text, bytes_str("..")); }
static struct file *parent_or_self(struct file *dir) { return dir_parent(dir) ? dir_parent(dir) : dir; }

static enum rgkv_err name_check(const struct file *dir, struct bytes text)
{
    if (!file_is_dir(dir))
        return RGKV_NOT_DIR;
    if (text.len + dir->children.name_bytes_lost > KEY_COMPONENT_BYTES_MAX)
        return RGKV_NAME_TOO_LONG;
    if (!text.len || memchr(text.data, '/', text.len) || memchr(text.data, 0, text.len) || is_dot(text) ||
        is_dot_dot(text))
        return RGKV_INVALID;
    return file_is_removed(dir) ? RGKV_NOT_FOUND : RGKV_OK;
}

/* *ret_f is NULL if the name is absent. */
static enum rgkv_err find(struct volume *v, struct call *c, struct file *dir, struct bytes text, struct file **ret_f)
{
    enum rgkv_err err = name_check(dir, text);
    *ret_f = NULL;
    if (err)
        return err;
    struct name *n = name_first_from(dir, text);
    if (n && bytes_eq(name_text(n), text)) {
        name_touch(&v->memory, n);
        *ret_f = n->file;
    } else if (!dir_gap_known(dir, n)) {
        return need_name(v, c, dir, text);
    }
    dir->children.n_hits += dir->children.n_hits < LIST_ENTRIES_MAX;
    return RGKV_OK;
}

static enum rgkv_err find_present(struct volume *v, struct call *c, struct file **ret_f)
{
    enum rgkv_err err = find(v, c, c->file, c->args.name, ret_f);
    return err ? err : *ret_f ? RGKV_OK : RGKV_NOT_FOUND;
}

static enum rgkv_err find_absent(struct volume *v, struct call *c, struct file *dir, struct bytes text)
{
    struct file *f;
    enum rgkv_err err = find(v, c, dir, text, &f);
    return err ? err : f ? RGKV_EXISTS : RGKV_OK;
}

/* The first present name after *after, or NULL at the end. False: the names after the new *after must be loaded. */
static bool next_present(struct memory *m, const struct file *dir, struct bytes *after, struct name **ret_n)
{
    for (;;) {
        struct name *n = *ret_n = name_first_after(dir, *after);
        if (!dir_gap_known(dir, n))
            return false;
        if (!n)
            return true;
        name_touch(m, n);
        *after = name_text(n);
        if (n->file)
            return true;
    }
}

static enum rgkv_err need_empty(struct volume *v, struct call *c, struct file *dir)
{
    struct bytes after = BYTES_EMPTY;
    struct name *n;
    if (dir->children.n_present)
        return RGKV_NOT_EMPTY;
    if (!dir->children.n_unknown_gaps || next_present(&v->memory, dir, &after, &n))
        return RGKV_OK;
    return need_page(v, c, dir, after, 0);
}

/* ---- reading ---- */

static enum rgkv_err give_held(struct call *c, struct file *f)
{
    c->found = f;
    call_give_stat(c, f);
    return RGKV_OK;
}

static enum rgkv_err find_parent(struct volume *v, struct call *c, struct file **ret_f)
{
    if (!dir_parent(c->file) && c->file != v->memory.root)
        return file_is_removed(c->file) ? RGKV_STALE : need_parent(v, c, ret_f);
    *ret_f = parent_or_self(c->file);
    return RGKV_OK;
}

enum rgkv_err call_lookup(struct volume *v, struct call *c)
{
    struct file *f = c->file;
    enum rgkv_err err = RGKV_OK;
    if (is_dot_dot(c->args.name) && file_is_dir(f))
        err = find_parent(v, c, &f);
    else if (!is_dot(c->args.name))
        err = find_present(v, c, &f);
    if (!err)
        err = need_stat(v, c, f);
    return err ? err : give_held(c, f);
}

static void list_name(struct buf *out, const struct name *n)
{
    const struct file *f = n->file;
    const struct volume_dirent d = {name_text(n), f->stat, !file_has_stat(f)};
    buf_put(out, bytes_of(&d, sizeof d));
}

enum rgkv_err call_readdir(struct volume *v, struct call *c)
{
    struct file *dir = c->file;
    struct bytes after = c->args.name;
    struct name *n;
    unsigned count = 0;
    if (!file_is_dir(dir))
        return RGKV_NOT_DIR;
    if (after.len > KEY_COMPONENT_BYTES_MAX || (after.len && memchr(after.data, 0, after.len)))
        return RGKV_INVALID;
    buf_clear(&v->out);
    for (; count < MIN(c->args.length, LIST_ENTRIES_MAX) && !file_is_removed(dir); count++) {
        bool known = next_present(&v->memory, dir, &after, &n);
        if (!known && !count)
            return need_page(v, c, dir, after, 0);
        if (!known || !n)
            break;
        list_name(&v->out, n);
    }
    c->result.entries = (const void *)v->out.data;
    c->result.n_entries = count;
    c->result.parent = parent_or_self(dir)->stat.ino;
    return RGKV_OK;
}

/* ---- what changes have in common ---- */

/* The name's earlier file must be stamped first, so that it stays in memory until the change is settled. */
static void set_name(struct volume *v, const struct call *c, struct file *dir, struct bytes text, struct file *f)
{
    struct name *n = name_get(&v->memory, dir, text);
    if (dir->stat.links > 1)
        dir->stat.links += (uint32_t)(f && file_is_dir(f)) - (uint32_t)(n->file && file_is_dir(n->file));
    name_changed(&v->memory, n, c->serial);
    name_point(n, f);
    dir->stat.mtime_ns = c->args.now_ns;
    call_stamp(v, c, dir);
}

/* For a file that is about to lose a name. Beyond the bound its users get STALE, since a removal must not fail. */
static void ask_to_keep(const struct volume *v, const struct file *f, struct change *change)
{
    if (f && file_is_regular(f) && f->stat.links == 1 && file_is_used(f) && v->memory.n_kept < BATCH_HELD_FILES_MAX) {
        change->flags |= CHANGE_HOLDS;
        change->ino = f->stat.ino;
    }
}

static void lose_name(struct volume *v, const struct call *c, struct file *f)
{
    f->stat.links = file_is_dir(f) ? 0 : f->stat.links - 1;
    f->kept = c->change.flags & CHANGE_HOLDS;
    v->memory.n_kept += f->kept;
    call_stamp(v, c, f);
    if (f->kept && !file_is_used(f))
        file_add_chore(&v->memory, f);
}

/* Loads a symlink's target and the extended attributes before a removal. The kernel may still read them afterwards, but
 * the store keeps only removed regular files. A file without extended attributes needs no request for them, and
 * unreadable attributes do not prevent the removal. */
static enum rgkv_err need_remains(struct volume *v, struct call *c, struct file *f)
{
    enum rgkv_err err = S_ISLNK(f->stat.mode) && file_is_used(f) ? need_target(v, c, f) : RGKV_OK;
    return !err && need_xattrs(v, c, f) == RGKV_PENDING ? RGKV_PENDING : err;
}

static enum rgkv_err may_remove(struct volume *v, struct call *c, struct file *f, bool as_dir)
{
    if (as_dir != file_is_dir(f))
        return as_dir ? RGKV_NOT_DIR : RGKV_IS_DIR;
    enum rgkv_err err = as_dir ? need_empty(v, c, f) : need_attrs(v, c, f);
    return err || file_is_regular(f) ? err : need_remains(v, c, f);
}

/* ---- new files ---- */

static struct volume_stat new_stat(const struct call *c, uint32_t mode)
{
    const struct volume_stat *dir = &c->file->stat;
    bool inherits = dir->mode & S_ISGID;
    uint64_t size = S_ISLNK(mode) ? c->args.data.len : 0;
    mode = S_ISLNK(mode) ? S_IFLNK | ACCESSPERMS : mode & (S_IFMT | ALLPERMS);
    return (struct volume_stat){.mode = mode | (inherits && S_ISDIR(mode) ? S_ISGID : 0),
                                .uid = c->args.uid,
                                .gid = inherits ? dir->gid : c->args.gid,
                                .links = S_ISDIR(mode) ? 2 : 1,
                                .size = size,
                                .allocated_bytes = size,
                                .atime_ns = c->args.now_ns,
                                .mtime_ns = c->args.now_ns};
}

static struct change creation(const struct call *c, const struct volume_stat *s)
{
    struct change change = {.dir = c->args.ino, .mode = mode_in_batch(s->mode), .uid = s->uid, .gid = s->gid};
    change.kind = !s->links ? CHANGE_TMPFILE : S_ISREG(s->mode) ? CHANGE_CREATE : CHANGE_SYMLINK;
    change.kind = S_ISDIR(s->mode) ? CHANGE_MKDIR : change.kind;
    change.name = s->links ? c->args.name : BYTES_EMPTY;
    if (change.kind == CHANGE_SYMLINK)
        change.data = S_ISLNK(s->mode) ? c->args.data : bytes_str(S_ISFIFO(s->mode) ? "pipe" : "socket");
    return change;
}

static enum rgkv_err make_file(struct volume *v, struct call *c, struct volume_stat s, struct file **ret_f)
{
    bool inherits = c->file->stat.security & SECURITY_DEFAULT_ACL && !S_ISLNK(s.mode);
    s.mode &= inherits || S_ISLNK(s.mode) ? ~0u : ~(c->args.umask & ACCESSPERMS);
    const struct change change = creation(c, &s);
    enum rgkv_err err = inherits ? need_xattrs(v, c, c->file) : RGKV_OK;
    if (err || (err = call_commit(v, c, &change)))
        return err;
    s.ino = c->change.ino;
    struct file *f = *ret_f = file_new(&v->memory, &s);
    f->attrs_known = f->xattrs_listed = f->children.probed = f->contents.reserved_end_known = true;
    dir_know_gap(f, NULL);
    if (inherits)
        rights_follow_creation(&v->memory, f, c->file);
    if (S_ISLNK(s.mode))
        file_set_target(&v->memory, f, c->args.data);
    call_stamp(v, c, f);
    return give_held(c, f);
}

static enum rgkv_err type_check(const struct volume_call *args)
{
    if (S_ISLNK(args->mode))
        return !args->data.len ? RGKV_NOT_FOUND : args->data.len > SYMLINK_BYTES_MAX ? RGKV_NAME_TOO_LONG : RGKV_OK;
    if (S_ISREG(args->mode) || S_ISDIR(args->mode) || S_ISFIFO(args->mode) || S_ISSOCK(args->mode))
        return RGKV_OK;
    return S_ISCHR(args->mode) || S_ISBLK(args->mode) ? RGKV_NOT_PERMITTED : RGKV_INVALID;
}

enum rgkv_err call_create(struct volume *v, struct call *c)
{
    struct file *f;
    enum rgkv_err err = find_absent(v, c, c->file, c->args.name);
    if (!err)
        err = type_check(&c->args);
    if (!err)
        err = make_file(v, c, new_stat(c, c->args.mode), &f);
    if (err)
        return err;
    set_name(v, c, c->file, c->args.name, f);
    return RGKV_OK;
}

enum rgkv_err call_tmpfile(struct volume *v, struct call *c)
{
    struct volume_stat s = new_stat(c, S_IFREG | (c->args.mode & ALLPERMS));
    struct file *f;
    if (!file_is_dir(c->file))
        return RGKV_NOT_DIR;
    if (file_is_removed(c->file))
        return RGKV_NOT_PERMITTED;
    if (v->memory.n_kept >= BATCH_HELD_FILES_MAX)
        return RGKV_NO_SPACE;
    s.links = 0;
    enum rgkv_err err = make_file(v, c, s, &f);
    if (err)
        return err;
    f->kept = true;
    v->memory.n_kept++;
    return RGKV_OK;
}

/* ---- names of existing files ---- */

enum rgkv_err call_link(struct volume *v, struct call *c)
{
    struct file *f = c->file;
    enum rgkv_err err = find_absent(v, c, c->dir2, c->args.name2);
    if (err)
        return err;
    if (file_is_dir(f))
        return RGKV_NOT_PERMITTED;
    if (file_is_removed(f) && !f->kept)
        return RGKV_NOT_FOUND;
    const struct change change = {.kind = CHANGE_LINK, .ino = c->args.ino, .dir = c->args.dir2, .name = c->args.name2};
    if ((err = call_commit(v, c, &change)))
        return err;
    v->memory.n_kept -= f->kept;
    f->kept = false;
    f->stat.links++;
    call_stamp(v, c, f);
    set_name(v, c, c->dir2, c->args.name2, f);
    return give_held(c, f);
}

enum rgkv_err call_unlink(struct volume *v, struct call *c)
{
    bool as_dir = c->args.op == VOLUME_RMDIR;
    struct change change = {.kind = as_dir ? CHANGE_RMDIR : CHANGE_UNLINK, .dir = c->args.ino, .name = c->args.name};
    struct file *f;
    enum rgkv_err err = find_present(v, c, &f);
    if (!err)
        err = may_remove(v, c, f, as_dir);
    if (err)
        return err;
    ask_to_keep(v, f, &change);
    if ((err = call_commit(v, c, &change)))
        return err;
    lose_name(v, c, f);
    set_name(v, c, c->file, c->args.name, NULL);
    return RGKV_OK;
}

static bool is_within(const struct file *dir, const struct file *ancestor)
{
    while (dir && dir != ancestor)
        dir = dir_parent(dir);
    return dir != NULL;
}

static enum rgkv_err rename_check(struct volume *v, struct call *c, const struct file *from, struct file *to)
{
    bool exchanges = c->args.flags & VOLUME_EXCHANGE;
    if (to && c->args.flags & VOLUME_NOREPLACE)
        return RGKV_EXISTS;
    if (!to && exchanges)
        return RGKV_NOT_FOUND;
    /* The checks for loops need all names up to the root. The kernel looks those up before it uses a handle (V18). */
    if (!is_within(c->file, v->memory.root) || !is_within(c->dir2, v->memory.root))
        return RGKV_STALE;
    if (file_is_dir(from) && is_within(c->dir2, from))
        return RGKV_LOOP;
    if (to && file_is_dir(to) && is_within(c->file, to))
        return exchanges ? RGKV_LOOP : RGKV_NOT_EMPTY;
    return !to || to == from || exchanges ? RGKV_OK : may_remove(v, c, to, file_is_dir(from));
}

enum rgkv_err call_rename(struct volume *v, struct call *c)
{
    const struct volume_call *args = &c->args;
    bool exchanges = args->flags & VOLUME_EXCHANGE;
    struct file *from, *to;
    enum rgkv_err err = exchanges && args->flags & VOLUME_NOREPLACE ? RGKV_INVALID : find_present(v, c, &from);
    if (!err)
        err = find(v, c, c->dir2, args->name2, &to);
    if (!err)
        err = rename_check(v, c, from, to);
    if (err || from == to)
        return err;
    struct change change = {.kind = exchanges ? CHANGE_EXCHANGE : CHANGE_RENAME,
                            .dir = args->ino,
                            .name = args->name,
                            .to_dir = args->dir2,
                            .to_name = args->name2};
    ask_to_keep(v, exchanges ? NULL : to, &change);
    if ((err = call_commit(v, c, &change)))
        return err;
    call_stamp(v, c, from);
    if (to)
        (exchanges ? call_stamp : lose_name)(v, c, to);
    set_name(v, c, c->file, args->name, exchanges ? to : NULL);
    set_name(v, c, c->dir2, args->name2, from);
    return RGKV_OK;
}
