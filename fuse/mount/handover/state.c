#include "fuse/mount/handover/state.h"

#include "client/lock/locker_archive.h"
#include "fuse/core/call/root.h"
#include "fuse/core/caller/record.h"
#include "fuse/virtual/control/control_tree.h"
#include "fuse/virtual/control/events.h"
#include "fuse/virtual/control/invite_file.h"
#include "fuse/shared/inotify/inotify.h"
#include "fuse/shared/kernel/timeouts.h"
#include "fuse/shared/lock/takers.h"
#include "fuse/shared/open/held.h"
#include "fuse/shared/open/state.h"
#include "fuse/mount/route/virtual_trees.h"
#include "fuse/shared/owner/driver.h"

/* ---- options ---- */

static void address_archive(struct archive *a, char (*address)[ADDR_BYTES_MAX])
{
    archive_text(a, 1, *address, sizeof *address);
}

void state_options_archive(struct archive *a, struct options *o)
{
    archive_text(a, 1, o->mountpoint, sizeof o->mountpoint);
    archive_text(a, 2, o->key, sizeof o->key);
    archive_text(a, 3, o->prefix, sizeof o->prefix);
    if (archive_is_loading(a))
        o->n_controllers = MIN(archive_count(a, 4), MEMBERS_MAX);
    ARCHIVE_ARRAY(a, 4, address_archive, o->controllers, o->n_controllers);
    ARCHIVE_NUMBER(a, 5, o->timeout_us);
    ARCHIVE_NUMBER(a, 6, o->cache_kernel);
    ARCHIVE_NUMBER(a, 7, o->cache_none);
    ARCHIVE_NUMBER(a, 8, o->cache_bytes);
    ARCHIVE_NUMBER(a, 9, o->commit);
    uint64_t cache_s_bits;
    static_assert(sizeof cache_s_bits == sizeof o->cache_s, "a double is saved by its bits");
    memcpy(&cache_s_bits, &o->cache_s, sizeof cache_s_bits);
    ARCHIVE_NUMBER(a, 10, cache_s_bits);
    memcpy(&o->cache_s, &cache_s_bits, sizeof cache_s_bits);
    ARCHIVE_NUMBER(a, 11, o->acl); /* Saved, because the same option string had other defaults in older releases. */
    ARCHIVE_NUMBER(a, ARCHIVE_OPTIONAL, o->checks_modes);
}

/* ---- the base ---- */

/* Of the names of the kinds below `count`, in their order. */
static uint64_t control_kinds_hash(uint64_t count)
{
    uint64_t hash = 0;
    for (enum control_kind kind = CONTROL_TOP; kind < MIN(count, CONTROL_KIND_COUNT); kind++) {
        const struct control_row *row = control_row(control_id(kind, 0));
        hash = hash64_seeded(bytes_str(row && row->name ? row->name : "/"), hash);
    }
    return hash;
}

/* The kernel keeps the ids of control files, so they must mean the same to the next program. */
static void control_kinds_archive(struct archive *a, uint64_t count)
{
    ARCHIVE_NUMBER(a, 1, count);
    uint64_t hash = control_kinds_hash(count);
    archive_check(a, archive_number(a, 2, hash) == hash, "the mount has other control files than this program");
}

/* Saves or loads the generation of the store's files. GENERATION_OF_OLD_CLUSTERS is saved as 0. */
static void stored_generation_archive(struct archive *a, unsigned tag, struct mount *m)
{
    bool is_own = !archive_is_loading(a) && mount_stored_generation(m) != GENERATION_OF_OLD_CLUSTERS;
    uint32_t own = (uint32_t)archive_number(a, tag, is_own ? m->stored_generation : 0);
    m->stored_generation = own ? own : GENERATION_OF_OLD_CLUSTERS;
}

void state_base_archive(struct archive *a, struct mount *m)
{
    ARCHIVE_PART(a, 1, net_client_archive, m->client);
    ARCHIVE_NUMBER(a, 2, m->nshards);
    ARCHIVE_NUMBER(a, 3, m->started_ns);
    ARCHIVE_NUMBER(a, 4, m->device);
    ARCHIVE_NUMBER(a, 5, m->generation);
    archive_descriptor(a, 6, &(int){-1}); /* Release 0.16.0 passes on a directory, which the next exec closes. */
    ARCHIVE_PART(a, 7, control_kinds_archive, CONTROL_KIND_COUNT);
    ARCHIVE_PART(a, 8, nodes_archive, m);
    stored_generation_archive(a, 9, m);
}

/* ---- the parts ---- */

static void numbers_range_archive(struct archive *a, struct numbers_range *r)
{
    ARCHIVE_NUMBER(a, 1, r->next);
    ARCHIVE_NUMBER(a, 2, r->left);
}

/* The facts about threads that are in the middle of a system call, or have taken a lock. */
static void threads_archive(struct archive *a, struct mount *m)
{
    retries_archive(a, 1, RETRY_OTHER_VERSION, mount_now_us(m));
    retries_archive(a, 2, RETRY_DIR_MOVED, mount_now_us(m));
    lock_takers_archive(a, 3, &m->shared->refresh.takers);
    ARCHIVE_NUMBER(a, 4, m->shared->refresh.locks);
    caller_killed_archive(a, 5, mount_now_us(m));
}

static void space_archive(struct archive *a, struct space *s)
{
    ARCHIVE_NUMBER(a, 1, s->total);
    ARCHIVE_NUMBER(a, 2, s->free);
    ARCHIVE_NUMBER(a, 3, s->max);
    ARCHIVE_NUMBER(a, 4, s->used);
    ARCHIVE_NUMBER(a, 5, s->heard_us);
}

void state_parts_archive(struct archive *a, struct mount *m)
{
    close_notices_archive(a, 17, m);
    ARCHIVE_PART(a, 1, locker_archive, m->locker);
    ARCHIVE_PART(a, 2, timeouts_archive, m);
    ARCHIVE_PART(a, 3, root_archive, m->root);
    ARCHIVE_ARRAY(a, 4, numbers_range_archive, m->shared->numbers.of_shard, m->shared->numbers.nshards);
    ARCHIVE_PART(a, 5, dir_offsets_archive, &m->dir_offsets);
    ARCHIVE_PART(a, 6, threads_archive, m);
    ARCHIVE_PART(a, 7, events_archive, m->events);
    held_files_archive(a, 20, m); /* Before the open files, which may release pins. */
    ARCHIVE_PART(a, 8, open_files_archive, m);
    ARCHIVE_PART(a, 9, errlog_archive, &m->errors);
    ARCHIVE_PART(a, 10, space_archive, &m->space);
    invites_archive(a, ARCHIVE_OPTIONAL, &m->invites);
    invites_inherit(m, archive_bytes(a, 11, BYTES_EMPTY));
    ARCHIVE_NUMBER(a, 12, m->cache.has_names);
    virtual_trees_archive(a, m); /* The tags 13 and 14. */
    owner_driver_archive(a, 15, m);
    ARCHIVE_PART(a, 16, inotify_archive, m);
    if (!archive_is_loading(a) || archive_has_failed(a))
        return;
    m->shared->refresh.cluster_locks++; /* The state does not say which files were checked after the last such lock. */
    m->cache.overflowed = true;         /* The nodes say which of them the kernel has cached. */
    nodes_loaded(m);
}
