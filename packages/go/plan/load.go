package main

import (
	"go/build"
	"go/version"
	"internal/buildcfg"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/mod/module"
)

type pkg struct {
	*build.Package
	path   string
	module *mod
	// The package's directory in the input of its module.
	dir string
	// The imported packages, by the paths in the source.
	imports map[string]*pkg
	// The position in the plan, or -1 while the imports are loaded.
	index int
}

type loader struct {
	*project
	context build.Context
	std     *mod
	byPath  map[string]*pkg
	// All packages, each after its imports.
	order []*pkg
}

func newLoader(r request) *loader {
	context := build.Default
	context.GOROOT, context.GOPATH, context.CgoEnabled, context.BuildTags = "", "", false, r.Tags
	context.ReadDir = sourceFiles
	std := &mod{input: "goroot", dir: "src", goVersion: version.Lang(buildcfg.Version)[len("go"):]}
	return &loader{project: loadProject(r.Directory), context: context, std: std, byPath: map[string]*pkg{}}
}

// sourceFiles lists a directory without its tests, which go/build would parse.
func sourceFiles(dir string) (files []fs.FileInfo, err error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if !entry.IsDir() && !strings.HasSuffix(entry.Name(), "_test.go") {
			files = append(files, must(entry.Info()))
		}
	}
	return files, err
}

func hasGoFiles(dir string) bool {
	entries, _ := os.ReadDir(dir)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !e.IsDir() && path.Ext(e.Name()) == ".go" })
}

// within reports whether name is parent or is below it.
func within(name, parent string) bool {
	return strings.HasPrefix(name+"/", parent+"/")
}

// isStandard reports whether m belongs to Go's own tree, which has the modules std and cmd.
func (l *loader) isStandard(m *mod) bool {
	return m == l.std || l.main.Path == "cmd"
}

// find returns the package that an import of name means in the module from.
func (l *loader) find(name string, from *mod) *pkg {
	if first, _, _ := strings.Cut(name, "/"); !strings.Contains(first, ".") {
		if hasGoFiles("/in/goroot/src/" + name) {
			return &pkg{path: name, module: l.std, dir: "src/" + name}
		}
	} else if from == l.std {
		return &pkg{path: "vendor/" + name, module: l.std, dir: "src/vendor/" + name}
	}
	var found *pkg
	var unpinned *mod
	for _, m := range append([]*mod{l.main}, l.deps...) {
		if !within(name, m.Path) {
			continue
		}
		dir := path.Join(m.dir, name[len(m.Path):])
		root := path.Join("/in", m.input)
		switch {
		case m.input == "":
			unpinned = m
		case !hasGoFiles(path.Join(root, dir)) || inNestedModule(path.Join(root, m.dir), path.Join(root, dir)):
		case found != nil && !(l.vendored && found.dir == dir):
			fail("package %s is in both %s and %s", name, found.module.Path, m.Path)
		case found == nil || len(m.Path) > len(found.module.Path):
			found = &pkg{path: name, module: m, dir: dir}
		}
	}
	if found == nil && unpinned != nil {
		fail("go.sum has no hash for %s, which may provide %s; run `go mod tidy`", unpinned.origin(), name)
	}
	if found != nil && found.module != l.main && l.isStandard(found.module) {
		found.path = "cmd/vendor/" + name
	}
	return found
}

// inNestedModule reports whether dir belongs to another module below root.
func inNestedModule(root, dir string) bool {
	for ; len(dir) > len(root); dir = path.Dir(dir) {
		if exists(dir + "/go.mod") {
			return true
		}
	}
	return false
}

// load returns the package name with all its imports. The stack has the importers, the direct one last.
func (l *loader) load(name string, from *mod, stack []string) *pkg {
	chain := strings.Join(append(slices.Clip(stack), name), " imports ")
	if err := module.CheckImportPath(name); err != nil {
		fail("%s: %v", chain, err)
	}
	p := l.find(name, from)
	if p == nil {
		fail("%s: neither the standard library nor a module in go.mod has this package", chain)
	}
	if i := strings.LastIndex("/"+p.path+"/", "/internal/"); i >= 0 && len(stack) > 0 {
		if i == 0 && !l.isStandard(from) || i > 0 && !within(stack[len(stack)-1], p.path[:i-1]) {
			fail("%s: use of an internal package", chain)
		}
	}
	if known := l.byPath[p.path]; known != nil {
		if known.index < 0 {
			fail("%s: import cycle", chain)
		}
		return known
	}
	var err error
	if p.Package, err = l.context.ImportDir(path.Join("/in", p.module.input, p.dir), 0); err != nil {
		if _, isEmpty := err.(*build.NoGoError); isEmpty {
			fail("%s: no Go files for %s/%s without cgo", chain, buildcfg.GOOS, buildcfg.GOARCH)
		}
		fail("%s: %v", chain, err)
	}
	if p.Name == "main" && len(stack) > 0 {
		fail("%s: a program cannot be imported", chain)
	}
	l.byPath[p.path], p.index, p.imports = p, -1, map[string]*pkg{}
	for _, name := range p.Imports {
		if name != "unsafe" && name != "C" {
			p.imports[name] = l.load(name, p.module, append(stack, p.path))
		}
	}
	p.index = len(l.order)
	l.order = append(l.order, p)
	return p
}

// embedded returns the files that a pattern of //go:embed selects, relative to the package.
func (p *pkg) embedded(pattern string) (files []string) {
	glob, all := strings.CutPrefix(pattern, "all:")
	root := os.DirFS(p.Dir)
	matches, err := fs.Glob(root, glob)
	if err != nil || glob == "." || !fs.ValidPath(glob) {
		fail("%s: invalid pattern %q in //go:embed", p.path, pattern)
	}
	isExcluded := func(file string) bool {
		isVCS := func(name string) bool { return slices.Contains([]string{".bzr", ".git", ".hg", ".svn"}, name) }
		return module.CheckFilePath(file) != nil || slices.ContainsFunc(strings.Split(file, "/"), isVCS) ||
			inNestedModule(p.Dir, path.Join(p.Dir, file))
	}
	for _, match := range matches {
		if mode := must(os.Lstat(path.Join(p.Dir, match))).Mode(); isExcluded(match) || !mode.IsDir() && !mode.IsRegular() {
			fail("%s: cannot embed %s", p.path, match)
		}
		check(fs.WalkDir(root, match, func(file string, entry fs.DirEntry, err error) error {
			check(err)
			isHidden := !all && strings.ContainsAny(entry.Name()[:1], "._")
			if file != match && (isHidden || isExcluded(file)) {
				if entry.IsDir() {
					return fs.SkipDir
				}
			} else if entry.Type().IsRegular() {
				files = append(files, file)
			}
			return nil
		}))
	}
	if len(files) == 0 {
		fail("%s: no file matches %q in //go:embed", p.path, pattern)
	}
	slices.Sort(files)
	return files
}
