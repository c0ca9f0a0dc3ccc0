#include "fuse/host/utab.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY "/run/mount"
#define TABLE DIRECTORY "/utab"
#define NEW_TABLE TABLE ".rgkvfs"
#define SOURCE "SRC=rgkvfs-volume-" /* The process id follows. */
#define LOCK_TRIES 100u
#define LOCK_PAUSE_MS 10

/* Gives up after a second, because any user may hold libmount's lock. */
static bool take_lock(int fd)
{
    for (unsigned i = 0; i < LOCK_TRIES; i++) {
        if (!flock(fd, LOCK_EX | LOCK_NB))
            return true;
        (void)poll(NULL, 0, LOCK_PAUSE_MS);
    }
    return false;
}

static bool copy_lines_except(FILE *to, const char *source, const char *target)
{
    char *line = NULL;
    size_t room = 0;
    FILE *from = fopen(TABLE, "re");
    if (!from)
        return errno == ENOENT;
    while (getline(&line, &room, from) > 0)
        if (!bytes_starts(bytes_str(line), bytes_str(source)) || !strstr(line, target))
            (void)fputs(line, to);
    bool copied = feof(from);
    free(line);
    (void)fclose(from);
    return copied;
}

/* Our line is the first, because libmount takes the last line of a path for its own. */
static bool rewrite(const char *target, bool adds)
{
    char own[sizeof SOURCE + 16];
    FILE *to = fopen(NEW_TABLE, "we");
    if (!to)
        return false;
    (void)snprintf(own, sizeof own, SOURCE "%d ", getpid());
    if (adds)
        (void)fprintf(to, "%s%sROOT=/\n", own, target);
    bool written = copy_lines_except(to, adds ? SOURCE : own, target) && !ferror(to) && !fchmod(fileno(to), 0644);
    return !fclose(to) && written && !rename(NEW_TABLE, TABLE);
}

static void put_target(struct buf *out, const char *path)
{
    buf_printf(out, "TARGET=");
    for (; *path; path++)
        buf_printf(out, strchr(" \t\n\\", *path) ? "\\%03o" : "%c", *path);
    buf_put_u8(out, ' ');
}

static bool update(const char *mountpoint, bool adds)
{
    struct buf target = {0};
    if (geteuid())
        return true;
    if (!mkdir(DIRECTORY, 0755))
        (void)chmod(DIRECTORY, 0755);
    int lock = open(TABLE ".lock", O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
    if (lock < 0)
        return false;
    put_target(&target, mountpoint);
    bool updated = take_lock(lock) && rewrite(buf_string(&target), adds);
    int number = errno;
    buf_release(&target);
    close(lock);
    errno = number;
    return updated;
}

bool utab_add(const char *mountpoint) { return update(mountpoint, true); }
void utab_remove(const char *mountpoint) { (void)update(mountpoint, false); }
