#include "fuse/cli/backup/tally.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#define FUTURE_S 86400

/* Returns the modification time for the digest. It distinguishes two versions of equal size in the mixture that a
 * failed rsync leaves. The unit is seconds, as in rsync's listing. Tools and file systems clamp extreme times, so this
 * function clamps them too. */
static uint64_t digested_time(const struct stat *st, uint64_t snapshot_s)
{
    return st->st_mtime < 0 ? 0 : MIN((uint64_t)st->st_mtime, snapshot_s + FUTURE_S);
}

/* The digest is a sum, so the order of the names does not matter. */
void backup_tally_add(struct backup_tally *t, struct bytes path, const struct stat *st, uint64_t snapshot_s)
{
    uint64_t facts[3] = {htole64(st->st_mode & S_IFMT)};
    if (S_ISSOCK(st->st_mode))
        return;
    if (S_ISREG(st->st_mode)) {
        facts[1] = htole64((uint64_t)st->st_size);
        facts[2] = htole64(digested_time(st, snapshot_s));
        t->bytes += (uint64_t)st->st_size;
        t->allocated += MIN((uint64_t)st->st_size, (uint64_t)st->st_blocks * 512);
        t->links += st->st_nlink > 1;
    }
    t->names++;
    t->digest += hash64_seeded(path, hash64(bytes_of(facts, sizeof facts)));
}

struct walk {
    const struct tally_walk *options;
    struct backup_tally *tally;
    struct buf path;
};

static int add_name(struct walk *w, int parent, const char *name);

static int add_children(struct walk *w, DIR *dir)
{
    size_t path_len = w->path.len;
    for (;;) {
        errno = 0;
        const struct dirent *d = readdir(dir);
        if (!d)
            return errno;
        if (!strcmp(d->d_name, ".") || !strcmp(d->d_name, ".."))
            continue;
        buf_printf(&w->path, "/%s", d->d_name);
        int error = add_name(w, dirfd(dir), d->d_name);
        w->path.len = path_len;
        if (error)
            return error;
    }
}

static int add_directory(struct walk *w, int parent, const char *name)
{
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno;
    DIR *dir = fdopendir(fd);
    int error = dir ? add_children(w, dir) : errno;
    (void)(dir ? closedir(dir) : close(fd));
    return error;
}

static int add_name(struct walk *w, int parent, const char *name)
{
    const struct tally_walk *o = w->options;
    struct stat st;
    if (!backup_watcher_goes_on(o->watcher))
        return ECANCELED;
    if (fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW))
        return errno;
    backup_tally_add(w->tally, buf_bytes(&w->path), &st, o->snapshot_s);
    if (o->linked && S_ISREG(st.st_mode) && st.st_nlink > 1)
        o->linked(o->context, st.st_ino);
    return S_ISDIR(st.st_mode) ? add_directory(w, parent, name) : 0;
}

/* Each level of the tree needs a descriptor, and a tree can be deeper than the usual limit of 1024. */
int backup_tally_tree(struct backup_tally *t, int top, const char *path, const struct tally_walk *options)
{
    struct walk w = {.options = options, .tally = t};
    struct rlimit old;
    bool is_raised =
        !getrlimit(RLIMIT_NOFILE, &old) && !setrlimit(RLIMIT_NOFILE, &(struct rlimit){old.rlim_max, old.rlim_max});
    buf_put(&w.path, bytes_str(path));
    int error = add_name(&w, top, path);
    buf_release(&w.path);
    if (is_raised)
        (void)setrlimit(RLIMIT_NOFILE, &old);
    return error;
}
