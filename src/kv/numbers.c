/* Inode numbers. A stored number has its shard, plus one, from bit 51 on: requests are routed by it. The lower bits are
 *
 *     before FORMAT_INODES    the revision that made the file
 *     since                   life (11 bits) | 1 | serial (39 bits)
 *
 * The serial counts the numbers that the shard gave out. The life is 0 until the shard is given up and begins empty; then it is new, as in a revision.
 * The marker bit is never set in a revision: that would take 2^39 changes of one shard.
 *
 * The number that programs see interleaves the serials of all shards, so it stays below 2^32 until a shard has given out 2^32 / nshards numbers. A later
 * life has a range of its own above 2^50, with room for 2^39 / nshards numbers of each shard. Beyond its range a file shows its stored number. */
#include "kv/machine.h"

#define INO_MARKER (1ull << (LIFE_SHIFT - 1))
#define INO_SERIAL (INO_MARKER - 1)
#define SHOWN_LATER_LIVES (1ull << 50)

uint64_t kv_ino_shown(uint64_t ino, uint32_t nshards)
{
    uint64_t shard = (ino >> INO_SHARD_BIT) - 1, life = (ino & INO_REVISION) >> LIFE_SHIFT;
    if (!(ino & INO_MARKER) || shard >= nshards)
        return ino;
    uint64_t index = (ino & INO_SERIAL) * nshards + shard;
    if (life)
        return index <= INO_SERIAL ? SHOWN_LATER_LIVES + life * INO_MARKER + index : ino;
    return index < SHOWN_LATER_LIVES - KV_INO_SHOWN_MIN ? KV_INO_SHOWN_MIN + index : ino;
}
