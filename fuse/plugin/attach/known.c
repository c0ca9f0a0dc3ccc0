#include "fuse/plugin/attach/known.h"

#include <fcntl.h>
#include <unistd.h>

#include "fuse/host/files.h"
#include "fuse/host/local.h"

bool known_has(const char *name) { return file_exists(LOCAL_KNOWN_DIR, name); }

/* A failure leaves the request alone, because the cluster has the truth. The next refresh tries again. */
void known_note(const char *name, bool exists)
{
    if (known_has(name) == exists)
        return;
    int dir = open(LOCAL_KNOWN_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return;
    if (!(exists ? mknodat(dir, name, S_IFREG | 0600, 0) : unlinkat(dir, name, 0)))
        (void)fsync(dir);
    close(dir);
}

enum rgkv_err known_find(struct cluster *c, const char *name, struct registry_entry *ret_e, struct buf *why)
{
    enum rgkv_err err = registry_find(c, name, ret_e, why);
    if (!err || registry_is_absent(err))
        known_note(name, !err);
    return err;
}

static void add_valid(json_t *names, json_t *array)
{
    size_t i;
    json_t *name;
    json_array_foreach(array, i, name)
        if (spec_name_is_valid(json_string_value(name)))
            json_put(names, json_string_value(name), json_true());
    json_decref(array);
}

json_t *known_names(void)
{
    json_t *names = json_object();
    add_valid(names, local_list(LOCAL_KNOWN_DIR));
    return names;
}

/* Each name is looked up by itself: its directory may be gone, or the volume may be newer than the listing. */
enum rgkv_err known_refresh(struct cluster *c, json_t *names, struct buf *why)
{
    json_t *records, *value;
    const char *name;
    void *next;
    enum rgkv_err err = records_list(c, "", &records, why);
    if (err)
        return err;
    add_valid(names, records);
    json_object_foreach_safe(names, next, name, value) {
        struct registry_entry e;
        err = known_find(c, name, &e, why);
        if (registry_is_absent(err))
            json_object_del(names, name);
        else if (err && err != RGKV_DAMAGED)
            return err;
    }
    buf_clear(why);
    return RGKV_OK;
}
