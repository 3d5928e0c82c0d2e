// The size of the hex file changes if the libraries lack the workaround for the skip erratum, or if it has the fuses.
#include <avr/io.h>
#include <stdlib.h>
#include "divisor.h"

FUSES = { 0 };
volatile long long number = -9;
char seven(void);

int main(void) { return number / DIVISOR + seven() + strtol("1", NULL, 0); }
