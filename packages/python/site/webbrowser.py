"""`webbrowser` for a system without a browser. CPython 3.12 for WASI omits the module."""


class Error(Exception):
    pass


def open(url, new=0, autoraise=True):
    return False


open_new = open_new_tab = open
