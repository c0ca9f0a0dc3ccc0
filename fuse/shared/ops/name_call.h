/* A call that looks up or makes a name in a directory. The node of the call is that directory. */
#ifndef RGKV_FUSE_NAME_CALL_H
#define RGKV_FUSE_NAME_CALL_H

#include "fuse/shared/ops/ops.h"

struct name_call {
    struct call call;
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    mode_t mode;                 /* mknod */
    absent_name *absent_in_root; /* lookup */
};

#endif
