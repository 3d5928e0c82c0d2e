function(assize, packages) (import '../meson/meson.libsonnet')(assize, packages) {
  name:: 'numpy',
  version:: '2.5.5',
  license:: 'BSD-3-Clause AND 0BSD AND MIT AND Zlib AND CC0-1.0',
  hash:: 'sha256-XN3CQ8dRFLqEXwGx+HrKFXLb97bC2IY27T4dK8zX8b8=',
  only:: ['*', 'meson_cpu/**', 'numpy/**', '!numpy/_core/src/umath/svml/**'],
  local core(path) = 'numpy/_core/src/' + path,
  // numpy expects these macros from pyconfig.h. Without them, positions in a file have 32 bits.
  local largeFiles = [
    ['#define _MULTIARRAYMODULE', '#define HAVE_FSEEKO\n#define HAVE_FTELLO\n#define _MULTIARRAYMODULE'],
  ],
  local withoutDup = largeFiles + [
    ['#include "npy_pycompat.h"', '#include "npy_pycompat.h"\n#include "shared_file.inc"'],
    ['npy_PyFile_Dup2', 'open_shared'],
  ],
  add:: { [core('multiarray/shared_file.inc')]: assize.source('src/shared_file.inc') },
  edits:: {
    [core('multiarray/array_converter.c')]: $.addParameter('%s(PyArrayArrayConverterObject *self', '_input'),
    [core('multiarray/ctors.c')]: largeFiles,
    [core('multiarray/getset.c')]: $.addParameter('array_%s_set(PyArrayObject *self, PyObject *arg', 'descr'),
    [core('multiarray/methods.c')]: withoutDup,
    [core('multiarray/multiarraymodule.c')]:
      withoutDup + [['_get_castingimpl,\n        METH_VARARGS | METH_KEYWORDS', '_get_castingimpl, METH_VARARGS']],
    [core('multiarray/scalartypes.c.src')]: $.addParameter('gentype_%s(PyObject *self', '__copy__'),
    [core('umath/_scaled_float_dtype.c')]: $.addParameter('%s(PyArray_SFloatDescr *self', '__reduce__'),
    // The subroutines of LAPACK return nothing.
    'numpy/linalg/lapack_litemodule.c': [
      ['extern fortran_int FNAME(d', 'extern void FNAME(d'],
      ['extern fortran_int FNAME(z', 'extern void FNAME(z'],
      ['lapack_lite_status =', 'lapack_lite_status = 0;'],
    ],
    'numpy/linalg/umath_linalg.cpp': [
      ['extern "C" fortran_int', 'extern "C" void'],
      ['fortran_int copy(', 'void copy('],
      ['fortran_int getrf(', 'void getrf('],
    ],
  },
  licenseFiles:: ['LICENSE.txt', 'numpy/**/*LICENSE*', 'numpy/**/COPYING'],
  options:: { blas: 'lapack', lapack: 'lapack', 'disable-threading': true },
  properties:: { longdouble_format: 'IEEE_QUAD_LE' },
  versions:: { lapack: packages.lapack.version },
  optimization:: '-O2',
  libraries:: [packages.lapack, 'c-printscan-long-double'],
  dependencies:: [],
}
