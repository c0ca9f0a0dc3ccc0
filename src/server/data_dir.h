/* The data directory's own jobs: saving the manifest, and measuring the free space and the tables' memory. They run off
 * the loop, and the node gets their results as inputs. replica_store.h has the jobs of the replicas. */
#ifndef RGKV_SERVER_DATA_DIR_H
#define RGKV_SERVER_DATA_DIR_H

struct server;

void data_dir_init(struct server *s);
/* Writes `s->manifest`. On a full disk it sets `s->save_waits`, and the caller must call again later. */
void data_dir_save(struct server *s);
void data_dir_look(struct server *s); /* Begins a measurement, unless one is running. */
/* Measures on the caller's thread. Only for the start: the controller takes a disk of unknown size for large enough, so
 * the node's first report must have the size. */
void data_dir_look_now(struct server *s);

#endif
