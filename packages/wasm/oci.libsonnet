// `wasm.oci`: the OCI layout of a module. The manual is docs/packaging/releases.md.
local isTag(text) =
  local word = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_';
  std.isString(text) && text != '' && std.length(text) <= 128 && std.member(word, text[0]) && std.stripChars(text, word + '.-') == '';

function(assize, wasm, program, given)
  local fields = ['src', 'file', 'tag', 'annotations', 'name', 'version', 'description', 'limits'];
  local args = { file: null, tag: 'latest', annotations: {} } + wasm.checked('wasm.oci', given, fields, ['src']);
  local annotations =
    { ['org.opencontainers.image.' + field]: args[field] for field in ['description', 'version'] if field in args } + args.annotations;
  assert std.isObject(args.src) : "wasm.oci: `src` must be a derivation or a source, such as `assize.source('app.wasm')`";
  assert args.file == null || std.isString(args.file) : 'wasm.oci: `file` must be a path in `src`';
  assert std.isObject(args.annotations) && std.all(std.map(std.isString, std.objectValues(args.annotations))) :
         'wasm.oci: `annotations` must be an object of strings';
  assert isTag(args.tag) : 'wasm.oci: %s is no valid `tag`; use up to 128 letters, digits and `_.-`, and do not begin with `.` or `-`' %
                      std.manifestJsonMinified(args.tag);
  assize.run({
    name: std.get(args.src, 'name', 'module') + '-oci',
    tool: program,
    inputs: { src: args.src },
    args: [
      std.join('/', ['/in/src', args.file]),
      if args.file != null then args.file else std.get(args.src, 'path', std.get(args.src, 'name')),
      args.tag,
      std.manifestJsonMinified(annotations),
    ],
  } + wasm.described(args))
