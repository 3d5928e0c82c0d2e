// Replaces Gnulib's spawn-pipe.h. Bison runs twice: first it writes the input of m4, and then it reads the output.
#pragma once
#include <fcntl.h>
#include <stdio.h>

static inline int files_for_m4(const char *skeleton, int descriptors[2]) {
  FILE *file = fopen("/tmp/skeleton.m4", "w");
  if (!file || fprintf(file, "m4_include([%s])", skeleton) < 0 || fclose(file)) abort();
  descriptors[0] = open("/tmp/bison.out", O_RDONLY | O_CREAT, 0666);
  descriptors[1] = open("/tmp/bison.m4", O_WRONLY | O_CREAT | O_TRUNC, 0666);
  return 0;
}

#define create_pipe_bidi(name, path, argv, directory, quiet, slave, fatal, descriptors) files_for_m4(skel, descriptors)
