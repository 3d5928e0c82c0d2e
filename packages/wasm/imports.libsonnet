// Returns the arguments of tools/imports.c: patterns for `MODULE.NAME`, each followed by its advice.
local allow(patterns) = std.flatMap(function(pattern) [pattern, ''], patterns);
local refuse(pattern, advice) = [pattern, advice + '\nIf your host does provide these imports, list them in `imports`.'];

local bindgen(cure) = refuse(
  '__wbindgen_*',
  'Only the JavaScript that wasm-bindgen writes can provide them. ' + cure + '\n' +
  '`cargo tree --target all --edges features --invert wasm-bindgen` shows the feature that has brought it, such as `js` of getrandom.'
);
local wasi = refuse('wasi_*', 'The host has no WASI. Remove the code that needs files, a clock or other services of the system.');
local undefined = 'A symbol that no crate or C file defines becomes an import from `env`. Define it, or remove its use.';
local contract(chain, provided) =
  allow(provided) + bindgen('Turn off the feature that needs wasm-bindgen.') + wasi +
  refuse('*', '%s does not provide them. %s' % [chain, undefined]);

local chains = {
  // The functions of cosmwasm-vm 3.0.
  cosmwasm: contract('CosmWasm', ['env.' + name for name in [
    'abort', 'addr_canonicalize', 'addr_humanize', 'addr_validate', 'bls12_381_aggregate_g1', 'bls12_381_aggregate_g2',
    'bls12_381_hash_to_g1', 'bls12_381_hash_to_g2', 'bls12_381_pairing_equality', 'db_next', 'db_next_key', 'db_next_value',
    'db_read', 'db_remove', 'db_scan', 'db_write', 'debug', 'ed25519_batch_verify', 'ed25519_verify', 'query_chain',
    'secp256k1_recover_pubkey', 'secp256k1_verify', 'secp256r1_recover_pubkey', 'secp256r1_verify',
  ]]),
  // Each module of this host has a name of one letter. Only the SDK declares their functions.
  soroban: contract('Soroban', ['[a-z].*']),
};
// The JavaScript of `wasmPack` loads any other name as a package. Some versions provide `__wbindgen_placeholder__` there.
local javascript = refuse('env.*', undefined) + wasi;
local unknown = bindgen('For JavaScript, call `rust.wasmPack`. For another host, turn off the feature that needs wasm-bindgen.');

function(args)
  local provided = std.get(args, 'imports', []);
  assert std.isArray(provided) && std.all(std.map(std.isString, provided)) :
         "`imports` must be a list of patterns for `MODULE.NAME`, such as ['env.now', 'host.*']";
  allow(provided) + if !('host' in args) then unknown else std.get(chains, std.toString(args.host), javascript)
