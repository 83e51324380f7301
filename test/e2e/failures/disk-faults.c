// For LD_PRELOAD. While the file FLAGS/<fault>.<pid> exists, that process has the fault on all regular files.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static int has(const char *fault) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%s.%d", FLAGS, fault, getpid());
  return access(path, F_OK) == 0;
}

static int fails(int fd, int is_write) {
  struct stat found;
  if (fstat(fd, &found) != 0 || !S_ISREG(found.st_mode)) return 0;
  while (has("hung-writes")) usleep(20000);
  if (!is_write || !has("full-disk")) return 0;
  errno = ENOSPC;
  return 1;
}

#define WRAP(type, name, is_write, parameters, arguments) \
  type name parameters {                                  \
    static type(*real) parameters;                        \
    if (!real) real = dlsym(RTLD_NEXT, #name);            \
    return fails(fd, is_write) ? -1 : real arguments;     \
  }

WRAP(ssize_t, write, 1, (int fd, const void *bytes, size_t size), (fd, bytes, size))
WRAP(ssize_t, writev, 1, (int fd, const struct iovec *parts, int count), (fd, parts, count))
WRAP(ssize_t, pwrite64, 1, (int fd, const void *bytes, size_t size, off64_t at), (fd, bytes, size, at))
WRAP(int, fsync, 0, (int fd), (fd))
WRAP(int, fdatasync, 0, (int fd), (fd))
