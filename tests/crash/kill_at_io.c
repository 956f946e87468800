// Preloaded into cairnd: the process is killed just before its $KILL_AT-th blocking write, sync, rename or unlink,
// counted from when the file $KILL_ARMED exists, if that is set.
// Those are all the steps of the metadata stores; the engine's I/O goes through io_uring.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static atomic_long steps;

static void step(void) {
  const char* armed = getenv("KILL_ARMED");
  if ((armed != NULL && access(armed, F_OK) != 0) || ++steps < atol(getenv("KILL_AT"))) return;
  kill(getpid(), SIGKILL);
  for (;;) pause();
}

#define FORWARD(name, ...) (step(), ((__typeof__(&name))dlsym(RTLD_NEXT, #name))(__VA_ARGS__))

ssize_t pwrite(int fd, const void* data, size_t size, off_t at) { return FORWARD(pwrite, fd, data, size, at); }
int fdatasync(int fd) { return FORWARD(fdatasync, fd); }
int fsync(int fd) { return FORWARD(fsync, fd); }
int rename(const char* from, const char* to) { return FORWARD(rename, from, to); }
int unlink(const char* path) { return FORWARD(unlink, path); }
