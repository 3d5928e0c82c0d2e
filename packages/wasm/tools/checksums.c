// Prints what `sha256sum` prints in the directory of the files.
// usage: checksums FILE...
#include "digest.h"

int main(int count, char **arguments) {
  for (int index = 1; index < count; index++)
    printf("%s  %s\n", sha256(read_file(arguments[index])).hex, file_name(arguments[index]));
}
