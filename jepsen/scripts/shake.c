/* A preloaded library that exposes races. It stops single threads for a few milliseconds at random calls of memcpy.
 * Unoptimised Rust calls memcpy for most moves, so the delays also fall between two system calls.
 * Only programs below the folder $SHAKE_BELOW are delayed. Clients and servers of other projects keep their speed. */
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* One call in this many is delayed. */
#define ONE_IN 2000
#define MAX_DELAY_NS 8000000
/* After a delay, a thread is left alone for this many times as long. So a busy thread loses a quarter of its time. */
#define REST_FACTOR 3

#define PER_THREAD static __thread __attribute__((tls_model("initial-exec")))
PER_THREAD uint64_t random_state;
PER_THREAD uint64_t rest_until_ns;
static int is_active;

__attribute__((constructor)) static void start(void) {
    const char *folder = getenv("SHAKE_BELOW");
    char program[PATH_MAX] = "";
    if (!folder || readlink("/proc/self/exe", program, sizeof program - 1) < 0) return;
    is_active = strncmp(program, folder, strlen(folder)) == 0;
}

/* Makes the system call itself, because some tests preload a library that changes the clocks. */
static uint64_t now_ns(void) {
    struct timespec now;
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

/* Xorshift (Marsaglia, 2003), seeded by the clock: each run tries other places. */
static uint64_t next_random(void) {
    if (!random_state) random_state = now_ns() * 0x9e3779b97f4a7c15 | 1;
    random_state ^= random_state << 13;
    random_state ^= random_state >> 7;
    return random_state ^= random_state << 17;
}

static void delay(void) {
    if (now_ns() < rest_until_ns) return;
    int saved_errno = errno;
    struct timespec length = {.tv_nsec = (long)(next_random() % MAX_DELAY_NS)};
    syscall(SYS_nanosleep, &length, NULL);
    rest_until_ns = now_ns() + REST_FACTOR * (uint64_t)length.tv_nsec;
    errno = saved_errno;
}

void *memcpy(void *to, const void *from, size_t size) {
    if (is_active && next_random() % ONE_IN == 0) delay();
    return memmove(to, from, size);
}
