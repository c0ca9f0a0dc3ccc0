#include "fuse/virtual/snapshot/live_rights.h"

bool live_rights_may_be_narrower(const struct kv_attr *recorded, const struct kv_attr *live, unsigned wanted)
{
    uint32_t for_all = wanted * 0111;
    if ((live->mode & for_all) == for_all)
        return false;
    if ((recorded->security | live->security) & SECURITY_ACCESS_ACL) /* The attributes do not include the lists. */
        return recorded->ino != live->ino || recorded->version != live->version;
    return recorded->uid != live->uid || recorded->gid != live->gid || recorded->mode & ~live->mode & for_all;
}

bool live_rights_admit(const struct kv_attr *live, struct bytes list, const struct identity *user, unsigned wanted)
{
    if (user->groups_unknown && user->uid == (uint32_t)-1) /* The user may be the owner, too. */
        return (live->mode & wanted * 0111) == wanted * 0111;
    return identity_granted_by(user, live, list) & wanted;
}
