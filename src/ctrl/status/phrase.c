#include "ctrl/status/phrase.h"

#include <stdio.h>

#include "base/size.h"

struct phrase phrase_count(uint64_t n)
{
    struct phrase p = {""};
    char plain[24];
    int len = snprintf(plain, sizeof(plain), "%lu", n), at = 0;
    for (int i = 0; i < len; i++) {
        if (i && (len - i) % 3 == 0)
            p.text[at++] = ',';
        p.text[at++] = plain[i];
    }
    return p;
}

struct phrase phrase_bytes(uint64_t bytes)
{
    struct phrase p;
    struct buf text = {0};
    size_print(&text, bytes);
    snprintf(p.text, sizeof(p.text), "%s", buf_string(&text));
    buf_release(&text);
    return p;
}

struct phrase phrase_duration(uint64_t us)
{
    static const struct {
        uint64_t seconds;
        const char *name;
    } units[] = {{86400, "days"}, {3600, "hours"}, {60, "minutes"}, {1, "s"}};
    struct phrase p;
    uint64_t seconds = us / 1000000;
    size_t i = 0;
    while (i + 1 < ARRAY_LEN(units) && seconds < 2 * units[i].seconds)
        i++;
    snprintf(p.text, sizeof(p.text), "%lu %s", seconds / units[i].seconds, units[i].name);
    return p;
}

const char *addr_port(const char *addr)
{
    const char *colon = strrchr(addr, ':');
    return colon ? colon + 1 : "";
}
