/* Slows down the syncs of one process. Loaded into it before everything else (LD_PRELOAD), this holds each sync up for the
   milliseconds that the file named in SYNC_DELAY_FILE holds, a 64-bit number. A change also applies to syncs that wait. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

enum { STEP_MS = 10 };

static const volatile int64_t *delay_ms;

__attribute__((constructor)) static void open_delay(void) {
    const char *name = getenv("SYNC_DELAY_FILE");
    int file = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    void *page = file < 0 ? MAP_FAILED : mmap(0, sizeof *delay_ms, PROT_READ, MAP_SHARED, file, 0);
    if (page == MAP_FAILED) abort();
    delay_ms = page;
}

/* The real sync is left out: no machine crashes here, and a busy disk would add delays of its own. */
static int held_up(void) {
    for (int64_t waited_ms = 0; waited_ms < *delay_ms; waited_ms += STEP_MS) usleep(STEP_MS * 1000);
    return 0;
}

int fsync(int file) { return held_up(); }

int fdatasync(int file) { return held_up(); }
