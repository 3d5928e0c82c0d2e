# shellcheck shell=bash disable=SC2086
# The headers fit together, and all that they declare is a symbol that links.
posix='aio arpa/inet assert complex cpio ctype dirent dlfcn endian errno fcntl fenv float fmtmsg fnmatch ftw glob grp iconv
  inttypes langinfo libgen libintl limits locale math monetary mqueue net/if netdb netinet/in netinet/tcp nl_types poll pthread
  pwd regex sched search semaphore setjmp signal spawn stdint stdio stdlib string strings stropts sys/ipc sys/mman sys/msg
  sys/resource sys/select sys/sem sys/shm sys/socket sys/stat sys/statvfs sys/time sys/times sys/types sys/uio sys/un
  sys/utsname sys/wait syslog tar termios threads time uchar ulimit unistd utime utmpx wchar wctype wordexp'
others='err error fts getopt ifaddrs malloc mntent paths pty stdio_ext sys/file sys/ioctl sys/param sys/random sys/sysmacros utmp'

# Each header comes first once, and is followed by all. That has every pair in both orders.
for first in $posix $others; do printf '#include <%s.h>\n' $first $posix $others >"first-${first/\//-}.c"; done
for flags in -D_GNU_SOURCE -D_DEFAULT_SOURCE -D_XOPEN_SOURCE=700 '-std=c99 -D_POSIX_C_SOURCE=200809L' -std=gnu89; do
  cc $flags -fsyntax-only first-*.c
done
grep -v -e complex -e threads first-unistd.c | c++ -xc++ -fsyntax-only -

# usage: link_all FLAG HEADER...
link_all() {
  flag=$1 && shift
  printf '#include <%s.h>\n' "$@" >all.c
  names=$(cc "$flag" -fsyntax-only -Xclang -ast-dump all.c | grep -v -e implicit -e static |
    sed -n "s/^.-FunctionDecl[^']* \([a-z][a-z_0-9]*\) '.*/\1/p" | grep -vxE 'alloca|syscall|(sig)?setjmp|longjmp' | sort -u)
  [ "$(echo $names | wc -w)" -gt 1000 ]
  { echo 'void *const all[] = {'; printf '%s,\n' $names; echo '}; int main(int n, char **v) { return !all[n]; }'; } >>all.c
  cc "$flag" -w -O0 -Wl,--error-limit=0,--fatal-warnings all.c
  ./a.out
}
link_all -D_XOPEN_SOURCE=700 $posix $others
