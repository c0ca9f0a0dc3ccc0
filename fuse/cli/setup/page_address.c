#include "fuse/cli/setup/page_address.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "net/own_addr.h"

#define REQUEST "GET / HTTP/1.0\r\n\r\n"
#define TITLE "<title>rgkvfs</title>" /* In http/page/index.html, within REPLY_BYTES_MAX. */
#define REPLY_BYTES_MAX 4096u
#define TIMEOUT_S 5

/* Adds the default host or port. False: the word is too long. */
static bool complete(const char *word, char ret_text[static ADDR_BYTES_MAX])
{
    const char *colon = strrchr(word, ':'), *before = "", *after = "";
    if (!word[strspn(word, "0123456789")]) {
        before = "127.0.0.1:";
    } else if (!colon || strchr(colon, ']')) {
        after = ":" PAGE_DEFAULT_PORT;
    } else if (word[0] != '[' && strchr(word, ':') != colon) {
        before = "[";
        after = "]:" PAGE_DEFAULT_PORT;
    }
    return snprintf(ret_text, ADDR_BYTES_MAX, "%s%s%s", before, word, after) < (int)ADDR_BYTES_MAX;
}

enum rgkv_err page_address_parse(const char *word, struct page_address *ret_a, struct buf *why)
{
    struct page_address a;
    struct addr_parts parts;
    if (strchr(word, '/') || !complete(word, a.text) || addr_split(a.text, &parts))
        return FAILURE(why, RGKV_INVALID, "the address of the page is PORT, HOST or HOST:PORT, not \"%s\"", word);
    if (!own_addr_resolve(a.text, &a.sa))
        return FAILURE(why, RGKV_INVALID, "the name %s has no address on this machine", parts.host);
    addr_print((const struct sockaddr *)&a.sa, a.text);
    a.port = (unsigned)strtoul(parts.port, NULL, 10);
    *ret_a = a;
    return RGKV_OK;
}

bool page_address_is_own(const struct page_address *a)
{
    return a->text[0] && (addr_is_wildcard((const struct sockaddr *)&a->sa) || own_addr_is_assigned(&a->sa));
}

enum rgkv_err page_address_check_free(const struct page_address *a, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    int fd = socket(a->sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) ||
        bind(fd, (const struct sockaddr *)&a->sa, sizeof a->sa))
        err = FAILURE(why, RGKV_CONFLICT, "the page cannot listen on %s (%s): name another port or address", a->text,
                      strerror(errno));
    if (fd >= 0)
        close(fd);
    return err;
}

/* A wildcard address needs no special case, because Linux then connects to loopback. */
static enum page_reply request(int fd, const struct page_address *a)
{
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    char reply[REPLY_BYTES_MAX];
    ssize_t len = -1;
    if (!setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) &&
        !setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) &&
        !connect(fd, (const struct sockaddr *)&a->sa, sizeof a->sa) &&
        send(fd, REQUEST, strlen(REQUEST), MSG_NOSIGNAL) > 0)
        len = recv(fd, reply, sizeof reply, MSG_WAITALL);
    if (len < 0)
        return errno == EAGAIN || errno == EINPROGRESS ? PAGE_SILENT : PAGE_ABSENT;
    return memmem(reply, (size_t)len, TITLE, strlen(TITLE)) ? PAGE_ANSWERS : PAGE_ABSENT;
}

enum page_reply page_address_request(const struct page_address *a)
{
    int fd = page_address_is_own(a) ? socket(a->sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0)
        return PAGE_ABSENT;
    enum page_reply reply = request(fd, a);
    close(fd);
    return reply;
}
