#include "fuse/core/call/security_xattr.h"

#include "base/staging_name.h"
#include "fuse/core/call/privacy.h"
#include "fuse/core/call/xattr_reply.h"
#include "fuse/host/origin.h"
#include "kv/acl.h"

/* SELinux labels come from the option context=. */
static bool is_security(const char *name)
{
    return rights_is_xattr(bytes_str(name)) && strcmp(name, "security.selinux") != 0;
}

bool xattr_is_oversized_acl(const char *name, size_t size) { return size > ACL_BYTES_MAX && xattr_is_acl(name); }

bool xattr_is_stored(bool with_lists, const char *name)
{
    return text_starts(name, "user.") || (with_lists && is_security(name));
}

void xattr_reply_names(struct call *c, bool with_lists, bool with_mark, size_t size, struct bytes names)
{
    struct buf shown = {0};
    if (with_mark)
        buf_put(&shown, bytes_of(PRIVATE_XATTR, sizeof PRIVATE_XATTR));
    while (names.len) {
        struct bytes name = bytes_take_field(&names, 0);
        if ((!with_lists && rights_is_xattr(name)) || bytes_eq(name, bytes_str(ORIGINS_XATTR)) ||
            bytes_starts(name, bytes_str(HELD_XATTR_PREFIX)))
            continue;
        buf_put(&shown, name);
        buf_put_u8(&shown, 0);
    }
    xattr_reply(c, size, buf_bytes(&shown));
    buf_release(&shown);
}

void xattr_reply_safe_list(struct call *c, size_t size, uint32_t safe_mode)
{
    struct buf list = {0};
    acl_put_minimal(&list, safe_mode);
    xattr_reply(c, size, buf_bytes(&list));
    buf_release(&list);
}
