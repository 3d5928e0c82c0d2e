// Replaces the parts of BusyBox that its own build would generate, or that need Linux.
#include <errno.h>
static int *libc_errno(void) { return &errno; }
#include "libbb.h"

#define APPLET(name, main) int main(int, char **);
#include "applets.h"
#undef APPLET

const char *applet_name;
char **shorten_options(char **argv);

unsigned string_array_len(char **list) {
  unsigned count = 0;
  while (list[count]) count++;
  return count;
}

void bb_show_usage(void) { bb_simple_error_msg_and_die("invalid arguments"); }

int main(int argc, char **argv) {
  bb_errno = libc_errno(), applet_name = bb_basename(argv[0]);
  if (is_prefixed_with(applet_name, "busybox")) {
#define APPLET(name, main) name "\n"
    const char *all =
#include "applets.h"
        ;
#undef APPLET
    if (argc < 2 || *argv[1] == '-') return fputs(all, stdout) < 0;
    applet_name = *++argv;
  }
  argv = shorten_options(argv), argc = string_array_len(argv);
#define APPLET(name, main) if (!strcmp(applet_name, name)) exit(main(argc, argv));
#include "applets.h"
  bb_simple_error_msg_and_die("no such utility");
}
