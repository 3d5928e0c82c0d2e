// Terminal control, which always fails.
#pragma once
#include <errno.h>

struct termios { unsigned c_iflag, c_oflag, c_cflag, c_lflag; unsigned char c_cc[32]; };
#define ICANON 2
#define ECHO 8
#define ECHONL 64
#define VTIME 5
#define VMIN 6
#define TCSANOW 0
#define TCSAFLUSH 2
#define tcgetattr(fd, settings) (errno = ENOTTY, -1)
#define tcsetattr(fd, when, settings) (errno = ENOTTY, -1)
