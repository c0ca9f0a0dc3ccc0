#include "fuse/volume/caches.h"

#include <stdio.h>

#include "fuse/core/call/failed_write.h"
#include "fuse/core/call/notifier.h"

/* NULL: the kernel is not there, or no longer. */
static struct notifier *notifier_of(const struct volume_mount *vm)
{
    return vm->m->fuse && !vm->m->stopping ? vm->m->notifier : NULL;
}

static void caches_send(struct volume_mount *vm)
{
    if (notifier_of(vm))
        notifier_send(notifier_of(vm), NULL, NULL);
}

void caches_drop_attributes(struct volume_mount *vm, uint64_t ino)
{
    (void)fuse_lowlevel_notify_inval_inode(vm->m->fuse, id_of_ino(vm, ino), -1, 0);
}

static void drop_file(struct volume_mount *vm, uint64_t ino)
{
    caches_drop_attributes(vm, ino);
    notifier_drop_pages(notifier_of(vm), id_of_ino(vm, ino));
}

void caches_drop_range(struct call *write, uint64_t ino, uint64_t offset, uint64_t length, void (*then)(struct call *))
{
    failed_write_drop_pages(notifier_of(write->m->volume), write, ino, offset, length, then);
}

/* Only for a name that has changed: Linux before 6.2 detaches what is mounted on it. */
static void drop_name(struct volume_mount *vm, uint64_t dir, struct bytes name)
{
    char text[KEY_COMPONENT_BYTES_MAX + 1];
    if (!name.len)
        return;
    (void)snprintf(text, sizeof text, "%.*s", (int)name.len, (const char *)name.data);
    notifier_drop_name(notifier_of(vm), id_of_ino(vm, dir), text);
}

void caches_drop_changed(struct volume_mount *vm, const struct volume_call *c)
{
    if (!notifier_of(vm))
        return;
    if (c->op != VOLUME_SETXATTR && c->op != VOLUME_REMOVEXATTR)
        drop_name(vm, c->ino, c->name);
    drop_name(vm, c->dir2, c->name2);
    drop_file(vm, c->ino);
    if (c->dir2)
        drop_file(vm, c->dir2);
    caches_send(vm);
}

static void drop_held(void *vm, const struct volume_stat *file) { drop_file(vm, file->ino); }

/* An older kernel keeps its names. They lead to files whose calls fail. */
void caches_drop_all(struct volume_mount *vm)
{
    if (!notifier_of(vm))
        return;
    (void)notify_expire_all_names(vm->m);
    volume_each_held(vm->volume, drop_held, vm);
    caches_send(vm);
}

/* Pruning spares the names that are in use, such as mount points. The kernel reports what it has forgotten, so a full
 * list saves requests. An older kernel keeps its names until its own memory is short: it could only remove a name,
 * which detaches what is mounted on it in any namespace. */
void caches_evict(struct volume_mount *vm, const struct volume_effect *e)
{
    struct eviction *ev = &vm->eviction;
    if (!notifier_of(vm))
        return;
    ev->ids[ev->n_ids++] = e->ino;
    if (ev->n_ids < PRUNE_IDS_MAX)
        return;
    (void)notify_prune(vm->m, ev->ids, ev->n_ids);
    ev->n_ids = 0;
}
