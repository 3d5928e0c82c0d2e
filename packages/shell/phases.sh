#!/bin/sh
# shellcheck shell=bash
# The default phases of a package.
# usage: phase touch_patched|configure|build|check|install|finish [ARGUMENT]...
set -eu
system=$ASSIZE_BUILD_SYSTEM
# The set has no tools for manuals in these formats.
for tool in MAKEINFO:makeinfo HELP2MAN:help2man GTKDOCIZE:gtkdocize; do
  command -v "${tool#*:}" >/dev/null || export "${tool%:*}=true"
done

# Makes the patched files newer than the others, so that make regenerates what depends on them.
touch_patched() {
  touch /tmp/.patched
  (cd /in/unpatched && find . -type f -exec sha256sum {} +) >/tmp/.unpatched
  sha256sum -c /tmp/.unpatched 2>/dev/null | sed -n 's/: FAILED$//p' | while IFS= read -r file; do
    case $file in
      */Makefile.am) generated=${file%am}in ;;
      */configure.ac | */configure.in) generated=${file%.*} ;;
      ./aclocal.m4 | ./acinclude.m4 | ./m4/*.m4) generated=configure ;;
      *) touch -c -r /tmp/.patched "$file" && continue ;;
    esac
    if [ "$system" != autoreconf ] && cmp -s "$generated" "/in/unpatched/$generated"; then
      echo "a patch changes $file, but not $generated; patch both, or set buildSystem:: 'autoreconf'" >&2
      exit 1
    fi
  done
}

regenerate() {
  mkdir -p /tmp/.macros
  # These stand for the files that gtkdocize would add.
  if [[ "${GTKDOCIZE-}" = true && ! -e gtk-doc.make ]] && grep -qs GTK_DOC configure.ac; then
    printf 'EXTRA_DIST =\nCLEANFILES =\n' >gtk-doc.make
    echo 'AC_DEFUN([GTK_DOC_CHECK], [AM_CONDITIONAL([ENABLE_GTK_DOC], [false])])' >/tmp/.macros/gtk-doc.m4
  fi
  ACLOCAL_PATH=$(find /in/*/share -maxdepth 1 -name aclocal | tr '\n' :)/tmp/.macros autoreconf --force --install --warnings=none
}

configure() {
  case $system in
    cmake)
      exec cmake -B _build -Wno-dev --no-warn-unused-cli -DCMAKE_BUILD_TYPE=Release -DBUILD_SHARED_LIBS=OFF \
        -DCMAKE_INSTALL_LIBDIR=lib -DCMAKE_COLOR_MAKEFILE=OFF -DCMAKE_RULE_MESSAGES=OFF "$@" ;;
    meson) exec muon setup -Dprefix=/usr/local -Dlibdir=lib -Dbuildtype=plain -Ddefault_library=static "$@" _build ;;
    autoreconf) regenerate ;;
  esac
  if [ ! -f configure ]; then
    [[ ! -f configure.ac || -f Makefile ]] && return
    echo "there is a configure.ac, but no configure; set buildSystem:: 'autoreconf'" >&2
    exit 1
  fi
  if head -n 1 configure | grep -q $'\r'; then
    echo 'configure has the line ends of Windows; convert it with dos2unix' >&2
    exit 1
  fi
  # No release can recognize this system, and older ones refuse its name.
  find . -name config.guess -o -name config.sub | while read -r file; do
    # shellcheck disable=SC2016
    echo 'echo "${1:-wasm32-unknown-wasi}"' >"$file" && touch -r configure "$file"
  done
  # Gnulib knows that the C library is musl only on Linux.
  find . -name 'getlocalename_l*.c' -exec sed -i 's/defined __linux__ && HAVE_LANGINFO_H/HAVE_LANGINFO_H/' {} +
  # A hand-written script may know only one form of an option.
  form=dis
  if grep -q 'by GNU Autoconf' configure; then form='(en|dis)'; fi
  for feature in shared dependency-tracking nls; do
    if grep -qE -e "--${form}able-$feature" configure; then set -- "--disable-$feature" "$@"; fi
  done
  # Autoconf's default would add debug information. Some scripts refuse the user 0, who is the only one.
  FORCE_UNSAFE_CONFIGURE=1 CFLAGS=${CFLAGS--O2} CXXFLAGS=${CXXFLAGS--O2} ./configure --prefix=/usr/local "$@"
}

# Prints the first target that matches a pattern. The goal `.` runs no recipe.
find_target() {
  pattern=$1
  shift
  make -qp "$@" . 2>/dev/null | sed -nE "/^# Not a target/{n;d;}; s/^($pattern)::?( .*)?$/\1/p" | sort | head -1
}

begins_with() { [ -f "$2" ] && [ ! -L "$2" ] && [ "$(od -An -N4 -tx1 "$2")" = " $1" ]; }
is_wasm() { begins_with '00 61 73 6d' "$1"; }

# usage: find_native FILE...
find_native() {
  for file; do
    begins_with '7f 45 4c 46' "$file" || begins_with 'cf fa ed fe' "$file" || continue
    echo "$file is from a native build; run \"make clean\" in the source" >&2
    return
  done
  return 1
}

build() {
  case $system in
    cmake) make -C _build --no-print-directory "$@" ;;
    meson) muon -C _build samu ;;
    *) make "$@" ;;
  esac
}

# Autotest prints only totals. Under Automake's heading, the first failed test's log becomes a part of Assize's error.
show_failed_group() {
  log=$(find . -path '*.dir/[0-9]*/*.log' -exec grep -l ': FAILED' {} + | sort | head -n 1)
  [ -z "$log" ] || { echo "FAIL: $log" | sed 'p; s/./=/g' && cat "$log"; }
}

check() {
  case $system in
    cmake) exec ctest --test-dir _build --output-on-failure ;;
    meson) exec muon -C _build test -v ;;
  esac
  target=$(find_target 'check|test' "$@")
  if [ -z "$target" ]; then
    echo 'no tests: the Makefile has neither the target "check" nor "test"'
  else
    make VERBOSE=1 "$@" "$target" || { show_failed_group; find_native ./*; exit 2; }
  fi
}

install() {
  mkdir -p /out/bin /out/include /out/lib /out/share/man/man1 /tmp/.install
  # Programs take /usr/local for /out, but a symlink to it would lead nowhere.
  cat >/tmp/.install/ln <<'END'
#!/bin/sh
for word; do
  shift
  case $word in /usr/local/*) word=/out${word#/usr/local} ;; esac
  set -- "$@" "$word"
done
exec /bin/ln "$@"
END
  PATH=/tmp/.install:$PATH
  case $system in
    cmake) cmake --install _build ;;
    meson) muon -C _build install ;;
    *) [ -z "$(find_target install "$@")" ] || exec make "$@" install ;;
  esac
  case $system in cmake | meson) [ -z "$(find /out -type f)" ] || return 0 ;; esac
  if find_native ./* bin/* build/*; then exit 1; fi
  echo 'the project has no target "install", so all programs and libraries that it has built are copied'
  find . -name '*.a' -newer /in/src -exec cp {} /out/lib \;
  find . -type f -newer /in/src ! -name '*.o' ! -path '*/CMakeFiles/*' ! -path './_build/*muon*' | while read -r file; do
    if is_wasm "$file"; then cp "$file" /out/bin; fi
  done
}

# A stripped program has lost the names of its functions, so the linker's warnings count too.
check_signatures() {
  names=$(
    tr -cs 'A-Za-z0-9_:' '\n' <"$1" | sed -n 's/.*signature_mismatch://p'
    [ ! -f "/tmp/.mismatches/${1##*/}" ] || cat "/tmp/.mismatches/${1##*/}"
  )
  [ -n "$names" ] || return 0
  echo "$1 would trap, because a call disagrees with the signature of: $(echo "$names" | sort -u | xargs)" >&2
  echo 'correct the declaration, or set allowSignatureMismatch:: true if the call never happens' >&2
  exit 1
}

# Gives each program a wrapper, through which it finds its data. The argument is the file that must exist.
finish() {
  cd /out
  find . -mindepth 1 \( -name '*.la' -o -type d -empty \) -delete
  find . -type l | while read -r link; do
    target=$(readlink "$link")
    case $target in /usr/local/*) target=/out${target#/usr/local} ;; esac
    case $target in /out/*) ln -sfn "$(dirname "$link" | sed 's|/[^/]*|/..|g')${target#/out}" "$link" ;; esac
  done
  for directory in sbin games; do
    if [ -d $directory ]; then mkdir -p bin && cp -a $directory/. bin && rm -r $directory; fi
  done
  if find_native bin/*; then exit 1; fi
  [ ! -d /in/commands ] || cp -a /in/commands/. .
  for library in lib/*.so; do
    [[ ! -f "$library" || -e "${library%so}a" ]] || cp -L "$library" "${library%so}a"
  done
  mounts=
  for directory in etc share/* lib/*; do
    case ${directory#*/} in aclocal | cmake | doc | info | man | pkgconfig | bash-completion | fish | zsh) continue ;; esac
    [ ! -d "$directory" ] || mounts="$mounts, \"/usr/local/$directory\": \"$directory\""
  done
  for program in bin/*; do
    is_wasm "$program" || continue
    [[ -n "${ASSIZE_ALLOW_MISMATCH-}" || ! -d /tmp/.mismatches ]] || check_signatures "$program"
    name=${program%.wasm}
    [ "$name" != "$program" ] || mv "$name" "$name.wasm"
    echo "{\"module\": \"$name.wasm\", \"mounts\": {${mounts#, }}}" >"$name"
  done
  # A project's directory often has another name than its only program.
  set -- "$1" bin/*.wasm
  if [[ $# = 2 && -f "$2" && "${1%/*}" = bin && ! -e "$1" ]]; then cp -v "${2%.wasm}" "$1"; fi
  [ ! -e "$1" ] || return 0
  echo "the build has not made $1; it has installed: $(find bin lib -maxdepth 1 -type f -exec echo {} + 2>/dev/null)" >&2
  echo 'set "mainProgram" or "library", or extend "installPhase"' >&2
  exit 1
}

"$@"
