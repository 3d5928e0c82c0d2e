import importlib.metadata

from tabulate import tabulate


def main():
    print(tabulate([["version", importlib.metadata.version("tide-table")]], tablefmt="tsv"))
