#include <stdio.h>
#include <zlib.h>

int main(void) {
  unsigned char text[8];
  printf("%lx\n", crc32(0, text, gzread(gzopen(DATA, "r"), text, sizeof text)));
}
