/* Preloaded into a node, this blocks a chosen log write indefinitely. That replica then stops before a known entry,
 * while the node's other replicas continue.
 *
 * A hold is a file in the directory $RGKV_HOLDS, named after the group. It contains `N TEXT`: the Nth write that
 * contains TEXT blocks, counting from the creation of the file, and the file is then removed. N is a single digit. */
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Finds the hold's path for a descriptor. False if the descriptor is no segment of a log. */
static bool find_hold(int fd, char ret_hold[static PATH_MAX])
{
    char link[32], path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const char *holds = getenv("RGKV_HOLDS");
    if (!holds || readlink(link, path, sizeof path - 1) < 0 || !strstr(path, "/wal/"))
        return false;
    const char *replica = strstr(path, "/replicas/");
    if (replica)
        snprintf(ret_hold, PATH_MAX, "%s/%lu", holds, strtoul(replica + strlen("/replicas/"), NULL, 10));
    return replica != NULL;
}

/* Counts the write if it has the hold's text, and returns true if it is the one to hold. A log has one writer at a
 * time, so the file needs no lock. */
static bool count_write(const char *hold, const void *data, size_t bytes)
{
    char count, text[64];
    FILE *file = fopen(hold, "r+e");
    if (!file)
        return false;
    bool matches = fscanf(file, "%c %63s", &count, text) == 2 && memmem(data, bytes, text, strlen(text));
    if (matches && !fseek(file, 0, SEEK_SET))
        fputc(count - 1, file);
    fclose(file);
    return matches && count == '1';
}

ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset)
{
    char hold[PATH_MAX];
    if (find_hold(fd, hold) && count_write(hold, data, bytes) && !unlink(hold))
        for (;;)
            pause();
    ssize_t (*next)(int, const void *, size_t, off_t) = dlsym(RTLD_NEXT, "pwrite");
    return next(fd, data, bytes, offset);
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t offset) { return pwrite(fd, data, bytes, offset); }
