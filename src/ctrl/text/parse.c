/* What people write into control files. Everything is bounded by the text itself and by `max`; every refusal has a sentence. */
#include "ctrl/text/text.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#include "base/suggest.h"

#define SAY(why, ...) ((why) ? buf_printf((why), __VA_ARGS__) : (void)0)
#define INVALID(why, ...) (SAY(why, __VA_ARGS__), RGKV_INVALID)

enum parse {
    PARSE_OK,
    PARSE_NO_NUMBER,
    PARSE_TOO_LARGE,
};

/* ---- words ---- */

#define BLANKS " \t\r,"
#define SPACES BLANKS "\n"

static bool is_text(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] >= 127 || (text.data[i] < ' ' && !memchr(SPACES, text.data[i], strlen(SPACES))))
            return false;
    return true;
}

static enum rgkv_err text_check(struct bytes text, struct buf *why)
{
    if (is_text(text))
        return RGKV_OK;
    return INVALID(why, "only plain text is taken here");
}

static enum parse number_parse(struct bytes word, uint64_t *ret_v)
{
    uint64_t v = 0;
    bool large = false;
    if (word.len == 0)
        return PARSE_NO_NUMBER;
    for (size_t i = 0; i < word.len; i++) {
        if (!isdigit(word.data[i]))
            return PARSE_NO_NUMBER;
        large |= __builtin_mul_overflow(v, 10u, &v) || __builtin_add_overflow(v, word.data[i] - '0', &v);
    }
    if (large)
        return PARSE_TOO_LARGE;
    *ret_v = v;
    return PARSE_OK;
}

/* A number up to max, or a sentence that cites at most the beginning of the word. */
static enum rgkv_err number_take(struct bytes word, const char *what, uint64_t max, uint64_t *ret_v, struct buf *why)
{
    uint64_t v = 0;
    enum parse parsed = number_parse(word, &v);
    int cited = (int)MIN(word.len, 32u);
    if (word.len == 0)
        SAY(why, "the %s is missing", what);
    else if (parsed == PARSE_NO_NUMBER)
        SAY(why, "%s '%.*s' is not a number", what, cited, (const char *)word.data);
    else if (parsed == PARSE_TOO_LARGE || v > max)
        SAY(why, "the %s %.*s is too large", what, cited, (const char *)word.data);
    if (parsed == PARSE_NO_NUMBER)
        return RGKV_INVALID;
    if (parsed == PARSE_TOO_LARGE || v > max)
        return RGKV_RANGE;
    *ret_v = v;
    return RGKV_OK;
}

static enum rgkv_err end_take(struct bytes rest, struct buf *why)
{
    struct bytes word = bytes_take_word(&rest, SPACES);
    if (word.len == 0)
        return RGKV_OK;
    return INVALID(why, "'%.*s' is one word too many", (int)MIN(word.len, 32u), (const char *)word.data);
}

/* ---- addresses ---- */

static bool port_valid(struct bytes port)
{
    uint64_t v = 0;
    return port.len <= 5 && port.len > 0 && port.data[0] != '0' && number_parse(port, &v) == PARSE_OK && v <= 65535;
}

static bool label_valid(struct bytes label)
{
    if (label.len == 0 || label.len > 63 || label.data[0] == '-' || label.data[label.len - 1] == '-')
        return false;
    for (size_t i = 0; i < label.len; i++)
        if (!isalnum(label.data[i]) && label.data[i] != '-' && label.data[i] != '_')
            return false;
    return true;
}

static bool name_valid(struct bytes name)
{
    for (size_t from = 0, i = 0; i <= name.len; i++)
        if (i == name.len || name.data[i] == '.') {
            if (!label_valid(bytes_of(name.data + from, i - from)))
                return false;
            from = i + 1;
        }
    return true;
}

static bool looks_numeric(struct bytes host)
{
    for (size_t i = 0; i < host.len; i++)
        if (!isdigit(host.data[i]) && host.data[i] != '.')
            return false;
    return true;
}

/* Addresses are compared as texts, so each has one: of IPv6 the one that the system prints. */
static bool ipv6_valid(const char *text)
{
    struct in6_addr parsed;
    char one[INET6_ADDRSTRLEN];
    return inet_pton(AF_INET6, text, &parsed) == 1 && inet_ntop(AF_INET6, &parsed, one, sizeof(one)) && strcmp(text, one) == 0;
}

static bool host_valid(struct bytes host)
{
    char text[ADDR_BYTES_MAX] = "";
    struct in_addr parsed;
    if (host.len == 0)
        return false;
    if (host.data[0] == '[') {
        if (host.len < 4 || host.data[host.len - 1] != ']')
            return false;
        memcpy(text, host.data + 1, host.len - 2);
        return ipv6_valid(text);
    }
    memcpy(text, host.data, host.len);
    return looks_numeric(host) ? inet_pton(AF_INET, text, &parsed) == 1 : name_valid(host);
}

bool ctrl_addr_valid(struct bytes addr)
{
    if (addr.len == 0 || addr.len >= ADDR_BYTES_MAX || memchr(addr.data, 0, addr.len))
        return false;
    const uint8_t *colon = memrchr(addr.data, ':', addr.len);
    if (!colon)
        return false;
    size_t host_len = (size_t)(colon - addr.data);
    return host_valid(bytes_first(addr, host_len)) && port_valid(bytes_from(addr, host_len + 1));
}

/* As it is compared: with a port, and IPv6 as the system prints it. False: it does not fit. */
static bool addr_complete(struct bytes word, char to[ADDR_BYTES_MAX])
{
    char host[ADDR_BYTES_MAX] = "", port[8] = "";
    struct in6_addr parsed;
    const uint8_t *end = word.data[0] == '[' ? memchr(word.data, ']', word.len) : memchr(word.data, ':', word.len);
    size_t host_len = !end ? word.len : (size_t)(end - word.data);
    size_t port_at = host_len + (end && *end == ']');
    if (word.len >= ADDR_BYTES_MAX || word.len - port_at >= sizeof(port))
        return false;
    memcpy(host, word.data, host_len);
    memcpy(port, word.data + port_at, word.len - port_at);
    if (!port[0])
        snprintf(port, sizeof(port), ":%u", PORT_DEFAULT);
    if (host[0] == '[' && (inet_pton(AF_INET6, host + 1, &parsed) != 1 || !inet_ntop(AF_INET6, &parsed, host + 1, sizeof(host) - 1)))
        return false;
    return snprintf(to, ADDR_BYTES_MAX, "%s%s%s", host, host[0] == '[' ? "]" : "", port) < (int)ADDR_BYTES_MAX;
}

static bool bare_ipv6(struct bytes word)
{
    char text[ADDR_BYTES_MAX] = "";
    struct in6_addr parsed;
    memcpy(text, word.data, MIN(word.len, sizeof(text) - 1));
    return word.len < sizeof(text) && inet_pton(AF_INET6, text, &parsed) == 1;
}

static struct bytes host_of(struct bytes word)
{
    const uint8_t *colon = memrchr(word.data, ':', word.len);
    return colon && word.data[word.len - 1] != ']' ? bytes_first(word, (size_t)(colon - word.data)) : word;
}

/* 10.0.0.l and 1O.0.0.1 are valid host names by their syntax, but three of their four parts are numbers. */
static bool resembles_ipv4(struct bytes host)
{
    unsigned parts = 0, numbers = 0;
    for (struct bytes part; (part = bytes_take_word(&host, ".")).len; parts++) {
        if (part.len > 3)
            return false;
        numbers += looks_numeric(part);
    }
    return parts == 4 && numbers == 3;
}

static const char *fault_of(struct bytes word)
{
    struct bytes host = host_of(word);
    if (bare_ipv6(word))
        return "write HOST:PORT, IPv6 in brackets";
    if (memmem(word.data, word.len, "://", 3))
        return "write HOST:PORT, without a scheme such as http://";
    if (word.len >= ADDR_BYTES_MAX)
        return "it is too long";
    if (!host.len)
        return "the host before the colon is missing";
    if (resembles_ipv4(host))
        return "it is an IPv4 address with a character that is no digit";
    if (host_valid(host))
        return "write HOST:PORT (a port is 1 to 65535)";
    if (looks_numeric(host))
        return "an IPv4 address is four numbers from 0 to 255, without leading zeros";
    return host.data[0] == '[' ? "the text in brackets is no IPv6 address" : "a host name has only letters, digits, dots and hyphens";
}

enum rgkv_err ctrl_parse_addr(struct bytes word, char ret_addr[ADDR_BYTES_MAX], struct buf *why)
{
    char addr[ADDR_BYTES_MAX] = "";
    if (word.len && addr_complete(word, addr) && ctrl_addr_valid(bytes_str(addr)) && !resembles_ipv4(host_of(word))) {
        memset(ret_addr, 0, ADDR_BYTES_MAX);
        memcpy(ret_addr, addr, strlen(addr));
        return RGKV_OK;
    }
    if (word.len)
        SAY(why, "'%.*s' is not an address: %s", (int)MIN(word.len, 64u), (const char *)word.data, fault_of(word));
    else
        SAY(why, "the address is missing: write HOST:PORT");
    return RGKV_INVALID;
}

/* A word of a sentence would become a member that never answers. A machine with such a name needs its port. */
static enum rgkv_err list_addr_take(struct bytes word, char ret_addr[ADDR_BYTES_MAX], struct buf *why)
{
    static const char *const fillers[] = {"and", "or", "with", "plus", "on", "at", "to", "group", "join"};
    for (size_t i = 0; i < ARRAY_LEN(fillers); i++)
        if (word.len == strlen(fillers[i]) && !strncasecmp((const char *)word.data, fillers[i], word.len))
            return INVALID(why, "'%s' is not a host: write only addresses, with spaces or commas between them", fillers[i]);
    return ctrl_parse_addr(word, ret_addr, why);
}

enum rgkv_err ctrl_parse_addrs(struct bytes text, char addrs[][ADDR_BYTES_MAX], unsigned max, unsigned *ret_n, struct buf *why)
{
    unsigned n = 0;
    enum rgkv_err err = text_check(text, why);
    struct bytes word;
    while (!err && (word = bytes_take_word(&text, SPACES)).len) {
        if (n == max)
            return INVALID(why, "more than %u addresses", max);
        err = list_addr_take(word, addrs[n++], why);
    }
    if (!err && n == 0)
        err = INVALID(why, "there is no address");
    if (!err)
        *ret_n = n;
    return err;
}

/* ---- commands ---- */

/* "group" in front is what the config's text has; a colon behind it is a habit. */
static struct bytes gid_word(struct bytes *line)
{
    struct bytes word = bytes_take_word(line, BLANKS);
    if (bytes_eq(word, bytes_str("group")))
        word = bytes_take_word(line, BLANKS);
    return word.len > 1 && word.data[word.len - 1] == ':' ? bytes_first(word, word.len - 1) : word;
}

static enum rgkv_err join_line(struct bytes line, struct ctrl_join_group *ret_group, struct buf *why)
{
    struct ctrl_join_group g = {0};
    enum rgkv_err err = number_take(gid_word(&line), "group id", UINT64_MAX, &g.gid, why);
    struct bytes word;
    while (!err && (word = bytes_take_word(&line, BLANKS)).len) {
        if (g.n == MEMBERS_MAX)
            return INVALID(why, "group %lu has more than %u members", g.gid, MEMBERS_MAX);
        err = list_addr_take(word, g.addrs[g.n++], why);
    }
    if (!err && g.n == 0)
        err = INVALID(why, "group %lu has no addresses: write %lu HOST:PORT HOST:PORT HOST:PORT", g.gid, g.gid);
    if (!err)
        *ret_group = g;
    return err;
}

static bool line_empty(struct bytes line) { return bytes_take_word(&line, BLANKS).len == 0; }

static enum rgkv_err parse_found_some(enum rgkv_err err, unsigned n, unsigned *ret_n, struct buf *why)
{
    if (!err && n == 0)
        err = INVALID(why, "no group is named: write GID HOST:PORT HOST:PORT");
    if (!err)
        *ret_n = n;
    return err;
}

enum rgkv_err ctrl_parse_join(struct bytes text, struct ctrl_join_group *groups, unsigned max, unsigned *ret_n, struct buf *why)
{
    unsigned n = 0;
    enum rgkv_err err = text_check(text, why);
    while (!err && text.len) {
        struct bytes line = bytes_take_word(&text, "\r\n");
        if (line_empty(line))
            continue;
        if (n == max)
            return INVALID(why, "more than %u groups in one command", max);
        err = join_line(line, &groups[n++], why);
    }
    return parse_found_some(err, n, ret_n, why);
}

enum rgkv_err ctrl_parse_leave(struct bytes text, uint64_t *gids, unsigned max, unsigned *ret_n, struct buf *why)
{
    unsigned n = 0;
    enum rgkv_err err = text_check(text, why);
    struct bytes word;
    while (!err && (word = bytes_take_word(&text, SPACES)).len) {
        if (n == max)
            return INVALID(why, "more than %u groups in one command", max);
        err = number_take(word, "group id", UINT64_MAX, &gids[n++], why);
    }
    return parse_found_some(err, n, ret_n, why);
}

enum rgkv_err ctrl_parse_acknowledge(struct bytes text, uint64_t *ret_epoch, struct buf *why)
{
    static const char blanks[] = " \t\r\n";
    const struct bytes verb = bytes_take_word(&text, blanks);
    uint64_t number = 0;
    const bool discards = bytes_eq(verb, bytes_str("discard")) &&
                          number_parse(bytes_take_word(&text, blanks), &number) == PARSE_OK && number;
    if (!(discards || bytes_eq(verb, bytes_str("recovery"))) || bytes_take_word(&text, blanks).len)
        return INVALID(why, "write the word recovery to end the notice about a recovery, or the discard command that "
                            "status prints");
    *ret_epoch = number;
    return RGKV_OK;
}

enum rgkv_err ctrl_parse_abandon(struct bytes text, uint64_t *ret_gid, struct buf *why)
{
    uint64_t gids[2];
    unsigned n = 0;
    enum rgkv_err err = ctrl_parse_leave(text, gids, ARRAY_LEN(gids), &n, why);
    if (err)
        return err;
    if (n != 2 || gids[0] != gids[1])
        return INVALID(why, "all files of that group would be lost: if its machines can never come back, write its id twice");
    *ret_gid = gids[0];
    return RGKV_OK;
}

/* "shard" in front is what the config's text has. */
static struct bytes shard_word(struct bytes *text)
{
    struct bytes word = bytes_take_word(text, SPACES);
    return bytes_eq(word, bytes_str("shard")) ? bytes_take_word(text, SPACES) : word;
}

enum rgkv_err ctrl_parse_move(struct bytes text, uint32_t *ret_shard, uint64_t *ret_gid, struct buf *why)
{
    uint64_t shard = 0, gid = 0;
    enum rgkv_err err = text_check(text, why);
    if (!err)
        err = number_take(shard_word(&text), "shard", UINT32_MAX, &shard, why);
    if (!err)
        err = number_take(bytes_take_word(&text, SPACES), "group id", UINT64_MAX, &gid, why);
    if (!err)
        err = end_take(text, why);
    if (err)
        return err;
    *ret_shard = (uint32_t)shard;
    *ret_gid = gid;
    return RGKV_OK;
}

/* People write the address. */
static enum rgkv_err member_take(struct bytes word, uint64_t *ret_member, struct buf *why)
{
    enum rgkv_err err = number_take(word, "member id", UINT64_MAX, ret_member, why);
    if (err == RGKV_INVALID)
        SAY(why, ": it is the first word of the member's line in the file members");
    return err;
}

static enum rgkv_err member_last(struct bytes text, uint64_t *ret_member, struct buf *why)
{
    enum rgkv_err err = member_take(bytes_take_word(&text, SPACES), ret_member, why);
    return err ? err : end_take(text, why);
}

static enum rgkv_err addr_last(struct bytes text, char to[ADDR_BYTES_MAX], struct buf *why)
{
    enum rgkv_err err = ctrl_parse_addr(bytes_take_word(&text, SPACES), to, why);
    return err ? err : end_take(text, why);
}

enum rgkv_err ctrl_parse_member(struct bytes text, struct ctrl_command *ret_c, struct buf *why)
{
    struct ctrl_command c = {.op = CTRL_ADD_MEMBER};
    enum rgkv_err err = text_check(text, why);
    struct bytes word = err ? BYTES_EMPTY : bytes_take_word(&text, SPACES);
    bool replace = bytes_eq(word, bytes_str("replace"));
    if (err)
        return err;
    bool keep = bytes_eq(word, bytes_str("keep"));
    if (keep || bytes_eq(word, bytes_str("remove"))) {
        c.op = keep ? CTRL_KEEP_MEMBER : CTRL_REMOVE_MEMBER;
        err = member_last(text, &c.member, why);
    } else if (replace || bytes_eq(word, bytes_str("add"))) {
        err = replace ? member_take(bytes_take_word(&text, SPACES), &c.member, why) : RGKV_OK;
        if (!err && replace && c.member == 0)
            err = INVALID(why, "there is no member 0");
        err = err ? err : addr_last(text, c.addr, why);
    } else {
        err = INVALID(why, "write `add HOST:PORT`, `remove ID`, `keep ID` or `replace ID HOST:PORT`");
        if (why)
            suggest(word, (const char *[]){"add", "remove", "keep", "replace"}, 4, why);
    }
    if (!err)
        *ret_c = c;
    return err;
}

enum rgkv_err ctrl_parse_leader(struct bytes text, uint64_t *ret_member, struct buf *why)
{
    enum rgkv_err err = text_check(text, why);
    uint64_t member = 0;
    char addr[ADDR_BYTES_MAX];
    struct bytes word = err ? BYTES_EMPTY : bytes_take_word(&text, SPACES);
    if (bytes_eq(word, bytes_str("transfer")))
        word = bytes_take_word(&text, SPACES);
    if (!err)
        err = member_take(word, &member, why);
    word = err ? BYTES_EMPTY : bytes_take_word(&text, SPACES);
    if (word.len) /* what is read there has the address */
        err = ctrl_parse_addr(word, addr, why);
    if (!err)
        err = end_take(text, why);
    if (!err)
        *ret_member = member;
    return err;
}

enum rgkv_err ctrl_parse_query(struct bytes text, int64_t *ret_num, struct buf *why)
{
    uint64_t num = 0;
    enum rgkv_err err = text_check(text, why);
    struct bytes word = err ? BYTES_EMPTY : bytes_take_word(&text, SPACES);
    bool newest = bytes_eq(word, bytes_str("-1"));
    if (!err && !newest)
        err = number_take(word, "config number", INT64_MAX, &num, why);
    if (!err)
        err = end_take(text, why);
    if (!err)
        *ret_num = newest ? -1 : (int64_t)num;
    return err;
}
