/* The files of a machine that init and connect set up. The units name the same paths.
 *
 * Every function of this folder that returns an error also appends a sentence to `why`. INVALID stands for a wrong
 * command line, and UNREACHABLE for a cluster that does not answer. */
#ifndef RGKV_FUSE_SETUP_FILES_H
#define RGKV_FUSE_SETUP_FILES_H

#include "base/bytes.h"

#define SETUP_DEFAULTS_DIR "/etc/default"
#define SETUP_NODE_FILE SETUP_DEFAULTS_DIR "/rgkvd"
#define SETUP_MOUNT_FILE SETUP_DEFAULTS_DIR "/rgkvfs"
#define SETUP_KEY_DIR "/etc/rgkvfs"
#define SETUP_KEY_FILE SETUP_KEY_DIR "/key"
#define SETUP_PENDING_KEY_FILE SETUP_KEY_FILE ".pending" /* A credential that the cluster may not know yet. */
#define SETUP_JOURNAL_FILE SETUP_KEY_DIR "/init"         /* How far init has come. */
#define SETUP_JOURNAL_BEGUN "begun "                     /* Its first word until the cluster is founded. */
#define SETUP_PLUGIN_SOCKET_DIR "/run/docker/plugins"
#define SETUP_PLUGIN_SOCKET SETUP_PLUGIN_SOCKET_DIR "/rgkvfs.sock"

/* Returns IO, with the sentence "PATH cannot be VERB: " and the text of errno. */
MUST_USE enum rgkv_err file_failure(const char *path, const char *verb, struct buf *why);
bool file_exists(const char *dir, const char *name);
MUST_USE enum rgkv_err file_read(const char *path, struct buf *out, struct buf *why); /* A missing file is empty. */
/* A crash leaves the old content or the new one. An existing file keeps its mode, and a link stays a link. */
MUST_USE enum rgkv_err file_replace(const char *path, struct bytes content, struct buf *why);
MUST_USE enum rgkv_err file_rename(const char *from, const char *to, struct buf *why); /* Durably. */
MUST_USE enum rgkv_err file_make_dirs(const char *path, mode_t mode, struct buf *why);
void file_sync_all(const char *dir); /* Syncs the file system of a directory. */

#endif
