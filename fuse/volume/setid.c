#include "fuse/volume/setid.h"

#include <fcntl.h>

#include "base/hash_table.h"

struct writers {
    uint64_t ino;
    uint64_t count;
    uint64_t n_mappable; /* Those that may also read. Too low for files that release 0.12.0 has opened. */
    bool announced;      /* setid.h */
    uint32_t announcer_uid;
    bool lost_capability; /* Since the last SETATTR. */
    UT_hash_handle hh;
};

static struct writers *writers_find(struct writers *all, uint64_t ino)
{
    struct writers *w;
    HASH_FIND(hh, all, &ino, sizeof ino, w);
    return w;
}

static struct writers *writers_of(struct writers **all, uint64_t ino)
{
    struct writers *w = writers_find(*all, ino);
    if (w)
        return w;
    w = mem_zalloc(sizeof *w);
    w->ino = ino;
    HASH_ADD(hh, *all, ino, sizeof w->ino, w);
    return w;
}

void writers_add(struct writers **all, uint64_t ino, int open_flags)
{
    struct writers *w = writers_of(all, ino);
    w->count++;
    w->n_mappable += (open_flags & O_ACCMODE) == O_RDWR;
}

bool writers_may_map(struct writers *all, uint64_t ino)
{
    const struct writers *w = writers_find(all, ino);
    return w && w->n_mappable;
}

void writers_remove(struct writers **all, uint64_t ino, int open_flags)
{
    struct writers *w = writers_find(*all, ino);
    if (w && w->n_mappable && (open_flags & O_ACCMODE) == O_RDWR)
        w->n_mappable--;
    if (!w || --w->count)
        return;
    HASH_DEL(*all, w);
    mem_free(w);
}

void writers_release(struct writers **all)
{
    struct writers *w = *all;
    HASH_CLEAR(hh, *all);
    for (struct writers *next; w; w = next) {
        next = w->hh.next;
        mem_free(w);
    }
}

/* `w` is NULL for loading. */
static void file_writers_archive(struct archive *a, struct writers **all, struct writers *w)
{
    uint64_t ino = archive_number(a, 1, w ? w->ino : 0);
    w = w ? w : writers_of(all, ino);
    ARCHIVE_NUMBER(a, 2, w->count);
    ARCHIVE_NUMBER(a, 3, w->announced);
    ARCHIVE_NUMBER(a, 4, w->announcer_uid);
    ARCHIVE_NUMBER(a, 5, w->lost_capability);
    ARCHIVE_NUMBER(a, 6, w->n_mappable);
}

void writers_archive(struct archive *a, unsigned tag, struct writers **all)
{
    for (struct writers *w = *all; w; w = w->hh.next)
        ARCHIVE_PART(a, tag, file_writers_archive, all, w);
    while (archive_has(a, tag))
        ARCHIVE_PART(a, tag, file_writers_archive, all, NULL);
}

/* ---- the bits ---- */

/* False: the file has no such bit. */
static bool peek_setid(fuse_req_t req, uint64_t ino, struct volume_stat *ret_s)
{
    return volume_peek(volume_mount_of(req)->volume, ino, ret_s) && !S_ISDIR(ret_s->mode) &&
           ret_s->mode & (S_ISUID | S_ISGID);
}

static uint32_t cleared(const struct volume_stat *s, bool in_group)
{
    return s->mode & (security_mode(s->mode, s->security) & S_IXGRP || !in_group ? S_ISUID | S_ISGID : S_ISUID);
}

static bool has_group(fuse_req_t req, const struct volume_stat *s) { return fuse_req_ctx(req)->gid == s->gid; }

/* For requests that have no flag for CAP_FSETID. */
static bool has_group_or_is_root(fuse_req_t req, const struct volume_stat *s)
{
    return has_group(req, s) || fuse_req_ctx(req)->uid == 0;
}

/* The kernel holds the file's lock from an announcement to its change. Only a write of mapped pages comes between. */
static bool take_announcement(fuse_req_t req, uint64_t ino)
{
    struct writers *w = writers_find(volume_mount_of(req)->writers, ino);
    bool announced = w && w->announced && w->announcer_uid == fuse_req_ctx(req)->uid;
    if (w)
        w->announced = w->lost_capability = false;
    return announced;
}

/* A write without an announcement proves that the kernel has found the caller in the group. */
uint32_t setid_cleared_by_write(fuse_req_t req, uint64_t ino)
{
    struct volume_stat s;
    if (!volume_mount_of(req)->m->request_clears_suid || !peek_setid(req, ino, &s))
        return 0;
    return cleared(&s, !take_announcement(req, ino) || has_group(req, &s));
}

uint32_t setid_cleared_by_fallocate(fuse_req_t req, uint64_t ino)
{
    struct volume_stat s;
    return take_announcement(req, ino) && peek_setid(req, ino, &s) ? cleared(&s, has_group_or_is_root(req, &s)) : 0;
}

uint32_t setid_cleared_by_setattr(fuse_req_t req, uint64_t ino, uint32_t set)
{
    struct volume_stat s;
    (void)take_announcement(req, ino); /* It came from a chown. */
    if (!peek_setid(req, ino, &s))
        return 0;
    if (set & (KV_SET_UID | KV_SET_GID))
        return cleared(&s, has_group_or_is_root(req, &s));
    return set & VOLUME_SET_SIZE && volume_mount_of(req)->m->request_clears_suid ? cleared(&s, has_group(req, &s)) : 0;
}

void setid_note_capability_removal(fuse_req_t req, uint64_t ino)
{
    struct writers *w = writers_find(volume_mount_of(req)->writers, ino);
    struct volume_stat s;
    if (w)
        w->lost_capability = peek_setid(req, ino, &s) && s.security & SECURITY_CAPABILITY;
}

/* Anybody can send this request, so it changes a mode only for a caller who could change it by chmod(2). */
enum empty_setattr setid_empty_setattr(fuse_req_t req, uint64_t ino, uint32_t *ret_bits)
{
    uint32_t uid = fuse_req_ctx(req)->uid;
    struct writers *w = writers_find(volume_mount_of(req)->writers, ino);
    struct volume_stat s;
    *ret_bits = 0;
    if (!peek_setid(req, ino, &s))
        return EMPTY_SETATTR_CHOWN;
    uint32_t bits = cleared(&s, has_group_or_is_root(req, &s));
    if (w && w->lost_capability && uid == 0) {
        (void)take_announcement(req, ino);
        return EMPTY_SETATTR_ANNOUNCES;
    }
    if (w) {
        w->announced = true;
        w->announcer_uid = uid;
        w->lost_capability = false;
    }
    if (bits && uid != 0 && uid != s.uid)
        return w || uid == UID_UNKNOWN ? EMPTY_SETATTR_ANNOUNCES : EMPTY_SETATTR_REFUSED;
    *ret_bits = bits;
    return EMPTY_SETATTR_CHOWN;
}
