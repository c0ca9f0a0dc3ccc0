/* The input of fuzz_volumes.c is a list of actions. Each is u8 (action << 1 | client), le16 length and the data. */
#ifndef RGKV_TESTS_FUZZ_VOLUME_ACTIONS_H
#define RGKV_TESTS_FUZZ_VOLUME_ACTIONS_H

enum volume_action {
    ACTION_BATCH,   /* The data is changes. They get the client's token and next number. */
    ACTION_CHECKED, /* The same, as a checked batch. */
    ACTION_RAW,     /* The data is a batch with its head. */
    ACTION_TAKE,    /* The data is the host. An empty batch follows, which fetches inode numbers. */
    ACTION_RELEASE,
    ACTION_END,
    ACTION_PUT,   /* An ordinary request; the data is the key. */
    ACTION_LIMIT, /* The data is the value of user.rgkv.max. */
    ACTION_READ,  /* KV_VOLUME_STAT and KV_VOLUME_LIST; the data is the key, and is also read as their replies. */
    ACTION_WAIT,  /* A second passes for each byte. */
    VOLUME_ACTIONS,
};

/* In changes, small inode numbers stand for real ones. */
enum {
    SMALL_VOLUME = 1,    /* The directory "d". */
    SMALL_OTHER_DIR,     /* The directory "e", which is outside. */
    SMALL_OTHER_FILE,    /* The file "e/f". */
    SMALL_FIRST_NUMBER,  /* The first that the client has for new files. */
    SMALL_NUMBERS = 256, /* This and larger ones stand for themselves. */
};

#endif
