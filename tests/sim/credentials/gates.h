/* Each machine runs the daemon's own list of keys and its gate (server/key_list.h), for callers that have a key.
 *
 * That code uses a few functions of net/conn.h, net/net_client.h and libuv. gates.c defines them in simulated time, and
 * the simulator links neither library. TLS is left out: a caller's key counts as proven. */
#ifndef RGKV_TESTS_SIM_CREDENTIALS_GATES_H
#define RGKV_TESTS_SIM_CREDENTIALS_GATES_H

#include "tests/sim/sim.h"

void gates_begin(struct sim *s);          /* Adds a caller for each machine, and sets s->gates. */
void gates_free(struct sim_gates *gates); /* After all processes have ended. NULL is allowed. */

/* ---- hooks ---- */

void gate_started(struct sim *s, struct sim_machine *m);
void gate_ended(struct sim *s, struct sim_machine *m);
void gate_paused(struct sim *s, struct sim_machine *m, uint64_t us);
void gate_event(struct sim *s, const struct sim_event *e); /* SIM_GATE */

enum gate_verdict { GATE_PENDING, GATE_REFUSED, GATE_ADMITTED };
/* Begins or continues a caller's handshake with a running machine. */
enum gate_verdict gate_connect(struct sim *s, struct sim_machine *m, struct sim_caller *c);
/* Returns the message for the node, which must get it at once; or NULL. */
const struct msg *gate_admit(struct sim *s, struct sim_machine *m, struct sim_caller *c, const struct msg *msg);

/* ---- for checks ---- */

bool gate_is_connected(const struct sim *s, const struct sim_machine *m, const struct sim_caller *c);
/* The time at which the machine began its last successful read of the list. */
uint64_t gate_list_read_us(const struct sim *s, const struct sim_machine *m);

#endif
