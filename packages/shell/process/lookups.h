// Tells Assize what a script has looked for, so that a withheld variable cannot pass for an unset one.
// ../../system/README.md describes the requests. In a build, these functions do nothing.
#pragma once
#include <stddef.h>

// The script needs a variable that is not set. An empty name stands for the list of all variables.
void assize_miss_variable(const char *name, size_t length);

// The script has removed a variable, or all of them if the name is empty.
void assize_unset_variable(const char *name);

// The script needs a part of the original program that this one lacks.
void assize_miss_feature(const char *name);
