/* Waits in every usual way: first for an hour, then for 50 ms. Prints "NAME SECONDS-ASKED SECONDS-WAITED" for each. */
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static double now(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static struct timespec spec(double seconds) {
    return (struct timespec){(time_t)seconds, (long)((seconds - (time_t)seconds) * 1e9)};
}

static void by_nanosleep(double seconds) {
    struct timespec length = spec(seconds);
    nanosleep(&length, NULL);
}

/* As in musl. glibc calls clock_nanosleep instead. */
static void by_plain_nanosleep(double seconds) {
    struct timespec length = spec(seconds);
    syscall(SYS_nanosleep, &length, NULL);
}

static void by_deadline(clockid_t clock, double seconds) {
    struct timespec end = spec(now(clock) + seconds);
    clock_nanosleep(clock, TIMER_ABSTIME, &end, NULL);
}

static void by_condition(clockid_t clock, double seconds) {
    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_condattr_t attributes;
    pthread_cond_t condition;
    struct timespec end = spec(now(clock) + seconds);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, clock);
    pthread_cond_init(&condition, &attributes);
    pthread_mutex_lock(&mutex);
    while (pthread_cond_timedwait(&condition, &mutex, &end) != ETIMEDOUT) {}
}

static void by_wall_deadline(double seconds) { by_deadline(CLOCK_REALTIME, seconds); }
static void by_steady_deadline(double seconds) { by_deadline(CLOCK_MONOTONIC, seconds); }
static void by_wall_condition(double seconds) { by_condition(CLOCK_REALTIME, seconds); }
static void by_steady_condition(double seconds) { by_condition(CLOCK_MONOTONIC, seconds); }

static void by_semaphore(double seconds) {
    sem_t semaphore;
    struct timespec end = spec(now(CLOCK_REALTIME) + seconds);
    sem_init(&semaphore, 0, 0);
    sem_timedwait(&semaphore, &end);
}

static void by_select(double seconds) {
    struct timeval length = {spec(seconds).tv_sec, spec(seconds).tv_nsec / 1000};
    select(0, NULL, NULL, NULL, &length);
}

static void by_poll(double seconds) {
    double end = now(CLOCK_MONOTONIC) + seconds;
    while (now(CLOCK_MONOTONIC) < end && poll(NULL, 0, (end - now(CLOCK_MONOTONIC)) * 1000 + 1) < 0) {}
}

static void by_epoll(double seconds) {
    double end = now(CLOCK_MONOTONIC) + seconds;
    struct epoll_event event;
    int files = epoll_create1(0);
    while (now(CLOCK_MONOTONIC) < end && epoll_wait(files, &event, 1, (end - now(CLOCK_MONOTONIC)) * 1000 + 1) < 0) {}
}

static void by_timer_file(int flags, double time) {
    struct itimerspec setting = {.it_value = spec(time)};
    long long expiries;
    int timer = timerfd_create(CLOCK_MONOTONIC, 0);
    timerfd_settime(timer, flags, &setting, NULL);
    if (read(timer, &expiries, sizeof expiries) < 0) abort();
}

static void by_timerfd(double seconds) { by_timer_file(0, seconds); }
static void by_timerfd_deadline(double seconds) { by_timer_file(TFD_TIMER_ABSTIME, now(CLOCK_MONOTONIC) + seconds); }

#define WAY(name) {#name, by_##name}
static struct way { const char *name; void (*wait)(double); } ways[] = {
    WAY(nanosleep), WAY(wall_deadline), WAY(steady_deadline), WAY(wall_condition), WAY(steady_condition),
    WAY(semaphore), WAY(select), WAY(poll), WAY(epoll), WAY(timerfd), WAY(timerfd_deadline), WAY(plain_nanosleep),
};
static double lengths[] = {3600, 0.05};

static void *wait_twice(void *argument) {
    struct way *way = argument;
    for (int round = 0; round < 2; round++) {
        double began = now(CLOCK_MONOTONIC);
        way->wait(lengths[round]);
        dprintf(1, "%s %g %.3f\n", way->name, lengths[round], now(CLOCK_MONOTONIC) - began);
    }
    return NULL;
}

int main(int count, char **arguments) {
    pthread_t thread;
    if (count > 1) lengths[0] = atof(arguments[1]);
    dprintf(1, "ways %zu\n", sizeof ways / sizeof *ways);
    for (size_t index = 0; index < sizeof ways / sizeof *ways; index++) pthread_create(&thread, NULL, wait_twice, &ways[index]);
    for (;;) pause();
}
