#include "posix.h"
#include_next <signal.h>
