/* A library for LD_PRELOAD that dictates the free space that a node sees. Real free space jumps whenever the node
 * deletes files.
 *
 * While a directory has a file `free-space`, statvfs() of that directory and of all paths below reports the file's size
 * as free. The disk is then as large as its data plus that size. Scripts use tests/lib/free-space-lib.sh. */
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

static bool find_file(const char *path, struct stat *ret_file)
{
    char name[PATH_MAX];
    for (const char *end = path + strlen(path); end; end = memrchr(path, '/', (size_t)(end - path))) {
        snprintf(name, sizeof(name), "%.*s/free-space", (int)(end - path), path);
        if (stat(name, ret_file) == 0)
            return true;
    }
    return false;
}

__attribute__((visibility("default"))) int statvfs(const char *restrict path, struct statvfs *restrict ret_fs)
{
    struct stat file;
    int result = ((typeof(&statvfs))dlsym(RTLD_NEXT, "statvfs"))(path, ret_fs);
    if (result || !find_file(path, &file))
        return result;
    fsblkcnt_t used = ret_fs->f_blocks - ret_fs->f_bfree;
    ret_fs->f_bfree = ret_fs->f_bavail = (fsblkcnt_t)file.st_size / ret_fs->f_frsize;
    ret_fs->f_blocks = used + ret_fs->f_bfree;
    return 0;
}
