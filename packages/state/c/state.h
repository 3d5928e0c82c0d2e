// Saves the memory of a program, and continues from it in a later run. ../README.md has the rules.
#pragma once

// Returns the file in which the build expects the state, or null in any other run.
const char *state_output(void);

// Saves the variables and the heap in `state_output()`, and exits. The stack is lost.
_Noreturn void state_save(void);

// Replaces the variables and the heap, and calls `main` again. Returns only if the file cannot be opened.
void state_load(const char *path);

// If set, this is called whenever the program learns something that can differ in another run, or has an effect.
// `kind` is `variable` or `path`, with a name, or `exit`, or else a description. It needs watch.c.
extern void (*state_watcher)(const char *kind, const char *name);
