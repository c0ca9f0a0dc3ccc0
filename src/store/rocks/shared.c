/* What the tables of a process share: cache and threads. */
#include "store/rocks/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>
#include <utlist.h>

#define CACHE_PARTS_BITS 2
#define WRITE_BUFFER_BYTES_MIN (2u << 20)
#define WRITE_BUFFER_BYTES_MAX (32u << 20)
#define FILES_PER_LOOK 64u /* On average a check of the memory walks over so many files of a table. */

/* ---- what tables share ---- */

/* A thread begins with the priority of the one that starts it, and nobody may raise it again: so that is not the caller. */
static void *start_compaction_threads(void *arg)
{
    struct table_rocks_shared *s = arg;
    id_t thread = (id_t)gettid();
    int err = setpriority(PRIO_PROCESS, thread, getpriority(PRIO_PROCESS, thread) + s->compaction_nice);
    (void)err; /* they only yield less */
    rocksdb_env_set_background_threads(s->env, BACKGROUND_JOBS);
    return NULL;
}

static void start_threads(struct table_rocks_shared *s)
{
    pthread_t starter;
    if (pthread_create(&starter, NULL, start_compaction_threads, s) == 0)
        pthread_join(starter, NULL);
    else
        rocksdb_env_set_background_threads(s->env, BACKGROUND_JOBS);
    rocksdb_env_set_high_priority_background_threads(s->env, 1);
}

/* RocksDB would divide the cache into 64 parts, and a block must fit into one. The filter of a file with a million small rows does not: it would be read
 * again for each look-up. Few threads use the cache at once, so few parts are enough. */
static rocksdb_cache_t *cache_new(uint64_t bytes)
{
    rocksdb_lru_cache_options_t *o = rocksdb_lru_cache_options_create();
    rocksdb_lru_cache_options_set_capacity(o, bytes);
    rocksdb_lru_cache_options_set_num_shard_bits(o, CACHE_PARTS_BITS);
    rocksdb_cache_t *cache = rocksdb_cache_create_lru_opts(o);
    rocksdb_lru_cache_options_destroy(o);
    return cache;
}

struct table_rocks_shared *table_rocks_shared_new(uint64_t budget_bytes, int compaction_nice)
{
    struct table_rocks_shared *s = mem_zalloc(sizeof(*s));
    s->compaction_nice = compaction_nice;
    pthread_mutex_init(&s->lock, NULL);
    s->cache = cache_new(MAX(budget_bytes / 2, 1u << 20));
    s->env = rocksdb_create_default_env();
    start_threads(s);
    s->write_buffer_bytes = MIN(MAX(budget_bytes / 16, WRITE_BUFFER_BYTES_MIN), WRITE_BUFFER_BYTES_MAX);
    return s;
}

void table_rocks_shared_free(struct table_rocks_shared *s)
{
    if (!s)
        return;
    ASSERT(!s->tables);
    pthread_mutex_destroy(&s->lock);
    rocksdb_cache_destroy(s->cache);
    rocksdb_env_destroy(s->env);
    mem_free(s);
}

/* ---- the tables ---- */

void table_rocks_shared_add(struct table_rocks *t)
{
    pthread_mutex_lock(&t->shared->lock);
    DL_APPEND(t->shared->tables, t);
    if (t->shared->trims_end)
        rocksdb_disable_manual_compaction(t->db);
    pthread_mutex_unlock(&t->shared->lock);
}

void table_rocks_shared_remove(struct table_rocks *t)
{
    pthread_mutex_lock(&t->shared->lock);
    DL_DELETE(t->shared->tables, t);
    pthread_mutex_unlock(&t->shared->lock);
}

void table_rocks_trims_end(struct table_rocks_shared *s)
{
    struct table_rocks *t;
    pthread_mutex_lock(&s->lock);
    if (!s->trims_end)
        DL_FOREACH(s->tables, t)
            rocksdb_disable_manual_compaction(t->db);
    s->trims_end = true;
    pthread_mutex_unlock(&s->lock);
}

static uint64_t count_files(struct table_rocks *t)
{
    uint64_t files = 0;
    for (int level = 0; level < rocksdb_options_get_num_levels(t->options); level++) {
        char name[48];
        snprintf(name, sizeof(name), "rocksdb.num-files-at-level%d", level);
        char *text = rocksdb_property_value(t->db, name);
        files += text ? strtoull(text, NULL, 10) : 0;
        rocksdb_free(text);
    }
    return files;
}

/* RocksDB walks over all files for this, so a large table is asked less often. */
static uint64_t readers_bytes(struct table_rocks *t)
{
    if (t->readers.looks_left) {
        t->readers.looks_left--;
    } else {
        t->readers.bytes = table_rocks_property(t, "rocksdb.estimate-table-readers-mem");
        t->readers.looks_left = count_files(t) / FILES_PER_LOOK;
    }
    return t->readers.bytes;
}

void table_rocks_memory(struct table_rocks_shared *s, struct table_rocks_memory *ret_m)
{
    struct table_rocks *t;
    *ret_m = (struct table_rocks_memory){.cache = rocksdb_cache_get_usage(s->cache)};
    pthread_mutex_lock(&s->lock);
    DL_FOREACH(s->tables, t) {
        ret_m->buffers += table_rocks_property(t, "rocksdb.size-all-mem-tables");
        ret_m->indexes += readers_bytes(t);
    }
    pthread_mutex_unlock(&s->lock);
}
