/* The inventory in `status` and its JSON: host names, roles, mounts and events. rgkv-status(7) has the fields. */
#ifndef RGKV_CTRL_STATUS_ROSTER_H
#define RGKV_CTRL_STATUS_ROSTER_H

#include "base/json.h"
#include "ctrl/inventory/inventory.h"
#include "ctrl/status/roll_call.h"

#define ROSTER_TEXT_MOUNTS_MAX 20u
#define ROSTER_TEXT_EVENTS_MAX 8u
#define ROSTER_JSON_MOUNTS_MAX 256u

const char *roster_host(const struct status *s, uint64_t node); /* "": not known. */
/* The host name at this address. "": not known, or there are several addresses and all have that name. */
const char *roster_host_at(const struct status *s, struct bytes addr);
/* Appends "HOST"; "HOST (ADDRESS)" if another address has the same host name; or the address if roster_host_at() has no
 * name. */
void roster_print_name(const struct status *s, struct bytes addr, struct buf *out);
/* The silence of a machine. Unlike m->silent_us, it outlasts a leader also for a spare. */
uint64_t roster_silent_us(const struct status *s, const struct status_machine *m);

/* Appends an empty line, a heading and one row for each machine. The addresses are left out if a row would be wider
 * than `columns`. */
void roster_print_overview(const struct status *s, unsigned columns, struct buf *out);
void roster_print(const struct status *s, struct buf *out); /* Appends the sections that are not empty. */
void roster_put_node(const struct status *s, const struct status_machine *m,
                     json_t *object);                    /* Sets "host" and "role". */
void roster_put(const struct status *s, json_t *object); /* Sets "mounts", "mounts_omitted" and "events". */

/* ---- without a leader (roll_call.h) ---- */

json_t *roster_hosts_json(const struct inventory *inv); /* The "hosts" of an account: {address: host name}. */
/* Gives the machines their names from the accounts, and names the controllers in the first problem's detail. */
void roster_name_machines(struct status *s, const struct roll_call *call);

#endif
