// Makes the output of Cython smaller, and nearly halves the time to compile it.
#include <Python.h>

#undef Py_DECREF
#undef Py_INCREF
#undef Py_XDECREF
#undef Py_XINCREF
#define Py_DECREF(object) _Py_DecRef((PyObject *)(object))
#define Py_INCREF(object) _Py_IncRef((PyObject *)(object))
#define Py_XDECREF(object) Py_DecRef((PyObject *)(object))
#define Py_XINCREF(object) Py_IncRef((PyObject *)(object))

#define CYTHON_INLINE
#define CYTHON_UNPACK_METHODS 0
// The functions with this attribute run only once.
#define CYTHON_SMALL_CODE __attribute__((optnone, noinline))
