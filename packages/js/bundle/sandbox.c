// Gives JavaScript the child processes and plugins of a build (SPEC §7.8 and §7.11), as the global `sandbox`.
// Applications cannot have these imports, because `assize run` lacks them.
#include <stdio.h>
#include <stdlib.h>

#include "quickjs.h"

#define IMPORT(name) __attribute__((import_module("assize"), import_name(#name))) name
int IMPORT(process_spawn)(void *args, size_t args_size, void *env, size_t env_size, void *pairs, size_t count);
int IMPORT(plugin_load)(void *path, size_t size);
uint64_t IMPORT(plugin_call)(int instance, uint64_t argument);
void IMPORT(plugin_read)(int instance, uint32_t from, void *to, size_t size);

enum { SPAWN, LOAD, CALL, READ, ADDRESS };

static JSContext *context;
static JSValue sandbox;

// node/sandbox.cjs describes the arguments. Each is a number or a `Uint8Array`.
static JSValue perform(JSContext *ctx, JSValueConst this, int argc, JSValueConst *argv, int function) {
  uint32_t n[3] = {0};
  uint8_t *bytes[3] = {0};
  size_t sizes[3] = {0};
  for (int i = 0; i < 3; i++) {
    if (JS_IsNumber(argv[i])) JS_ToUint32(ctx, &n[i], argv[i]);
    if (JS_GetTypedArrayType(argv[i]) == JS_TYPED_ARRAY_UINT8) bytes[i] = JS_GetUint8Array(ctx, &sizes[i], argv[i]);
  }
  uint32_t result = 0;
  switch (function) {
    case SPAWN: result = process_spawn(bytes[0], sizes[0], bytes[1], sizes[1], bytes[2], sizes[2] / 8); break;
    case LOAD: result = plugin_load(bytes[0], sizes[0]); break;
    case CALL: result = plugin_call(n[0], (uint64_t)n[1] << 32 | n[2]); break;
    case READ: plugin_read(n[0], n[1], bytes[2], sizes[2]); break;
    case ADDRESS: result = (uintptr_t)bytes[0]; break;
  }
  return JS_NewUint32(ctx, result);
}

// A plugin calls this function. An exception cannot pass through the plugin, so it ends the process.
__attribute__((export_name("_call"))) uint64_t answer(uint64_t argument) {
  JSValue args[] = {JS_NewUint32(context, argument >> 32), JS_NewUint32(context, argument)};
  JSValue handler = JS_GetPropertyStr(context, sandbox, "onCall");
  JSValue result = JS_Call(context, handler, sandbox, 2, args);
  if (JS_IsException(result)) {
    fprintf(stderr, "%s\n", JS_ToCString(context, JS_GetException(context)));
    exit(1);
  }
  JS_FreeValue(context, result);
  JS_FreeValue(context, handler);
  return 0;
}

static const JSCFunctionListEntry members[] = {
  JS_CFUNC_MAGIC_DEF("spawn", 3, perform, SPAWN),
  JS_CFUNC_MAGIC_DEF("load", 3, perform, LOAD),
  JS_CFUNC_MAGIC_DEF("call", 3, perform, CALL),
  JS_CFUNC_MAGIC_DEF("read", 3, perform, READ),
  JS_CFUNC_MAGIC_DEF("address", 3, perform, ADDRESS),
};

JSContext *__real_JS_NewContext(JSRuntime *);

JSContext *__wrap_JS_NewContext(JSRuntime *runtime) {
  context = __real_JS_NewContext(runtime);
  sandbox = JS_NewObject(context);
  JS_SetPropertyFunctionList(context, sandbox, members, sizeof members / sizeof *members);
  JS_SetPropertyStr(context, JS_GetGlobalObject(context), "sandbox", sandbox);
  return context;
}
