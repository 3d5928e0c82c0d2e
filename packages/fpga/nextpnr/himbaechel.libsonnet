// A family that is a microarchitecture of Himbächel. These families share all objects except that of their own group.
function(assize, packages) {
  local this = self,

  arch:: 'himbaechel',
  wheel:: 'himbaechel-' + this.family,
  exclude:: ['himbaechel/test_main.cc'],
  // The main file sets this macro for a header, which another file of the group includes first.
  groups+:: [{ name: this.family, flags: ['-Os', '-DGEN_INIT_CONSTIDS='], files: 'ARCH/uarch/%s/*' % this.family }],

  // WASI cannot map files. Himbächel passes whole paths, because `--chipdb` can name any file.
  edits+:: {
    'common/kernel/embed.cc': [['EXTERNAL_CHIPDB_ROOT "/" + name', 'name']],
    'himbaechel/arch.h': [
      ['<boost/iostreams/device/mapped_file.hpp>', '"embed.h"'],
      ['boost::iostreams::mapped_file_source blob_file;', ''],
    ],
    'himbaechel/arch.cc': [
      ['blob_file.open(db_path);', ''],
      ['!blob_file.is_open()', '!get_chipdb(db_path)'],
      ['blob_file.data()', 'get_chipdb(db_path)'],
    ],
  },
}
