#include <mbedtls/sha256.h>
#include <stdio.h>

#include "module.h"

typedef struct {
  char hex[65];
} Digest;

static inline Digest sha256(Bytes bytes) {
  unsigned char hash[32];
  if (mbedtls_sha256(bytes.data, bytes.size, hash, 0) != 0) fail("cannot compute a SHA-256");
  Digest digest;
  for (size_t index = 0; index < sizeof hash; index++) sprintf(digest.hex + 2 * index, "%02x", hash[index]);
  return digest;
}
