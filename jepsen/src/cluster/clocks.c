/* A preload library that scales only the two lease clocks, CLOCK_BOOTTIME and CLOCK_MONOTONIC_RAW.
 * The rate is a double in the file $FLOTILLA_LAB_CLOCK_RATE, and may change at any time. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

typedef int (*reader)(clockid_t, struct timespec *);

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static reader next;
static const volatile double *rate;
/* For each clock: the real and the reported time at the last rate change, and the current rate. */
static struct { long long real_ns, shown_ns; double rate; } clocks[2];

__attribute__((constructor)) static void start(void) {
    const char *path = getenv("FLOTILLA_LAB_CLOCK_RATE");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *mapped = file < 0 ? MAP_FAILED : mmap(NULL, sizeof *rate, PROT_READ, MAP_SHARED, file, 0);
    /* Continuing with real clocks would make the run claim a fault that it never injected. */
    if (mapped == MAP_FAILED) abort();
    close(file);
    rate = mapped;
}

int clock_gettime(clockid_t id, struct timespec *time) {
    if (!next) next = (reader)dlsym(RTLD_NEXT, "clock_gettime");
    int which = id == CLOCK_BOOTTIME ? 0 : id == CLOCK_MONOTONIC_RAW ? 1 : -1;
    if (which < 0 || !rate) return next(id, time);
    pthread_mutex_lock(&lock);
    int failed = next(id, time);
    if (!failed) {
        long long real_ns = time->tv_sec * 1000000000LL + time->tv_nsec;
        if (!clocks[which].real_ns) clocks[which].shown_ns = clocks[which].real_ns = real_ns;
        long long shown_ns = clocks[which].shown_ns + (long long)((real_ns - clocks[which].real_ns) * clocks[which].rate);
        if (clocks[which].rate != *rate) {
            clocks[which].real_ns = real_ns;
            clocks[which].shown_ns = shown_ns;
            clocks[which].rate = *rate;
        }
        time->tv_sec = shown_ns / 1000000000LL;
        time->tv_nsec = shown_ns % 1000000000LL;
    }
    pthread_mutex_unlock(&lock);
    return failed;
}
