#!/bin/sh
# Installs Assize on Linux or macOS, from the release that this file belongs to.
#
# ASSIZE_INSTALL_DIR   directory for the executable [default: ~/.local/bin]
# ASSIZE_RELEASE_URL   directory with a copy of the release's files
set -eu

fail() {
  echo "error: $1" >&2
  echo "hint: $2" >&2
  exit 1
}

download() {
  if command -v curl >/dev/null; then
    curl --fail --silent --show-error --location --proto-redir =https --retry 3 --output "$work/$1" "$address/$1"
  elif command -v wget >/dev/null; then
    wget --quiet -O "$work/$1" "$address/$1"
  else
    fail 'neither curl nor wget is installed' 'install one of them'
  fi || fail "cannot download \`$1\`" 'check the connection, and try again'
}

sha256() {
  if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi | cut -d ' ' -f 1
}

main() {
  address=${ASSIZE_RELEASE_URL:-@address@}
  address=${address%/}
  directory=${ASSIZE_INSTALL_DIR:-$HOME/.local/bin}
  case $(uname -sm) in
    'Linux x86_64') system=x86_64-linux ;;
    'Linux aarch64' | 'Linux arm64') system=aarch64-linux ;;
    'Darwin x86_64') system=x86_64-macos ;;
    'Darwin arm64') system=aarch64-macos ;;
    *) fail "Assize has no executable for $(uname -sm)" 'on Windows, use install.ps1; elsewhere, compile Assize' ;;
  esac
  name=assize-@version@-$system

  # In the same directory, the last step is a rename, so a running Assize is never half replaced.
  if ! mkdir -p "$directory" || ! work=$(mktemp -d "$directory/.assize-XXXXXX"); then
    fail "cannot write to \`$directory\`" 'set ASSIZE_INSTALL_DIR to another directory'
  fi
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM
  download SHA256SUMS
  grep -q "  $name.tar.gz\$" "$work/SHA256SUMS" || fail "the release has no \`$name.tar.gz\`" 'compile Assize'
  download "$name.tar.gz"
  grep -qxF "$(sha256 <"$work/$name.tar.gz")  $name.tar.gz" "$work/SHA256SUMS" ||
    fail "\`$name.tar.gz\` does not have the checksum in SHA256SUMS" 'try again; nothing has been installed'
  tar -xzof "$work/$name.tar.gz" -C "$work"
  version=$("$work/$name/assize" --version) ||
    fail "the executable does not run in \`$directory\`" 'set ASSIZE_INSTALL_DIR to another directory, or compile Assize'
  [ ! -d "$directory/assize" ] || fail "\`$directory/assize\` is a directory" 'set ASSIZE_INSTALL_DIR to another directory'
  mv -f "$work/$name/assize" "$directory/assize"

  echo "installed $version in $directory"
  case :$PATH: in
    *:"$directory":*) ;;
    *) echo "hint: add \`$directory\` to your PATH" >&2 ;;
  esac
}

# Nothing runs if the download of this file is cut short.
main
