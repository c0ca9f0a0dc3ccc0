#include "fuse/host/local.h"

#include <dirent.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/files.h"

struct local_path local_path(const char *dir, const char *name)
{
    struct local_path path;
    int len = snprintf(path.text, sizeof path.text, "%s/%s", dir, name);
    ASSERT(len < (int)sizeof path.text);
    return path;
}

enum rgkv_err local_prepare(struct buf *why)
{
    static const char *const dirs[] = {LOCAL_MOUNTS_DIR, LOCAL_SLOTS_DIR, LOCAL_PODS_DIR,
                                       LOCAL_WANTED_DIR, LOCAL_KNOWN_DIR, LOCAL_SHARES_DIR};
    enum rgkv_err err = geteuid() ? FAILURE(why, RGKV_NOT_PERMITTED, "the plug-in needs root") : RGKV_OK;
    for (size_t i = 0; i < ARRAY_LEN(dirs) && !err; i++)
        err = file_make_dirs(dirs[i], 0700, why);
    return err;
}

json_t *local_list(const char *dir)
{
    struct dirent **entries = NULL;
    json_t *names = json_array();
    for (int i = 0, n = scandir(dir, &entries, NULL, alphasort); i < n; i++) {
        if (entries[i]->d_name[0] != '.')
            json_add(names, json_text(bytes_str(entries[i]->d_name)));
        free(entries[i]);
    }
    free(entries);
    return names;
}

json_t *local_read(const char *dir, const char *name) { return json_load_file(local_path(dir, name).text, 0, NULL); }

/* The temporary name has a dot, because NAME.tmp may be another volume. */
enum rgkv_err local_write(const char *dir, const char *name, json_t *value, struct buf *why)
{
    struct buf text = {0}, temporary = {0};
    json_print(value, &text);
    buf_printf(&temporary, "%s/.%s", dir, name);
    enum rgkv_err err = file_replace(buf_string(&temporary), buf_bytes(&text), why);
    if (!err)
        err = file_rename((const char *)temporary.data, local_path(dir, name).text, why);
    buf_release(&text);
    buf_release(&temporary);
    return err;
}

void local_log(const char *format, ...)
{
    char text[2048];
    struct buf safe = {0};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    quote_text(&safe, bytes_str(text));
    (void)fprintf(stderr, "rgkvfs: %s\n", buf_string(&safe));
    buf_release(&safe);
}
