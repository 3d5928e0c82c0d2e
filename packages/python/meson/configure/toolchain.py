"""Describes the compilers and the target. The answers are fixed, because this step cannot run a compiler."""

from types import SimpleNamespace

from language import flat

SIZES = {
    2: ["short"],
    4: ["int", "long", "float", "size_t", "wchar_t", "Py_intptr_t", "void*"],
    8: ["long long", "double", "off_t", "PY_LONG_LONG", "complex float"],
    16: ["long double", "complex double"],
    32: ["complex long double"],
}
# A check fails if it mentions one of these, and passes otherwise.
MISSING = [
    "--version-script", "__declspec", "_mm_pause", "backtrace", "dlfcn.h", "execinfo.h", "fallocate", "libunwind.h",
    "madvise", "optimize(", "sys/endian.h", "sys/mman.h", " thread_local foo", "xlocale.h",
]
# Other flags are about warnings, optimization or other targets.
FLAGS = ("-D", "-U", "-I", "-std=", "-fno-strict-aliasing", "-fwrapv")


def constants(**values):
    """Returns an object whose methods return the given values."""
    return SimpleNamespace(**{name: lambda *_, value=value, **__: value for name, value in values.items()})


MACHINE = constants(system="wasi", cpu="wasm32", cpu_family="wasm32", endian="little")


class Dependency:
    def __init__(self, name="", version="unknown", is_found=True, **fields):
        self.fields = fields
        vars(self).update(vars(constants(name=name, version=version, found=is_found, type_name="library")))

    def get_variable(self, name, default_value):
        return default_value

    def partial_dependency(self, includes):
        return Dependency(include_directories=self.fields.get("include_directories", []))


class Compiler:
    def __init__(self, name, version):
        vars(self).update(vars(constants(
            get_id=name, cmd_array=[name], version=version, get_linker_id="ld.wasm", get_argument_syntax="gcc",
            get_supported_link_arguments=[], has_link_argument=False,
        )))

    def compiles(self, code, *_, args=(), **__):
        return not any(it in f"{code} {args}" for it in MISSING)

    links = check_header = has_header = has_header_symbol = has_type = has_function = has_function_attribute = compiles

    def sizeof(self, name, **_):
        return {name: size for size, names in SIZES.items() for name in names}[name]

    def get_supported_arguments(self, *flags):
        return [it for it in flat(*flags) if it.startswith(FLAGS)]

    def has_argument(self, flags):
        return self.get_supported_arguments(flags) == flat(flags)

    has_multi_arguments = has_argument

    def find_library(self, name, **_):
        return Dependency(name, is_found=name == "m")
