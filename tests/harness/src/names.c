// Resolves the names below `.test` from the files in the folder NAMES. See `names.rs`.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// Reads the first line of a file in that folder. Returns 0 if there is none.
static int read_line(const char *name, char *line, int size) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("NAMES"), name);
    FILE *file = fopen(path, "r");
    if (!file) return 0;
    int is_read = fgets(line, size, file) != NULL;
    fclose(file);
    return is_read;
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (!name || !strstr(name, ".test")) return real(name, service, hints, found);
    char line[64];
    if (read_line("delay", line, sizeof line)) {
        if (atoi(line) < 0) return EAI_AGAIN;
        sleep(atoi(line));
    }
    return real(read_line(name, line, sizeof line) ? line : "127.0.0.1", service, hints, found);
}
