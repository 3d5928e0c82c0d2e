// The names that BusyBox expects from Linux. The chosen utilities compile with them, but do not depend on them.
#pragma once
#include <sys/select.h>

#include "process.h"

enum { SOCK_RDM = 7, SOCK_SEQPACKET, SOCK_RAW };
#define clock_settime(...) posix_no()
#define settimeofday(...) posix_no()
#define ttyname_r(...) ENOTTY
#define chroot(path) posix_no()
#define getsid(pid) posix_no()
#define socket(...) posix_no()
#define bind(...) posix_no()
#define listen(...) posix_no()
