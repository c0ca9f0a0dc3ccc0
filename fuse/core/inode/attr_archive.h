/* Saves and loads a file's attributes (base/archive.h). */
#ifndef RGKV_FUSE_ATTR_ARCHIVE_H
#define RGKV_FUSE_ATTR_ARCHIVE_H

#include "base/archive.h"
#include "kv/kv.h"

/* The fields that a client never receives are left out. */
static inline void attr_archive(struct archive *a, struct kv_attr *attr)
{
    ARCHIVE_NUMBER(a, 1, attr->type);
    ARCHIVE_NUMBER(a, 2, attr->mode);
    ARCHIVE_NUMBER(a, 3, attr->uid);
    ARCHIVE_NUMBER(a, 4, attr->gid);
    ARCHIVE_NUMBER(a, 5, attr->size);
    ARCHIVE_NUMBER(a, 6, attr->version);
    ARCHIVE_NUMBER(a, 7, attr->base);
    ARCHIVE_NUMBER(a, 8, attr->ino);
    ARCHIVE_NUMBER(a, 9, attr->atime_ns);
    ARCHIVE_NUMBER(a, 10, attr->mtime_ns);
    ARCHIVE_NUMBER(a, 11, attr->ctime_ns);
    ARCHIVE_NUMBER(a, 12, attr->links);
    ARCHIVE_NUMBER(a, 13, attr->indexed);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, attr->hole_bytes);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 1, attr->security);
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL + 2, attr->origin);
}

#endif
