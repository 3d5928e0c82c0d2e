#include <stdint.h>

int32_t step(void);

int32_t scale(int32_t factor) { return step() * (int8_t)factor; }
