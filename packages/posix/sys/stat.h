#include "../posix.h"
#include_next <sys/stat.h>
