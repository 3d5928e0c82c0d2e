# shellcheck shell=bash disable=SC2016,SC2164
# Programs of the set, the compiler and make, as children of the shell.
mkdir -p a/build a/out && cd a
seq 3 >../numbers
[ "$(awk '{ sum += $1 } END { print sum }' ../numbers)" = 6 ]
[ "$(awk --version | cut -c-11)" = 'awk version' ]
[ "$(figlet -f term wrapped)" = wrapped ]
printf '#!/usr/bin/lua\nprint(arg[1])' >script
[ "$(./script found)" = found ]
[ "$(lua -e 'while true do print(("y"):rep(9999)) end' | head -c 1)" = y ]

echo 'int half(int n) { return 8 / n; }' >build/half.c
echo 'int half(int); int main(int n, char **v, char **e) { return *e ? half(n - 1) : 0; }' >main.c
cc -c build/half.c main.c
cc -MD -MF build/half.d -c build/half.c -o build/half.o
grep -q half.c build/half.d
printf 'out/half: main.o build/libhalf.a(half.o)\n\t$(CC) $< -Lbuild -lhalf -o $@\nall:\n\t$(MAKE)' >Makefile
make -j4 all
[ "$(out/half x || echo $?)" = 8 ]
[ "$(out/half || echo $?)" = 134 ]
install -o root -g root out/half /out

cc -shared -fPIC -Wl,--whole-archive build/libhalf.a -o libhalf.so
touch /usr/local/half.h
cc -I/usr/local/ -include half.h -march=native -Wl,--no-undefined main.c -L. -lhalf
[ "$(./a.out x || echo $?)" = 8 ]

cp half.o half.sho && cc -shared -Wl,-soname,libother.so.1 half.sho -lc -o libother.so
echo 'void *malloc(unsigned long); void *more(int n) { return malloc(n); }' >more.c
cc main.c more.c -L. -lother -lc
[ "$(./a.out x || echo $?)" = 8 ]

printf 'b: a\n\tcp a b' >Makefile
echo 1 >a && make
echo 2 >a && make && make -q
[ "$(cat b)" = 2 ]

printf '#include <err.h>\nint main(void) { warnx("%%d left", 2); errx(3, "none"); }' >tally.c
c99 -m64 -fcommon -fcf-protection -Wl,-Bdynamic,--sort-common tally.c -o tally
{ ./tally 2>&1 || echo $?; } | xargs | grep '2 left.*none 3'

# Test frameworks keep `main` in an archive.
cat >address.c <<'END'
#include <netdb.h>
#include <stdio.h>
int main(int count, char **arguments) {
  struct addrinfo *found;
  char host[64], port[8];
  if (getaddrinfo(arguments[1], "80", NULL, &found)) return 1;
  getnameinfo(found->ai_addr, found->ai_addrlen, host, sizeof host, port, sizeof port, 0);
  printf("%s,%s\n", host, port);
}
END
cc -c address.c && ar rcs libaddress.a address.o && cc libaddress.a
[ "$(for it in 10.0.0.1 0:0::01 name; do ./a.out $it || echo none; done | xargs)" = '10.0.0.1,80 ::1,80 none' ]
