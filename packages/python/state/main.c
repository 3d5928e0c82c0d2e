// Starts CPython from a saved state. _saving.py and _resuming.py do the rest.
#include "Python.h"
#include "pycore_initconfig.h"
#include "pycore_pylifecycle.h"
#include "pycore_pystate.h"
#include "state.h"

#define INTERPRETER_STATE STDLIB "/python.state"
#define SCRIPTS "/.app/bin/"
// Maximum size of the calls of one module. A module that waits for an event would never end in a build.
#define SEEN_BYTES_MAX (4 << 20)

extern char **environ;

// The module `_resuming`. Only a saved state has it.
static PyObject *resuming;

static void check(PyStatus status) {
  if (PyStatus_Exception(status)) Py_ExitStatusException(status);
}

static PyObject *require(PyObject *result) {
  if (!result) PyErr_Print(), exit(1);
  return result;
}

// These variables configure the interpreter, which in a state has happened already.
static bool has_settings(void) {
  for (char **it = environ; *it; it++) {
    if (!strncmp(*it, "PYTHON", 6) || !strncmp(*it, "_PYTHON", 7)) return true;
  }
  return false;
}

// Pairs of strings. The watcher runs without the interpreter's lock, so it cannot create objects.
static char *seen;
static size_t seen_size;

static void watch(const char *kind, const char *name) {
  if (!strcmp(kind, "exit") || seen_size > SEEN_BYTES_MAX) {
    state_watcher = NULL;
    fputs("not saved: an import ends the program, or does not end\n", stderr);
    _Exit(0);
  }
  seen = realloc(seen, seen_size + strlen(kind) + strlen(name) + 2);
  if (!seen) abort();
  seen_size = stpcpy(stpcpy(seen + seen_size, kind) + 1, name) + 1 - seen;
}

static PyObject *take_seen(PyObject *self, PyObject *unused) {
  PyObject *result = PyBytes_FromStringAndSize(seen, seen_size);
  seen_size = 0;
  return result;
}

static int save(int argc, char **argv) {
  if (has_settings()) return puts("not saved: a variable configures the interpreter"), 0;
  if (!access(state_output(), F_OK)) return 0;
  PyConfig config;
  PyConfig_InitPythonConfig(&config);
  check(PyConfig_SetBytesArgv(&config, argc, argv));
  check(Py_InitializeFromConfig(&config));
  resuming = require(PyImport_ImportModule("_resuming"));
  if (argc > 1) {
    static PyMethodDef take = {"take_seen", take_seen, METH_NOARGS};
    PyObject *saving = require(PyImport_ImportModule("_saving"));
    fputs("importing the application to save its state; `savesState: false` skips this\n", stderr);
    state_watcher = watch;
    PyObject *is_ready = require(PyObject_CallMethod(saving, "prepare", "N", PyCFunction_New(&take, NULL)));
    state_watcher = NULL;
    if (is_ready != Py_True) return 0;
  }
  require(PyObject_CallMethod(resuming, "suspend", NULL));
  state_save();
}

// Applies the locale and the arguments, as the initialization does.
static PyConfig *configure(int argc, char **argv) {
  PyConfig fresh, *config = &PyInterpreterState_Get()->config;
  PyConfig_InitPythonConfig(&fresh);
  _PyRuntime.preinitialized = _PyRuntime.core_initialized = 0;
  check(PyConfig_SetBytesArgv(&fresh, argc, argv));
  _PyRuntime.core_initialized = 1;
  check(PyConfig_Read(&fresh));
  config->argv = fresh.argv;
  config->orig_argv = fresh.orig_argv;
  config->program_name = fresh.orig_argv.length ? _PyMem_RawWcsdup(fresh.orig_argv.items[0]) : NULL;
  config->run_command = fresh.run_command;
  config->run_filename = fresh.run_filename;
  config->run_module = fresh.run_module;
  config->stdio_errors = fresh.stdio_errors;
  if (_PySys_UpdateConfig(PyThreadState_Get())) require(NULL);
  return config;
}

static int resume(int argc, char **argv) {
  PyConfig *config = configure(argc, argv);
  PyObject *variables = require(PyList_New(0)), *ignored = require(PyList_New(0));
  for (char **it = environ; *it; it++) PyList_Append(variables, require(PyBytes_FromString(*it)));
  for (int number = 1; number < 32; number++) {
    if (PyOS_getsig(number) == SIG_IGN) PyList_Append(ignored, PyLong_FromLong(number));
  }
  if (require(PyObject_CallMethod(resuming, "resume", "NNu", variables, ignored, config->stdio_errors)) != Py_True) {
    state_load(INTERPRETER_STATE);
    return perror(INTERPRETER_STATE), 1;
  }
  return Py_RunMain();
}

int __real_Py_FinalizeEx(void);

int __wrap_Py_FinalizeEx(void) {
  PyObject *is_done = resuming ? PyObject_CallMethod(resuming, "finish", NULL) : NULL;
  PyErr_Clear();
  return is_done == Py_True && !_PyRuntime.atexit.ncallbacks ? 0 : __real_Py_FinalizeEx();
}

_Noreturn void __wrap_Py_Exit(int status) {
  _PyInterpreterState_SetNotRunningMain(PyInterpreterState_Get());
  exit(__wrap_Py_FinalizeEx() < 0 ? 120 : status);
}

int main(int argc, char **argv) {
  if (resuming) return resume(argc, argv);
  if (state_output()) return save(argc, argv);
  bool is_usual = argc > 1 && (*argv[1] != '-' || (argc > 2 && (!strcmp(argv[1], "-c") || !strcmp(argv[1], "-m"))));
  for (int fd = 0; fd < 3; fd++) is_usual &= !fstat(fd, &(struct stat){0});
  if (is_usual && !has_settings()) {
    char path[PATH_MAX];
    bool is_application = !strncmp(argv[1], SCRIPTS, strlen(SCRIPTS));
    if (is_application && snprintf(path, sizeof path, "%s.state", argv[1]) < sizeof path) state_load(path);
    // With a path, the interpreter looks for its executable and for a virtual environment.
    if (is_application || !(strchr(argv[0], '/') || getenv("PATH"))) state_load(INTERPRETER_STATE);
  }
  return Py_BytesMain(argc, argv);
}
