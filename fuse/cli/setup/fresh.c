#include "fuse/cli/setup/fresh.h"

#include <dirent.h>
#include <glob.h>
#include <stdio.h>
#include <unistd.h>

#define FORMER "former-" /* A blank node accepts such names in its directory (rgkvd/datadir.c). */
#define PARTIAL FORMER "partial"

bool fresh_is_unfinished(const char *dir) { return file_exists(dir, PARTIAL); }
bool fresh_is_set_aside(const char *name) { return text_starts(name, FORMER); }

enum rgkv_err fresh_check_finished(const struct host *h, struct buf *why)
{
    if (fresh_is_unfinished(host_node_dir(h)))
        return FAILURE(why, RGKV_EXISTS, "a connect --fresh was interrupted: repeat it");
    return RGKV_OK;
}

/* Renames a file to the first free name BASE SEPARATOR former-N. */
static enum rgkv_err rename_to_former(const char *from, const char *base, char separator, struct buf *why)
{
    char to[PATH_MAX + sizeof "." FORMER "4294967295"];
    unsigned number = 0;
    do
        snprintf(to, sizeof to, "%s%c" FORMER "%u", base, separator, ++number);
    while (!access(to, F_OK));
    return file_rename(from, to, why);
}

static bool stays(const char *name)
{
    return !strcmp(name, ".") || !strcmp(name, "..") || !strcmp(name, "lost+found") || fresh_is_set_aside(name);
}

static enum rgkv_err move_entries(const char *data, struct buf *why)
{
    char from[PATH_MAX], to[PATH_MAX];
    enum rgkv_err err = RGKV_OK;
    DIR *dir = opendir(data);
    if (!dir)
        return file_failure(data, "read", why);
    for (const struct dirent *e; !err && (e = readdir(dir));) {
        if (stays(e->d_name))
            continue;
        snprintf(from, sizeof from, "%s/%s", data, e->d_name);
        snprintf(to, sizeof to, "%s/" PARTIAL "/%s", data, e->d_name);
        /* A node that was started after an interruption has made some files anew. */
        err = access(to, F_OK) ? file_rename(from, to, why) : rename_to_former(from, to, '.', why);
    }
    closedir(dir);
    return err;
}

static enum rgkv_err move_data(const char *data, struct buf *why)
{
    char partial[PATH_MAX];
    snprintf(partial, sizeof partial, "%s/" PARTIAL, data);
    enum rgkv_err err = file_make_dirs(partial, 0700, why);
    if (!err)
        err = move_entries(data, why);
    return err ? err : rename_to_former(partial, data, '/', why);
}

enum rgkv_err fresh_retire_node(const struct host *h, const struct services *s, struct buf *why)
{
    enum rgkv_err err = services_stop_node(s, why);
    if (!err && (host_has_data(h) || fresh_is_unfinished(host_node_dir(h))))
        err = move_data(host_node_dir(h), why);
    return err ? err : host_unconfigure_node(h, why);
}

enum rgkv_err fresh_retire_mount(const struct host *h, struct buf *why)
{
    enum rgkv_err err = host_unconfigure_mount(why);
    return err ? err : fresh_retire_key(h, why);
}

enum rgkv_err fresh_retire_key(const struct host *h, struct buf *why)
{
    return h->has_key ? rename_to_former(SETUP_KEY_FILE, SETUP_KEY_FILE, '.', why) : RGKV_OK;
}

static void print_matches(const char *pattern, const char *what)
{
    glob_t found = {0};
    if (glob(pattern, 0, NULL, &found))
        return;
    for (size_t i = 0; i < found.gl_pathc; i++)
        printf("%s keeps %s.\n", found.gl_pathv[i], what);
    globfree(&found);
}

void fresh_print_leftovers(const struct host *h)
{
    char pattern[PATH_MAX];
    snprintf(pattern, sizeof pattern, "%s/" FORMER "*", host_node_dir(h));
    print_matches(pattern, "the data of this machine's former node. Remove it to free its space, unless it is the last "
                           "copy of files that you need");
    print_matches(SETUP_KEY_FILE "." FORMER "*",
                  "a former key file. If this machine had a node, that file and the former data hold a cluster secret");
}
