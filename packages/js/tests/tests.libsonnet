// Tests of lock files. The evaluation fails if one is wrong. The build packages a project, which tests the runtime.
function(assize, packages)
  local needs(names) = { dependencies: { [name]: '*' for name in names } };
  local npm = (import '../npm.libsonnet')({
    lockfileVersion: 3,
    packages: {
      '': needs(['a']) { devDependencies: { unused: '*' } },
      'node_modules/a': needs(['@s/b', 'c', 'native']) {
        optionalDependencies: { native: '*', compiled: '*', absent: '*', unix: '*', mac: '*' },
        peerDependencies: { peer: '*', plugin: '*' },
        peerDependenciesMeta: { plugin: { optional: true } },
      },
      'node_modules/a/node_modules/@s/b': needs(['a', 'c', 'd']),
      'node_modules/a/node_modules/c': {},
      'node_modules/c': {},
      'node_modules/compiled': { hasInstallScript: true },
      'node_modules/d': {
        name: '@s/real',
        version: '1.0.0',
        resolved: 'https://example.org/@s/real/-/real-1.0.0.tgz',
        integrity: 'sha1-a sha512-b',
      },
      'node_modules/fork': { version: '1.0.0', resolved: 'https://example.org/fork.tgz', integrity: 'sha512-c' },
      'node_modules/native': { os: ['linux'], cpu: ['x64'] },
      'node_modules/mac': { os: ['darwin'] },
      'node_modules/peer': { hasInstallScript: true },
      'node_modules/plugin': { hasInstallScript: true },
      'node_modules/unix': { os: ['!win32'] },
      'node_modules/unused': {},
    },
  });
  assert std.assertEqual(
    [std.strReplace(it, 'node_modules/', '') for it in npm.closure([''])], ['', 'a', 'a/@s/b', 'a/c', 'd', 'peer', 'unix']
  );
  assert std.assertEqual(
    npm.tarball(npm.find('d')),
    { npm: '@s/real@1.0.0', hash: 'sha512-b', url: 'https://example.org/@s/real/-/real-1.0.0.tgz' },
  );
  // A registry has other bytes under the name and the version of a fork.
  assert std.assertEqual(npm.tarball(npm.find('fork')), { hash: 'sha512-c', url: 'https://example.org/fork.tgz' });
  packages.tools.expect({
    name: 'js-tests',
    tool: packages.js.app({
      name: 'project',
      src: assize.source('project'),
      lock: (import '../package-lock.json') { packages+: { '': import 'project/package.json' } },
    }),
    args: ['/tmp'],
    contains: ['all tests passed'],
  })
