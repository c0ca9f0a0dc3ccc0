/* Collects the text of .ctrl/damaged: the paths of the files that have lost rows (P134). A group without lost rows
 * costs one request. Each other shard takes these steps:
 *
 *     pages of files ──▶ pages of aliases, if a hit file has several names ──▶ the snapshots' names ──▶ lines
 *
 *     while (damage_list_request(&list, &request))
 *         send the request, and pass the data or the text of its reply to damage_list_reply
 *
 * Like find(1), the search can miss a live file that is renamed meanwhile. */
#ifndef RGKV_CLIENT_DAMAGE_LIST_H
#define RGKV_CLIENT_DAMAGE_LIST_H

#include "client/client.h"

/* `root` is the inode number of the directory whose files are listed, and where paths begin; 0: the cluster. */
struct damage_list *damage_list_new(uint32_t nshards, uint64_t root);
void damage_list_free(struct damage_list *l); /* NULL is fine. */
/* The request borrows from the list until the reply. False: the list is complete. */
bool damage_list_request(struct damage_list *l, struct client_request *ret_q);
/* PROTOCOL: the reply is malformed. CONFLICT: a hit file's directory was renamed meanwhile. Both end the search. */
MUST_USE enum rgkv_err damage_list_reply(struct damage_list *l, struct bytes data);
void damage_list_print(const struct damage_list *l, struct buf *out); /* Appends the lines, sorted. */

#endif
