// `dlopen` for the VPI modules and code generators that are linked into the program.
#include <dlfcn.h>
#include <string.h>

#define VPI_MODULES(X) X(system) X(v2005_math) X(v2009) X(va_math) X(vhdl_sys) X(vhdl_textio)
#ifdef COMPILER
#define TARGETS(X) X(null) X(vvp)
#else
#define TARGETS(X)
#endif

#define DECLARE_VPI(name) extern void (*name##_routines[])(void);
#define DECLARE_TARGET(name) int name##_design(void *); const char *name##_query(const char *);
VPI_MODULES(DECLARE_VPI)
TARGETS(DECLARE_TARGET)

#define VPI(name) {IVL_ROOT "/" #name ".vpi", name##_routines},
#define TARGET(name) {IVL_ROOT "/" #name ".tgt", NULL, name##_design, name##_query},
static struct module { const char *path; void *routines, *design, *query; } modules[] = {
  VPI_MODULES(VPI) TARGETS(TARGET) {NULL}
};

void *dlopen(const char *path, int flags) {
  for (struct module *module = modules; module->path; module++) {
    if (strcmp(module->path, path) == 0) return module;
  }
  return NULL;
}

void *dlsym(void *handle, const char *name) {
  struct module *module = handle;
  if (strcmp(name, "vlog_startup_routines") == 0) return module->routines;
  if (strcmp(name, "target_design") == 0) return module->design;
  if (strcmp(name, "target_query") == 0) return module->query;
  return NULL;
}

int dlclose(void *handle) { return 0; }
char *dlerror(void) { return "only the built-in modules can be loaded"; }
