// Without an argument, checks what holds in a build too. An argument selects a test for an installed program.
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

static volatile sig_atomic_t last_signal;
static void note(int number, siginfo_t *info, void *context) { last_signal = info->si_signo; }

static int status_of(pid_t child) {
  int status;
  assert(waitpid(child, &status, 0) == child);
  return status;
}

static int reads(int fd, const char *text) {
  char line[99] = "";
  return read(fd, line, sizeof line - 1) >= 0 && !strcmp(line, text);
}

// Starts a command in the directory `inner`, with pipes to and from it.
static pid_t filter(const char *command, int *to, int *from) {
  int input[2], output[2];
  pid_t child;
  posix_spawn_file_actions_t actions;
  assert(!pipe2(input, O_CLOEXEC) && !pipe2(output, O_CLOEXEC));
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, input[0], 0);
  posix_spawn_file_actions_adddup2(&actions, output[1], 3);
  posix_spawn_file_actions_addchdir_np(&actions, "inner");
  assert(!posix_spawnp(&child, "sh", &actions, NULL, (char *[]){"sh", "-c", (char *)command, NULL}, (char *[]){"A=b", NULL}));
  close(input[0]), close(output[1]);
  return *to = input[1], *from = output[0], child;
}

static void check_commands(void) {
  assert(system(NULL) && system("exit 3") == 3 << 8 && system("kill -TERM $$") == SIGTERM);
  FILE *stream = popen("wc -l >inner/count", "w");
  for (int n = 0; n < 100000; n++) fputs("line\n", stream);
  assert(pclose(stream) == 0);
  stream = popen("cat inner/count; exit 1", "r");
  assert(reads(fileno(stream), "100000\n") && pclose(stream) == 1 << 8);

  int to, from;
  pid_t child = filter("echo $(cat) $A * >&3", &to, &from);
  assert(poll(&(struct pollfd){from, POLLIN}, 1, 10) == 0 && waitpid(child, NULL, WNOHANG) == 0);
  assert(write(to, "a", 1) == 1 && !close(to) && reads(from, "a b count\n") && status_of(child) == 0);
  child = filter("exec cat", &to, &from);
  assert(!kill(child, SIGKILL) && status_of(child) == SIGKILL);
  assert(posix_spawnp(&child, "no-such-command", NULL, NULL, (char *[]){"x", NULL}, environ) == ENOENT);
  assert(wait(NULL) == -1 && errno == ECHILD);
}

static void check_fork(void) {
  static int copied = 1;
  int ends[2];
  sigaction(SIGUSR1, &(struct sigaction){.sa_sigaction = note, .sa_flags = SA_SIGINFO | SA_RESTART}, NULL);
  assert(!pipe(ends));
  pid_t child = fork();
  if (!child) {
    copied = 2, kill(getppid(), SIGUSR1), dup2(ends[0], 0);
    for (int fd = 3; fd < 99; fd++) close(fd);
    execlp("grep", "grep", "-q", "word", NULL);
    _exit(127);
  }
  assert(write(ends[1], "word\n", 5) == 5 && !close(ends[1]));
  assert(status_of(child) == 0 && copied == 1);
  while (last_signal != SIGUSR1) usleep(1000);
}

static void check_alarm(void) {
  struct timespec rest;
  sigaction(SIGALRM, &(struct sigaction){.sa_sigaction = note, .sa_flags = SA_SIGINFO}, NULL);
  assert(!alarm(1) && nanosleep(&(struct timespec){1000}, &rest) == -1 && errno == EINTR);
  assert(last_signal == SIGALRM && rest.tv_sec > 900);
  assert(!strcmp(strcasestr("aaAAbc", "aaB"), "AAbc") && !strcasestr("ab", "abc") && *strcasestr("a", "") == 'a');
}

static pid_t start(const char *command, short flags, pid_t group, int blocked) {
  pid_t child;
  sigset_t mask;
  posix_spawnattr_t attributes;
  sigemptyset(&mask), sigaddset(&mask, blocked), posix_spawnattr_init(&attributes), posix_spawnattr_setflags(&attributes, flags);
  posix_spawnattr_setpgroup(&attributes, group), posix_spawnattr_setsigmask(&attributes, &mask);
  errno = posix_spawnp(&child, "children", NULL, &attributes, (char *[]){"children", (char *)command, NULL}, environ);
  return errno ? -1 : child;
}

static void check_attributes(void) {
  pid_t leader = start("sleep", POSIX_SPAWN_SETPGROUP, 0, 0), member = start("sleep", POSIX_SPAWN_SETPGROUP, leader, 0);
  assert(!kill(-leader, SIGKILL) && status_of(leader) == SIGKILL && status_of(member) == SIGKILL);
  assert(start("sleep", POSIX_SPAWN_SETPGROUP, leader, 0) == -1 && errno == EPERM);

  pid_t child = start("unblock", POSIX_SPAWN_SETSIGMASK, 0, SIGUSR1);
  assert(status_of(child) == SIGUSR1);
  sigset_t mask;
  sigemptyset(&mask), sigaddset(&mask, SIGUSR1), sigprocmask(SIG_BLOCK, &mask, NULL);
  child = start("unblock", 0, 0, 0);
  assert(status_of(child) == SIGUSR1);

  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions), posix_spawn_file_actions_addclose(&actions, 1), posix_spawn_file_actions_adddup2(&actions, 1, 2);
  assert(posix_spawnp(&child, "true", &actions, NULL, (char *[]){"true", NULL}, environ) == EBADF);
  signal(SIGCHLD, SIG_IGN);
  assert(!posix_spawnp(&child, "true", NULL, NULL, (char *[]){"true", NULL}, environ) && wait(NULL) == -1 && errno == ECHILD);
}

// Dies of SIGUSR1 only if that signal is blocked at the start.
static int unblock(void) {
  sigset_t mask;
  sigprocmask(SIG_BLOCK, NULL, &mask);
  return sigismember(&mask, SIGUSR1) && !raise(SIGUSR1) && sigprocmask(SIG_UNBLOCK, &mask, NULL);
}

int main(int count, char **arguments) {
  mkdir("inner", 0777);
  if (count < 2) {
    check_commands(), check_fork(), check_alarm();
  } else if (!strcmp(arguments[1], "dialogue")) {
    int to, from;
    pid_t child = filter("while read -r line; do echo $((line * 2)) >&3; done", &to, &from);
    assert(write(to, "2\n", 2) == 2 && reads(from, "4\n") && write(to, "4\n", 2) == 2 && reads(from, "8\n"));
    assert(!close(to) && status_of(child) == 0);
    assert(kill(getppid(), SIGCONT) == -1 && errno == EPERM);
  } else if (!strcmp(arguments[1], "attributes")) {
    check_attributes();
  } else if (!strcmp(arguments[1], "sleep")) {
    return sleep(100);
  } else if (!strcmp(arguments[1], "unblock")) {
    return unblock();
  } else {
    struct termios settings;
    assert(!tcgetattr(0, &settings) && (cfmakeraw(&settings), !tcsetattr(0, TCSANOW, &settings)));
    fputs("\33[?1049h\33[?25l", stderr);
    abort();
  }
  return puts("passed") < 0;
}
