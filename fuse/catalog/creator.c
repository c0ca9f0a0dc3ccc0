#include "fuse/catalog/creator.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "fuse/catalog/shares.h"
#include "fuse/host/files.h"
#include "fuse/host/local.h"

struct record_name {
    char text[NAME_MAX + 1];
};

static struct record_name record_name_of(const struct top_dir *d)
{
    struct record_name name;
    (void)snprintf(name.text, sizeof name.text, ".creator-%016" PRIx64 "-%016" PRIx64, d->cluster, d->ino);
    return name;
}

/* Returns a new JSON string that identifies this machine across reboots. It combines the host name and /etc/machine-id,
 * because two machines may share either. */
static json_t *this_machine(void)
{
    char host[HOST_NAME_MAX + 1] = "";
    struct buf text = {0}, unused = {0};
    (void)gethostname(host, sizeof host - 1);
    (void)!file_read("/etc/machine-id", &text, &unused);
    buf_printf(&text, "%s", host);
    json_t *id = json_id(hash64(buf_bytes(&text)));
    buf_release(&text);
    buf_release(&unused);
    return id;
}

/* Returns OK if the record names this machine. NOT_FOUND: there is no record. NOT_PERMITTED: it names another machine,
 * or is damaged. */
static enum rgkv_err find_own(struct cluster *c, const struct top_dir *d, struct buf *why)
{
    json_t *record = NULL, *machine = this_machine();
    enum rgkv_err err = records_get(c, record_name_of(d).text, &record, why);
    if (err == RGKV_DAMAGED || (!err && !json_equal(json_object_get(record, "machine"), machine)))
        err = RGKV_NOT_PERMITTED;
    json_decref(record);
    json_decref(machine);
    return err;
}

/* Writes the record. Another machine may mount the volume before the record exists. To close that race, the creator
 * looks for users after writing the record, and a mount looks for the record after becoming a user, so at least one of
 * the two sees the other. */
void creator_note(struct cluster *c, const char *name)
{
    struct top_dir d;
    struct buf why = {0};
    json_t *record = json_pack("{so}", "machine", this_machine());
    enum rgkv_err err = registry_stat(c, name, &d, &why);
    if (!err)
        err = records_add(c, record_name_of(&d).text, record, &why);
    if (!err && (err = shares_check_unused(c, name, &why)))
        creator_forget(c, &d);
    if (err && err != RGKV_EXISTS)
        local_log("only rgkvfs volume remove can remove the new volume %s: %s", name, buf_string(&why));
    json_decref(record);
    buf_release(&why);
}

enum rgkv_err creator_note_use(struct cluster *c, const struct top_dir *d, struct buf *why)
{
    enum rgkv_err err = find_own(c, d, why);
    if (err != RGKV_NOT_PERMITTED)
        return cluster_forgive(err, err == RGKV_NOT_FOUND, why);
    buf_clear(why);
    return records_delete(c, record_name_of(d).text, why);
}

enum rgkv_err creator_check(struct cluster *c, const char *name, const struct top_dir *d, struct buf *why)
{
    enum rgkv_err err = find_own(c, d, why);
    if (err != RGKV_NOT_FOUND && err != RGKV_NOT_PERMITTED)
        return err;
    buf_clear(why);
    return FAILURE(why, RGKV_NOT_PERMITTED,
                   "containers of other machines may still need the volume %s. To remove it from all machines, run: "
                   "rgkvfs volume remove %s",
                   name, name);
}

void creator_forget(struct cluster *c, const struct top_dir *d)
{
    struct buf unused = {0};
    (void)!records_delete(c, record_name_of(d).text, &unused);
    buf_release(&unused);
}
