#include <string.h>
#include <zlib.h>

unsigned long crc(const char *text) { return crc32(0, (const Bytef *)text, strlen(text)); }
