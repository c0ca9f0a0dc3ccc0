/* Copies a local directory into a new volume. cp(1) writes into a mount of a hidden directory (staging.h). That mount
 * and cp are children that die with the caller, in a mount namespace in which the source is read-only. */
#ifndef RGKV_FUSE_CATALOG_IMPORT_H
#define RGKV_FUSE_CATALOG_IMPORT_H

#include <signal.h>

#include "base/progress.h"
#include "fuse/catalog/spec.h"
#include "fuse/host/cluster.h"

#define IMPORT_REPORT_US 500000u /* Before each report of progress, also the first. */

struct import {
    const char *directory, *name;
    struct spec spec;                  /* A `uid` or `gid` that is not 0 replaces that of the top directory. */
    bool force;                        /* True: skip devices and other file systems. False: they fail the import. */
    const volatile sig_atomic_t *stop; /* The import ends once this is not 0. */
    void (*report)(void *arg, const struct progress *p);
    void (*report_comparison)(void *arg, const struct progress *p); /* The comparison follows the copy. */
    void (*note)(void *arg, const char *line); /* Names a thing that is not copied. The line is safe to print. */
    void *arg;
};

/* The calling thread must run as root, and stays in the new namespace. After an error there is no volume, unless `why`
 * says that it may still appear. INVALID: the source is no directory. EXISTS, NO_SPACE, CANCELLED. IO: files cannot be
 * copied, or have changed meanwhile. */
MUST_USE enum rgkv_err import_run(struct cluster *c, const struct import *job, struct buf *why);

#endif
