/* Names with equal values of hash64. XXH3 multiplies two words of its input, each masked with a word of its default
 * secret. If one word equals its mask, the product is 0, whatever the other word is. */
#ifndef RGKV_TESTS_COLLIDING_NAMES_H
#define RGKV_TESTS_COLLIDING_NAMES_H

#include <stdio.h>

/* The last 16 bytes of a key of 17 to 128 bytes are masked with bytes 16 to 31 of the secret. So two names collide if
 * they differ only in eight bytes that follow these, at the end. Their row keys collide, too. */
#define COLLIDING_STEM "name\xde\xd4\x6d\xe9\x83\x90\x97\xdb"
#define COLLIDING(digit) COLLIDING_STEM "0000000" #digit
#define COLLIDING_NAME_BYTES sizeof(COLLIDING(0))

static inline const char *colliding_name(unsigned n, char room[static COLLIDING_NAME_BYTES])
{
    (void)snprintf(room, COLLIDING_NAME_BYTES, COLLIDING_STEM "%08u", n % 100000000u);
    return room;
}

#endif
