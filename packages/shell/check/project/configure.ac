AC_INIT([sum], m4_esyscmd_s([echo 1-2 | tr - .]))
AM_INIT_AUTOMAKE([foreign])
LT_INIT
PKG_CHECK_MODULES([ZLIB], [zlib])
AC_CONFIG_FILES([Makefile])
AC_OUTPUT
