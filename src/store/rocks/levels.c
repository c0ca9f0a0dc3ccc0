/* The sizes of a table's levels, which follow the free space.
 *
 * Every deletion passes the compaction of level 0, and that rewrites all of levels 0 and 1. If their rows do not fit
 * into the free space, a full disk never gets any space back. So these levels shrink while the disk fills, and writes
 * wait for compactions that lag behind. The lower levels keep their sizes.
 *
 * The same bound cuts each new file where it overlaps too much of the level below. A file that was cut for a larger
 * bound may never fit its compaction. So the sizes are also adapted after each opening, and before each trim.
 *
 * When nearly all written data goes to extents (P113), a flush holds little more than references, but its compaction
 * still rewrites level 1. So level 1 is then made smaller too, which makes those rewrites cheaper.
 *
 * Each deletion of extents needs a flush, so a table may also get a tiny flush every few seconds. Level 1 is then
 * *capped* at ten times the size of a full level 0 (P140). The rows that nobody changes move down once, and stay. */
#include "store/rocks/internal.h"

#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#include "rows/extent.h"

#define LEVEL_BYTES (256u << 20) /* Of level 1; each further one is ten times as large. */
#define FILE_BYTES (30u << 20)   /* On each level; RocksDB may make a file twice as large. */
#define COMPACTION_BYTES (400u << 20)
#define SMALL_DISK_BYTES (1ull << 30)
#define SMALL_LEVEL_BYTES (8u << 20)
#define FREE_PARTS 8u /* Level 1 takes at most one of so many parts of the free space. */
/* So many files of level 0 are compacted at once, or fewer if they are as large as level 1. */
#define FIRST_FILES_TOGETHER 12
#define FIRST_FILES_DEFERRED 28
#define BULK_STEP_BYTES (1ull << 30) /* So many bytes in extents halve level 1, … */
#define BULK_HALVINGS_MAX 4u
#define BULK_ROW_WEIGHT 16u /* … and a byte in another row undoes so many. */
/* RocksDB moves a file down without rewriting it only if the file is within the bound of a compaction. */
#define WHOLE_FILE_BYTES (64u << 20)
#define LEVEL_RATIO 10u
#define FIRST_FILES_SAMPLE 8u /* So many files of level 0 show the usual size of a flush. */

static uint64_t file_bytes(uint64_t level_bytes) { return MIN(FILE_BYTES, level_bytes / 4); }
static uint64_t compaction_bytes(uint64_t level_bytes) { return MIN(COMPACTION_BYTES, 3 * level_bytes); }

void table_rocks_levels_configure(rocksdb_options_t *o, const char *dir)
{
    struct statvfs s;
    char *parent = mem_strdup(dir);
    bool known = statvfs(dirname(parent), &s) == 0 && s.f_blocks;
    uint64_t bytes = known && (uint64_t)s.f_blocks * s.f_frsize < SMALL_DISK_BYTES ? SMALL_LEVEL_BYTES : LEVEL_BYTES;
    mem_free(parent);
    rocksdb_options_set_level_compaction_dynamic_level_bytes(o, 0);
    rocksdb_options_set_level0_file_num_compaction_trigger(o, FIRST_FILES_TOGETHER);
    rocksdb_options_set_max_bytes_for_level_base(o, bytes);
    rocksdb_options_set_target_file_size_base(o, file_bytes(bytes));
    rocksdb_options_set_max_compaction_bytes(o, compaction_bytes(bytes));
}

static uint64_t level_bytes(const struct table_rocks *t, unsigned halvings)
{
    return rocksdb_options_get_max_bytes_for_level_base(t->options) >> halvings;
}

/* A failure changes nothing, and the next write tries again. */
static void resize(struct table_rocks *t, unsigned halvings, bool moves_whole_files)
{
    static const char *const names[] = {"max_bytes_for_level_base", "target_file_size_base", "max_compaction_bytes",
                                        "max_bytes_for_level_multiplier_additional"};
    uint64_t bytes = level_bytes(t, halvings);
    uint64_t bytes_max = MAX(compaction_bytes(bytes), moves_whole_files ? WHOLE_FILE_BYTES : 0);
    char values[ARRAY_LEN(names)][32], *text = NULL;
    snprintf(values[0], sizeof(values[0]), "%llu", (unsigned long long)bytes);
    snprintf(values[1], sizeof(values[1]), "%llu", (unsigned long long)file_bytes(bytes));
    snprintf(values[2], sizeof(values[2]), "%llu", (unsigned long long)bytes_max);
    snprintf(values[3], sizeof(values[3]), "1:%u:1:1:1:1:1", 1u << halvings);
    const char *texts[] = {values[0], values[1], values[2], values[3]};
    rocksdb_set_options(t->db, ARRAY_LEN(names), names, texts, &text);
    if (table_rocks_failed(text, NULL))
        return;
    t->levels.halvings = halvings;
    t->levels.moves_whole_files = moves_whole_files;
}

void table_rocks_levels_count(struct table_rocks *t, const struct table_change *changes, size_t n)
{
    uint64_t bulk = t->levels.bulk_bytes, other = 0;
    struct extent e;
    for (size_t i = 0; i < n; i++) {
        const struct bytes value = changes[i].kind == TABLE_PUT ? changes[i].value : BYTES_EMPTY;
        if (extent_decode(changes[i].key, value, &e))
            bulk += e.len;
        else
            other += changes[i].key.len + value.len;
    }
    t->levels.bulk_bytes = MIN(bulk - MIN(bulk, BULK_ROW_WEIGHT * other), BULK_HALVINGS_MAX * BULK_STEP_BYTES);
    t->levels.row_bytes += other;
    if (t->levels.row_bytes > SMALL_LEVEL_BYTES)
        t->levels.cap_bytes = 0;
}

/* Logs and compactions make the free space swing, so the levels grow again only when twice the need is free. */
static void follow(struct table_rocks *t, uint64_t free_bytes)
{
    uint64_t share = free_bytes / FREE_PARTS;
    unsigned halvings = t->levels.halvings, bulk_steps = (unsigned)(t->levels.bulk_bytes / BULK_STEP_BYTES);
    if (t->levels.bulk_bytes >= BULK_STEP_BYTES / 2)
        share = MIN(share, LEVEL_BYTES >> bulk_steps);
    if (t->levels.cap_bytes)
        share = MIN(share, t->levels.cap_bytes);
    while (halvings && level_bytes(t, halvings - 1) <= share / 2)
        halvings--;
    while (level_bytes(t, halvings) > MAX(share, SMALL_LEVEL_BYTES))
        halvings++;
    const bool moves_whole_files =
        halvings && t->levels.cap_bytes && compaction_bytes(free_bytes / FREE_PARTS) >= WHOLE_FILE_BYTES;
    if (halvings != t->levels.halvings || moves_whole_files != t->levels.moves_whole_files)
        resize(t, halvings, moves_whole_files);
}

struct upper_levels {
    uint64_t first_files, first_bytes; /* Of level 0. */
    uint64_t second_bytes;             /* Of level 1. */
};

/* The property has two lines of headings, and then a line for each level: its number, files and MiB. */
static struct upper_levels upper_levels(struct table_rocks *t)
{
    char *text = rocksdb_property_value(t->db, "rocksdb.levelstats");
    char *next = text ? strrchr(text, '-') : NULL;
    uint64_t numbers[6] = {0};
    if (next)
        next++;
    for (size_t i = 0; next && i < ARRAY_LEN(numbers); i++)
        numbers[i] = strtoull(next, &next, 10);
    rocksdb_free(text);
    return (struct upper_levels){numbers[1], numbers[2] << 20, numbers[5] << 20};
}

static uint64_t upper_bytes(struct table_rocks *t)
{
    const struct upper_levels u = upper_levels(t);
    return u.first_bytes + u.second_bytes;
}

/* A level 1 that is small anyway gets no cap, because a cap also makes new files smaller. */
void table_rocks_levels_before_flush(struct table_rocks *t)
{
    struct table_rocks_levels *l = &t->levels;
    const struct upper_levels u = upper_levels(t);
    const uint64_t full_bytes = u.first_bytes * FIRST_FILES_TOGETHER / MIN(MAX(u.first_files, 1), FIRST_FILES_TOGETHER);
    const uint64_t cap_bytes = MAX(LEVEL_RATIO * full_bytes, SMALL_LEVEL_BYTES);
    if (u.first_files >= FIRST_FILES_SAMPLE && l->row_bytes <= SMALL_LEVEL_BYTES && u.second_bytes > cap_bytes)
        l->cap_bytes = cap_bytes;
    else if (l->cap_bytes)
        l->cap_bytes = MAX(l->cap_bytes, LEVEL_RATIO * u.first_bytes);
    l->row_bytes = 0;
}

/* With the cap, a trim would cut all its data into tiny files. */
void table_rocks_levels_before_trim(struct table_rocks *t) { t->levels.cap_bytes = 0; }

uint64_t table_rocks_levels_follow(struct table_rocks *t)
{
    struct statvfs s;
    if (statvfs(t->dir, &s) != 0 || !s.f_blocks)
        return UINT64_MAX;
    uint64_t free_bytes = (uint64_t)s.f_bavail * s.f_frsize;
    follow(t, free_bytes);
    return free_bytes;
}

/* Under a user's database the table's flushes compress well, and each new segment of that database's WAL adds up to
 * three small files to level 0. Twelve files then hold far less than level 1, which their compaction rewrites, so
 * level 0 waits for more files. That slows down scans, but the database's pages are looked up by key.
 * If setting the option fails, nothing changes, and the next call tries again. */
void table_rocks_levels_defer(struct table_rocks *t, bool defers)
{
    pthread_mutex_lock(&t->writing);
    if (t->db && !t->stopped && t->levels.defers != defers) {
        char files[16], *text = NULL;
        snprintf(files, sizeof(files), "%d", defers ? FIRST_FILES_DEFERRED : FIRST_FILES_TOGETHER);
        const char *name = "level0_file_num_compaction_trigger", *value = files;
        rocksdb_set_options(t->db, 1, &name, &value, &text);
        if (!table_rocks_failed(text, NULL))
            t->levels.defers = defers;
    }
    pthread_mutex_unlock(&t->writing);
}

bool table_rocks_levels_admit(struct table_rocks *t)
{
    bool reopened = t->levels.reopens != t->reopens;
    t->levels.reopens = t->reopens;
    uint64_t free_bytes = table_rocks_levels_follow(t);
    /* A compaction that fails again and again must not keep out the deletions that would let it succeed. */
    if (reopened || free_bytes >= (uint64_t)FREE_PARTS * LEVEL_BYTES)
        return true;
    /* Other programs may take the free space, so the size of the level is a bound, too. */
    uint64_t upper_max = MIN(free_bytes / 2, compaction_bytes(level_bytes(t, t->levels.halvings)));
    return !table_rocks_property(t, "rocksdb.num-running-compactions") || upper_bytes(t) <= upper_max;
}
