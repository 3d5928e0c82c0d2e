// `exec` runs a program as a child of the host, and then ends with its status.
#include "internal.h"

int IMPORT(process_spawn)(char *args, size_t, char *env, size_t, int (*pairs)[2], size_t);

// Maximum number of scripts that interpret each other, as on Linux.
enum { INTERPRETERS_MAX = 4 };

static void put(FILE *list, const char *prefix, const char *text) { fprintf(list, "%s%s%c", prefix, text, 0); }

static int run(const char *path, char *const argv[], char *const envp[]) {
  char directory[PATH_MAX] = "/", *text;
  size_t size;
  getcwd(directory, sizeof directory);
  FILE *list = open_memstream(&text, &size);
  put(list, "/", sandbox_path(path));
  put(list, "", directory);
  while (*argv) put(list, "", *argv++);
  size_t middle = ftell(list);
  put(list, "PWD=", directory);
  for (; envp && *envp; envp++) {
    if (strncmp(*envp, "PWD=", 4)) put(list, "", *envp);
  }
  fclose(list);
  int pairs[DESCRIPTORS][2], count = 0;
  for (int fd = 0; fd < DESCRIPTORS; fd++) {
    struct descriptor it = descriptor_table[fd];
    if (it.is_open && !it.closes_on_exec) pairs[count][0] = fd < 3 ? fd : INHERITED + fd, pairs[count++][1] = it.host;
  }
  int status = process_spawn(text, middle, text + middle, size - middle, pairs, count);
  return free(text), status;
}

// A script can begin with a brace too.
static int is_wrapper(const char *start) {
  char colon[2];
  return sscanf(start, "{ \"%*[a-z]\" %1[:]", colon) == 1;
}

static size_t length(char *const list[]) {
  size_t count = 0;
  while (list[count]) count++;
  return count;
}

static int execute(const char *path, char *const argv[], char *const envp[], int interpreters) {
  char real[PATH_MAX], start[256] = "";
  int fd = realpath(path, real) ? open(real, O_RDONLY) : -1;
  if (fd < 0) return -1;
  ssize_t size = read(fd, start, sizeof start - 1);
  close(fd);
  if (!memcmp(start, "\0asm\1", 5) || is_wrapper(start)) end_process(run(real, argv, envp));
  if (size < 0) return errno = EACCES, -1;
  // With ENOEXEC, the caller would read a component or a native program as a script.
  if (memcmp(start, "#!", 2)) return errno = memchr(start, 0, size) ? ENOTSUP : ENOEXEC, -1;
  if (interpreters == INTERPRETERS_MAX) return errno = ELOOP, -1;

  char *list[length(argv) + 3], **next = list, *rest, found[PATH_MAX];
  for (char *end = strchrnul(start, '\n'); strchr(" \t\r\n", *end);) *end-- = 0;
  if (!(*next++ = strtok_r(start + 2, " \t", &rest))) return errno = ENOEXEC, -1;
  if (rest) *next++ = rest + strspn(rest, " \t");
  *next++ = (char *)path;
  memcpy(next, argv + 1, length(argv) * sizeof *argv);
  // /usr/bin/perl stands for the program of an input, which setup.sh has linked.
  snprintf(found, sizeof found, "/tmp/.bin%s", strrchr(*list, '/') ?: "/?");
  return execute(access(*list, F_OK) ? found : *list, list, envp, interpreters + 1);
}

int execve(const char *path, char *const argv[], char *const envp[]) { return execute(path, argv, envp, 0); }
int execv(const char *path, char *const argv[]) { return execve(path, argv, environ); }

int execvp(const char *name, char *const argv[]) {
  if (strchr(name, '/')) {
    if (execv(name, argv), errno != ENOEXEC) return -1;
    char *list[length(argv) + 2];
    list[0] = "sh", list[1] = (char *)name;
    memcpy(list + 2, argv + 1, length(argv) * sizeof *argv);
    return execv("/bin/sh", list);
  }
  char path[PATH_MAX], *rest = strdupa(getenv("PATH") ?: "/bin");
  for (char *directory; (directory = strsep(&rest, ":"));) {
    snprintf(path, sizeof path, "%s/%s", *directory ? directory : ".", name);
    if (execvp(path, argv), errno != ENOENT && errno != ENOTDIR && errno != EACCES) break;
  }
  return -1;
}

static int run_command(const char *command, int fd, int as) {
  int status;
  pid_t child = vfork();
  if (!child) dup2(fd, as), execv("/bin/sh", (char *[]){"sh", "-c", (char *)command, NULL}), _exit(127);
  return waitpid(child, &status, 0), status;
}

int system(const char *command) { return command ? run_command(command, 0, 0) : 1; }

// A command that reads from the pipe starts when the pipe is closed, or at the exit.
static struct command { FILE *file; char *waiting; int reader, status; } commands[DESCRIPTORS];

FILE *popen(const char *command, const char *mode) {
  int ends[2], writes = *mode == 'w';
  if (pipe(ends)) return NULL;
  for (int n = 0; n < 2; n++) fcntl(ends[n], F_SETFD, FD_CLOEXEC);
  struct command *it = &commands[ends[writes]];
  if (writes) it->waiting = strdup(command), it->reader = ends[0];
  else it->status = run_command(command, ends[1], 1), close(ends[1]);
  return it->file = fdopen(ends[writes], mode);
}

int pclose(FILE *file) {
  struct command *it = &commands[fileno(file)];
  fclose(file);
  if (it->waiting) it->status = run_command(it->waiting, it->reader, 0), close(it->reader);
  free(it->waiting), it->waiting = NULL;
  return it->status;
}

__attribute__((destructor)) static void run_waiting(void) {
  for (int fd = 0; fd < DESCRIPTORS; fd++) {
    if (commands[fd].waiting) pclose(commands[fd].file);
  }
}
