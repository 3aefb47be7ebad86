/* One bug for each sanitizer. The argument chooses it. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int commit_index;
pthread_mutex_t log_lock = PTHREAD_MUTEX_INITIALIZER, state_lock = PTHREAD_MUTEX_INITIALIZER;

char *append_entry(void) { return calloc(8, 1); }
void truncate_log(char *entry) { free(entry); }
int apply_entry(char *entry) { char copy[8]; memcpy(copy, entry, strlen(entry) + 1); return copy[0]; }
void *advance_commit(void *unused) { commit_index++; return unused; }
int next_term(int term) { return term + 2147483647; }
int is_voter(int *flag) { return *flag ? 3 : 4; }
void lock_both(pthread_mutex_t *first, pthread_mutex_t *second) {
    pthread_mutex_lock(first);
    pthread_mutex_lock(second);
    pthread_mutex_unlock(second);
    pthread_mutex_unlock(first);
}

int main(int count, char **words) {
    pthread_t thread;
    if (!strcmp(words[1], "use-after-free")) {
        char *entry = append_entry();
        truncate_log(entry);
        apply_entry(entry);
    } else if (!strcmp(words[1], "race")) {
        pthread_create(&thread, NULL, advance_commit, NULL);
        usleep(200000);
        commit_index = 0;
        pthread_join(thread, NULL);
    } else if (!strcmp(words[1], "thread-leak")) {
        pthread_create(&thread, NULL, advance_commit, NULL);
        usleep(200000);
    } else if (!strcmp(words[1], "lock-order")) {
        lock_both(&log_lock, &state_lock);
        lock_both(&state_lock, &log_lock);
    } else if (!strcmp(words[1], "overflow")) {
        next_term(count);
    } else if (!strcmp(words[1], "uninitialized")) {
        if (is_voter(malloc(sizeof(int))) == 3) usleep(1);
    } else if (!strcmp(words[1], "null")) {
        is_voter(NULL);
    } else {
        for (int i = 0; i < 10; i++) append_entry();
    }
    return 0;
}
