// The functions with which ../edits.libsonnet makes utilities agree with those of GNU.
#pragma once
#include <stddef.h>

struct tm;

// Converts the case of a character for sed. `modes` has the last of \U, \L and \E, and a pending \u or \l.
char convert_case(char character, char modes[2]);

// Returns the basic regular expression for one in the syntax of Emacs.
char *from_emacs(const char *pattern);

// Fails for a day that its month lacks, which `mktime` would move to the next one.
void check_day(const struct tm *);

// Like `strftime`, but fails for a conversion that the C library lacks.
void format_date(char *to, size_t size, const char *format, const struct tm *);

// Rounds a size up to a number with a unit.
const char *with_unit(unsigned long long bytes);

// Returns the id of a user or a group. A build has one user, who stands for all.
int owner_id(const char *name, int is_group);
