function(assize, packages) (import '../project.libsonnet')(assize, packages) {
  name:: 'regex',
  version:: '2026.12.23',
  license:: 'Apache-2.0 AND CNRI-Python',
  hash:: 'sha256-6yPSqbuDgNov0QIDJcIl9NETHnSOll/OeTuEtrAC+70=',
  edits:: {
    'src/_regex.c': $.addParameter('match_%s(MatchObject* self', 'allcaptures allspans capturesdict') +
                    $.addParameter('pattern_%s(PyObject* self_', 'groupindex pickled_data') +
                    // `pickle` needs the full name, and Python completes only those of shared libraries.
                    [['"_regex",', '"regex._regex",']],
  },
  install:: { '.': ['regex/*.py'] },
  modules:: { 'regex._regex': $.units(['src/_regex.c', 'src/_regex_unicode.c']) },
}
