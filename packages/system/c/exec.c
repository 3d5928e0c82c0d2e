// Finds a program or the interpreter of a script, and starts it.
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wasi/libc-environ.h>

#include "children.h"

// Maximum number of scripts that interpret each other, as on Linux.
enum { INTERPRETERS_MAX = 4 };

// wasi-libc cannot tell which of the other descriptors should be closed.
WEAK void __assize_inherit(struct launch *launch) {
  for (int fd = 0; fd < INHERITABLE; fd++) launch->fds[fd] = fd < 3 && fcntl(fd, F_GETFL) >= 0 ? fd : -1;
}

WEAK void __assize_become(struct job *job) { __assize_try_job(job, 0), __assize_exit_with(job->status); }

static size_t length(char *const list[]) {
  size_t count = 0;
  while (list[count]) count++;
  return count;
}

static void put(FILE *to, const char *prefix, const char *text) { fputs(prefix, to), fputs(text, to), fputc(0, to); }

static struct job *describe(const struct launch *launch, const char *path, char *const argv[], char *const envp[]) {
  char *bytes;
  size_t size;
  FILE *to = open_memstream(&bytes, &size);
  if (!to) return NULL;
  fwrite(&(struct job){0}, offsetof(struct job, text), 1, to);
  put(to, "", path), put(to, "", launch->directory);
  while (*argv) put(to, "", *argv++);
  size_t middle = ftell(to);
  put(to, "PWD=", launch->directory);
  for (; envp && *envp; envp++) {
    if (strncmp(*envp, "PWD=", 4)) put(to, "", *envp);
  }
  if (ferror(to) | fclose(to)) return free(bytes), NULL;
  struct job *job = (struct job *)bytes;
  job->middle = middle - offsetof(struct job, text), job->size = size - offsetof(struct job, text);
  for (int fd = 0; fd < INHERITABLE; fd++) {
    if (launch->fds[fd] < 0) continue;
    job->pairs[job->count][0] = fd < 3 ? fd : INHERITED + fd, job->pairs[job->count++][1] = launch->fds[fd];
  }
  return job;
}

static pid_t start_installed(const struct launch *launch, struct job *job) {
  words texts = {ADDRESS(job->text), job->middle, ADDRESS(job->text + job->middle), job->size - job->middle};
  pid_t child = __assize_ask(LOAD, texts) ? -1 : launch->replaces_caller ? 0 : __assize_fork();
  if (child) return free(job), child;
  if (launch->prepare) launch->prepare(launch->argument);
  __assize_pass_mask();
  __assize_ask(EXEC, (words){ADDRESS(job->pairs), job->count});
  if (!launch->replaces_caller) _Exit(127);
  return free(job), -1;
}

static pid_t start_module(const struct launch *launch, const char *path, char *const argv[], char *const envp[]) {
  struct job *job = describe(launch, path, argv, envp);
  if (!job) return errno = ENOMEM, -1;
  if (__assize_has_system) return start_installed(launch, job);
  if (launch->replaces_caller) __assize_become(job);
  pid_t child = job->pid = __assize_new_pid();
  __assize_run_jobs(0);
  return __assize_try_job(job, 1), __assize_add_job(job), child;
}

// A script can begin with a brace too.
static int is_wrapper(const char *start) {
  if (*start++ != '{' || *(start += strspn(start, " \t\r\n")) != '"') return 0;
  start += 1 + strspn(start + 1, "abcdefghijklmnopqrstuvwxyz");
  return *start++ == '"' && start[strspn(start, " ")] == ':';
}

static int join(char to[PATH_MAX], const char *directory, const char *path) {
  return snprintf(to, PATH_MAX, "%s/%s", directory, path) < PATH_MAX || (errno = ENAMETOOLONG, 0);
}

static pid_t start_file(const struct launch *launch, const char *path, char *const argv[], char *const envp[], int depth) {
  char file[PATH_MAX], other[PATH_MAX], start[256] = "";
  if (!(*path == '/' ? join(file, "", path + 1) : join(file, launch->directory, path))) return -1;
  if (__assize_has_system) {
    pid_t child = start_module(launch, file, argv, envp);
    if (child >= 0 || errno != ENOEXEC) return child;
  } else if (!join(other, "", __assize_script_path(file)) || !realpath(other, file)) {
    return -1;
  }
  int fd = open(file, O_RDONLY);
  if (fd < 0) return -1;
  ssize_t size = read(fd, start, sizeof start - 1);
  close(fd);
  if (!memcmp(start, "\0asm\1", 5) || is_wrapper(start)) {
    return join(other, "", __assize_script_path(file)), start_module(launch, other, argv, envp);
  }
  if (size < 0) return errno = EACCES, -1;
  // With ENOEXEC, the caller would read a component or a native program as a script.
  if (memcmp(start, "#!", 2) && memchr(start, 0, size)) return errno = ENOTSUP, -1;
  if (memcmp(start, "#!", 2) && !(launch->searches && strcpy(start, "#!/bin/sh"))) return errno = ENOEXEC, -1;
  if (depth == INTERPRETERS_MAX) return errno = ELOOP, -1;

  char *list[length(argv) + 4], **next = list, *rest;
  for (char *end = strchrnul(start, '\n'); strchr(" \t\r\n", *end);) *end-- = 0;
  if (!(*next++ = strtok_r(start + 2, " \t", &rest))) return errno = ENOEXEC, -1;
  if (rest) *next++ = rest + strspn(rest, " \t");
  *next++ = (char *)path, *next = NULL;
  memcpy(next, argv + 1, length(argv) * sizeof *argv);
  pid_t child = start_file(launch, *list, list, envp, depth + 1);
  if (child >= 0 || __assize_has_system || errno != ENOENT) return child;
  // /usr/bin/perl stands for the program of an input, which the shell has linked.
  join(other, "/tmp/.bin", strrchr(*list, '/') ?: "?");
  return start_file(launch, other, list, envp, depth + 1);
}

pid_t __assize_launch(const struct launch *wanted, const char *name, char *const argv[], char *const envp[]) {
  if (!__assize_has_system && !__assize_is_script()) return errno = ENOSYS, -1;
  char current[PATH_MAX], path[PATH_MAX];
  struct launch launch = *wanted;
  if (!launch.directory && !(launch.directory = getcwd(current, sizeof current))) return -1;
  if (!*name) return errno = ENOENT, -1;
  if (!launch.searches || strchr(name, '/')) return start_file(&launch, name, argv, envp, 0);
  int error = ENOENT;
  for (char *rest = strdupa(getenv("PATH") ?: "/bin"), *directory; (directory = strsep(&rest, ":"));) {
    pid_t child = join(path, *directory ? directory : ".", name) ? start_file(&launch, path, argv, envp, 0) : -1;
    if (child >= 0 || (errno != ENOENT && errno != ENOTDIR && errno != EACCES)) return child;
    if (errno == EACCES) error = EACCES;
  }
  return errno = error, -1;
}

static int replace(const char *name, char *const argv[], char *const envp[], int searches) {
  struct launch launch = {.searches = searches, .replaces_caller = 1};
  return __assize_inherit(&launch), __assize_launch(&launch, name, argv, envp);
}

WEAK int execve(const char *path, char *const argv[], char *const envp[]) { return replace(path, argv, envp, 0); }
WEAK int execvpe(const char *name, char *const argv[], char *const envp[]) { return replace(name, argv, envp, 1); }
WEAK int execv(const char *path, char *const argv[]) { return replace(path, argv, __wasilibc_get_environ(), 0); }
WEAK int execvp(const char *name, char *const argv[]) { return replace(name, argv, __wasilibc_get_environ(), 1); }

// In WebAssembly, variable arguments are an array.
#define WITH_LIST(call) \
  va_list all; \
  va_start(all, first); \
  char **rest = (char **)all, *argv[length(rest) + 2]; \
  *argv = (char *)first, memcpy(argv + 1, rest, sizeof argv - sizeof *argv); \
  return call;

WEAK int execl(const char *path, const char *first, ...) { WITH_LIST(execv(path, argv)) }
WEAK int execlp(const char *name, const char *first, ...) { WITH_LIST(execvp(name, argv)) }
WEAK int execle(const char *path, const char *first, ...) { WITH_LIST(execve(path, argv, (char **)rest[length(rest) + 1])) }
