// Lets this program and all of its descendants start others in a build (SPEC §7.13).
__attribute__((import_module("assize"), import_name("requests_enable"))) void requests_enable(void);

void __libc_begin_script(void) { requests_enable(); }
