/* The address of this machine's status page, and the checks of its port. The functions block. */
#ifndef RGKV_FUSE_SETUP_PAGE_ADDRESS_H
#define RGKV_FUSE_SETUP_PAGE_ADDRESS_H

#include "base/bytes.h"
#include "net/addr.h"

#define PAGE_DEFAULT_PORT "7480"

struct page_address {
    char text[ADDR_BYTES_MAX]; /* A numeric HOST:PORT. "": there is no address. */
    struct sockaddr_storage sa;
    unsigned port;
};

enum page_reply {
    PAGE_ABSENT, /* Nothing listens at the address, or another program replies. */
    PAGE_SILENT, /* The request has timed out. */
    PAGE_ANSWERS,
};

/* Parses PORT, HOST or HOST:PORT, and resolves the host. A port alone means loopback. INVALID, with a sentence. */
MUST_USE enum rgkv_err page_address_parse(const char *word, struct page_address *ret_a, struct buf *why);
bool page_address_is_own(const struct page_address *a); /* Also true for a wildcard. */
MUST_USE enum rgkv_err page_address_check_free(const struct page_address *a, struct buf *why); /* CONFLICT. */
/* Requests the page. Nothing is sent to an address of another machine. */
enum page_reply page_address_request(const struct page_address *a);

#endif
