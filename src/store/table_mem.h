/* The table in memory: a persistent (path-copying, counted) treap, so that a snapshot or a "flush" is O(1). For the
 * simulator and the tests. */
#ifndef RGKV_STORE_TABLE_MEM_H
#define RGKV_STORE_TABLE_MEM_H

#include "rows/table.h"

struct table *table_mem_new(void);
struct table *table_mem_copy(const struct table *t); /* another one with what is durable in this one */
void table_mem_flush(struct table *t);   /* now durable: what a crash goes back to */
void table_mem_crash(struct table *t);   /* back to the last flush; snapshots and iterators must be freed before */
void table_mem_refuse(struct table *t, bool refuse); /* as on a full disk: a write is NO_SPACE */
void table_mem_hold(struct table *t, bool hold);     /* as on a slow disk: a write is PENDING */
void table_mem_cold(struct table *t, unsigned every); /* every so many reads that are not to wait would have to; 0: none */
/* Called before each row is read. An error ends that read. NULL: no read fails. */
typedef enum rgkv_err table_mem_read_hook(const struct table *t, struct bytes key, bool may_wait);
void table_mem_before_read(struct table *t, table_mem_read_hook *hook);

#endif
