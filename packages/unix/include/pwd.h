// The user database, which is empty.
#pragma once
#include <sys/types.h>

struct passwd { char *pw_name, *pw_passwd; uid_t pw_uid; gid_t pw_gid; char *pw_gecos, *pw_dir, *pw_shell; };
#define getpwuid(id) ((void)(id), (struct passwd *)0)
#define getpwnam(name) ((void)(name), (struct passwd *)0)
#define getpwuid_r(id, entry, buffer, size, result) (*(result) = 0, 0)
