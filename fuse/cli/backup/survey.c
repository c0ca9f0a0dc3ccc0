#include "fuse/cli/backup/survey.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stdlib.h>
#include <sys/xattr.h>

#include "fuse/cli/backup/tally.h"
#include "fuse/cli/guard/guard.h"
#include "kv/private.h"

/* ---- hard links ---- */

struct links {
    struct link {
        uint64_t ino;
        size_t top; /* The index of the top-level name. */
    } * all;
    size_t n, capacity, top;
};

static void note_link(void *context, uint64_t ino)
{
    struct links *l = context;
    ARRAY_RESERVE_ONE(l->all, l->n, l->capacity);
    l->all[l->n++] = (struct link){ino, l->top};
}

static int by_ino(const void *a, const void *b)
{
    uint64_t x = ((const struct link *)a)->ino, y = ((const struct link *)b)->ino;
    return (x > y) - (x < y);
}

static bool links_cross(struct links *l)
{
    if (l->n)
        qsort(l->all, l->n, sizeof *l->all, by_ino);
    for (size_t i = 1; i < l->n; i++)
        if (l->all[i].ino == l->all[i - 1].ino && l->all[i].top != l->all[i - 1].top)
            return true;
    return false;
}

/* ---- top-level names ---- */

/* Reads an attribute, whose value is "" if it is missing. Returns 0 or an errno. */
static int read_attribute(const char *name, const char *attribute, char ret_value[static 32])
{
    ssize_t len = lgetxattr(name, attribute, ret_value, 31);
    ret_value[MAX(len, 0)] = 0;
    return len >= 0 || errno == ENODATA ? 0 : errno;
}

/* The attributes are those of fuse/core/call/carried.h. A value that is not a number means that there is no limit. */
static int read_settings(struct manifest_entry *e)
{
    char private[32], max[32], snapshots[32];
    int error = read_attribute(e->name, PRIVATE_XATTR, private);
    if (error || (error = read_attribute(e->name, "trusted.rgkv.max", max)) ||
        (error = read_attribute(e->name, "trusted.rgkv.snapshots", snapshots)))
        return error;
    e->is_private = *private;
    e->max_bytes = strtoull(max, NULL, 10);
    e->snapshots_off = !strcmp(snapshots, "off");
    return 0;
}

static int describe(struct manifest_entry *e, const struct tally_walk *w)
{
    struct stat st;
    if (lstat(e->name, &st))
        return errno;
    e->kind = S_ISDIR(st.st_mode) ? MANIFEST_DIRECTORY : MANIFEST_FILE;
    e->uid = st.st_uid;
    e->gid = st.st_gid;
    e->mode = st.st_mode & 07777;
    int error = S_ISDIR(st.st_mode) ? read_settings(e) : 0;
    return error ? error : backup_tally_tree(&e->tally, AT_FDCWD, e->name, w);
}

/* Adds the entry of a top-level name, which is MANIFEST_MISSING if its tree cannot be read. Returns false if that must
 * fail the backup. Two causes do not: a rollback, which the caller reports itself, and a lack of permission, because
 * the user's command may exclude that directory. */
static bool add_entry(struct backup_manifest *m, const char *name, const struct tally_walk *w)
{
    struct manifest_entry *e = manifest_add(m, bytes_str(name));
    int error = describe(e, w);
    if (error)
        *e = (struct manifest_entry){.name = e->name, .kind = MANIFEST_MISSING};
    if (!error || error == EBUSY || error == EUCLEAN || error == EACCES)
        return true;
    guard_complain("cannot read all of %s: %s", name, strerror(error));
    return false;
}

static int is_tallied(const struct dirent *d)
{
    return d->d_type != DT_SOCK && strcmp(d->d_name, ".") != 0 && strcmp(d->d_name, "..") != 0;
}

/* The time of the top directory is that of the snapshot. */
enum survey_outcome survey_snapshot(struct backup_manifest *m)
{
    struct dirent **names;
    struct stat st;
    struct links links = {0};
    int n = stat(".", &st) ? -1 : scandir(".", &names, is_tallied, NULL);
    if (n < 0) {
        guard_complain("cannot list the snapshot: %s", strerror(errno));
        return SURVEY_FAILED;
    }
    m->time_s = (uint64_t)st.st_mtime;
    m->root = (struct root_rights){st.st_uid, st.st_gid, st.st_mode & ALLPERMS};
    const struct tally_walk w = {.snapshot_s = m->time_s, .linked = note_link, .context = &links};
    enum survey_outcome outcome = SURVEY_DONE;
    for (; links.top < (size_t)n; links.top++) {
        if (!add_entry(m, names[links.top]->d_name, &w))
            outcome = SURVEY_FLAWED;
        free(names[links.top]);
    }
    free(names);
    manifest_sort(m);
    m->links_cross = links_cross(&links);
    mem_free(links.all);
    return outcome;
}

int survey_publish(const struct backup_manifest *m)
{
    struct buf text = {0};
    int error = 0;
    manifest_format(m, &text);
    for (struct reader r = reader_of(buf_bytes(&text)); r.rest.len && !error;) {
        struct bytes part = read_bytes(&r, MIN(r.rest.len, (size_t)XATTR_SIZE_MAX));
        if (setxattr(".", r.rest.len ? MANIFEST_PART_XATTR : MANIFEST_END_XATTR, part.data, part.len, 0))
            error = errno;
    }
    buf_release(&text);
    return error;
}
