/* Input: le16 mode, then an access control list.
 *
 * A directory gets the list, passes it on, and changes its mode. Each list on the way must be valid, and each mode must
 * be in step with it. */
#include "kv/acl.h"
#include "kv/rights.h"
#include "rows/rows.h"
#include "tests/fuzz/fuzz.h"

static void check_mode(const struct rights *f, uint32_t mode)
{
    struct xattr x;
    ASSERT(security_mode(f->mode, f->security) == mode && f->security == rights_security_of(buf_bytes(&f->xattrs)));
    if (xattr_find(buf_bytes(&f->xattrs), bytes_str(ACL_ACCESS_XATTR), &x))
        ASSERT(acl_valid(x.value) && acl_mode(x.value) == mode && acl_safe_mode(x.value) == f->mode);
    else
        ASSERT(f->mode == mode);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader r = reader_of(bytes_of(data, size));
    uint32_t mode = read_le16(&r) & 0777;
    struct rights dir = {.is_dir = true}, child = {.mode = mode, .is_dir = true};
    bool valid = acl_valid(r.rest);
    ASSERT(valid == !rights_set_xattr(&dir, bytes_str(ACL_ACCESS_XATTR), &r.rest));
    ASSERT(valid == !rights_set_xattr(&dir, bytes_str(ACL_DEFAULT_XATTR), &r.rest));
    check_mode(&dir, valid ? acl_mode(r.rest) : 0);
    rights_inherit(&child, buf_bytes(&dir.xattrs), 077);
    check_mode(&child, mode & (valid ? acl_mode(r.rest) : 0700));
    rights_chmod(&dir, mode);
    check_mode(&dir, mode);
    buf_release(&dir.xattrs);
    buf_release(&child.xattrs);
    return 0;
}
