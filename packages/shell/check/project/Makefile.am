lib_LTLIBRARIES = libcrc.la
libcrc_la_SOURCES = crc.c
libcrc_la_LIBADD = $(ZLIB_LIBS)
bin_PROGRAMS = sum
sum_LDADD = libcrc.la
TESTS = sum
