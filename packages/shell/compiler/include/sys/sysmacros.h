#ifndef SHELL_SYS_SYSMACROS_H
#define SHELL_SYS_SYSMACROS_H
#define major(device) ((unsigned)(device) >> 8)
#define minor(device) ((unsigned)(device) & 255)
#define makedev(high, low) ((high) << 8 | (low))
#endif
