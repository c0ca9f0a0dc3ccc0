#include "fuse/csi/controller.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/files.h"
#include "fuse/host/local.h"
#include "fuse/plugin/attach/settings.h"

#define REQUEST_US 8000000u /* The sidecars wait 10 s, and should hear the cause of a failure. */
#define LOCK_FILE LOCAL_RUN_DIR "/controller-lock"

enum rgkv_err controller_connect(struct controller *k) { return settings_connect(&k->cluster, REQUEST_US, k->why); }

/* Each name locks one byte of the same file, so no file is left over. The sidecars have one leader, so calls on two
 * machines are rare. The store's transactions make such calls safe, too. */
enum rgkv_err controller_lock(struct controller *k, const char *kind, const char *name)
{
    uint64_t hash = hash64_seeded(bytes_str(name), hash64(bytes_str(kind)));
    struct flock byte = {.l_type = F_WRLCK, .l_start = (off_t)(hash >> 2), .l_len = 1};
    k->lock = open(LOCK_FILE, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (k->lock >= 0 && !fcntl(k->lock, F_SETLK, &byte))
        return RGKV_OK;
    if (k->lock >= 0 && (errno == EAGAIN || errno == EACCES))
        return FAILURE(k->why, RGKV_ABORTED, "an earlier call is still working on the %s %s", kind, name);
    return file_failure(LOCK_FILE, "locked", k->why);
}

enum rgkv_err controller_check_rights(struct controller *k)
{
    buf_clear(k->why);
    if (net_client_has_own_key(k->cluster.client))
        return FAILURE(k->why, RGKV_NOT_PERMITTED,
                       "this machine has only a credential, but limits and snapshots need the cluster secret: "
                       "run the sidecars on a node of rgkvfs");
    return RGKV_OK;
}

enum rgkv_err controller_require(struct controller *k, const char *value, const char *field)
{
    return *value ? RGKV_OK : FAILURE(k->why, RGKV_INVALID, "the request lacks %s", field);
}

enum rgkv_err controller_no_volume(struct controller *k, const char *id)
{
    buf_set(k->why, bytes_str("there is no volume "));
    quote_name(k->why, bytes_of(id, strnlen(id, SPEC_NAME_MAX)));
    return RGKV_NOT_FOUND;
}

enum rgkv_err controller_find_volume(struct controller *k, const char *id, struct registry_entry *ret_e)
{
    enum rgkv_err err = spec_name_is_valid(id) ? registry_find(&k->cluster, id, ret_e, k->why) : RGKV_NOT_FOUND;
    return registry_is_absent(err) || err == RGKV_NOT_DIR ? controller_no_volume(k, id) : err;
}
