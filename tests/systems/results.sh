#!/bin/sh
# Builds packages in a new store, and prints each action with its transcript and its
# outputs. Every system must print the same.
# usage: results.sh STORE ARGUMENT OF `assize build`...
# The packages are the built-in ones, unless the variable PROJECT names a directory.
set -eu
export ASSIZE_HOME="$1"
shift
# An execution proof is a hash of the transcript and of a key, so all use a key of the test vectors.
(set -C && umask 77 && mkdir -p "$ASSIZE_HOME/keys" &&
  echo secret:aeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaea4ao2z >"$ASSIZE_HOME/keys/attester")
assize -q attest publish --force >&2
project=--builtin
[ -z "${PROJECT-}" ] || project=--file=$PROJECT
assize -q build "$project" --share "$@" >&2
assize --json attest list self | sed -n 's/.*"built":{\(.*\),"platform".*/\1/p' | sort | grep executionProof
