// The source of entropy. Mbed TLS knows only those of Unix and Windows.
#include <unistd.h>

int mbedtls_hardware_poll(void *context, unsigned char *to, size_t size, size_t *written) {
  (void)context;
  *written = size < 256 ? size : 256;
  return getentropy(to, *written) ? MBEDTLS_ERR_ENTROPY_SOURCE_FAILED : 0;
}
