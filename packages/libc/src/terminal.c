// The settings and the size of a terminal.
#include "internal.h"

#include <termios.h>

enum { KEYS = 16 };

static int ask(enum request request, words values) {
  return !__assize_ask(request, values) ? 0 : (errno = errno == ENOTSUP ? ENOTTY : errno, -1);
}

WEAK int tcgetattr(int fd, struct termios *to) {
  words values = {fd};
  if (ask(GET_TERMINAL, values)) return -1;
  *to = (struct termios){.c_iflag = values[1], .c_oflag = values[2], .c_lflag = values[3], .c_cflag = CS8 | CREAD | B38400};
  return memcpy(to->c_cc, &values[4], KEYS), 0;
}

WEAK int tcsetattr(int fd, int when, const struct termios *it) {
  // These belong to a serial line, and stay as they are.
  if (it->c_cflag & PARENB || (it->c_cflag & CBAUD && (it->c_cflag & CBAUD) != B38400)) return errno = EINVAL, -1;
  words values = {fd, it->c_iflag, it->c_oflag, it->c_lflag, [6] = when == TCSAFLUSH};
  return memcpy(&values[4], it->c_cc, KEYS), ask(SET_TERMINAL, values);
}

WEAK int tcflush(int fd, int queue) {
  struct termios it;
  return tcgetattr(fd, &it) ?: queue == TCOFLUSH ? 0 : tcsetattr(fd, TCSAFLUSH, &it);
}

WEAK int tcdrain(int fd) { return ask(GET_TERMINAL, (words){fd}); }

WEAK int tcgetwinsize(int fd, struct winsize *to) {
  words values = {fd};
  return ask(WINDOW, values) ?: (*to = (struct winsize){values[0], values[1]}, 0);
}

WEAK pid_t tcgetpgrp(int fd) {
  words values = {fd};
  return ask(WINDOW, values) ?: values[2];
}

WEAK int cfsetospeed(struct termios *it, speed_t speed) { return it->c_cflag = (it->c_cflag & ~CBAUD) | (speed & CBAUD), 0; }
WEAK int cfsetispeed(struct termios *it, speed_t speed) { return speed ? cfsetospeed(it, speed) : 0; }
WEAK int cfsetspeed(struct termios *it, speed_t speed) { return cfsetospeed(it, speed); }

// A program can open its terminal only under this name.
WEAK char *ctermid(char *to) { return to ? strcpy(to, "/dev/tty") : "/dev/tty"; }
WEAK char *ttyname(int fd) { return isatty(fd) ? ctermid(NULL) : NULL; }
WEAK int ttyname_r(int fd, char *to, size_t size) { return !isatty(fd) ? errno : strlcpy(to, ctermid(NULL), size) < size ? 0 : ERANGE; }

WEAK char *getpass(const char *prompt) {
  static char line[256];
  struct termios before, hidden;
  int fd = open("/dev/tty", O_RDWR | O_CLOEXEC);
  if (fd < 0 || tcgetattr(fd, &before)) return close(fd), NULL;
  hidden = before, hidden.c_lflag &= ~ECHO;
  tcsetattr(fd, TCSAFLUSH, &hidden), dprintf(fd, "%s", prompt);
  ssize_t size = read(fd, line, sizeof line - 1);
  tcsetattr(fd, TCSAFLUSH, &before), dprintf(fd, "\n"), close(fd);
  if (size < 0) return NULL;
  return line[size] = 0, *strchrnul(line, '\n') = 0, line;
}
