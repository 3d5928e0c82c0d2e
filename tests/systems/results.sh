#!/bin/sh
# Builds packages in a store without statements, and prints each action with its transcript and its
# outputs. Every system must print the same.
# usage: results.sh ARGUMENT OF `assize build`...
set -eu
assize -q build --builtin --share "$@" >&2
assize --json attest list self | sed -n 's/.*"built":{\(.*\),"platform".*/\1/p' | sort | grep executionProof
