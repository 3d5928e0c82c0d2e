// Host names and addresses. wasi-libc ignores most hints of `getaddrinfo`, and its other lookups always fail.
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// The `getaddrinfo` of wasi-libc. Without a service, it returns one entry for each address.
int __resolve(const char *, const char *, const struct addrinfo *, struct addrinfo **);

// Returns the port in network order, or -1.
static int port_of(const char *service, const struct addrinfo *hints) {
  char *end;
  unsigned long port = strtoul(service, &end, 10);
  if (!*end) return port > 65535 ? -1 : htons(port);
  const char *protocol = hints->ai_socktype == SOCK_DGRAM ? "udp" : "tcp";
  struct servent *entry = hints->ai_flags & AI_NUMERICSERV ? NULL : getservbyname(service, protocol);
  return entry ? entry->s_port : -1;
}

// Appends the entries for one host at `*end`, and moves that to the new end of the list.
static int append(const char *host, int port, const struct addrinfo *hints, struct addrinfo ***end) {
  struct addrinfo *found;
  int error = __resolve(host, NULL, hints, &found);
  if (error) return error;
  for (struct addrinfo *it = found; it; it = it->ai_next) {
    for (int is_udp = 0; is_udp < 2; is_udp++) {
      it->ai_socktype = is_udp ? SOCK_DGRAM : SOCK_STREAM;
      it->ai_protocol = is_udp ? IPPROTO_UDP : IPPROTO_TCP;
      if (hints->ai_socktype && hints->ai_socktype != it->ai_socktype) continue;
      if (hints->ai_protocol && hints->ai_protocol != it->ai_protocol) continue;
      // `freeaddrinfo` frees the entry and its address, but not its name.
      struct addrinfo *entry = malloc(sizeof *entry + strlen(host) + 1);
      struct sockaddr_in *address = malloc(it->ai_addrlen);
      if (!entry || !address) return free(entry), free(address), freeaddrinfo(found), EAI_MEMORY;
      *entry = *it;
      entry->ai_addr = memcpy(address, it->ai_addr, it->ai_addrlen);
      entry->ai_canonname = hints->ai_flags & AI_CANONNAME ? strcpy((char *)(entry + 1), host) : NULL;
      entry->ai_next = NULL;
      // Both families have the port at this offset.
      address->sin_port = port;
      **end = entry;
      *end = &entry->ai_next;
    }
  }
  return freeaddrinfo(found), 0;
}

static int is_address(const char *host) {
  struct in6_addr address;
  return inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, host, &address) == 1;
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
  hints = hints ?: &(struct addrinfo){0};
  if (host ? hints->ai_flags & AI_NUMERICHOST && !is_address(host) : !service) return EAI_NONAME;
  int port = port_of(service ?: "0", hints);
  if (port < 0) return EAI_SERVICE;
  int is_passive = hints->ai_flags & AI_PASSIVE;
  struct addrinfo *list = NULL, **end = &list;
  int error = append(host ?: is_passive ? "0.0.0.0" : "127.0.0.1", port, hints, &end);
  if (!error && !host) error = append(is_passive ? "::" : "::1", port, hints, &end);
  if (error || !list) return freeaddrinfo(list), error ?: EAI_NONAME;
  return *result = list, 0;
}

// WASI has no reverse lookups, so the host is always a number.
int getnameinfo(const struct sockaddr *address, socklen_t size, char *host, socklen_t host_size, char *service,
                socklen_t service_size, int flags) {
  const struct sockaddr_in *four = (const void *)address;
  const struct sockaddr_in6 *six = (const void *)address;
  int family = address->sa_family;
  if (family == AF_INET ? size < sizeof *four : family != AF_INET6 || size < sizeof *six) return EAI_FAMILY;
  if (host && host_size) {
    if (flags & NI_NAMEREQD) return EAI_NONAME;
    const void *bytes = family == AF_INET ? (const void *)&four->sin_addr : &six->sin6_addr;
    if (!inet_ntop(family, bytes, host, host_size)) return EAI_OVERFLOW;
  }
  if (!service || !service_size) return 0;
  struct servent *entry = flags & NI_NUMERICSERV ? NULL : getservbyport(four->sin_port, flags & NI_DGRAM ? "udp" : "tcp");
  int length = entry ? snprintf(service, service_size, "%s", entry->s_name)
                     : snprintf(service, service_size, "%d", ntohs(four->sin_port));
  return length < service_size ? 0 : EAI_OVERFLOW;
}

struct hostent *gethostbyname(const char *name) {
  enum { ADDRESSES_MAX = 32 };
  static struct addrinfo *found;
  static char *addresses[ADDRESSES_MAX + 1], *aliases[1];
  static struct hostent entry = {NULL, aliases, AF_INET, sizeof(struct in_addr), addresses};
  struct addrinfo *old = found, hints = {.ai_flags = AI_CANONNAME, .ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
  int error = getaddrinfo(name, NULL, &hints, &found);
  if (error) return h_errno = error == EAI_NONAME ? HOST_NOT_FOUND : error == EAI_AGAIN ? TRY_AGAIN : NO_RECOVERY, NULL;
  freeaddrinfo(old);
  int count = 0;
  for (struct addrinfo *it = found; it && count < ADDRESSES_MAX; it = it->ai_next) {
    addresses[count++] = (char *)&((struct sockaddr_in *)it->ai_addr)->sin_addr;
  }
  addresses[count] = NULL;
  entry.h_name = found->ai_canonname;
  return &entry;
}

const char *hstrerror(int error) {
  return gai_strerror(error == TRY_AGAIN ? EAI_AGAIN : error == NO_RECOVERY ? EAI_FAIL : EAI_NONAME);
}
