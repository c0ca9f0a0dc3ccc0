/* Numbers as people read them, for use as an argument: printf("%s", phrase_bytes(n).text). */
#ifndef RGKV_CTRL_STATUS_PHRASE_H
#define RGKV_CTRL_STATUS_PHRASE_H

#include <stdint.h>

struct phrase {
    char text[32];
};
struct phrase phrase_count(uint64_t n);     /* "1,600" */
struct phrase phrase_bytes(uint64_t bytes); /* "1.5 GiB" */
struct phrase phrase_duration(uint64_t us); /* "36 s", "5 minutes" */

const char *addr_port(const char *addr); /* "7400" of "host:7400". It points into `addr`. */

#endif
