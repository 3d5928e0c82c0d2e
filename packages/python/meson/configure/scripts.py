"""Runs the Python scripts of a project in this process, because WASI cannot start another one."""

import contextlib
import io
import os
import runpy
import subprocess
import sys
import types


def run(command, directory, path=""):
    """Runs a command line, and returns its output. `path` is an additional directory of modules."""
    match command:
        case ["python" | "python3", *arguments]:
            pass
        case ["f2py", *arguments]:
            arguments = ["-m", "numpy.f2py", *arguments]
        case _:
            arguments = command
    saved = sys.argv, sys.path[:], os.getcwd()
    modules = set(sys.modules)
    output = io.StringIO()
    os.chdir(directory)
    try:
        with contextlib.redirect_stdout(output):
            sys.path.insert(0, path or os.path.dirname(os.path.abspath(arguments[0])))
            sys.argv = arguments[arguments[0] in ("-c", "-m"):]
            if arguments[0] == "-c":
                exec(arguments[1], {})
            elif arguments[0] == "-m":
                runpy.run_module(arguments[1], run_name="__main__")
            else:
                runpy.run_path(os.path.abspath(arguments[0]), run_name="__main__")
    except SystemExit as error:
        if error.code:
            raise RuntimeError(f"`{' '.join(command)}` failed with {error.code}:\n{output.getvalue()}") from None
    finally:
        # Scripts keep state in the modules of their project.
        for name in set(sys.modules) - modules:
            if (getattr(sys.modules[name], "__file__", None) or "").startswith(saved[2]):
                del sys.modules[name]
        sys.argv, sys.path[:] = saved[:2]
        os.chdir(saved[2])
    return output.getvalue()


class Process:
    """Replaces `subprocess.Popen` for scripts that start f2py."""

    returncode = 0

    def __init__(self, command, **_):
        if command[0] != "f2py":
            raise FileNotFoundError(command[0])
        self.output = run(command, os.getcwd()).encode()

    def communicate(self):
        return self.output, b""


def prepare(numpy):
    """Makes f2py and `numpy.get_include` available, which need none of numpy's machine code."""
    subprocess.Popen = Process
    if os.path.isdir(numpy):
        module = sys.modules["numpy"] = types.ModuleType("numpy")
        module.__path__ = [numpy]
        module.__version__ = runpy.run_path(numpy + "/version.py")["version"]
        module.get_include = lambda: numpy + "/_core/include"
        module.intp = lambda: types.SimpleNamespace(itemsize=4)
