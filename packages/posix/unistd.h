#include "posix.h"
#include_next <unistd.h>
