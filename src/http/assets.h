/* The files of page/, built into the program. embed.sh makes their definitions. */
#ifndef RGKV_HTTP_ASSETS_H
#define RGKV_HTTP_ASSETS_H

#include "base/bytes.h"

struct asset {
    const char *name; /* "page.css" */
    struct bytes content;
};

extern const struct asset assets[];
extern const unsigned n_assets;

#endif
