/* rgkvd --hold: runs client/shutdown/stop_hold.h for the node of a data directory, as a client of all nodes. */
#ifndef RGKV_RGKVD_HOLDER_H
#define RGKV_RGKVD_HOLDER_H

#include "rgkvd/options.h"

/* Returns the exit status when the node may be stopped. The names of the awaited machines are printed to standard
 * error, to systemd's status and to the console. */
int holder_run(const struct options *o);

#endif
