#include "kv/acl.h"

#define LIST_VERSION 2u
#define HEAD_BYTES 4u
#define ENTRY_BYTES 8u
#define ALL_RIGHTS 7u
#define NO_ID UINT32_MAX

/* The tags ascend in the order of the entries. */
enum { TAG_OWNER = 1, TAG_USER = 2, TAG_OWNING_GROUP = 4, TAG_GROUP = 8, TAG_MASK = 16, TAG_OTHER = 32 };
enum { TAGS_NEEDED = TAG_OWNER | TAG_OWNING_GROUP | TAG_OTHER, TAGS_NAMED = TAG_USER | TAG_GROUP };

struct entry {
    uint32_t tag, rights, id;
};

static struct reader entries_of(struct bytes list) { return reader_of(bytes_from(list, HEAD_BYTES)); }

static bool entry_next(struct reader *r, struct entry *ret_e)
{
    if (r->rest.len < ENTRY_BYTES)
        return false;
    ret_e->tag = read_le16(r);
    ret_e->rights = read_le16(r);
    ret_e->id = read_le32(r);
    return true;
}

static void entry_put(struct buf *out, struct entry e)
{
    buf_put_le16(out, (uint16_t)e.tag);
    buf_put_le16(out, (uint16_t)e.rights);
    buf_put_le32(out, e.id);
}

static bool may_follow(const struct entry *e, uint32_t previous_tag)
{
    bool is_tag = e->tag && e->tag <= TAG_OTHER && !(e->tag & (e->tag - 1));
    bool fits = e->tag & TAGS_NAMED ? e->tag >= previous_tag && e->id != NO_ID : e->tag > previous_tag;
    return is_tag && fits && e->rights <= ALL_RIGHTS;
}

/* Like the kernel, this accepts named entries in any order of their ids. */
bool acl_valid(struct bytes list)
{
    uint32_t tags = 0, previous_tag = 0;
    struct entry e;
    if (list.len > ACL_BYTES_MAX || list.len % ENTRY_BYTES != HEAD_BYTES ||
        le_read(list.data, HEAD_BYTES) != LIST_VERSION)
        return false;
    for (struct reader r = entries_of(list); entry_next(&r, &e); previous_tag = e.tag) {
        if (!may_follow(&e, previous_tag))
            return false;
        tags |= e.tag;
    }
    return (tags & TAGS_NEEDED) == TAGS_NEEDED && (tags & TAG_MASK || !(tags & TAGS_NAMED));
}

bool acl_is_minimal(struct bytes list) { return list.len == HEAD_BYTES + 3 * ENTRY_BYTES; }

/* The rights that all entries with one of these tags have. */
static uint32_t common_rights(struct bytes list, uint32_t tags)
{
    uint32_t rights = ALL_RIGHTS;
    struct entry e;
    for (struct reader r = entries_of(list); entry_next(&r, &e);)
        if (e.tag & tags)
            rights &= e.rights;
    return rights;
}

static uint32_t tag_of_group_bits(struct bytes list) { return acl_is_minimal(list) ? TAG_OWNING_GROUP : TAG_MASK; }

static uint32_t mode_of(struct bytes list, uint32_t group_tags, uint32_t other_tags)
{
    return common_rights(list, TAG_OWNER) << 6 | common_rights(list, group_tags) << 3 | common_rights(list, other_tags);
}

uint32_t acl_mode(struct bytes list) { return mode_of(list, tag_of_group_bits(list), TAG_OTHER); }

/* A member of the owning group may be any named user, while a named group can only add to its rights. Anybody else may
 * be any named user, or in any named group. */
uint32_t acl_safe_mode(struct bytes list)
{
    bool has_names = list.len > HEAD_BYTES + 4 * ENTRY_BYTES;
    return mode_of(list, TAG_OWNING_GROUP | TAG_USER | TAG_MASK, TAG_OTHER | (has_names ? TAGS_NAMED | TAG_MASK : 0));
}

uint32_t acl_granted(struct bytes list, uint32_t owner, uint32_t group, const struct acl_user *user)
{
    uint32_t mask = common_rights(list, TAG_MASK), of_groups = 0;
    bool is_member = false;
    struct entry e;
    for (struct reader r = entries_of(list); entry_next(&r, &e);) {
        if (e.tag == TAG_OWNER && user->uid == owner)
            return e.rights;
        if (e.tag == TAG_USER && user->uid == e.id)
            return e.rights & mask;
        if (e.tag & (TAG_OWNING_GROUP | TAG_GROUP) && user->is_member(user->arg, e.tag == TAG_GROUP ? e.id : group)) {
            is_member = true;
            of_groups |= e.rights;
        }
    }
    return is_member ? of_groups & mask : common_rights(list, TAG_OTHER);
}

void acl_put_with_mode(struct buf *out, struct bytes list, uint32_t mode)
{
    struct entry e;
    buf_put_le32(out, LIST_VERSION);
    for (struct reader r = entries_of(list); entry_next(&r, &e); entry_put(out, e)) {
        if (e.tag == TAG_OWNER)
            e.rights = mode >> 6 & ALL_RIGHTS;
        else if (e.tag == tag_of_group_bits(list))
            e.rights = mode >> 3 & ALL_RIGHTS;
        else if (e.tag == TAG_OTHER)
            e.rights = mode & ALL_RIGHTS;
    }
}

void acl_put_minimal(struct buf *out, uint32_t mode)
{
    buf_put_le32(out, LIST_VERSION);
    entry_put(out, (struct entry){TAG_OWNER, mode >> 6 & ALL_RIGHTS, NO_ID});
    entry_put(out, (struct entry){TAG_OWNING_GROUP, mode >> 3 & ALL_RIGHTS, NO_ID});
    entry_put(out, (struct entry){TAG_OTHER, mode & ALL_RIGHTS, NO_ID});
}
