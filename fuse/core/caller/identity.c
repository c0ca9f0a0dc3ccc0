#include "fuse/core/caller/identity.h"

#include <stdio.h>
#include <stdlib.h>

#include "fuse/core/caller/procfs.h"
#include "kv/acl.h"

static const char *field_of(const char *status, const char *name)
{
    const char *at = strstr(status, name);
    return at ? at + strlen(name) : "";
}

static void parse_groups(const char *list, struct buf *groups)
{
    struct bytes rest = bytes_of(list, strcspn(list, "\n"));
    for (struct bytes word; (word = bytes_take_word(&rest, " \t")).len;)
        buf_put_le32(groups, (uint32_t)strtoul((const char *)word.data, NULL, 10));
}

/* The fourth id of a line is the one for file access. */
bool identity_parse(const char *status, struct identity *ret_id)
{
    struct identity id = {0};
    unsigned long long capabilities;
    if (sscanf(field_of(status, "\nUid:"), "%*u %*u %*u %u", &id.uid) != 1 ||
        sscanf(field_of(status, "\nGid:"), "%*u %*u %*u %u", &id.gid) != 1 ||
        sscanf(field_of(status, "\nUmask:"), "%o", &id.umask) != 1 ||
        sscanf(field_of(status, "\nCapEff:"), "%llx", &capabilities) != 1)
        return false;
    id.capabilities = capabilities;
    parse_groups(field_of(status, "\nGroups:"), &id.groups);
    *ret_id = id;
    return true;
}

/* False for a kernel thread, which has no address space and therefore no VmSize. */
bool identity_is_of_program(const char *status) { return *field_of(status, "\nVmSize:"); }

/* Reads the thread's identity from /proc. Drops the capabilities of a thread in another user namespace, because any
 * user can make such a namespace, and has all capabilities in it. */
static struct identity identity_read(int tid, uint32_t uid, uint32_t gid, bool needs_program)
{
    struct identity id = {.uid = uid, .gid = gid, .umask = 022, .groups_unknown = true};
    struct buf status = {0};
    bool seen = procfs_read_waiter_status(tid, &status) &&
                (!needs_program || identity_is_of_program((const char *)status.data)) &&
                identity_parse((const char *)status.data, &id);
    buf_release(&status);
    if (seen && id.capabilities && !procfs_waiter_shares_user_namespace(tid))
        id.capabilities = 0;
    return id;
}

struct identity identity_of_thread(int tid, uint32_t uid, uint32_t gid) { return identity_read(tid, uid, gid, false); }
struct identity identity_of_program(int tid, uint32_t uid, uint32_t gid) { return identity_read(tid, uid, gid, true); }

void identity_release(struct identity *id) { buf_release(&id->groups); }

void identity_archive(struct archive *a, struct identity *id)
{
    ARCHIVE_NUMBER(a, 1, id->uid);
    ARCHIVE_NUMBER(a, 2, id->gid);
    ARCHIVE_NUMBER(a, 3, id->umask);
    ARCHIVE_NUMBER(a, 4, id->capabilities);
    archive_buf(a, 5, &id->groups);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, id->groups_unknown);
}

bool identity_in_group(const struct identity *id, uint32_t gid)
{
    for (struct reader r = reader_of(buf_bytes(&id->groups)); r.ok && r.rest.len;)
        if (read_le32(&r) == gid && r.ok)
            return true;
    return gid == id->gid;
}

unsigned identity_granted(const struct identity *id, uint32_t mode, uint32_t uid, uint32_t gid)
{
    if (id->uid == uid)
        return mode >> 6 & 7;
    if (identity_in_group(id, gid))
        return mode >> 3 & 7;
    if (!id->groups_unknown)
        return mode & 7;
    return (believe(CALLER_HAS_GROUP_RIGHT, ANSWER_UNKNOWN) ? mode | mode >> 3 : mode & mode >> 3) & 7;
}

static bool is_member(const void *id, uint32_t gid) { return identity_in_group(id, gid); }

unsigned identity_granted_by(const struct identity *id, const struct kv_attr *a, struct bytes list)
{
    if (id->groups_unknown || !acl_valid(list))
        return identity_granted(id, a->mode, a->uid, a->gid);
    return acl_granted(list, a->uid, a->gid, &(struct acl_user){id->uid, is_member, id});
}
