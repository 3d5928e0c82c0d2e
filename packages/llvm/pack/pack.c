// Writes the files that stdin names, one on each line, as a tar archive without times or owners. With a real tar, every
// update of that package would change the recipes in files.json.
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

enum { BLOCK = 512, NAME_BYTES = 100, MODE = 100, SIZE = 124, CHECKSUM = 148, KIND = 156, MAGIC = 257 };

static void write_header(const char *name, unsigned long long size) {
  char header[BLOCK] = {0};
  strcpy(header, name);
  strcpy(header + MODE, "0000644");
  sprintf(header + SIZE, "%011llo", size);
  memset(header + CHECKSUM, ' ', KIND - CHECKSUM);
  header[KIND] = '0';
  strcpy(header + MAGIC, "ustar  ");

  unsigned sum = 0;
  for (int i = 0; i < BLOCK; i++) sum += (unsigned char)header[i];
  sprintf(header + CHECKSUM, "%06o", sum);
  fwrite(header, 1, BLOCK, stdout);
}

int main(void) {
  char name[NAME_BYTES], block[BLOCK] = {0};
  while (fgets(name, sizeof name, stdin)) {
    name[strcspn(name, "\n")] = 0;
    struct stat status;
    FILE *file = fopen(name, "rb");
    if (!file || stat(name, &status)) {
      perror(name);
      return 1;
    }

    write_header(name, status.st_size);
    while (fread(block, 1, BLOCK, file)) {
      fwrite(block, 1, BLOCK, stdout);
      memset(block, 0, BLOCK);
    }
    fclose(file);
  }

  // Two empty blocks end an archive.
  fwrite(block, 1, BLOCK, stdout);
  fwrite(block, 1, BLOCK, stdout);
  return fflush(stdout) != 0;
}
