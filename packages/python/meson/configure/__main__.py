"""Configures the Meson project in the current directory, which is also its build directory.

Scripts run at once. Calls of Cython and of the C compiler are only written to the plan.
"""

import json
import os
import re
import shutil
import sys
from pathlib import Path
from types import SimpleNamespace

import scripts
from language import Interpreter, flat, text
from toolchain import FLAGS, MACHINE, Compiler, Dependency, constants

job = json.load(sys.stdin)
ROOT = os.getcwd()
# The files of other Python packages that the build needs.
SITE = ROOT + "/.site"
INSTALLED, TESTS, PLAN = sys.argv[1:]
LANGUAGES = {".c": "c", ".cc": "cpp", ".cpp": "cpp", ".cxx": "cpp"}
BUILTIN_OPTIONS = {
    "b_ndebug": "true", "b_sanitize": "none", "b_vscrt": "none", "buildtype": "release", "debug": False,
    "default_library": "static", "optimization": "s", "vsenv": False,
}

# Maps each C file that Cython writes to its source and arguments.
translations = {}
modules = {}


def relative(path):
    return os.path.relpath(path, ROOT)


def ignore(*_, **__):
    pass


def install(source, directory, tag=None):
    target = Path(directory, Path(source).name).relative_to(INSTALLED)
    target = Path(TESTS if tag == "tests" or "tests" in target.parts else INSTALLED, target)
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)


def translate(source, output, arguments):
    arguments = [it.replace(ROOT, ".") for it in arguments if it != "--depfile"]
    translations[output] = {"source": source and relative(source), "args": arguments}
    return output


class Feature(str):
    """The value of an option of the type `feature`."""

    def enabled(self):
        return self == "enabled"

    def auto(self):
        return self == "auto"


class Configuration(dict):
    def set(self, name, value, **_):
        self[name] = value

    def set10(self, name, value, **_):
        self[name] = int(value)

    def set_quoted(self, name, value, **_):
        self[name] = f'"{value}"'

    def define(self, name):
        value = self.get(name, False)
        return f"/* #undef {name} */" if value is False else f"#define {name} {'' if value is True else value}"

    def fill(self, template):
        template = re.sub(r"(?m)^#(?:meson|cmake)define (\w+).*", lambda it: self.define(it[1]), template)
        return re.sub(r"@(\w+)@", lambda it: text(self.get(it[1], "")), template)


class Target:
    """A static library or an extension module."""

    def __init__(self, project, name, sources, fields):
        self.name, self.project, self.directory = name, project, project.directory
        self.include = [self.directory, *project.files(fields.get("include_directories", []))]
        self.flags = {it: flat(fields.get(it + "_args", [])) for it in ("c", "cpp")}
        self.libraries = flat(fields.get("link_with", []), fields.get("link_whole", []))
        self.sources = project.files(sources, fields.get("sources", []))
        self.use(fields.get("dependencies", []))
        self.options = project.options | dict(it.split("=") for it in flat(fields.get("override_options", [])))
        is_cpp = self.options.get("cython_language") == "cpp"
        arguments = ["-3", *["--cplus"] * is_cpp, *project.flags["cython"], *flat(fields.get("cython_args", []))]
        self.sources = [
            translate(it, it + (".cpp" if is_cpp else ".c"), arguments) if it.endswith(".pyx") else it
            for it in dict.fromkeys(self.sources)
        ]

    def use(self, dependencies):
        for fields in (it.fields for it in flat(dependencies)):
            self.include += fields.get("include_directories", [])
            self.libraries += flat(fields.get("link_with", []))
            self.sources += fields.get("sources", [])
            for flags in self.flags.values():
                flags += flat(fields.get("compile_args", []))
            self.use(fields.get("dependencies", []))

    def closure(self):
        return list(dict.fromkeys(it for library in self.libraries for it in [library, *library.closure()]))

    def combine(self, files):
        """Joins C++ files, if the job asks for that, so that their headers are parsed less often."""
        size = job["unity"].get(self.name)
        if not size:
            return files
        parts = {f"{self.directory}/{self.name}-{at}.cpp": files[at:at + size] for at in range(0, len(files), size)}
        for path, part in parts.items():
            Path(path).write_text("".join(f'#include "{os.path.relpath(it, self.directory)}"\n' for it in part))
        return list(parts)

    def plan(self):
        """Returns the sources, in groups that have the same flags."""
        groups = {}
        for source in self.sources:
            if language := LANGUAGES.get(Path(source).suffix):
                groups.setdefault((language, source in translations), []).append(source)
        for (language, is_cython), files in groups.items():
            standard = self.options.get(language + "_std")
            flags = [f"-std={standard}"] * bool(standard) + self.project.flags[language] + self.flags[language]
            include = self.include + [it[2:] for it in flags if it.startswith("-I")]
            yield {
                "files": [relative(it) for it in (self.combine(files) if language == "cpp" else files)],
                "flags": [it for it in dict.fromkeys(flags) if it.startswith(FLAGS) and not it.startswith("-I")],
                "include": list(dict.fromkeys(map(relative, include))),
                "isCython": is_cython,
            }


class Variants(list):
    """The libraries of numpy for different processors. WebAssembly needs at most the baseline."""

    def static_lib(self, name):
        return list(self)


class Project(Interpreter):
    """The functions of Meson."""

    def __init__(self, directory, options):
        super().__init__()
        self.directory = directory
        self.is_subproject = directory != ROOT
        self.options = dict(BUILTIN_OPTIONS)
        self.chosen = options
        self.flags = {"c": [], "cpp": [], "cython": []}
        for path in (directory + "/meson.options", directory + "/meson_options.txt"):
            if os.path.exists(path):
                self.run(path)
        meson = constants(is_cross_build=True, project_source_root=directory, global_build_root=ROOT, backend="none")
        meson.build_options = str
        meson.add_dist_script = meson.override_dependency = ignore
        meson.current_source_dir = meson.current_build_dir = lambda: self.directory
        meson.get_external_property = job["properties"].get
        clang, cython = (Compiler(it, job["versions"][it]) for it in ("clang", "cython"))
        meson.get_compiler = {"c": clang, "cpp": clang, "cython": cython}.get
        meson.version = lambda: job["versions"]["meson"]
        self.variables = {"meson": meson, "host_machine": MACHINE, "build_machine": MACHINE}
        self.subdir(".")

    message = warning = summary = add_project_link_arguments = ignore

    def error(self, *parts):
        raise RuntimeError(" ".join(parts))

    def option(self, name, type, value="", **_):
        self.options[name] = Feature(value) if type == "feature" else value

    def project(self, name, *languages, version="undefined", default_options=(), **_):
        self.variables["meson"].project_version = lambda: version
        self.options = dict(it.split("=") for it in default_options) | self.options | self.chosen

    def get_option(self, name):
        return [] if name.endswith("_args") else self.options[name]

    def is_variable(self, name):
        return name in self.variables

    def get_variable(self, name):
        return self.variables[name]

    def files(self, *paths):
        return [os.path.normpath(os.path.join(self.directory, it)) for it in flat(*paths)]

    include_directories = files

    def subdir(self, name):
        parent = self.directory
        [self.directory] = self.files(name)
        self.run(self.directory + "/meson.build")
        self.directory = parent

    def subproject(self, name, default_options={}, **_):
        wrap = Path(ROOT, "subprojects", name + ".wrap")
        directory = re.search(r"directory *= *(\S+)", wrap.read_text())[1] if wrap.exists() else name
        return Project(f"{ROOT}/subprojects/{directory}", default_options)

    def add_project_arguments(self, *flags, language):
        for it in flat(language):
            self.flags[it] += flat(*flags)

    add_global_arguments = add_project_arguments

    def dependency(self, name, required=True, **_):
        if required is True and name not in job["versions"]:
            self.error(f"the dependency `{name}` is missing; add it to `versions`")
        return Dependency(name, job["versions"].get(name), name in job["versions"])

    def declare_dependency(self, sources=[], include_directories=[], **fields):
        return Dependency(**fields, sources=self.files(sources), include_directories=self.files(include_directories))

    def static_library(self, name, *sources, **fields):
        return Target(self, name, list(sources), fields)

    library = static_library

    def extension_module(self, name, *sources, subdir, install_tag=None, **fields):
        module = ".".join([*Path(subdir).parts, name])
        if install_tag != "tests" and module not in job["omit"]:
            modules[module] = Target(self, name, list(sources), fields)
        return []

    def multi_targets(self, header, sources, baseline=None, **fields):
        call = "" if baseline is None else "NPY__CPU_EXPAND(CB(__VA_ARGS__))"
        macros = {"NPY__CPU_EXPAND(X)": "X", "NPY_MTARGETS_CONF_BASELINE(CB, ...)": call}
        macros["NPY_MTARGETS_CONF_DISPATCH(...)"] = ""
        lines = (f"#undef {name.split('(')[0]}\n#define {name} {value}\n" for name, value in macros.items())
        Path(self.directory, header).write_text("".join(lines))
        fields = fields | {it: [fields.get(it, []), "-DNPY_MTARGETS_BASELINE"] for it in ("c_args", "cpp_args")}
        return Variants([] if baseline is None else [Target(self, header, sources, fields)])

    def module(self, name):
        python = constants(
            dependency=Dependency("python"), full_path="python",
            language_version="%d.%d" % sys.version_info[:2], version="%d.%d.%d" % sys.version_info[:3],
        )
        python.get_install_dir = lambda subdir="": os.path.join(INSTALLED, subdir)
        python.extension_module, python.install_sources = self.extension_module, self.install_sources
        on_file = lambda function: lambda path: function(Path(self.directory, path))
        return {
            "python": constants(find_installation=python),
            "fs": SimpleNamespace(
                exists=on_file(Path.exists), is_dir=on_file(Path.is_dir), read=on_file(Path.read_text),
                copyfile=self.copy_file,
            ),
            "features": SimpleNamespace(new=lambda *_, **__: constants(update=None), multi_targets=self.multi_targets),
        }[name]

    def copy_file(self, source, name=None):
        source, target = self.files(source, name or Path(flat(source)[0]).name)
        return target if source == target else shutil.copyfile(source, target)

    def find_program(self, name, *_, **__):
        return self.files(name)[0] if name.endswith(".py") else name

    def command(self, *words):
        return [it.full_path() if isinstance(it, SimpleNamespace) else it for it in flat(*words)]

    def run_command(self, *words, **_):
        command = self.command(*words)
        # Scripts find the version with Git, or with further packages.
        is_version = not hasattr(self.variables["meson"], "project_version")
        return constants(stdout=job["version"] if is_version else scripts.run(command, self.directory), returncode=0)

    def generate(self, command, inputs, outputs, env={}):
        """Runs a command that writes files to the current directory of the project, and returns their paths."""
        first = inputs[0] if inputs else ""
        values = {
            "INPUT": first, "BASENAME": Path(first).stem, "OUTDIR": self.directory, "BUILD_DIR": self.directory,
            "BUILD_ROOT": ROOT,
        }
        outputs = self.files([Configuration(values).fill(it) for it in flat(outputs)])
        if command[0] == "cython":
            # Each build of Cython names its own input and output.
            named = ("@INPUT@", "@OUTPUT@", "--output-file", "--generate-shared=")
            arguments = [Configuration(values).fill(it) for it in command[1:] if not it.startswith(named)]
            return [translate(first, first + Path(outputs[0]).suffix if first else outputs[0], arguments)]
        fill = Configuration(values, OUTPUT=outputs[0]).fill
        scripts.run([fill(it) for it in command if it != "@EXTRA_ARGS@"], ROOT, env.get("PYTHONPATH"))
        return outputs

    def generator(self, program, arguments, output, **_):
        command = self.command(program, arguments)
        process = lambda *inputs: [self.generate(command, [it], output) for it in self.files(*inputs)]
        return SimpleNamespace(process=process)

    def custom_target(self, name=None, *, command, output, input=[], env={}, install_dir=[], install_tag=None, **_):
        if install_tag == "tests":
            return []
        command = [self.find_program(it) for it in self.command(command)]
        outputs = self.generate(command, self.files(input), output, env)
        for path, directory in zip(outputs, flat(install_dir) * len(outputs)):
            if directory:
                install(path, directory, install_tag)
        return outputs

    def configuration_data(self, values={}):
        return Configuration(values)

    def configure_file(self, output, configuration, input=None, install_dir=None, install_tag=None, **_):
        [output] = self.files(output)
        if input:
            content = configuration.fill(Path(*self.files(input)).read_text())
        else:
            content = "".join(configuration.define(it) + "\n" for it in configuration)
        Path(output).write_text(content)
        if install_dir:
            install(output, install_dir, install_tag)
        return output

    def vcs_tag(self, input, output, fallback, replace_string):
        [output] = self.files(output)
        Path(output).write_text(Path(input).read_text().replace(replace_string, fallback))
        return output

    def install_sources(self, *paths, subdir="", install_tag=None, preserve_path=False, **_):
        # The main project installs the files that it needs from its subprojects.
        for path in [] if self.is_subproject else self.files(*paths):
            below = os.path.relpath(os.path.dirname(path), self.directory) if preserve_path else ""
            install(path, Path(INSTALLED, subdir, below), install_tag)

    def install_data(self, *paths, install_dir, install_tag=None):
        self.install_sources(*paths, subdir=install_dir, install_tag=install_tag)

    def install_subdir(self, name, install_dir, install_tag=None, exclude_files=[], exclude_directories=[]):
        top = Path(*self.files(name))
        excluded = [top / it for it in flat(exclude_files, exclude_directories)]
        for path in top.rglob("*"):
            if path.is_file() and not any(path.is_relative_to(it) for it in excluded):
                install(path, Path(install_dir, path.parent.relative_to(top.parent)), install_tag)


def write_plan():
    libraries = list(dict.fromkeys(it for module in modules.values() for it in module.closure()))
    sources = {source for target in [*libraries, *modules.values()] for source in target.sources}
    plan = {
        "cython": {relative(path): it for path, it in translations.items() if path in sources},
        "libraries": [{"name": it.name, "groups": list(it.plan())} for it in libraries],
        "modules": {
            name: {"groups": list(it.plan()), "libraries": [libraries.index(library) for library in it.closure()]}
            for name, it in modules.items()
        },
    }
    Path(PLAN).write_text(json.dumps(plan, indent=1))


scripts.prepare(SITE + "/numpy")
Project(ROOT, job["options"])
write_plan()
