/* The node's command line together with the files that --config names (loop/config_file.h). */
#ifndef RGKV_RGKVD_CONFIG_H
#define RGKV_RGKVD_CONFIG_H

#include "loop/config_file.h"
#include "rgkvd/options.h"

struct node_config {
    struct config files; /* Its `argv` has the options of the files in place of --config. */
    struct buf words;    /* These options, each with a NUL. */
};

/* Works like options_parse(), and prints notes to the standard error. The options point into `c`, which lives as long
 * as the process. */
MUST_USE enum rgkv_err config_parse_options(struct node_config *c, int argc, char **argv, struct options *ret_o,
                                            struct buf *why);

#endif
