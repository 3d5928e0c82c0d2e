#!/bin/sh
# shellcheck shell=bash
# Stands for the runtimes with which a project runs its tests once it has detected WASI. A build runs modules by itself,
# and they see all of its files.
runtime=${0##*/} module=''
[ "${1-}" != run ] || shift
while [ $# -gt 0 ]; do
  case $1 in
    --) [ -z "$module" ] || break ;;
    --env | -env) export "${2?}" && shift ;;
    --env=* | -env=*) export "${1#*=}" ;;
    --dir | --mapdir | --volume | -mount | -[CDOSW]) shift ;;
    --version | -V) exec echo "$runtime (the sandbox of an Assize build)" ;;
    --invoke*) echo "$runtime: a build can only run a module from its start" >&2 && exit 2 ;;
    -*) ;;
    *) if [ -z "$module" ]; then module=$1; else break; fi ;;
  esac
  shift
  # Only Wasmer takes options after the module.
  [[ -z "$module" || "$runtime" = wasmer ]] || break
done
[ "${1-}" != -- ] || shift
case ${module:?name a module} in */*) ;; *) module=./$module ;; esac
exec "$module" "$@"
