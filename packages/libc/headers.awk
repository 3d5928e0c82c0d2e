# Copies headers from /in/base to /out, and enables the parts of musl that wasi-libc has turned off.
# The first file has the additions.
function finish() {
  if (name in additions) {
    guard = "__ADDED_" name
    gsub(/[.\/]/, "_", guard)
    printf "#ifndef %s\n#define %s\n#ifdef __cplusplus\nextern \"C\" {\n#endif\n", guard, guard >output
    printf "%s#ifdef __cplusplus\n}\n#endif\n#endif\n", additions[name] >output
  }
  close(output)
}

NR == FNR {
  if ($1 == "#pragma" && $2 == "header") section = $3
  else if (section) additions[section] = additions[section] $0 "\n"
  next
}

FNR == 1 {
  if (output) finish()
  output = name = FILENAME
  sub(/^\/in\/base/, "/out", output)
  sub(/.*wasm32-[^\/]*\//, "", name)
}

# `configure` would choose these interfaces over others that work.
/WASI has no (name_to|F_GETOWN|fallocate|syc_|splice|readahead|statx|syscall|getrandom|realtime|brk|syncfs|UNIX|usernames$|POSIX async)/ ||
/WASI has no scheduling control/ || name == "sched.h" && /unmodified_upstream/ && scheduling++ {
  print >output
  next
}

/^#if.*unmodified_upstream.*(WASI has no|legacy functions|readdir_r|__wasip1__|\(_REENTRANT\)$)/ { $0 = "#if 1" }
name == "sys/resource.h" && /unmodified_upstream/ { $0 = "#if 1" }
{ print >output }
END { finish() }
