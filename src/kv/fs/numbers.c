/* Inode numbers. Requests are routed by the shard that a stored number has, plus one, from bit 51 on. The bits below:
 *
 *     before FORMAT_INODES    the revision that made the file
 *     since                   life (11 bits) | 1 | serial (39 bits)
 *
 * The serial counts the numbers that the shard gave out. The life is 0 until the shard is abandoned or revived; then
 * it grows, and the serial begins at a random place. The marker bit is never set in a revision: that would take 2^39
 * changes of a shard.
 *
 * The number that programs see interleaves the serials of all shards, so it stays below 2^32 until a shard has given
 * out 2^32 / nshards numbers. A later life has its own range above 2^50, with room for 2^39 / nshards numbers of each
 * shard. Beyond its range a file shows its stored number. */
#include "kv/fs/fs.h"
#include "kv/pin/pins.h"

#define INO_MARKER (1ull << (LIFE_SHIFT - 1))
#define INO_SERIAL (INO_MARKER - 1)
#define SHOWN_LATER_LIVES (1ull << 50)
#define RANDOM_LIVES 64u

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

/* ---- giving them out ---- */

static uint64_t next_of(const struct shard *s)
{
    return s->totals.next_number ? s->totals.next_number
                                 : (s->revision & INO_REVISION) >> LIFE_SHIFT << LIFE_SHIFT | INO_MARKER;
}

/* Revisions fit into 51 bits until a shard was abandoned 2,048 times. The files with the same numbers are gone by then.
 * */
static uint64_t next_number(const struct op *o)
{
    uint64_t shard = ((uint64_t)o->q->shard + 1) << INO_SHARD_BIT;
    if (o->k->format >= FORMAT_INODES)
        return shard | next_of(o->shard);
    return shard ^ (o->k->format >= FORMAT_DIR_PREFIXES ? o->revision & INO_REVISION : o->revision);
}

/* The new starting point is in one of the next 64 lives, in the lower half of the serials whose visible numbers stay
 * below 2^53. That gives 2^44 / nshards possible starting points. When the lives are used up, the numbers continue
 * after a random gap. */
void numbers_jump(struct shard *s, uint32_t nshards, uint64_t random)
{
    const uint64_t next = s->totals.next_number, serial = random / RANDOM_LIVES;
    const uint64_t first_life = MAX((next >> LIFE_SHIFT) + 1, (s->revision & INO_REVISION) >> LIFE_SHIFT);
    const uint64_t life = first_life + random % RANDOM_LIVES;
    if (life <= INO_REVISION >> LIFE_SHIFT)
        s->totals.next_number = life << LIFE_SHIFT | INO_MARKER | serial % (INO_MARKER / 2 / nshards);
    else
        s->totals.next_number = (next_of(s) + LOST_NUMBERS_MAX + serial % LOST_NUMBERS_MAX) | INO_MARKER;
}

static bool is_yet_to_come(const struct op *o, uint64_t ino)
{
    uint64_t low = ino & INO_REVISION;
    if (kv_ino_shard(ino, o->k->nshards) != o->q->shard)
        return false;
    return o->k->format >= FORMAT_INODES && low & INO_MARKER ? low >= next_of(o->shard)
                                                             : low > (o->shard->revision & INO_REVISION);
}

bool number_was_never_given(const struct op *o)
{
    return o->q->flags & KV_AS_INO && !o->q->within && is_yet_to_come(o, o->q->new_ino);
}

/* The inode index and the rows of hard links are named by number, so two files with one number would damage them. */
bool number_is_taken(const struct op *o, uint64_t ino)
{
    struct op copy = *o; /* The lookup may set `moved`. */
    return o->k->format >= FORMAT_RECOVERY &&
           (!ino || index_has(&copy, ino) || file_is_nameless(o->k, o->q->shard, ino));
}

/* ---- grants: the numbers that confined clients may still use ----
 *
 * A confined client must not take the number of another file, not even of its own file that was moved out of its
 * directory. So each KV_NUMBERS leaves a row with one bit for each number that is still unused. */

#define GRANTS_MAX 256u /* For each directory. The oldest one is dropped. */

static unsigned grants_count(struct op *o, uint64_t dir)
{
    struct rowkey from = row_grant(o->q->shard, dir, 0), to = row_grant(o->q->shard, dir, UINT64_MAX);
    struct scan s;
    unsigned n = 0;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(&s))
        n++;
    scan_close(&s);
    return n;
}

static void grants_keep_newest(struct op *o, uint64_t dir, unsigned keep)
{
    struct rowkey from = row_grant(o->q->shard, dir, 0), to = row_grant(o->q->shard, dir, UINT64_MAX);
    struct scan s;
    unsigned n = grants_count(o, dir);
    if (n <= keep)
        return;
    scan_open(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    for (; n > keep && scan_next(&s); n--)
        overlay_delete(o->rows, s.key);
    scan_close(&s);
}

void numbers_forget_grants(struct op *o, uint64_t dir)
{
    if (o->shard->totals.has_grants)
        grants_keep_newest(o, dir, 0);
}

static void grant_add(struct op *o, uint64_t first, uint64_t count)
{
    size_t len = (count + 7) / 8;
    grants_keep_newest(o, o->q->within, GRANTS_MAX - 1);
    uint8_t *unused = memset(row_put(o->k, row_grant(o->q->shard, o->q->within, first + count - 1), len), 0xff, len);
    unused[len - 1] >>= len * 8 - count;
    o->shard->totals.has_grants = true;
}

static bool all_zero(struct bytes b)
{
    for (size_t i = 0; i < b.len; i++)
        if (b.data[i])
            return false;
    return true;
}

/* True if the request's number is granted and unused. k->row then holds the grant without that number. */
static bool grant_find(struct op *o, struct rowkey *ret_key)
{
    const struct kv_request *q = o->q;
    struct rowkey from = row_grant(q->shard, q->within, q->new_ino), to = row_grant(q->shard, q->within, UINT64_MAX);
    struct buf *unused = &o->k->row;
    struct scan s;
    uint64_t last = 0;
    if (q->new_ino == UINT64_MAX)
        return false;
    scan_open_for(&s, o->rows, rowkey_bytes(&from), rowkey_bytes(&to), 1);
    bool found = scan_next(&s);
    if (found) {
        struct reader key = reader_of(bytes_from(s.key, 3 + 8));
        last = read_be64(&key);
        buf_set(unused, s.value);
    }
    scan_close(&s);
    uint64_t bit = last - q->new_ino;
    if (!found || bit / 8 >= unused->len || !(unused->data[bit / 8] & 1u << bit % 8))
        return false;
    unused->data[bit / 8] &= (uint8_t) ~(1u << bit % 8);
    *ret_key = row_grant(q->shard, q->within, last);
    return true;
}

static bool grant_use(struct op *o)
{
    struct rowkey key;
    const struct buf *unused = &o->k->row;
    if (!grant_find(o, &key))
        return false;
    if (all_zero(buf_bytes(unused)))
        overlay_delete(o->rows, rowkey_bytes(&key));
    else
        memcpy(overlay_put(o->rows, rowkey_bytes(&key), unused->len), unused->data, unused->len);
    return true;
}

void numbers_prefetch(struct op *o)
{
    struct rowkey key;
    struct meta removed;
    bool removes = o->k->shards[o->q->shard].totals.has_grants && (o->q->op == KV_RMDIR || o->q->op == KV_RENAME);
    if (removes && op_find(o, (o->q->op == KV_RMDIR ? o->at : o->at2).key, &removed) && removed.attr.type == KV_DIR)
        grants_count(o, removed.attr.ino);
    if (o->q->within && o->q->op == KV_NUMBERS)
        grants_count(o, o->q->within);
    if (o->q->within && o->q->flags & KV_AS_INO && o->q->seq) /* The change of a batch has no sequence, and no grant. */
        grant_find(o, &key);
    if (o->q->flags & KV_AS_INO)
        number_is_taken(o, o->q->new_ino);
}

/* ---- requests ---- */

uint64_t numbers_take(struct op *o, uint64_t count)
{
    uint64_t first = next_number(o);
    if (o->k->format >= FORMAT_INODES)
        o->shard->totals.next_number = next_of(o->shard) + count;
    else
        o->revision += count - 1;
    return first;
}

/* An old grant may have been dropped, or another file may have the number. The file then gets a new one, because a
 * refusal would lose its data. */
uint64_t number_take(struct op *o)
{
    if (o->batched)
        return o->q->new_ino;
    bool granted = o->q->flags & KV_AS_INO && (!o->q->within || grant_use(o));
    return granted && !number_is_taken(o, o->q->new_ino) ? o->q->new_ino : numbers_take(o, 1);
}

uint64_t number_take_arriving(struct op *o, const struct meta *replaced)
{
    uint64_t ino = o->q->target.ino;
    bool gets_free = replaced && replaced->attr.ino == ino && !replaced->attr.alias && replaced->attr.indexed;
    if (o->k->format < FORMAT_RECOVERY || gets_free)
        return ino;
    return number_is_taken(o, ino) || is_yet_to_come(o, ino) ? numbers_take(o, 1) : ino;
}

enum rgkv_err op_numbers(struct op *o)
{
    o->attr = (struct kv_attr){.type = KV_FILE, .version = o->revision};
    o->attr.ino = numbers_take(o, o->q->n_numbers);
    if (o->q->within)
        grant_add(o, o->attr.ino, o->q->n_numbers);
    return RGKV_OK;
}
