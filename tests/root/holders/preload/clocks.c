// Sets the wall clock and the raw clock of one program off, by the seconds in the file `clocks` of its directory.
//
// kunci and Go call the kernel's vDSO without the C library, where libfaketime doesn't reach them. So this writes a jump into
// the process's private copy of the vDSO, as a debugger writes a breakpoint.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile struct { int64_t wall, raw; } *offsets;

static int read_false_clock(clockid_t clock, struct timespec *now) {
    if (syscall(SYS_clock_gettime, clock, now) != 0) return -errno;
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += offsets->wall;
    if (clock == CLOCK_MONOTONIC_RAW) now->tv_sec += offsets->raw;
    return 0;
}

int gettimeofday(struct timeval *now, __attribute__((unused)) void *zone) {
    struct timespec exact;
    int status = clock_gettime(CLOCK_REALTIME, &exact);
    TIMESPEC_TO_TIMEVAL(now, &exact);
    return status;
}

__attribute__((constructor)) static void replace_clocks(void) {
#if defined(__x86_64__)
    const char *name = "__vdso_clock_gettime";
    // movabs rax, target; jmp rax
    struct __attribute__((packed)) { uint16_t load; void *target; uint16_t go; } jump = {0xb848, read_false_clock, 0xe0ff};
#else
    const char *name = "__kernel_clock_gettime";
    // On AArch64: ldr x16, target; br x16
    struct { uint32_t load, go; void *target; } jump = {0x58000050, 0xd61f0200, read_false_clock};
#endif
    char path[4096];
    snprintf(path, sizeof path, "%s/clocks", getenv("directory"));
    int file = open(path, O_RDONLY), memory = open("/proc/self/mem", O_WRONLY);
    offsets = mmap(NULL, sizeof *offsets, PROT_READ, MAP_SHARED, file, 0);
    void *entry = dlsym(dlopen("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD), name);
    if (offsets == MAP_FAILED || pwrite(memory, &jump, sizeof jump, (off_t)entry) != sizeof jump) {
        perror("replace the clocks of this process");
        abort();
    }
    close(file);
    close(memory);
}
