#include "fuse/catalog/import_tree.h"

#include <fcntl.h>
#include <fts.h>
#include <linux/limits.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/hash_table.h"
#include "base/quote.h"
#include "fuse/catalog/same_bytes.h"
#include "kv/lifetime.h"
#include "kv/private.h"
#include "loop/clock.h"

#define NOTES_MAX 20u
#define TIME_S_MAX (INT64_MAX / 1000000000)

void import_tree_note(struct import_tree *t, uint64_t *count, const char *path, const char *format, ...)
{
    char text[2 * PATH_MAX];
    struct buf line = {0};
    va_list args;
    if (++*count > NOTES_MAX)
        return;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (path)
        quote_name(&line, bytes_str(path));
    quote_text(&line, bytes_str(text));
    t->job->note(t->job->arg, buf_string(&line));
    buf_release(&line);
}

static bool is_device(const struct stat *st) { return S_ISCHR(st->st_mode) || S_ISBLK(st->st_mode); }

/* This is the rule of cp --one-file-system. */
static bool is_mount(const FTSENT *e)
{
    return e->fts_level && S_ISDIR(e->fts_statp->st_mode) && e->fts_statp->st_dev != e->fts_parent->fts_statp->st_dev;
}

static void walk(struct import_tree *t, void (*visit)(struct import_tree *t, const FTSENT *e, void *arg), void *arg)
{
    FTS *tree = fts_open((char *[]){(char *)t->source, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    for (const FTSENT *e; tree && !*t->job->stop && (e = (errno = 0, fts_read(tree)));) {
        if (e->fts_info == FTS_DNR || e->fts_info == FTS_NS || e->fts_info == FTS_ERR || e->fts_info == FTS_DC)
            import_tree_note(t, &t->failures, e->fts_path, " cannot be read: %s",
                             strerror(e->fts_info == FTS_DC ? ELOOP : e->fts_errno));
        else if (e->fts_info != FTS_DP)
            visit(t, e, arg);
    }
    if (errno && !*t->job->stop)
        import_tree_note(t, &t->failures, t->source, " cannot be read: %s", strerror(errno));
    if (tree)
        (void)fts_close(tree);
}

/* ---- open files ---- */

/* NFS and SMB refuse a lease unless their server has delegated the file, so their refusal does not imply a writer. */
static bool has_remote_leases(int fd)
{
    struct statfs fs;
    if (fstatfs(fd, &fs))
        return false;
    const uint32_t type = (uint32_t)fs.f_type;
    return type == NFS_SUPER_MAGIC || type == CIFS_SUPER_MAGIC || type == SMB2_SUPER_MAGIC;
}

/* The kernel refuses a read lease while the file is open or mapped for writing. A writer that opens the file during the
 * lease causes a signal, so F_SETSIG selects a signal that is ignored by default. */
static bool has_writer(const char *path)
{
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool has =
        !fcntl(fd, F_SETSIG, SIGURG) && fcntl(fd, F_SETLEASE, F_RDLCK) && errno == EAGAIN && !has_remote_leases(fd);
    close(fd);
    return has;
}

/* Fails the import if a program has the file open for writing. Through a mapping, such a program can change bytes and
 * change them back without a trace, so even a copy that compares equal may mix old and new data. The check runs both
 * before the copy and after it, because a writer may exit or start during the copy. */
static void refuse_writer(struct import_tree *t, const FTSENT *e)
{
    if (S_ISREG(e->fts_statp->st_mode) && has_writer(e->fts_path))
        import_tree_note(t, &t->failures, e->fts_path, " is open for writing: stop the program that uses it");
}

/* ---- before the copy ---- */

static void count(struct import_tree *t, const FTSENT *e, void *unused)
{
    const struct stat *st = e->fts_statp;
    t->names += e->fts_level > 0;
    if (e->fts_level == 1 && !strcmp(e->fts_name, ".ctrl"))
        import_tree_note(t, &t->failures, e->fts_path, " has a name that is reserved in a volume's root: rename it");
    else if (is_device(st))
        import_tree_note(t, &t->devices, e->fts_path, " is a device, which a volume cannot hold");
    else if (is_mount(e))
        import_tree_note(t, &t->mounts, e->fts_path, " is another file system, whose files are not copied");
    else if (S_ISREG(st->st_mode))
        t->bytes += MIN((uint64_t)st->st_size, (uint64_t)st->st_blocks * 512) / MAX(st->st_nlink, 1u);
    refuse_writer(t, e);
}

void import_tree_survey(struct import_tree *t)
{
    walk(t, count, NULL);
    t->surveyed_us = clock_wall_us();
}

/* ---- after the copy ---- */

static bool is_mark(const char *value, size_t len) { return bytes_eq(bytes_of(value, len), bytes_str(PRIVATE_VALUE)); }

static void add_private_dir(struct import_tree *t, const char *path)
{
    const char *below = path + strlen(t->source);
    buf_printf(&t->private_dirs, "%s%c", below + (*below == '/'), 0);
}

static void compare_attribute(struct import_tree *t, const char *from, const char *to, const char *name)
{
    char wanted[XATTR_SIZE_MAX], found[XATTR_SIZE_MAX];
    ssize_t n = lgetxattr(from, name, wanted, sizeof wanted);
    if (n >= 0 && lgetxattr(to, name, found, sizeof found) == n && !memcmp(wanted, found, (size_t)n))
        return;
    if (n >= 0 && !lsetxattr(to, name, wanted, (size_t)n, 0))
        return;
    if (n >= 0 && errno == EOPNOTSUPP && private_is_xattr(bytes_str(name)) && is_mark(wanted, (size_t)n))
        add_private_dir(t, from);
    else if (n >= 0 && (errno == EOPNOTSUPP || text_starts(name, "user.rgkv.")))
        import_tree_note(t, &t->dropped, from, " loses its attribute %s, which a volume cannot hold", name);
    else
        import_tree_note(t, &t->failures, from, ": its attribute %s cannot be copied: %s", name, strerror(errno));
}

/* Skips the SELinux label: every file has one, and a volume gets its label from a mount option. */
static void compare_attributes(struct import_tree *t, const char *from, const char *to)
{
    char names[XATTR_LIST_MAX];
    ssize_t n = llistxattr(from, names, sizeof names);
    if (n < 0 && errno != EOPNOTSUPP)
        import_tree_note(t, &t->failures, from, ": its attributes cannot be read: %s", strerror(errno));
    for (ssize_t at = 0; at < n; at += (ssize_t)strlen(names + at) + 1)
        if (strcmp(names + at, "security.selinux") != 0)
            compare_attribute(t, from, to, names + at);
}

/* Asks for the private flag by name, because listxattr(2) shows it only on a mount of the whole cluster. */
static void find_unlisted_mark(struct import_tree *t, const FTSENT *e)
{
    char value[sizeof PRIVATE_VALUE];
    bool may_have = t->is_on_rgkvfs && e->fts_level && S_ISDIR(e->fts_statp->st_mode);
    ssize_t n = may_have ? lgetxattr(e->fts_path, PRIVATE_XATTR, value, sizeof value) : -1;
    if (n >= 0 && is_mark(value, (size_t)n))
        add_private_dir(t, e->fts_path);
}

static bool has_far_time(const struct stat *st)
{
    return st->st_mtim.tv_sec >= TIME_S_MAX || st->st_mtim.tv_sec <= -TIME_S_MAX;
}

static void note_losses(struct import_tree *t, const FTSENT *e)
{
    if (has_far_time(e->fts_statp))
        import_tree_note(t, &t->dropped, e->fts_path, " loses its time: a volume has only the years 1678 to 2262");
    if (t->is_on_rgkvfs && S_ISREG(e->fts_statp->st_mode) && lgetxattr(e->fts_path, LIFETIME_TTL_XATTR, NULL, 0) > 0)
        import_tree_note(t, &t->dropped, e->fts_path, " loses its attribute %s, and never expires", LIFETIME_TTL_XATTR);
}

static const char *difference(const struct stat *a, const struct stat *b)
{
    if (a->st_mode != b->st_mode && !(S_ISLNK(a->st_mode) && S_ISLNK(b->st_mode)))
        return "mode";
    if (a->st_uid != b->st_uid || a->st_gid != b->st_gid)
        return "owner";
    if (S_ISREG(a->st_mode) && a->st_size != b->st_size)
        return "size";
    if (has_far_time(a))
        return NULL;
    return a->st_mtim.tv_sec != b->st_mtim.tv_sec || a->st_mtim.tv_nsec != b->st_mtim.tv_nsec ? "time" : NULL;
}

struct linked_file {
    struct linked_key {
        uint64_t dev, ino;
    } key;
    UT_hash_handle hh;
};

struct comparison {
    struct import_tree *tree;
    const char *copy;
    struct linked_file *linked; /* The files with several names whose bytes have been compared. */
    struct progress_meter meter;
    uint64_t done_bytes, report_us;
};

static bool is_first_name(struct comparison *c, const struct stat *st)
{
    const struct linked_key key = {st->st_dev, st->st_ino};
    struct linked_file *f;
    if (st->st_nlink < 2)
        return true;
    HASH_FIND(hh, c->linked, &key, sizeof key, f);
    if (f)
        return false;
    f = mem_zalloc(sizeof *f);
    f->key = key;
    HASH_ADD(hh, c->linked, key, sizeof key, f);
    return true;
}

static bool piece_compared(void *arg, uint64_t piece_bytes)
{
    struct comparison *c = arg;
    const struct import *job = c->tree->job;
    uint64_t now_us = clock_now_us();
    c->done_bytes += piece_bytes;
    if (now_us >= c->report_us) {
        progress_meter_update(&c->meter, c->done_bytes, now_us);
        const struct progress p = progress_of(c->done_bytes, c->tree->bytes, c->meter.bytes_per_second);
        job->report_comparison(job->arg, &p);
        c->report_us = now_us + IMPORT_REPORT_US;
    }
    return !*job->stop;
}

/* Equal bytes may have changed, and changed back, since cp read them. The ctime shows that, except for a mapping. */
static void find_undone_change(struct import_tree *t, const FTSENT *e)
{
    const struct timespec *changed = &e->fts_statp->st_ctim;
    uint64_t changed_us = (uint64_t)changed->tv_sec * 1000000 + (uint64_t)changed->tv_nsec / 1000;
    if (changed_us > t->surveyed_us && changed_us <= clock_wall_us())
        import_tree_note(t, &t->failures, e->fts_path, " was changed during the import");
    else
        refuse_writer(t, e);
}

/* Equal times prove nothing: a write through mmap(2) may not update them, and a program may set them back. So the bytes
 * are compared. If each file still has the bytes that cp has read, the copy equals the source as it was when cp
 * ended. */
static void compare_bytes(struct comparison *c, const FTSENT *e, const char *to)
{
    if (!S_ISREG(e->fts_statp->st_mode) || !is_first_name(c, e->fts_statp))
        return;
    enum same_bytes result = same_bytes(e->fts_path, to, piece_compared, c);
    if (result == BYTES_SAME)
        find_undone_change(c->tree, e);
    else if (result == BYTES_DIFFER)
        import_tree_note(c->tree, &c->tree->failures, e->fts_path, " differs from its copy");
    else if (result == BYTES_UNREADABLE && !*c->tree->job->stop)
        import_tree_note(c->tree, &c->tree->failures, e->fts_path, " cannot be compared with its copy: %s",
                         strerror(errno));
}

static void compare(struct import_tree *t, const FTSENT *e, void *arg)
{
    struct comparison *c = arg;
    struct buf path = {0};
    struct stat st;
    const char *what;
    if (is_device(e->fts_statp) || is_mount(e))
        return;
    buf_printf(&path, "%s/%s", c->copy, e->fts_path + strlen(t->source));
    if (lstat(buf_string(&path), &st)) {
        import_tree_note(t, &t->failures, e->fts_path, " is not in the copy: %s", strerror(errno));
    } else if ((what = difference(e->fts_statp, &st))) {
        import_tree_note(t, &t->failures, e->fts_path, " has another %s than its copy", what);
    } else {
        compare_bytes(c, e, buf_string(&path));
        compare_attributes(t, e->fts_path, buf_string(&path));
    }
    find_unlisted_mark(t, e);
    note_losses(t, e);
    buf_release(&path);
}

void import_tree_compare(struct import_tree *t, const char *copy)
{
    struct comparison c = {.tree = t, .copy = copy, .report_us = clock_now_us() + IMPORT_REPORT_US};
    walk(t, compare, &c);
    struct linked_file *first = c.linked;
    HASH_CLEAR(hh, c.linked);
    for (struct linked_file *f = first, *next; f; f = next) {
        next = f->hh.next;
        mem_free(f);
    }
}
