package main

import (
	"cmp"
	"fmt"
	"go/version"
	"internal/buildcfg"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

// The language version of a module whose go.mod names none.
const defaultGo = "1.16"

// A mod is a module whose packages can be imported.
type mod struct {
	module.Version
	// The replacement. Its version is empty if it is a directory.
	replace module.Version
	// The hash in go.sum, if the module is fetched.
	sum string
	// The input with the files: src, goroot or moduleN. It is empty if go.sum has no hash.
	input string
	// The module's directory in the input.
	dir string
	// The version in the module's go directive.
	goVersion string
}

type project struct {
	file     *modfile.File
	main     *mod
	deps     []*mod
	vendored bool
}

type download struct {
	Input   string `json:"input"`
	Path    string `json:"path"`
	Version string `json:"version"`
	Hash    string `json:"hash"`
}

func loadProject(dir string) *project {
	name := path.Join("/in/src", dir, "go.mod")
	file := must(modfile.Parse(name, must(os.ReadFile(name)), nil))
	if file.Module == nil {
		fail("%s has no module directive", name)
	}
	p := &project{file: file, main: &mod{input: "src", dir: path.Clean(dir), goVersion: goDirective(file)}}
	p.main.Path = file.Module.Mod.Path
	if version.Compare("go"+p.main.goVersion, buildcfg.Version) > 0 {
		fail("%s requires go %s, but the compiler is %s", name, p.main.goVersion, buildcfg.Version)
	}
	p.vendored = exists(p.path("vendor/modules.txt")) && file.Go != nil && !p.olderThan("go1.14")
	if p.vendored {
		p.readVendor()
	} else {
		p.readSums()
	}
	return p
}

func goDirective(file *modfile.File) string {
	if file.Go == nil {
		return defaultGo
	}
	return file.Go.Version
}

func (p *project) path(file string) string {
	return path.Join("/in/src", p.main.dir, file)
}

func (p *project) olderThan(release string) bool {
	return version.Compare("go"+p.main.goVersion, release) < 0
}

func (p *project) add(required module.Version) *mod {
	m := &mod{Version: required}
	// A replacement of one version takes precedence over a replacement of all versions.
	for _, old := range []module.Version{{Path: required.Path}, required} {
		for _, r := range p.file.Replace {
			if r.Old == old {
				m.replace = r.New
			}
		}
	}
	p.deps = append(p.deps, m)
	return m
}

func (p *project) readVendor() {
	var last *mod
	for line := range strings.Lines(string(must(os.ReadFile(p.path("vendor/modules.txt"))))) {
		words := strings.Fields(strings.ReplaceAll(line, ";", " "))
		if len(words) >= 3 && words[0] == "#" && semver.IsValid(words[2]) {
			last = p.add(module.Version{Path: words[1], Version: words[2]})
			last.input, last.dir, last.goVersion = "src", path.Join(p.main.dir, "vendor", last.Path), defaultGo
		} else if i := slices.Index(words, "go"); i > 0 && i+1 < len(words) && words[0] == "##" && last != nil {
			last.goVersion = words[i+1]
		}
	}
	for _, r := range p.file.Require {
		if !slices.ContainsFunc(p.deps, func(m *mod) bool { return m.Version == r.Mod }) {
			fail("go.mod requires %s, which is not in vendor/modules.txt; run `go mod vendor`", r.Mod)
		}
	}
}

func (p *project) readSums() {
	selected := map[string]string{}
	choose := func(m module.Version) {
		if m.Path != p.main.Path && semver.Compare(m.Version, selected[m.Path]) > 0 {
			selected[m.Path] = m.Version
		}
	}
	sums := map[module.Version]string{}
	if exists(p.path("go.sum")) {
		for line := range strings.Lines(string(must(os.ReadFile(p.path("go.sum"))))) {
			words := strings.Fields(line)
			if len(words) != 0 && len(words) != 3 {
				fail("invalid line in go.sum: %q", line)
			}
			if len(words) == 3 && !strings.HasSuffix(words[1], "/go.mod") && strings.HasPrefix(words[2], "h1:") {
				sums[module.Version{Path: words[0], Version: words[1]}] = words[2]
			}
		}
	}
	for _, r := range p.file.Require {
		choose(r.Mod)
	}
	// Before Go 1.17, go.mod omits most indirect dependencies. A tidy go.sum has the selected version of each.
	if p.olderThan("go1.17") {
		for m := range sums {
			if !slices.ContainsFunc(p.file.Replace, func(r *modfile.Replace) bool { return r.New == m }) {
				choose(m)
			}
		}
	}
	for i, name := range slices.Sorted(maps.Keys(selected)) {
		m := p.add(module.Version{Path: name, Version: selected[name]})
		if m.replace.Path != "" && m.replace.Version == "" {
			m.input, m.dir = "src", path.Join(p.main.dir, m.replace.Path)
			if path.IsAbs(m.replace.Path) || !filepath.IsLocal(m.dir) {
				fail("%s is replaced by %s, which is outside `src`", m.Path, m.replace.Path)
			}
		} else if m.sum = sums[m.origin()]; m.sum != "" {
			m.input, m.dir = fmt.Sprint("module", i), m.origin().String()
		}
	}
}

func (p *project) downloads() []download {
	all := []download{}
	for _, m := range p.deps {
		if m.sum != "" {
			all = append(all, download{m.input, m.origin().Path, m.origin().Version, m.sum})
		}
	}
	return all
}

// origin returns the module that provides the files.
func (m *mod) origin() module.Version {
	return cmp.Or(m.replace, m.Version)
}

// language returns the value for the compiler's flag -lang.
func (m *mod) language() string {
	if m.goVersion == "" {
		m.goVersion = defaultGo
		if name := path.Join("/in", m.input, m.dir, "go.mod"); exists(name) {
			m.goVersion = goDirective(must(modfile.ParseLax(name, must(os.ReadFile(name)), nil)))
		}
	}
	return version.Lang("go" + m.goVersion)
}

// info returns the module as `go version -m` shows it.
func (m *mod) info() *debug.Module {
	origin := &debug.Module{Path: m.origin().Path, Version: cmp.Or(m.origin().Version, "(devel)"), Sum: m.sum}
	if m.replace.Path == "" {
		return origin
	}
	return &debug.Module{Path: m.Path, Version: m.Version.Version, Replace: origin}
}
