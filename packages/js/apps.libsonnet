// The JavaScript applications of the set. They share package-lock.json.
function(assize, packages)
  local tools = packages.tools;
  local file(name, text) = { src: tools.write({ name: 'input', file: name, text: text }) };
  // `expected` has the arguments of `tools.expect`.
  local app(name, fields) = packages.js.app({
    local this = self,
    name:: name,
    lock:: import 'package-lock.json',
    runsOn:: 'quickjs',
    check:: tools.expect({ name: this.name + '-check', tool: this } + this.expected),
  } + fields);
  {
    eslint: app('eslint', {
      access:: { config: ['eslint.config.*', 'package.json'] },
      plugins:: ['@eslint/js'],
      description:: 'Finds mistakes in JavaScript code',
      license:: 'MIT',
      homepage:: 'https://eslint.org/',
      expected:: {
        args: ['--stdin', '--stdin-filename', 'a.js'],
        inputs: file('eslint.config.mjs', |||
          import js from '@eslint/js';
          import { defineConfig } from 'eslint/config';
          // Errors would fail the build.
          const rules = Object.fromEntries(Object.keys(js.configs.recommended.rules).map((name) => [name, 'warn']));
          export default defineConfig([{ rules }]);
        |||),
        cwd: '/in/src',
        stdin: 'const unused = missing;\n',
        contains: ["'unused' is assigned a value but never used", "'missing' is not defined", '2 problems'],
      },
    }),
    'js-yaml': app('js-yaml', {
      description:: 'Converts YAML to JSON, and JSON to YAML',
      license:: 'MIT',
      homepage:: 'https://github.com/nodeca/js-yaml',
      expected:: { stdin: 'a: &tide 0x10\nb: *tide\n', contains: ['"a": 16,\n  "b": 16'] },
    }),
    lessc: app('lessc', {
      package:: 'less',
      description:: 'Compiles Less style sheets to CSS',
      license:: 'Apache-2.0',
      homepage:: 'https://lesscss.org/',
      expected:: {
        args: ['--include-path=/in/src', '-'],
        inputs: file('sizes.less', '@gap: 2px;\n'),
        stdin: '@import "sizes"; nav { a { margin: @gap * 3 } }\n',
        contains: ['nav a {\n  margin: 6px;\n}'],
      },
    }),
    marked: app('marked', {
      description:: 'Converts Markdown to HTML',
      license:: 'MIT',
      homepage:: 'https://marked.js.org/',
      expected:: { stdin: '# Tides\n\n*Höhe* ≈ 4\n', contains: ['<h1>Tides</h1>\n<p><em>Höhe</em> ≈ 4</p>'] },
    }),
    prettier: app('prettier', {
      access:: { config: ['.editorconfig', '.git', '.prettierrc*', 'package.json', 'package.yaml', 'prettier.config.*'] },
      description:: 'Formats JavaScript, TypeScript, CSS, HTML, JSON, Markdown and YAML',
      license:: 'MIT AND Apache-2.0 AND BlueOak-1.0.0 AND BSD-2-Clause AND BSD-3-Clause AND ISC',
      homepage:: 'https://prettier.io/',
      expected:: {
        args: ['--stdin-filepath', 'a.ts'],
        inputs: file('.prettierrc', 'tabWidth: 3\n'),
        cwd: '/in/src',
        stdin: "function f(a:number){return {a,'b':'c'}}\n",
        contains: ['function f(a: number) {\n   return { a, b: "c" };\n}\n'],
      },
    }),
    svgo: app('svgo', {
      access:: { config: ['svgo.config.*', 'package.json'] },
      description:: 'Makes SVG files smaller',
      license:: 'MIT',
      homepage:: 'https://svgo.dev/',
      expected:: {
        args: ['-'],
        stdin: '<svg><g><rect x="0.00" width="10" height="10" fill="#ff0000"/></g></svg>',
        contains: ['<svg><path fill="red" d="M0 0h10v10H0z"/></svg>'],
      },
    }),
    terser: app('terser', {
      description:: 'Makes JavaScript code smaller',
      license:: 'BSD-2-Clause',
      homepage:: 'https://terser.org/',
      expected:: {
        args: ['--compress', '--mangle'],
        stdin: 'function scale(height) { const factor = 6 * 7; return height + factor; }\n',
        contains: ['function scale(n){return n+42}'],
      },
    }),
    tsc: app('tsc', {
      access:: { config: ['package.json', 'tsconfig.*'] },
      package:: 'typescript',
      description:: 'Checks the types of TypeScript code, and compiles it to JavaScript',
      license:: 'Apache-2.0 AND CC-BY-4.0 AND MIT AND Unicode-DFS-2016 AND W3C-20150513',
      homepage:: 'https://www.typescriptlang.org/',
      expected:: {
        args: ['--lib', 'es2015', '--declaration', '--outDir', '/out', 'a.ts'],
        inputs: file('a.ts', "export const lengths = new Map(['a'].map((it) => [it, it.length] as const));\n"),
        cwd: '/in/src',
        file: '/out/a.d.ts',
        contains: ['export declare const lengths: Map<string, number>;'],
      },
    }),
  }
