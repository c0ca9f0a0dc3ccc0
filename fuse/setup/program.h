/* Runs other programs. They end with this process, so that none works beside a repeated command. */
#ifndef RGKV_FUSE_SETUP_PROGRAM_H
#define RGKV_FUSE_SETUP_PROGRAM_H

#include <limits.h>

#include "base/bytes.h"

enum program_output { PROGRAM_LOUD, PROGRAM_QUIET };

/* Returns true if the program ends with the status 0. */
bool program_run(enum program_output output, const char *const *argv);
#define PROGRAM_RUN(output, ...) program_run(output, (const char *const[]){__VA_ARGS__, NULL})

/* Finds rgkvd or rgkvfs beside this program. Otherwise the path is the bare name. */
void program_find(const char *name, char ret_path[static PATH_MAX]);

#endif
