// Preloaded into a node, makes each sync 300 ms longer while the file $SLOW_SYNCS_WHILE exists.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static int call_late(const char *name, int file) {
    const char *marker = getenv("SLOW_SYNCS_WHILE");
    if (marker && access(marker, F_OK) == 0) {
        struct timespec rest = {.tv_nsec = 300 * 1000 * 1000};
        while (nanosleep(&rest, &rest) != 0 && errno == EINTR) {}
    }
    int (*original)(int) = dlsym(RTLD_NEXT, name);
    return original(file);
}

int fsync(int file) { return call_late("fsync", file); }

int fdatasync(int file) { return call_late("fdatasync", file); }
