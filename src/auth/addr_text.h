/* The controllers as tokens and invites pass them on: HOST:PORT,HOST:PORT. */
#ifndef RGKV_AUTH_ADDR_TEXT_H
#define RGKV_AUTH_ADDR_TEXT_H

#include "base/addr_list.h"
#include "ctrl/ctrl.h"

struct addr_list addr_list_of_view(const struct ctrl_view *v); /* Its controllers. */
void addr_list_print(const struct addr_list *l, struct buf *out);
bool addr_list_parse(struct bytes text, struct addr_list *ret_l); /* An empty list is invalid. */

#endif
