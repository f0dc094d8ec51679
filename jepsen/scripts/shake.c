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
#define ONE_IN 250
#define MAX_DELAY_NS 4000000
/* A busy thread loses at most half of its time. A thread that was idle can save up this much for a burst of delays. */
#define BURST_NS 200000000

#define PER_THREAD static __thread __attribute__((tls_model("initial-exec")))
PER_THREAD uint64_t random_state;
/* Each delay moves this time on by twice its length. The thread is not delayed while the time is in the future. */
PER_THREAD uint64_t next_delay_ns;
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
    uint64_t now = now_ns(), length = next_random() % MAX_DELAY_NS;
    if (now < next_delay_ns) return;
    if (next_delay_ns < now - BURST_NS) next_delay_ns = now - BURST_NS;
    next_delay_ns += 2 * length;
    int saved_errno = errno;
    syscall(SYS_nanosleep, &(struct timespec){.tv_nsec = (long)length}, NULL);
    errno = saved_errno;
}

void *memcpy(void *to, const void *from, size_t size) {
    if (is_active && next_random() % ONE_IN == 0) delay();
    return memmove(to, from, size);
}
