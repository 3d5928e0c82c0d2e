// Replaces `npy_PyFile_Dup2`, because WASI has no `dup`. Closing the stream leaves the descriptor open.

static ssize_t shared_read(void *fd, char *bytes, size_t size) { return read((int)fd, bytes, size); }

// The C library would drop the rest after a short write.
static ssize_t shared_write(void *fd, const char *bytes, size_t size) {
  for (size_t done = 0; done < size;) {
    ssize_t count = write((int)fd, bytes + done, size - done);
    if (count <= 0) return -1;
    done += count;
  }
  return size;
}

static int shared_seek(void *fd, off_t *offset, int whence) {
  *offset = lseek((int)fd, *offset, whence);
  return *offset < 0 ? -1 : 0;
}

static FILE *open_shared(PyObject *file, const char *mode, npy_off_t *original) {
  PyObject *result = PyObject_CallMethod(file, "flush", "");
  Py_XDECREF(result);
  int fd = result == NULL ? -1 : PyObject_AsFileDescriptor(file);
  if (fd == -1) return NULL;

  // A buffered file may have read ahead, so it needs a position. A pipe has none.
  *original = lseek(fd, 0, SEEK_CUR);
  if (*original != -1 || PyObject_HasAttrString(file, "raw")) {
    result = PyObject_CallMethod(file, "tell", "");
    off_t position = result == NULL ? -1 : PyLong_AsLongLong(result);
    Py_XDECREF(result);
    if (PyErr_Occurred()) return NULL;
    if (lseek(fd, position, SEEK_SET) == -1) return (FILE *)PyErr_SetFromErrno(PyExc_OSError);
  }
  FILE *stream = fopencookie((void *)fd, mode, (cookie_io_functions_t){shared_read, shared_write, shared_seek, NULL});
  return stream == NULL ? (FILE *)PyErr_NoMemory() : stream;
}
