#include "fuse/plugin/attach/shared.h"

#include <sys/mount.h>

#include "fuse/catalog/registry.h"
#include "fuse/catalog/shares.h"
#include "fuse/plugin/attach/pod_file.h"
#include "fuse/plugin/attach/readdress.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/attach/users.h"

#define BRIEF_US 1500000u /* For a request that a later chore can repeat. */

/* On full disks a volume must still be mounted, so that its files can be deleted. Nobody can remove it then. */
enum rgkv_err shared_begin(struct cluster *c, const char *name, struct buf *why)
{
    enum rgkv_err err = shares_add(c, name, pod_files_have_writer(name), why);
    return err == RGKV_NO_SPACE ? RGKV_OK : err;
}

void shared_end(const struct slot *s)
{
    struct cluster c = {0};
    struct buf why = {0};
    if (shares_is_noted(s->name) && !settings_connect(&c, BRIEF_US, &why))
        (void)!shares_withdraw(&c, s->name, &why);
    cluster_close(&c);
    buf_release(&why);
}

/* The store protects only an owner's directory. A shared one can be removed by force or by hand, and its mount would
 * follow it or be empty. The supervisor takes the unmount for the end of the mount. */
static bool check(struct cluster *c, const struct slot *s)
{
    struct buf why = {0};
    struct registry_entry now;
    if (readdress_is_foreign(s->name, c))
        return true;
    enum rgkv_err err = registry_find(c, s->name, &now, &why);
    bool is_gone = err == RGKV_NOT_FOUND || (!err && (!now.shared || now.dir.ino != users_of(s).ino));
    if (is_gone) {
        local_log("the shared volume %s was removed or replaced, so its mount ends", s->name);
        (void)umount2(s->mountpoint.text, MNT_DETACH | UMOUNT_NOFOLLOW);
    } else if (!err) {
        (void)!shared_begin(c, s->name, &why);
    }
    buf_release(&why);
    return !is_gone;
}

bool shared_check(const struct slot *s)
{
    struct cluster c = {0};
    struct buf unused = {0};
    bool is_sound = !shares_is_noted(s->name) || settings_connect(&c, BRIEF_US, &unused) || check(&c, s);
    cluster_close(&c);
    buf_release(&unused);
    return is_sound;
}

void shared_check_all(void)
{
    struct cluster c = {0};
    struct buf why = {0};
    json_t *names = local_list(LOCAL_SHARES_DIR);
    bool connected = json_array_size(names) && !settings_connect(&c, BRIEF_US, &why);
    for (size_t i = 0; connected && i < json_array_size(names); i++) {
        struct slot s;
        if (slot_try_lock(&s, json_string_value(json_array_get(names, i)), 0) && slot_serves(&s))
            (void)check(&c, &s);
        slot_unlock(&s);
    }
    cluster_close(&c);
    json_decref(names);
    buf_release(&why);
}
