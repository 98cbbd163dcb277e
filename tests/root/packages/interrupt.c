// Preloaded into a script: after a write to a file whose path matches FILE_PATTERN, it sends SIGNAL to the process group, as Ctrl-C does.
#include <fnmatch.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t write(int file, const void *bytes, size_t count) {
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) < 0 || fnmatch(getenv("FILE_PATTERN"), path, 0) != 0) {
        return syscall(SYS_write, file, bytes, count);
    }
    ssize_t written = syscall(SYS_write, file, bytes, count / 2);
    fputs("interrupted a write\n", stderr);
    kill(0, atoi(getenv("SIGNAL")));
    return written;
}
