/* A callback that can report progress and cancel long work on a backup. Each function that takes a watcher also accepts
 * NULL. */
#ifndef RGKV_FUSE_BACKUP_WATCHER_H
#define RGKV_FUSE_BACKUP_WATCHER_H

#include "base/base.h"

/* `goes_on` is called at least a few times per second. If it returns false, the work ends, including a running tool. */
struct backup_watcher {
    bool (*goes_on)(void *context);
    void *context;
};

static inline bool backup_watcher_goes_on(const struct backup_watcher *w) { return !w || w->goes_on(w->context); }

#endif
