/* The state machine: a map that clients read, write, compare and increment. All values are JSON. */

#include <assert.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct map {
    int count;
    struct { char *key, *value; } pairs[512];
};

static const char *map_read(const struct map *m, const char *key) {
    for (int i = 0; i < m->count; i++)
        if (!strcmp(m->pairs[i].key, key)) return m->pairs[i].value;
    return "null";
}

static void map_write(struct map *m, const char *key, const char *value) {
    int i = 0;
    while (i < m->count && strcmp(m->pairs[i].key, key)) i++;
    if (i == m->count) {
        assert(i < (int)(sizeof m->pairs / sizeof *m->pairs));
        m->pairs[m->count++].key = strdup(key);
    } else {
        free(m->pairs[i].value);
    }
    m->pairs[i].value = strdup(value);
}

/* Carries out "f\nkey\nvalue"; returns the result, which the caller frees. */
static char *map_apply(struct map *m, char *command) {
    char *key = strchr(command, '\n') + 1, *value = strchr(key, '\n') + 1, text[32];
    key[-1] = value[-1] = 0;
    const char *old = map_read(m, key);
    if (!strcmp(command, "incr")) {
        sprintf(text, "%ld", strtol(old, NULL, 10) + strtol(value, NULL, 10)); /* null counts as 0 */
        map_write(m, key, text);
        return strdup(text);
    }
    if (!strcmp(command, "cas")) { /* [old,new] */
        size_t length = strcspn(value + 1, ",");
        if (strlen(old) != length || strncmp(old, value + 1, length)) return strdup("false");
        char *new = strdup(value + 1 + length + 1);
        *strchr(new, ']') = 0;
        map_write(m, key, new), free(new);
        return strdup("true");
    }
    map_write(m, key, value);
    return strdup("null");
}

static void map_clear(struct map *m) {
    while (m->count) m->count--, free(m->pairs[m->count].key), free(m->pairs[m->count].value);
}
