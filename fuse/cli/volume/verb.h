/* What the verbs of `rgkvfs volume` share. Each verb is a `struct verb` in its file, and a row in command.c. */
#ifndef RGKV_FUSE_CLI_VOLUME_VERB_H
#define RGKV_FUSE_CLI_VOLUME_VERB_H

#include "fuse/cli/frame/args.h"
#include "fuse/cli/frame/progress_bar.h"
#include "fuse/host/cluster.h"
#include "fuse/host/options.h"

/* One run of a verb. The command closes the cluster and clears the bar afterwards. */
struct verb_call {
    struct invocation in;   /* The words lack the verb and the mount point. */
    struct cluster cluster; /* It is open after verb_connect(). */
    const char *title;      /* The line above the bar, borrowed. The verb sets it before long work. */
    struct progress_bar bar;

    /* verb_connect() sets these, and opens the cluster with them. */
    struct addr_list controllers;
    char key[OPTION_BYTES_MAX]; /* "": the default file. */
    bool has_embedded_node;     /* The cluster is the private store of a mount. */
};

struct verb {
    const char *name;
    const char *alias;    /* The name that Docker has for the verb, or NULL. */
    const char *operands; /* The options and words before MOUNTPOINT. */
    const char *summary;  /* One short line that begins with a small letter. */
    const char *details;  /* Further lines for --help, or NULL. */
    int words_min, words_max;
    bool ends_with_path; /* Its last word is a path, which is not MOUNTPOINT. */
    unsigned syntax;     /* The options (frame/args.h). */
    /* An error comes with a sentence. The exit code is 3 for INVALID, 2 for UNREACHABLE, and 1 for all others. */
    enum rgkv_err (*run)(struct verb_call *call, struct buf *why);
};

extern const struct verb verb_list, verb_create, verb_set, verb_rename, verb_remove, verb_restore;
extern const struct verb verb_import, verb_snapshot, verb_rollback, verb_clone, verb_inspect, verb_mount;
MUST_USE enum rgkv_err verb_remove_snapshot(struct verb_call *call, struct buf *why); /* remove NAME@SNAPSHOT */

/* Opens the cluster of the mount that was named or found, or else that of the plug-in's settings. A verb checks its
 * words first, so that a mistake needs no cluster. NOT_PERMITTED: the key is missing or refused. */
MUST_USE enum rgkv_err verb_connect(struct verb_call *call, struct buf *why);

#define PODMAN_HELP "Podman must learn the new name: podman volume create --driver rgkvfs NAME\n"

/* NAME[@SNAPSHOT]. NAME is any top-level directory; spec_check_name() says whether a new volume may have it. */
struct volume_ref {
    char name[NAME_MAX + 1];
    char snapshot[NAME_MAX + 1]; /* "": the word has no "@". */
};

enum ref_form { REF_VOLUME, REF_SNAPSHOT, REF_EITHER };

/* The first "@" ends the name, but with REF_VOLUME the whole word is the name. INVALID, NOT_PERMITTED. */
MUST_USE enum rgkv_err verb_parse_ref(const char *word, enum ref_form form, struct volume_ref *ret_ref,
                                      struct buf *why);
/* Parses the first word, and connects. The cluster's directories then decide which "@" ends the name, if any. */
MUST_USE enum rgkv_err verb_connect_ref(struct verb_call *call, enum ref_form form, struct volume_ref *ret_ref,
                                        struct buf *why);
/* Gives the words OPTION=VALUE, which end with NULL, as an object for spec_parse(). */
struct json_t *verb_options(char *const *words);

/* The callback for long work; `arg` is the verb_call. It draws only on a terminal. A verb calls
 * progress_bar_clear(&call->bar) before it prints. */
void verb_report(void *arg, const struct progress *p);

#endif
