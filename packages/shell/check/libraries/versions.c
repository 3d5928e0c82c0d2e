#include <curses.h>
#include <libxml/parser.h>
#include <png.h>

int main(void) {
  return !curses_version() || !xmlReadMemory("<a/>", 4, "", NULL, 0) || !png_create_read_struct(PNG_LIBPNG_VER_STRING, NULL, NULL, NULL);
}
