// The configuration of Mbed TLS.
#define MBEDTLS_SHA256_C
