// usage: probe CASE PORT. Exits with 42 if the case passes.
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct sockaddr_in local_address(int fd) {
  struct sockaddr_in address;
  assert(getsockname(fd, (void *)&address, &(socklen_t){sizeof address}) == 0);
  return address;
}

static int bound(int type, int port) {
  struct sockaddr_in address = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
  int fd = socket(AF_INET, type, 0);
  assert(bind(fd, (void *)&address, sizeof address) == 0);
  return fd;
}

// The queue of the server is full, so no connection completes.
static void connecting(int port) {
  struct sockaddr_in to = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
  for (int is_bound = 1; is_bound >= 0; is_bound--) {
    int fd = is_bound ? bound(SOCK_STREAM, 0) : socket(AF_INET, SOCK_STREAM, 0);
    int own = is_bound ? local_address(fd).sin_port : 0;
    assert(fcntl(fd, F_SETFL, O_NONBLOCK) == 0);
    assert(connect(fd, (void *)&to, sizeof to) == -1 && errno == EINPROGRESS);
    assert(poll(&(struct pollfd){fd, POLLOUT}, 1, 50) == 0);
    assert(local_address(fd).sin_family == AF_INET && local_address(fd).sin_port == own);
    close(fd);
  }
}

static void reset(int port) {
  int fd = bound(SOCK_STREAM, port);
  assert(listen(fd, 1) == 0);
  puts("ready"), fflush(stdout), getchar();
  struct sockaddr_in peer;
  assert(accept(fd, (void *)&peer, &(socklen_t){sizeof peer}) >= 0 || errno == ECONNABORTED);
}

static void datagram(void) {
  int fd = bound(SOCK_DGRAM, 0);
  struct sockaddr_in own = local_address(fd);
  char text[8] = "";
  assert(sendto(fd, "ping", 4, 0, (void *)&own, sizeof own) == 4);
  assert(recv(fd, text, sizeof text, 0) == 4 && !strcmp(text, "ping"));
}

static void names(void) {
  struct addrinfo *found, hints = {.ai_flags = AI_PASSIVE | AI_NUMERICHOST, .ai_socktype = SOCK_DGRAM};
  char host[64], service[8];
  assert(getaddrinfo(NULL, "1234", &hints, &found) == 0);
  for (struct addrinfo *it = found; it; it = it->ai_next) {
    assert(getnameinfo(it->ai_addr, it->ai_addrlen, host, 2, NULL, 0, 0) == EAI_OVERFLOW);
    assert(getnameinfo(it->ai_addr, it->ai_addrlen, host, sizeof host, service, sizeof service, 0) == 0);
    assert(it->ai_socktype == SOCK_DGRAM && !strcmp(service, "1234") && !strcmp(host, it == found ? "0.0.0.0" : "::"));
  }
  freeaddrinfo(found);
  assert(getaddrinfo("localhost", "1", &hints, &found) == EAI_NONAME);
  assert(getaddrinfo("127.0.0.1", "65536", NULL, &found) == EAI_SERVICE);
  assert(getaddrinfo("127.0.0.1", "http", &(struct addrinfo){.ai_family = AF_INET6}, &found) == EAI_NONAME);
}

int main(int argc, char **argv, char **variables) {
  jmp_buf end;
  if (setjmp(end)) exit(42);
  if (!strcmp(argv[1], "connecting")) connecting(atoi(argv[2]));
  else if (!strcmp(argv[1], "reset")) reset(atoi(argv[2]));
  else if (!strcmp(argv[1], "datagram")) datagram();
  else if (!strcmp(argv[1], "names")) names();
  else return 2;
  longjmp(end, 1);
}
