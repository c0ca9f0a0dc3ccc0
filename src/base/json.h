/* Jansson with our types. Text of any bytes gives valid JSON. Whoever gets a json_t owns it. */
#ifndef RGKV_BASE_JSON_H
#define RGKV_BASE_JSON_H

#include <jansson.h>

#include "base/bytes.h"

/* A string for people. Each byte that is not part of valid UTF-8 becomes U+FFFD. */
json_t *json_text(struct bytes text);
/* A string from which a program can recover a file's name. In the output of json_print(), a byte XX that is not part
 * of valid UTF-8 is U+DCXX, as Python's os.fsdecode() has it. Jansson cannot parse that. */
json_t *json_name(struct bytes name);
json_t *json_lines(struct bytes text); /* An array with a json_text() for each line. */
json_t *json_count(uint64_t n);        /* It saturates at INT64_MAX. */
json_t *json_id(uint64_t id);          /* A string of 16 hex digits: JSON's numbers are exact only up to 2^53. */
json_t *json_time(uint64_t seconds);   /* A string such as "2027-01-31T14:00:00Z", from seconds since 1970. */
/* A word of up to 15 digits without a leading zero is a number, and any other a json_text(). */
json_t *json_number_or_text(struct bytes word);

void json_put(json_t *object, const char *key, json_t *value); /* Takes the value. */
void json_add(json_t *array, json_t *value);                   /* Takes the value. */
/* The string under `key`, borrowed. It is empty if there is none. */
struct bytes json_get_text(const json_t *object, const char *key);
const char *json_get_string(const json_t *object, const char *key); /* The same as a C string. */
uint64_t json_get_count(const json_t *object, const char *key);     /* 0 if it is missing, negative or no integer. */

/* Takes the value, and appends it as one line of ASCII. */
void json_print(json_t *value, struct buf *out);
json_t *json_parse(struct bytes text); /* NULL: the text is no JSON object or array. */

#endif
