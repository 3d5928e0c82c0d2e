#include <stdio.h>

unsigned long crc(const char *text);

// Without an argument, it is a test that leaves a trace.
int main(int count, char **arguments) {
  return count < 2 ? crc("") || !fopen("tested", "w") : printf("%s %lx\n", VERSION, crc(arguments[1])) < 0;
}
