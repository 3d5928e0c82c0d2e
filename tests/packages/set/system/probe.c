// Checks the functions of the system layer. A native build must pass too.
#define _GNU_SOURCE
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <wctype.h>

#define FAILS(call, error) assert((call) == -1 && errno == error)

static struct stat about(const char *path) {
  struct stat it;
  assert(lstat(path, &it) == 0);
  return it;
}

static void modes(void) {
  assert(umask(027) == 022);
  int fd = open("a", O_CREAT | O_RDWR, 0777);
  assert(about("a").st_mode == (S_IFREG | 0750) && about("a").st_uid == getuid());
  assert(fchmod(fd, 0604) == 0 && about("a").st_mode == (S_IFREG | 0604));
  FAILS(access("a", X_OK), EACCES);
  assert(mkdir("d", 0700) == 0 && about("d").st_mode == (S_IFDIR | 0700));
  assert(chmod("d", 02711) == 0 && about("d").st_mode == (S_IFDIR | 02711));
  assert(fopen("b", "w") && about("b").st_mode == (S_IFREG | 0640));
  FAILS(chmod("missing", 0), ENOENT);
}

static void names(void) {
  char text[4096] = "", here[4096];
  assert(symlink("/opt/caf\xe9", "d/\xe9") == 0 && readlink("d/\xe9", text, 99) == 9 && !strcmp(text, "/opt/caf\xe9"));
  assert(link("a", "d/hard") == 0 && about("a").st_nlink == 2);
  assert(!fopen("", "r") && !opendir("") && errno == ENOENT);
  FAILS(rename("b", "missing/"), ENOTDIR);
  int directory = open("d", O_RDONLY);
  assert(rename("d", "e") == 0 && faccessat(directory, "hard", R_OK, 0) == 0);
  assert(getcwd(here, sizeof here) && fchdir(directory) == 0 && chdir("..") == 0);
  assert(!strcmp(getcwd(text, sizeof text), here) && strlen(here) > 1);
  assert(about("old").st_mtime == -100);
}

static void descriptors(void) {
  struct stat in, out;
  assert(fstat(0, &in) == 0 && fstat(1, &out) == 0 && S_ISFIFO(in.st_mode) && out.st_ino == about("out").st_ino);
  assert(!isatty(open("/dev/null", O_RDWR)));
  int first = open("a", O_RDWR), second = open("a", O_RDWR);
  assert(write(dup(first), "abc", 3) == 3 && lseek(first, 0, SEEK_CUR) == 3);
  assert(flock(first, LOCK_EX) == 0 && lockf(first, F_TLOCK, 0) == 0);
  FAILS(flock(second, LOCK_SH | LOCK_NB), EAGAIN);
  FAILS(flock(open("locked", O_RDONLY), LOCK_SH | LOCK_NB), EAGAIN);
  char *shared = mmap(NULL, 3, PROT_READ | PROT_WRITE, MAP_SHARED, first, 0), text[4] = "";
  shared[0] = 'A';
  assert(pwrite(second, "C", 1, 2) == 1 && shared[2] == 'C' && munmap(shared, 3) == 0);
  assert(read(second, text, 3) == 3 && !strcmp(text, "AbC"));
  char template[] = "/tmp/probeXXXXXX";
  assert(mkstemp(template) >= 0 && unlink(template) == 0 && fileno(tmpfile()) > 2);
}

static volatile int received;
static void receive(int number) { received = number; }

static void signals(void) {
  struct timespec rest;
  assert(signal(SIGHUP, SIG_IGN) == SIG_IGN && signal(SIGALRM, receive) == SIG_DFL);
  clock_t before = clock();
  alarm(1);
  FAILS(nanosleep(&(struct timespec){9999}, &rest), EINTR);
  assert(received == SIGALRM && rest.tv_sec > 0 && rest.tv_sec < 9999 + 1 && clock() - before < CLOCKS_PER_SEC);
  sigset_t set;
  sigemptyset(&set), sigaddset(&set, SIGALRM), signal(SIGALRM, SIG_DFL), sigprocmask(SIG_BLOCK, &set, NULL);
  received = 0, alarm(1), sleep(2);
  assert(signal(SIGALRM, receive) == SIG_DFL && !received && sigprocmask(SIG_UNBLOCK, &set, NULL) == 0 && received);
}

static void settings(void) {
  char text[32];
  strftime(text, sizeof text, "%H %Z %z", localtime(&(time_t){1690000000}));
  assert(!strcmp(text, "06 CEST +0200"));
  assert(mktime(&(struct tm){40, 26, 6, 22, 6, 123, .tm_isdst = -1}) == 1690000000);
  assert(setenv("TZ", "JST-9", 1) == 0 && (tzset(), localtime(&(time_t){0})->tm_hour == 9));
  assert(setlocale(LC_ALL, "") && MB_CUR_MAX == 1 && !setlocale(LC_ALL, "xx_XX"));
  assert(setlocale(LC_ALL, "C.UTF-8") && towupper(0xdf) == 0xdf && iswlower(0xdf) && towupper(0xe9) == 0xc9);
}

int main(void) {
  modes(), names(), descriptors(), signals(), settings();
  puts("passed");
}
