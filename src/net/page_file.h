/* The file by which `rgkvfs page` turns the status page on (P143). It has one line with a numeric HOST:PORT, and is
 * absent while the page is off. The file is not in /etc/rgkvfs, because the node cannot read that directory, and users
 * copy the directory to other machines. */
#ifndef RGKV_NET_PAGE_FILE_H
#define RGKV_NET_PAGE_FILE_H

#include "base/bytes.h"

#define PAGE_FILE_DIR "/etc"
#define PAGE_FILE PAGE_FILE_DIR "/rgkvd-page"

/* Reads the address, which is "" if the page is off. Errors: IO and DAMAGED, with a sentence. */
MUST_USE enum rgkv_err page_file_read(char ret_addr[static ADDR_BYTES_MAX], struct buf *why);

#endif
