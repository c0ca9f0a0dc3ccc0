/* The model and the helpers that files.c, files_open.c and root_attrs.c share. */
#ifndef RGKV_TESTS_FILES_MODEL_H
#define RGKV_TESTS_FILES_MODEL_H

#include "tests/sim/calls.h"
#include "tests/sim/files.h"

#define DIRS 3u
#define NAMES_PER_DIR 2u
#define NAMES (DIRS * NAMES_PER_DIR)
#define PATH_BYTES FILES_PATH_BYTES
#define UNCONFINED DIRS /* Stands for no directory where the index of one is expected. */

enum { EVENT_STEP, EVENT_OPEN_WRITE, EVENT_ROOT }; /* The `replica` of a SIM_CALLER_OP event. */
enum step { STEP_MKDIR, STEP_CHANGE, STEP_READ_FIRST, STEP_READ_SECOND, STEP_READ_OPEN };
enum change {
    CHANGE_PUT,
    CHANGE_APPEND,
    CHANGE_PATCH,
    CHANGE_XATTR,
    CHANGE_CLONE,
    CHANGE_LINK,
    CHANGE_RENAME,
    CHANGE_DELETE,
    CHANGE_RENAME_DIR
};

struct file {
    unsigned n_names;      /* 0: this entry is free. */
    uint64_t ino, version; /* As read last; 0: the file has not been read yet. */
    bool small_number;     /* False for the files of a prehistory. */
    struct buf content;
};

/* A file that the second caller addresses by its number. */
struct open_file {
    struct sim_caller *caller;
    struct sim_op op;
    uint64_t ino;          /* 0: no file is open. */
    char path[PATH_BYTES]; /* The file's path when it was opened. */
    unsigned within;       /* The directory that the request in flight is confined to. */
    bool writes;           /* A write runs beside the current change. */
    enum kv_op write_op;
    struct buf data;
    enum rgkv_err err;    /* Result of that write. */
    bool was_in, was_out; /* Before the change the file had a name inside `within`, and one outside. */
};

struct sim_files {
    struct sim_caller *changer;
    struct sim_op op;
    enum step step;
    bool is_indexed;             /* All shards had indexed their old files when the current change began. */
    unsigned generation, n_dirs; /* The directories' names hold the generation. */
    struct {
        uint64_t ino; /* 0: not known. */
        unsigned renames;
    } dirs[DIRS];
    struct file files[NAMES];
    struct file *names[NAMES]; /* NULL: the name does not exist. */

    enum change change;     /* The change that is in flight or being verified. */
    unsigned first, second; /* Its names. */
    unsigned within;        /* The directory that it is confined to. */
    struct buf data;        /* The bytes that it writes. */
    enum rgkv_err change_err;
    unsigned serial; /* Makes each write's bytes unique. */

    uint64_t *inos; /* Numbers of all files that were ever read. */
    unsigned n_inos;
    struct open_file open;
    struct root_attrs *root;
};

/* ---- files.c ---- */

struct bytes files_path(const struct sim_files *f, unsigned name, char to[PATH_BYTES]);
void files_submit(struct sim *s, struct sim_caller *c, struct sim_op *o, const struct kv_request *q);
unsigned files_draw_confinement(struct sim *s); /* Returns a directory, or UNCONFINED. */
/* Fails the run unless the reply of a KV_GET matches the model. */
void files_compare(struct sim *s, struct sim_files *f, const char *path, struct file *file, const struct kv_reply *r);

/* ---- files_open.c, in the order of one change ---- */

/* Runs after the change has been drawn. It may open a file and schedule EVENT_OPEN_WRITE. */
void files_open_begin(struct sim *s, struct sim_files *f);
void files_open_write(struct sim *s, struct sim_files *f);   /* Handles that event. */
void files_open_written(struct sim *s, struct sim_files *f); /* Both have ended, and the model has the change. */
void files_open_read(struct sim *s, struct sim_files *f);
void files_open_read_ended(struct sim *s, struct sim_files *f, const struct client_effect *e);

/* ---- root_attrs.c ---- */

struct root_attrs *root_attrs_new(struct sim *s, struct sim_caller *c);
void root_attrs_free(struct root_attrs *r);
void root_attrs_step(struct sim *s, struct root_attrs *r); /* Handles EVENT_ROOT. */
void root_attrs_done(struct sim *s, struct root_attrs *r, const struct client_effect *e);
bool root_attrs_quiet(const struct root_attrs *r);

#endif
