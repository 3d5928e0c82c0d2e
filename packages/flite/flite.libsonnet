// Flite with the voices and languages of a default build.
function(assize, packages) packages.unix.program {
  local this = self,
  local unix = packages.unix,
  local voices = unix.paths('cmu_%s', 'us_kal time_awb us_kal16 us_awb us_rms us_slt'),
  local each(format) = std.join('', [format % voice for voice in voices]),

  name:: 'flite',
  version:: '2.2',
  description:: 'Reads English text aloud into a WAV file',
  license:: 'MIT-Festival AND Apache-2.0 AND Spencer-86 AND LicenseRef-Mummert',
  homepage:: 'https://github.com/festvox/flite',
  updates:: 'debian:flite',
  archive:: {
    debian: 'flite/flite_2.2.orig.tar.gz',
    hash: 'sha256:ab1555fe5adc3f99f1d4a1a0eb1596d329fd6d74f1464a0097c81f53c0cf9e5c',
  },
  only:: ['include/*', 'lang/**', 'main/flite_main.c', 'src/**'],
  // Shell scripts write these lists in a native build.
  config:: {
    'main/lists.c': |||
      #include "flite.h"
      %(declarations)s
      cst_val *flite_set_voice_list(const char *directory) {
        %(registrations)s
        return flite_voice_list = val_reverse(flite_voice_list);
      }
      void usenglish_init(cst_voice *), cmu_indic_lang_init(cst_voice *), cmu_grapheme_lang_init(cst_voice *);
      cst_lexicon *cmulex_init(void), *cmu_indic_lex_init(void), *cmu_grapheme_lex_init(void);
      void *flite_set_lang_list(void) {
        flite_add_lang("eng", usenglish_init, cmulex_init);
        flite_add_lang("usenglish", usenglish_init, cmulex_init);
        flite_add_lang("cmu_indic_lang", cmu_indic_lang_init, cmu_indic_lex_init);
        flite_add_lang("cmu_grapheme_lang", cmu_grapheme_lang_init, cmu_grapheme_lex_init);
        return 0;
      }
    ||| % {
      declarations: each('cst_voice *register_%s(const char *);\n'),
      registrations: each('flite_voice_list = cons_val(voice_val(register_%s(directory)), flite_voice_list);\n'),
    },
  },
  // Errors end the program, so it needs no `setjmp`.
  edits:: { 'src/utils/cst_error.c': [['jmp_buf *cst_errjmp = 0;', '']] },
  files:: ['lang/*/*.c', 'main/*.c', 'src/*/*.c', 'src/audio/au_none.c', 'src/audio/au_streaming.c'],
  // Code for other systems, and tables that other files include.
  exclude:: unix.paths('**/%s.c', 'au_* *_palmos *_posix *_win32 *_wince *_huff_table *_num_bytes *_raw'),
  include:: ['include', 'lang/cmulex', 'lang/usenglish', 'lang/cmu_grapheme_lex', 'lang/cmu_indic_lang'],
  flags:: ['-DCST_AUDIO_NONE', '-DCST_NO_SOCKETS', '-DDIE_ON_ERROR'],

  check:: self.test([
    self.run(['-ps', '-t', 'Hello 42', '-o', '/out/kal.wav'], stdout='/out/stdout'),
    unix.contains('/out/stdout', ['pau hh ax l ow f ao r t iy t uw pau']),
  ] + std.flattenArrays([
    [
      self.run(['-voice', voice, '-t', 'The time is now five past two', '-o', '/out/%s.wav' % voice]),
      unix.contains('/out/%s.wav' % voice, ['WAVEfmt']),
    ]
    for voice in ['awb', 'awb_time', 'kal16', 'rms', 'slt']
  ])),
}
