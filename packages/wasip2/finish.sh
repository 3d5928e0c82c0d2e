# shellcheck shell=bash
# Turns the installed programs into components, which can have no mounts.
for module in /out/bin/*.wasm; do
  [[ -f $module && ! -L $module ]] || continue
  cat /in/adapter/*.wasm "$module" >/tmp/component-input
  /in/component/bin/component.wasm </tmp/component-input >"$module"
  grep -o '/usr/local/[^"]*' "${module%.wasm}" | sed 's/^/warning: a program with sockets cannot read /' >&2 || true
  echo "{\"module\": \"${module#/out/}\"}" >"${module%.wasm}"
done
