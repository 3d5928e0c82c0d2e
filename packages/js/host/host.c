// Runs the script `argv[1]` on QuickJS. The script returns a function, which gets the system calls below.
// Unlike `qjs`, this program lets JavaScript resolve and load ES modules, which `node_modules` requires.
//
// Values are not freed on all paths, because the runtime lives as long as the process.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "quickjs.h"
#include "state.h"

// The linker reserves 8 MiB. The rest is for C code that does not check the stack.
#define STACK_BYTES_MAX (7 << 20)

extern char **environ;

// These are in engine.c.
void refresh_context(JSContext *), shelve_module(JSModuleDef *), unshelve_module(JSContext *, JSModuleDef *);

// The script adds the hooks `resolve`, `load`, `describe`, `rejected`, `prepare` and `run` to this object.
static JSValue host;

#define CALLS(X) \
  X(open) X(close) X(read) X(write) X(stat) X(lstat) X(fstat) X(readdir) X(mkdir) X(rmdir) X(unlink) X(rename) \
  X(readlink) X(symlink) X(ftruncate) X(utimes) X(chdir) X(getcwd) X(isatty) X(sleep) X(random) X(exit) \
  X(access) X(chmod) X(fchmod) X(chown) X(link) X(umask) X(fsync) X(getpid) X(getuid) X(getgid) X(clock) X(catch) \
  X(caught) X(raise) X(waitForInput)
#define ENUM(name) CALL_##name,
enum { CALLS(ENUM) };

static JSValue numbers(JSContext *ctx, const double *values, int count) {
  JSValue array = JS_NewArray(ctx);
  for (int i = 0; i < count; i++) JS_SetPropertyUint32(ctx, array, i, JS_NewNumber(ctx, values[i]));
  return array;
}

static JSValue strings(JSContext *ctx, char **values) {
  JSValue array = JS_NewArray(ctx);
  for (int i = 0; values[i]; i++) JS_SetPropertyUint32(ctx, array, i, JS_NewString(ctx, values[i]));
  return array;
}

static double milliseconds(struct timespec time) { return time.tv_sec * 1e3 + time.tv_nsec / 1e6; }

static struct timespec from_milliseconds(double ms) {
  time_t seconds = ms / 1e3;
  return (struct timespec){seconds, (ms - seconds * 1e3) * 1e6};
}

static JSValue list_directory(JSContext *ctx, const char *path) {
  DIR *directory = opendir(path);
  if (!directory) return JS_NewInt32(ctx, -errno);
  JSValue names = JS_NewArray(ctx);
  struct dirent *entry;
  for (int i = 0; (entry = readdir(directory)); i++)
    JS_SetPropertyUint32(ctx, names, i, JS_NewString(ctx, entry->d_name));
  closedir(directory);
  return names;
}

// The signals that wait for the event loop, one bit each.
static unsigned caught;

static void catch(int number) { caught |= 1u << number; }

// Each argument is in one of `text`, `n` and `bytes`, depending on its type. Returns `-errno` after a failure.
static JSValue perform(JSContext *ctx, int call, const char **text, double *n, uint8_t *bytes, size_t size) {
  char path[4096];
  struct stat s;
  int fd = n[0];
  long result = 0;
  switch (call) {
    case CALL_open: result = open(text[0], n[1], n[2] < 0 ? 0666 : (int)n[2]); break;
    case CALL_close: result = close(fd); break;
    case CALL_read: result = n[2] < 0 ? read(fd, bytes, size) : pread(fd, bytes, size, n[2]); break;
    case CALL_write: result = n[2] < 0 ? write(fd, bytes, size) : pwrite(fd, bytes, size, n[2]); break;
    case CALL_stat: case CALL_lstat: case CALL_fstat:
      result = call == CALL_fstat ? fstat(fd, &s) : call == CALL_stat ? stat(text[0], &s) : lstat(text[0], &s);
      if (result < 0) break;
      return numbers(ctx, (double[]){s.st_dev, s.st_ino, s.st_mode, s.st_nlink, s.st_size, milliseconds(s.st_atim),
                                     milliseconds(s.st_mtim), milliseconds(s.st_ctim), s.st_uid, s.st_gid}, 10);
    case CALL_readdir: return list_directory(ctx, text[0]);
    case CALL_mkdir: result = mkdir(text[0], n[1] < 0 ? 0777 : n[1]); break;
    case CALL_rmdir: result = rmdir(text[0]); break;
    case CALL_unlink: result = unlink(text[0]); break;
    case CALL_rename: result = rename(text[0], text[1]); break;
    case CALL_readlink:
      result = readlink(text[0], path, sizeof path);
      if (result < 0) break;
      return JS_NewStringLen(ctx, path, result);
    case CALL_symlink: result = symlink(text[0], text[1]); break;
    case CALL_ftruncate: result = ftruncate(fd, n[1]); break;
    case CALL_utimes:
      result = utimensat(AT_FDCWD, text[0], (struct timespec[]){from_milliseconds(n[1]), from_milliseconds(n[2])}, 0);
      break;
    case CALL_chdir: result = chdir(text[0]); break;
    case CALL_getcwd: return JS_NewString(ctx, getcwd(path, sizeof path) ? path : "/");
    case CALL_isatty: return JS_NewBool(ctx, isatty(fd));
    case CALL_sleep: result = nanosleep((struct timespec[]){from_milliseconds(n[0])}, NULL); break;
    case CALL_random:
      for (size_t at = 0; at < size && !result; at += 256)
        result = getentropy(bytes + at, size - at < 256 ? size - at : 256);
      break;
    case CALL_access: result = access(text[0], n[1]); break;
    case CALL_chmod: result = chmod(text[0], n[1]); break;
    case CALL_fchmod: result = fchmod(fd, n[1]); break;
    case CALL_chown: result = chown(text[0], (int64_t)n[1], (int64_t)n[2]); break;
    case CALL_link: result = link(text[0], text[1]); break;
    case CALL_umask: result = umask(n[0]); break;
    case CALL_fsync: result = fsync(fd); break;
    case CALL_getpid: result = getpid(); break;
    case CALL_getuid: return JS_NewUint32(ctx, getuid());
    case CALL_getgid: return JS_NewUint32(ctx, getgid());
    case CALL_clock: return JS_NewNumber(ctx, clock() / (CLOCKS_PER_SEC / 1000000));
    case CALL_catch: signal(n[0], n[1] ? catch : SIG_DFL); break;
    case CALL_caught: sched_yield(), result = caught, caught = 0; break;
    case CALL_raise: result = raise(n[0]); break;
    case CALL_waitForInput: result = poll(&(struct pollfd){fd, POLLIN}, 1, -1); break;
    case CALL_exit: exit(fd);
  }
  return JS_NewInt32(ctx, result < 0 ? -errno : result);
}

static JSValue system_call(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv, int call) {
  const char *owned[3] = {0}, *text[3] = {"", "", ""};
  double n[3] = {-1, -1, -1};
  uint8_t *bytes = NULL;
  size_t size = 0;
  for (int i = 0; i < 3; i++) {
    if (JS_IsString(argv[i]) && (owned[i] = JS_ToCString(ctx, argv[i]))) text[i] = owned[i];
    if (JS_IsNumber(argv[i])) JS_ToFloat64(ctx, &n[i], argv[i]);
    if (JS_GetTypedArrayType(argv[i]) == JS_TYPED_ARRAY_UINT8) bytes = JS_GetUint8Array(ctx, &size, argv[i]);
  }
  JSValue result = perform(ctx, call, text, n, bytes, size);
  for (int i = 0; i < 3; i++) JS_FreeCString(ctx, owned[i]);
  return result;
}

static JSValue encode(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv) {
  size_t size;
  const char *text = JS_ToCStringLen(ctx, &size, argv[0]);
  if (!text) return JS_EXCEPTION;
  JSValue bytes = JS_NewUint8ArrayCopy(ctx, (const uint8_t *)text, size);
  JS_FreeCString(ctx, text);
  return bytes;
}

static JSValue decode(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv) {
  size_t size;
  const uint8_t *bytes = JS_GetUint8Array(ctx, &size, argv[0]);
  return bytes ? JS_NewStringLen(ctx, (const char *)bytes, size) : JS_EXCEPTION;
}

// Takes the source and its name.
static JSValue evaluate(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv, int flags) {
  size_t size;
  const char *source = JS_ToCStringLen(ctx, &size, argv[0]), *name = JS_ToCString(ctx, argv[1]);
  JSValue result = source && name ? JS_Eval(ctx, source, size, name, flags) : JS_EXCEPTION;
  JS_FreeCString(ctx, source);
  JS_FreeCString(ctx, name);
  return result;
}

// Throws the reason of a rejected promise. Returns `true` if the promise is fulfilled.
static JSValue settled(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv) {
  JSPromiseStateEnum state = JS_PromiseState(ctx, argv[0]);
  if (state == JS_PROMISE_REJECTED) return JS_Throw(ctx, JS_PromiseResult(ctx, argv[0]));
  return JS_NewBool(ctx, state == JS_PROMISE_FULFILLED);
}

static JSValue run_jobs(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv) {
  int status;
  while ((status = JS_ExecutePendingJob(JS_GetRuntime(ctx), &(JSContext *){0})) > 0) continue;
  return status < 0 ? JS_EXCEPTION : JS_UNDEFINED;
}

// Consumes the arguments.
static JSValue hook(JSContext *ctx, const char *name, JSValue a, JSValue b, JSValue c) {
  JSValue args[] = {a, b, c};
  JSValue function = JS_GetPropertyStr(ctx, host, name);
  JSValue result = JS_Call(ctx, function, host, 3, args);
  JS_FreeValue(ctx, function);
  for (int i = 0; i < 3; i++) JS_FreeValue(ctx, args[i]);
  return result;
}

static char *resolve(JSContext *ctx, const char *parent, const char *specifier, void *opaque) {
  JSValue name = hook(ctx, "resolve", JS_NewString(ctx, specifier), JS_NewString(ctx, parent), JS_UNDEFINED);
  if (JS_IsException(name)) return NULL;
  const char *text = JS_ToCString(ctx, name);
  char *copy = text ? js_strdup(ctx, text) : NULL;
  JS_FreeCString(ctx, text);
  JS_FreeValue(ctx, name);
  return copy;
}

// Compiles an ES module for a later `load`. Takes the source and its name, and returns a number.
static JSValue shelve(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv) {
  JSValue compiled = evaluate(ctx, host, 2, argv, JS_EVAL_TYPE_MODULE | JS_EVAL_FLAG_COMPILE_ONLY);
  if (JS_IsException(compiled)) return compiled;
  shelve_module(JS_VALUE_GET_PTR(compiled));
  return JS_NewInt32(ctx, (intptr_t)JS_VALUE_GET_PTR(compiled));
}

static JSModuleDef *load(JSContext *ctx, const char *name, void *opaque) {
  JSValue args[] = {hook(ctx, "load", JS_NewString(ctx, name), JS_UNDEFINED, JS_UNDEFINED), JS_NewString(ctx, name)};
  if (JS_IsException(args[0])) return NULL;
  JSModuleDef *module;
  if (JS_IsNumber(args[0])) {
    unshelve_module(ctx, module = (JSModuleDef *)JS_VALUE_GET_INT(args[0]));
  } else {
    JSValue compiled = evaluate(ctx, host, 2, args, JS_EVAL_TYPE_MODULE | JS_EVAL_FLAG_COMPILE_ONLY);
    JS_FreeValue(ctx, args[0]);
    if (JS_IsException(compiled)) return NULL;
    module = JS_VALUE_GET_PTR(compiled);
  }
  return JS_IsException(hook(ctx, "describe", args[1], JS_GetImportMeta(ctx, module), JS_UNDEFINED)) ? NULL : module;
}

static void rejected(JSContext *ctx, JSValueConst promise, JSValueConst reason, bool is_handled, void *opaque) {
  hook(ctx, "rejected", JS_DupValue(ctx, promise), JS_DupValue(ctx, reason), JS_NewBool(ctx, is_handled));
}

#define FUNCTION(name) JS_CFUNC_MAGIC_DEF(#name, 3, system_call, CALL_##name),
#define CONSTANT(name) JS_PROP_INT32_DEF(#name, name, JS_PROP_ENUMERABLE)
static const JSCFunctionListEntry members[] = {
  CALLS(FUNCTION)
  JS_CFUNC_DEF("encode", 1, encode),
  JS_CFUNC_DEF("decode", 1, decode),
  JS_CFUNC_DEF("settled", 1, settled),
  JS_CFUNC_DEF("runJobs", 0, run_jobs),
  JS_CFUNC_DEF("shelve", 2, shelve),
  JS_CFUNC_MAGIC_DEF("script", 2, evaluate, JS_EVAL_TYPE_GLOBAL),
  JS_CFUNC_MAGIC_DEF("module", 2, evaluate, JS_EVAL_TYPE_MODULE),
  CONSTANT(O_RDONLY), CONSTANT(O_WRONLY), CONSTANT(O_RDWR), CONSTANT(O_CREAT), CONSTANT(O_EXCL), CONSTANT(O_TRUNC),
  CONSTANT(O_APPEND), CONSTANT(S_IFMT), CONSTANT(S_IFREG), CONSTANT(S_IFDIR), CONSTANT(S_IFLNK), CONSTANT(S_IFCHR),
  CONSTANT(S_IFBLK), CONSTANT(S_IFIFO), CONSTANT(S_IFSOCK), CONSTANT(EACCES), CONSTANT(EAGAIN), CONSTANT(EBADF),
  CONSTANT(EEXIST), CONSTANT(EINVAL), CONSTANT(EIO), CONSTANT(EISDIR), CONSTANT(ELOOP), CONSTANT(EMFILE),
  CONSTANT(ENAMETOOLONG), CONSTANT(ENOENT), CONSTANT(ENOSPC), CONSTANT(ENOSYS), CONSTANT(ENOTDIR), CONSTANT(ENOTEMPTY),
  CONSTANT(ENOTSUP), CONSTANT(EPERM), CONSTANT(EPIPE), CONSTANT(EROFS), CONSTANT(ESPIPE), CONSTANT(EXDEV),
  CONSTANT(EINTR), CONSTANT(O_NOFOLLOW), CONSTANT(O_DIRECTORY),
};

static void check(JSContext *ctx, JSValue result) {
  if (!JS_IsException(result)) return;
  JSValue error = JS_GetException(ctx);
  fprintf(stderr, "%s\n%s\n", JS_ToCString(ctx, error), JS_ToCString(ctx, JS_GetPropertyStr(ctx, error, "stack")));
  exit(1);
}

static JSContext *initialize(int argc, char **argv) {
  static char source[1 << 16];
  FILE *file = argc > 1 ? fopen(argv[1], "r") : NULL;
  size_t size = file ? fread(source, 1, sizeof source - 1, file) : 0;
  if (!file || !feof(file)) {
    fprintf(stderr, "cannot read the start script `%s`\n", argc > 1 ? argv[1] : "");
    exit(2);
  }
  fclose(file);
  JSRuntime *runtime = JS_NewRuntime();
  JS_SetMaxStackSize(runtime, STACK_BYTES_MAX);
  JS_SetModuleLoaderFunc(runtime, resolve, load, NULL);
  JS_SetHostPromiseRejectionTracker(runtime, rejected, NULL);
  JSContext *ctx = JS_NewContext(runtime);
  refresh_context(ctx);
  host = JS_NewObject(ctx);
  JS_SetPropertyFunctionList(ctx, host, members, sizeof members / sizeof *members);
  JSValue start = JS_Eval(ctx, source, size, argv[1], JS_EVAL_TYPE_GLOBAL);
  JSValue args[] = {host, strings(ctx, argv), strings(ctx, environ)};
  check(ctx, start);
  check(ctx, JS_Call(ctx, start, host, 3, args));
  return ctx;
}

int main(int argc, char **argv) {
  static JSContext *ctx;
  if (!ctx) {
    // Modules of the runtime read these variables when they are loaded. prepare.cjs fails for any other.
    if (!getenv("NODE_DEBUG") && !getenv("READABLE_STREAM")) state_load("/.node/state");
    ctx = initialize(argc, argv);
    if (state_output()) {
      check(ctx, hook(ctx, "prepare", strings(ctx, argv), JS_UNDEFINED, JS_UNDEFINED));
      state_save();
    }
  }
  refresh_context(ctx);
  // The script ends with `exit`, unless it fails itself.
  check(ctx, hook(ctx, "run", strings(ctx, argv), strings(ctx, environ), JS_UNDEFINED));
  return 1;
}
