// Command lines for the shell.
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <wasi/libc-environ.h>

#include "children.h"

// `fd` becomes the descriptor `as` of the command, unless it is -1.
static pid_t start(const char *command, int fd, int as) {
  struct launch launch = {0};
  __assize_inherit(&launch);
  if (fd >= 0) launch.fds[as] = __assize_host(fd);
  pid_t child = __assize_launch(&launch, "/bin/sh", (char *[]){"sh", "-c", (char *)command, NULL}, __wasilibc_get_environ());
  if (child < 0) __assize_miss_command();
  return child;
}

static int finish(pid_t child) {
  int status;
  while (waitpid(child, &status, 0) < 0) {
    if (errno != EINTR) return -1;
  }
  return status;
}

WEAK int system(const char *command) {
  if (!command) return __assize_has_system ? !access("/bin/sh", X_OK) : __assize_is_script();
  pid_t child = *command ? start(command, -1, 0) : 0;
  if (child <= 0) return child;
  // The keys for these signals are meant for the command.
  struct sigaction ignore = {.sa_handler = SIG_IGN}, interrupt, quit;
  sigaction(SIGINT, &ignore, &interrupt), sigaction(SIGQUIT, &ignore, &quit);
  int status = finish(child);
  sigaction(SIGINT, &interrupt, NULL), sigaction(SIGQUIT, &quit, NULL);
  return status;
}

static struct command { FILE *file; pid_t child; struct command *next; } *commands;

WEAK FILE *popen(const char *command, const char *mode) {
  int ends[2], writes = *mode == 'w';
  if (!writes && *mode != 'r') return errno = EINVAL, NULL;
  struct command *it = malloc(sizeof *it);
  if (!it || __assize_pipe(ends)) return free(it), __assize_miss_command(), NULL;
  for (int n = 0; n < 2; n++) fcntl(ends[n], F_SETFD, FD_CLOEXEC);
  it->child = start(command, ends[!writes], !writes);
  close(ends[!writes]);
  if (it->child < 0 || !(it->file = fdopen(ends[writes], writes ? "w" : "r"))) return close(ends[writes]), free(it), NULL;
  it->next = commands, commands = it;
  return it->file;
}

WEAK int pclose(FILE *file) {
  for (struct command **link = &commands, *it; (it = *link); link = &it->next) {
    if (it->file != file) continue;
    pid_t child = it->child;
    *link = it->next;
    return free(it), fclose(file), finish(child);
  }
  return errno = ECHILD, -1;
}
