// Holds each wrapper and each reaper before its `main`, until the search has had the chance to attach strace to it.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

// glibc passes the program's arguments to a constructor.
__attribute__((constructor)) static void wait_at_gate(int count, char **arguments) {
    const char *gate = getenv("gate"), *kunci = getenv("kunci");
    if (count == 0 || !gate || !kunci) return;
    if (strcmp(arguments[0], kunci) != 0 && strcmp(arguments[0], "lock-reaper") != 0) return;

    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "%s", gate);
    int connection = socket(AF_UNIX, SOCK_STREAM, 0);
    if (connect(connection, (struct sockaddr *)&address, sizeof address) != 0) abort();
    // kunci doesn't use `readv`, so this wait changes the number of none of its calls.
    char byte;
    if (readv(connection, &(struct iovec){&byte, 1}, 1) != 0) abort();
    close(connection);
}
