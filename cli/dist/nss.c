// Restricts name lookups to the services that are built into glibc 2.34 and later.
//
// Otherwise, a static glibc loads the modules that /etc/nsswitch.conf names. Those modules belong
// to the host's version of glibc, and can crash the program.

#include <nss.h>

#if !__GLIBC_PREREQ(2, 34)
#error "a static executable needs glibc 2.34 or later"
#endif

__attribute__((constructor)) static void use_built_in_services(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
}
