// Prints the glyphs of a text from left to right, each with its advance.
#include <stdio.h>
#include <string.h>

#include <raqm.h>

int main(int argc, char **argv) {
  FT_Library library;
  FT_Face face;
  raqm_t *layout = raqm_create();
  if (argc != 3 || FT_Init_FreeType(&library) || FT_New_Face(library, argv[1], 0, &face) ||
      FT_Set_Char_Size(face, face->units_per_EM, 0, 0, 0) || !raqm_set_text_utf8(layout, argv[2], strlen(argv[2])) ||
      !raqm_set_freetype_face(layout, face) || !raqm_layout(layout))
    return 1;
  size_t count;
  raqm_glyph_t *glyphs = raqm_get_glyphs(layout, &count);
  for (size_t i = 0; i < count; i++) printf("%u+%d ", glyphs[i].index, glyphs[i].x_advance);
}
