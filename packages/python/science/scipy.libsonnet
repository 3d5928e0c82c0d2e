function(assize, packages, numpy) (import '../meson/meson.libsonnet')(assize, packages) {
  name:: 'scipy',
  version:: '1.18.1',
  license:: 'BSD-3-Clause AND BSD-2-Clause AND BSD-3-Clause-LBNL AND MIT AND BSL-1.0 AND Qhull AND ' +
            'Apache-2.0 WITH LLVM-exception',
  hash:: 'sha256-UsS3QiRCq6kk0DrUAZhSsIqS5k6hh7kzE1aHv+J0cwc=',
  only:: ['!doc/**'],
  patches:: [assize.source('patches/scipy.patch')],
  edits:: {
    'scipy/_lib/_uarray/_uarray_dispatch.cxx':
      $.addParameter('get_%s(Function * self', 'default domain extractor replacer') +
      $.addParameter('%s(BackendState * self', 'pickle_'),
    // The subroutines of LAPACK return nothing, and take no lengths of strings.
    'scipy/linalg/src/_common_array_utils.hh': [['CBLAS_INT\nBLAS_FUNC', 'void\nBLAS_FUNC']],
    'scipy/linalg/flapack_gen.pyf.src': [['&info,1,1)', '&info)'], ['F_INT*,F_INT,F_INT\n', 'F_INT*\n']],
    'scipy/optimize/_trlib/trlib_private.h': [['*ldb, int);', '*ldb);'], ['&ldb_, 1);', '&ldb_);']],
    // SuperLU releases the interpreter's lock. These macros of numpy would not take it again.
    'scipy/sparse/linalg/_dsolve/_superlu_utils.c': [
      ['NPY_ALLOW_C_API_DEF', 'PyGILState_STATE state'],
      ['NPY_ALLOW_C_API', 'state = PyGILState_Ensure()'],
      ['NPY_DISABLE_C_API', 'PyGILState_Release(state)'],
    ],
    // These names clash in a file that `unity` joins.
    'subprojects/highs/extern/filereaderlp/reader.cpp': [['kHighsInf', 'kInfinity']],
    'subprojects/highs/highs/io/Filereader.cpp': [['void tolower(', 'void lower('], ['  tolower(', '  lower(']],
  },
  // WASI has no threads, `ctypes` or `mmap`.
  laterEdits:: {
    'scipy/_lib/_uarray/_backend.py': [['get_native_id', 'get_ident']],
    'scipy/io/_netcdf.py': [['is None:\n                mmap = True', 'is None:\n                mmap = False']],
    'scipy/io/_fast_matrix_market/__init__.py': [['PARALLELISM = 0', 'PARALLELISM = 1']],
    'scipy/io/arff/_arffread.py': [['import ctypes', 'import sys'], ['ctypes.c_ulong(-1).value // 2', 'sys.maxsize']],
    'scipy/stats/_continuous_distns.py': [['import ctypes\n', ''], ['.ctypes.data_as(ctypes.c_void_p)', '']],
  },
  uses:: [numpy],
  options:: { blas: 'lapack', lapack: 'lapack', 'use-pythran': false, '_without-fortran': true },
  versions:: { lapack: packages.lapack.version },
  unity:: { highs: 24 },
  libraries:: [packages.lapack],
  dependencies:: [],
}
