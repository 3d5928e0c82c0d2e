"""Lets programs import `mmap`, although WASI cannot map files."""

import errno

ACCESS_DEFAULT, ACCESS_READ, ACCESS_WRITE, ACCESS_COPY = range(4)
ALLOCATIONGRANULARITY = PAGESIZE = 65536


class mmap:
    def __new__(cls, *args, **kwargs):
        raise OSError(errno.ENOSYS, "WASI cannot map files into memory")
