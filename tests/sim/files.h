/* A workload of files that travel between shards, compared with an exact model (files.c). It has callers of its own. */
#ifndef RGKV_TESTS_FILES_H
#define RGKV_TESTS_FILES_H

#include "tests/sim/sim.h"

#define FILES_PATH_BYTES 48u

/* Adds its callers to the run. The result is released with files_free. */
struct sim_files *files_new(struct sim *s);
/* Makes the model begin with a file under each name, which a prehistory creates with this content. */
void files_begin_with_old(struct sim_files *f, struct bytes content);
bool files_old_path(unsigned name, char to[static FILES_PATH_BYTES]); /* False: there are fewer names. */
void files_free(struct sim_files *f);                      /* NULL is allowed. */
void files_step(struct sim *s, const struct sim_event *e); /* Handles a SIM_CALLER_OP event of one of its callers. */
void files_done(struct sim *s, struct sim_op *o, const struct client_effect *e);
bool files_quiet(const struct sim_files *f); /* No request is in flight, and the last change has been verified. */

#endif
