#include_next <sys/socket.h>
#if defined __wasip1__ && !defined SHELL_SYS_SOCKET_H
#define SHELL_SYS_SOCKET_H
/* WASI preview 1 has only connected sockets, which ignore addresses. Symbols would hide those of WASI 0.2. */
static __inline ssize_t __recvfrom(int __fd, void *__data, size_t __size, int __flags, socklen_t *__length) {
  if (__length) *__length = 0;
  return recv(__fd, __data, __size, __flags);
}
#define recvfrom(fd, data, size, flags, address, length) __recvfrom(fd, data, size, flags, length)
#define sendto(fd, data, size, flags, address, length) send(fd, data, size, flags)
#endif
