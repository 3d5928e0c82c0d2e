# Replaces Kconfig. The options of the `chosen` files are on, except those that need a terminal or concurrency.
/^(\/\/config:|\t?)config [A-Z0-9_a-z]+$/ && !seen[$2]++ {
  on = index(chosen, FILENAME) &&
    $2 !~ /JOB_CONTROL|MAIL|IDLE|HELP|PRMT|COLOR|CONTEXT$|REFLINK|LS_WIDTH|OSNAME|PARALLEL|OPTIMIZE_|FILESYSTEM|_SIGNAL_/
  on = on && $2 !~ /UNCOMPRESS|BUNZIP2|BZCAT|LZ|XZ/
  on = on || $2 ~ /^(DESKTOP|SHELL_ASH|LFS|LONG_OPTS|FLOAT_DURATION|MONOTONIC_SYSCALL|INCLUDE_SUSv2)$/
  on = on || $2 ~ /^FEATURE_(SH_MATH.*|GREP_CONTEXT|VERBOSE|NON_POSIX_CP|BUFFERS_USE_MALLOC|PRESERVE_HARDLINKS|HUMAN_READABLE|TIMEZONE)$/
  on = on || $2 ~ /^(UNICODE_SUPPORT|FEATURE_CHECK_UNICODE_IN_ENV)$/
  printf "#define ENABLE_%s %d\n", $2, on
  printf "#define IF_%s(...) %s\n", $2, on ? "__VA_ARGS__" : ""
  printf "#define IF_NOT_%s(...) %s\n", $2, on ? "" : "__VA_ARGS__"
}
