// QuickJS, with the functions for a saved state that its interface lacks.
#include "quickjs.c"

void refresh_context(JSContext *ctx) {
  do {
    if (js_random_bytes(ctx->rt, &ctx->random_state, sizeof ctx->random_state)) abort();
  } while (!ctx->random_state);
  ctx->time_origin = js__now_ms();
  JSProperty *origin;
  JSObject *performance = JS_VALUE_GET_OBJ(JS_GetPropertyStr(ctx, ctx->global_obj, "performance"));
  if (find_own_property(&origin, performance, JS_NewAtom(ctx, "timeOrigin"))) origin->u.value = js_float64(ctx->time_origin);
  // Most programs end before they need a search for cycles.
  JS_SetGCThreshold(ctx->rt, ctx->rt->malloc_state.malloc_size + (64 << 20));
}

// Forgets how the imports of a compiled module were resolved, and hides it from other modules.
void shelve_module(JSModuleDef *module) {
  for (int i = 0; i < module->req_module_entries_count; i++) module->req_module_entries[i].module = NULL;
  module->resolved = false;
  list_del(&module->link);
}

void unshelve_module(JSContext *ctx, JSModuleDef *module) { list_add_tail(&module->link, &ctx->loaded_modules); }
