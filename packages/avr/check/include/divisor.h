#define DIVISOR 3
