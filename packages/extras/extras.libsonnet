// An overlay that adds manual pages, licence texts, completions and second commands to programs.
local assize = import 'assize.libsonnet';
local table = import 'files.libsonnet';
local commands = import '../commands.json';
// The table describes the packages without any overrides.
local originals = import '../build.jsonnet';

local last(text, separator) = std.reverse(std.split(text, separator))[0];

// Unpacks the files of `row` from the archive of `package`.
local extraFiles(packages, row, package, original) =
  local files = packages.unix.files;
  local unpack(args) = { run: '/in/unpack', args: ['unpack'] + args };
  // With its own `src`, a package can have a `version` that does not match the hash of its `archive`.
  local isOriginal = package.archive.hash == original.archive.hash;
  local release = if isOriginal then original else package;
  local file = last(std.get(release.archive, 'file', std.get(release.archive, 'url', '')), '/');
  local expand(text) =
    std.strReplace(std.strReplace(text, '{version}', release.version), '{wheel}', std.join('-', std.split(file, '-')[:2]));

  local entries(field, directory) = [
    {
      local name = last(std.split(word, '=')[0], '/'),
      from: last(word, '='),
      to: 'share/%s/%s' % [directory + if field == 'man' then last(name, '.') else '', name],
    }
    for word in packages.unix.words(expand(std.get(row, field, '')))
  ];
  local pages = if isOriginal || !('fill' in row) then entries('man', 'man/man') else [];
  local all = pages + entries('licenses', 'licenses/' + package.name) + entries('bash', 'bash-completion/completions') +
              entries('zsh', 'zsh/site-functions') + entries('fish', 'fish/vendor_completions.d');
  local secondPages = std.setDiff(
    std.set(['share/man/man1/%s.1' % it for it in std.objectFields(std.get(commands, package.name, {})) if pages != []]),
    std.set([it.to for it in pages]),
  );
  local fill(path) =
    files(['substitute', path] + ['%s=%s' % [it, expand(row.fill[it])] for it in std.objectFields(row.fill)]);

  local source = [if 'inner' in row then '/tmp/' + expand(row.inner) else '/in/archive', '/build'] +
                 if std.endsWith(file, '.whl') || !std.get(release, 'hasTopDirectory', true) then [] else ['--strip', '1'];
  local strictSteps =
    [unpack(source + std.flatMap(function(it) ['--only', it.from], all))] +
    [files(['copy', '/build/' + it.from, '/out/' + it.to]) for it in all] +
    [fill('/out/' + it.to) for it in pages if 'fill' in row] +
    [files(['copy', '/out/' + pages[0].to, '/out/' + it]) for it in secondPages];
  // Unlike `--only` and `copy`, `--rename` accepts a missing file.
  local lenientSteps = [
    unpack(source + std.flatMap(function(it) ['--rename', '%(from)s=.extras/%(to)s' % it], all)),
    files(['mkdir', '/build/.extras']),
    files(['copy', '/build/.extras/.', '/out']),
  ];
  assize.derivation({
    name: package.name + '-extras',
    inputs: { archive: assize.fetch(release.archive), files: packages.tools.files, unpack: packages.stage0.unpack },
    steps: (if 'inner' in row then [unpack(['/in/archive', '/tmp', '--strip', '1', '--only', expand(row.inner)])] else []) +
           if isOriginal then strictSteps else lenientSteps,
  }) { billOfMaterials:: { isComplete: true } };

// The parts that do not come from the package's own archive.
local furtherParts(packages, row) =
  local unix = packages.unix, pages = row.manFromDebian;
  local unpacked = (import '../deb.libsonnet')(assize, packages.tools)(
    'manual-pages', pages.debian, pages.hash, 1, unix.paths('share/man/man1/%s.1.gz', pages.names)
  );
  (if 'commands' in row then [packages.sh.commands([packages[it] for it in unix.words(row.commands)])] else []) +
  (if 'manFromDebian' in row then [unpacked { billOfMaterials:: { isComplete: true } }] else []);

local withExtras(packages, attribute) = {
  local this = self,
  local original = originals[attribute],
  local seconds = std.get(commands, this.name, {}),
  local wrappers = {
    [it]: { module: 'bin/%s.wasm' % this.name, args: seconds[it] }
    for it in std.objectFields(seconds)
    if seconds[it] != null
  },

  // A renamed package is another program, or is installed beside the original.
  hasExtras:: packages.hasExtras && this.name == original.name && this.archive != null,
  bare:: self { hasExtras:: false },
  extraFiles:: extraFiles(packages, table[attribute], this, original),
  local program = super.build,
  // A bundle has the main program of its first part.
  build:: if !this.hasExtras then program else packages.cc.bundle({
    name: this.name,
    programs: [program, this.extraFiles] + std.get(this, 'extraPrograms', []) + furtherParts(packages, table[attribute]) +
              if wrappers == {} then [] else [packages.tools.wrap({ name: this.name + '-commands', programs: wrappers })],
  }),
};

{ [it]+: withExtras(self, it) for it in std.objectFields(table) } + {
  local packages = self,
  hasExtras:: true,
  // Fails if an archive lacks a file of the table.
  extraFiles:: packages.unix.merge('extra-files', [packages[it].extraFiles for it in std.objectFields(table)]),
}
