/* Tells which history of the controller has founded a group (P151). A group's incarnation is the first version of that
 * history plus the number of the config that has added the group. The ids here are 0 or random (base/history_id.h). */
#ifndef RGKV_CTRL_INCARNATION_H
#define RGKV_CTRL_INCARNATION_H

#include "base/base.h"

#define VERSIONS_PER_SECOND_MAX (1ull << 20)
#define ID_BITS_BELOW_VERSION 11u /* Versions stay below 2^53, which every reader of JSON can represent. */

/* No version or incarnation of the history is lower. */
static inline uint64_t history_lowest_version(uint64_t id) { return id >> ID_BITS_BELOW_VERSION; }

/* The histories that descend from this one begin more than a second later, so their incarnations are out of range. */
static inline bool history_has_founded(uint64_t id, uint64_t incarnation)
{
    const uint64_t lowest = history_lowest_version(id);
    return incarnation >= lowest && incarnation - lowest < VERSIONS_PER_SECOND_MAX;
}

#endif
