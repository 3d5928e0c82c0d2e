// Without a network, only numeric addresses can be looked up. Programs use these functions to parse and print them.
#ifdef __wasip1__
#include "internal.h"

#include <arpa/inet.h>
#include <netdb.h>

union address { struct sockaddr any; struct sockaddr_in v4; struct sockaddr_in6 v6; };

WEAK int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
  hints = hints ?: &(struct addrinfo){0};
  char *end;
  unsigned long port = strtoul(service ?: "0", &end, 10);
  if (*end || port > 65535) return EAI_SERVICE;
  union address address = {.v6 = {.sin6_port = htons(port)}};
  int family = host && strchr(host, ':') ? AF_INET6 : AF_INET;
  void *bytes = family == AF_INET ? (void *)&address.v4.sin_addr : &address.v6.sin6_addr;
  if (!host || (hints->ai_family ?: family) != family || inet_pton(family, host, bytes) != 1) return EAI_NONAME;
  address.any.sa_family = family;

  struct { struct addrinfo info; union address address; } *entry = malloc(sizeof *entry);
  if (!entry) return EAI_MEMORY;
  entry->address = address;
  entry->info = (struct addrinfo){
    .ai_family = family,
    .ai_socktype = hints->ai_socktype ?: SOCK_STREAM,
    .ai_protocol = hints->ai_protocol,
    .ai_addrlen = family == AF_INET ? sizeof address.v4 : sizeof address.v6,
    .ai_addr = &entry->address.any,
  };
  return *result = &entry->info, 0;
}

WEAK void freeaddrinfo(struct addrinfo *list) { free(list); }

WEAK int getnameinfo(
  const struct sockaddr *any, socklen_t, char *host, socklen_t host_size, char *service, socklen_t service_size, int flags
) {
  const union address *address = (const void *)any;
  if (any->sa_family != AF_INET && any->sa_family != AF_INET6) return EAI_FAMILY;
  if (flags & NI_NAMEREQD) return EAI_NONAME;
  const void *bytes = any->sa_family == AF_INET ? (const void *)&address->v4.sin_addr : &address->v6.sin6_addr;
  if (host && host_size && !inet_ntop(any->sa_family, bytes, host, host_size)) return EAI_OVERFLOW;
  if (service && service_size && snprintf(service, service_size, "%d", ntohs(address->v4.sin_port)) >= service_size) return EAI_OVERFLOW;
  return 0;
}
#endif
