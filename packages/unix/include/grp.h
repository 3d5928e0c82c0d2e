// The group database, which is empty.
#pragma once
#include <sys/types.h>

struct group { char *gr_name, *gr_passwd; gid_t gr_gid; char **gr_mem; };
#define getgrgid(id) ((void)(id), (struct group *)0)
#define getgrnam(name) ((void)(name), (struct group *)0)
