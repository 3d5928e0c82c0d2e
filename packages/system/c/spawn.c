// `posix_spawn` and `pipe`. The types have the layouts of musl, whose <spawn.h> the full C library has.
#define pipe failing_pipe
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#undef pipe

#include "children.h"

WEAK int pipe(int ends[2]) { return __assize_pipe(ends); }

enum kind { CLOSE, DUP2, OPEN, CHDIR, FCHDIR };
struct action { struct action *next; enum kind kind; int fd, other; mode_t mode; char path[]; };
struct actions { int unused[2]; struct action *first; };

enum { SET_GROUP = 2, SET_DEFAULTS = 4, SET_MASK = 8, SET_SCHEDULING = 16 | 32, SET_SESSION = 128 };
struct attributes { int flags; pid_t group; sigset_t defaults, mask; };

static int add(struct actions *all, struct action action, const char *path) {
  if (action.fd < 0 || (action.fd >= INHERITABLE && action.kind != CLOSE)) return EBADF;
  struct action **link = &all->first;
  while (*link) link = &(*link)->next;
  if (!(*link = malloc(sizeof action + strlen(path) + 1))) return ENOMEM;
  return **link = action, strcpy((*link)->path, path), 0;
}

#define ACTIONS(name, ...) WEAK int posix_spawn_file_actions_##name(struct actions *all, ##__VA_ARGS__)
ACTIONS(init) { return all->first = NULL, 0; }
ACTIONS(addclose, int fd) { return add(all, (struct action){NULL, CLOSE, fd}, ""); }
ACTIONS(adddup2, int from, int fd) { return from < 0 ? EBADF : add(all, (struct action){NULL, DUP2, fd, from}, ""); }
ACTIONS(addchdir_np, const char *path) { return add(all, (struct action){NULL, CHDIR}, path); }
ACTIONS(addfchdir_np, int fd) { return fd < 0 ? EBADF : add(all, (struct action){NULL, FCHDIR, 0, fd}, ""); }
ACTIONS(addopen, int fd, const char *path, int flags, mode_t mode) {
  return add(all, (struct action){NULL, OPEN, fd, flags, mode}, path);
}
ACTIONS(destroy) {
  for (struct action *it; (it = all->first); free(it)) all->first = it->next;
  return 0;
}

// Both the child and its parent call this, because either may be the first to rely on the group.
static void enter_group(const struct attributes *it, pid_t child) {
  if (!(it->flags & (SET_GROUP | SET_SESSION))) return;
  __assize_ask(START_GROUP, (words){child, !!(it->flags & SET_SESSION), it->flags & SET_SESSION ? 0 : it->group});
}

static void prepare(const void *argument) {
  const struct attributes *it = argument;
  enter_group(it, 0);
  for (int number = 1; it->flags & SET_DEFAULTS && number < 32; number++) {
    if (sigismember(&it->defaults, number)) signal(number, SIG_DFL);
  }
  if (it->flags & SET_MASK) sigprocmask(SIG_SETMASK, &it->mask, NULL);
}

// Returns the error for attributes that a child could not get.
static int check(const struct attributes *it) {
  if (it->flags & SET_SCHEDULING) return ENOTSUP;
  int joins = it->flags & SET_GROUP && it->group && __assize_has_system;
  return joins && (it->group < 0 || __assize_ask(SEND_SIGNAL, (words){-it->group, 0})) ? EPERM : 0;
}

struct call { struct launch launch; const char *path; char *const *argv, *const *envp; char is_closed[INHERITABLE]; };

// Performs an action, starts the child after the remaining ones, and undoes the action.
static pid_t perform(const struct action *it, struct call *call) {
  if (!it) return __assize_launch(&call->launch, call->path, call->argv, call->envp);
  int *fds = call->launch.fds, opened = -1;
  char before[PATH_MAX] = "";
  if (it->kind == CLOSE) {
    if (it->fd < INHERITABLE) fds[it->fd] = -1, call->is_closed[it->fd] = 1;
  } else if (it->kind == DUP2) {
    int is_inherited = it->other < INHERITABLE && fds[it->other] >= 0;
    if (!is_inherited && it->other < INHERITABLE && call->is_closed[it->other]) return errno = EBADF, -1;
    if (!is_inherited && fcntl(it->other, F_GETFL) < 0) return -1;
    fds[it->fd] = is_inherited ? fds[it->other] : __assize_host(it->other);
  } else if (it->kind == OPEN) {
    if ((opened = open(it->path, it->other, it->mode)) < 0) return -1;
    fds[it->fd] = __assize_host(opened);
  } else if (!getcwd(before, sizeof before) || (it->kind == CHDIR ? chdir(it->path) : fchdir(it->other))) {
    return -1;
  }
  pid_t child = perform(it->next, call);
  int error = errno;
  if (opened >= 0) close(opened);
  if (*before) chdir(before);
  return errno = error, child;
}

#define SPAWN(name, with_search) \
  WEAK int name(pid_t *to, const char *path, const struct actions *all, const struct attributes *attributes, \
                char *const argv[], char *const envp[]) { \
    if (attributes && check(attributes)) return check(attributes); \
    struct launch launch = {.searches = with_search, .prepare = attributes ? prepare : NULL, .argument = attributes}; \
    __assize_inherit(&launch); \
    pid_t child = perform(all ? all->first : NULL, &(struct call){launch, path, argv, envp}); \
    if (attributes && child > 0) enter_group(attributes, child); \
    if (to && child > 0) *to = child; \
    return child < 0 ? errno : 0; \
  }
SPAWN(posix_spawn, 0)
SPAWN(posix_spawnp, 1)
