/* Reads its clocks without pause in several threads, and aborts if one is wrong. SIGUSR1 prints them. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>

static long long now(clockid_t clock) {
    struct timespec time;
    if (clock_gettime(clock, &time) || time.tv_nsec < 0 || time.tv_nsec >= 1000000000) abort();
    return time.tv_sec * 1000000000LL + time.tv_nsec;
}

static long long latest;

static void *read_clocks(void *unused) {
    for (;;) {
        long long before = __atomic_load_n(&latest, __ATOMIC_ACQUIRE), steady = now(CLOCK_MONOTONIC);
        if (steady < before) abort();
        __atomic_store_n(&latest, steady, __ATOMIC_RELEASE);
        now(CLOCK_REALTIME);
    }
    return unused;
}

int main(void) {
    struct timeval day;
    sigset_t wanted;
    pthread_t thread;
    int number;
    sigemptyset(&wanted);
    sigaddset(&wanted, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &wanted, NULL);
    for (int index = 0; index < 2; index++) pthread_create(&thread, NULL, read_clocks, NULL);
    do {
        gettimeofday(&day, NULL);
        dprintf(1, "%lld %lld %ld %ld\n", now(CLOCK_MONOTONIC) / 1000000000, now(CLOCK_REALTIME) / 1000000000, day.tv_sec, time(NULL));
    } while (sigwait(&wanted, &number) == 0);
}
