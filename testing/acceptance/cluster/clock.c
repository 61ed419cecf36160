/* Moves the wall clock of one process: loaded into it before everything else (LD_PRELOAD), this adds to what the system's
   clock says the seconds that the file named in CLOCK_OFFSET_FILE holds at that moment, a 64-bit number. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>

static int (*system_clock)(clockid_t, struct timespec *);
static const volatile int64_t *offset_seconds;

__attribute__((constructor)) static void open_offset(void) {
    const char *name = getenv("CLOCK_OFFSET_FILE");
    int file = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    void *page = file < 0 ? MAP_FAILED : mmap(0, sizeof *offset_seconds, PROT_READ, MAP_SHARED, file, 0);
    if (page == MAP_FAILED) abort();
    offset_seconds = page;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    /* Others may ask for the time before the constructor has run. */
    if (!system_clock) system_clock = dlsym(RTLD_NEXT, "clock_gettime");
    int result = system_clock(clock, now);
    if (offset_seconds && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += *offset_seconds;
    return result;
}
