// A preloaded library that sets the wall clock back by the days in the file $DAYS_BEHIND_FILE, a native 32-bit integer.
// libfaketime also locks on every reading of the monotonic clock, which slows a node severalfold.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int (*real_gettime)(clockid_t, struct timespec *);
static const volatile int32_t *days_behind;

__attribute__((constructor)) static void map_file(void) {
    const char *path = getenv("DAYS_BEHIND_FILE");
    int file = path ? open(path, O_RDONLY) : -1;
    days_behind = mmap(NULL, sizeof *days_behind, PROT_READ, MAP_SHARED, file, 0);
    if (days_behind == MAP_FAILED) abort();
    close(file);
    real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    // An allocator may ask before the constructor has run.
    if (!real_gettime) return syscall(SYS_clock_gettime, clock, time);
    int result = real_gettime(clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec -= (time_t)*days_behind * 86400;
    return result;
}
