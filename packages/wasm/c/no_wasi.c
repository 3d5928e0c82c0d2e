// Replaces the calls of WASI that `assert`, `snprintf` and the C++ library bring along. The module is then like a
// process with closed streams and no variables. Any other call stays an import, which fails the build.
#include <stdint.h>
#include <wasi/api.h>

#define CALL(name) __imported_wasi_snapshot_preview1_##name

int32_t CALL(fd_close)(int32_t fd) { return __WASI_ERRNO_BADF; }
int32_t CALL(fd_fdstat_get)(int32_t fd, void *status) { return __WASI_ERRNO_BADF; }
int32_t CALL(fd_prestat_get)(int32_t fd, void *status) { return __WASI_ERRNO_BADF; }
int32_t CALL(fd_prestat_dir_name)(int32_t fd, char *name, int32_t size) { return __WASI_ERRNO_BADF; }
int32_t CALL(fd_read)(int32_t fd, void *parts, int32_t count, void *done) { return __WASI_ERRNO_BADF; }
int32_t CALL(fd_seek)(int32_t fd, int64_t by, int32_t from, void *position) { return __WASI_ERRNO_BADF; }
int32_t CALL(fd_write)(int32_t fd, void *parts, int32_t count, void *done) { return __WASI_ERRNO_BADF; }
int32_t CALL(environ_get)(char **variables, char *text) { return 0; }
int32_t CALL(environ_sizes_get)(int32_t *count, int32_t *size) { return *count = *size = 0; }
void CALL(proc_exit)(int32_t code) { __builtin_trap(); }
