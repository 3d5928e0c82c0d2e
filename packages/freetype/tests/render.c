// Prints the name of a font, and its letter F.
#include <stdio.h>

#include <freetype/freetype.h>

int main(int argc, char **argv) {
  FT_Library library;
  FT_Face face;
  if (argc != 2 || FT_Init_FreeType(&library) || FT_New_Face(library, argv[1], 0, &face) ||
      FT_Set_Pixel_Sizes(face, 0, 16) || FT_Load_Char(face, 'F', FT_LOAD_RENDER))
    return 1;
  puts(face->family_name);
  FT_Bitmap bitmap = face->glyph->bitmap;
  for (unsigned y = 0; y < bitmap.rows; y++) {
    for (unsigned x = 0; x < bitmap.width; x++) putchar(".+#"[bitmap.buffer[y * bitmap.pitch + x] / 86]);
    putchar('\n');
  }
}
