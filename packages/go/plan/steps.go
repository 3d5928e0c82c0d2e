package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/build"
	"go/version"
	"internal/buildcfg"
	"internal/godebugs"
	"internal/platform"
	"maps"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strings"
)

// A unit is the build of one package, or the link. Its sources are in /in/src, and its Nth import is in /in/pN.
type unit struct {
	Name string `json:"name"`
	// The planner's input that has the sources.
	Input string `json:"input"`
	// Globs for the sources, if they are in the project.
	Globs []string `json:"globs"`
	// Positions in the plan.
	Imports []int `json:"imports"`
	// Texts to write to /build before the first command.
	Texts map[string]string `json:"texts"`
	// Argument lists, each beginning with the name of a tool.
	Commands [][]string `json:"commands"`
	Tools    []string   `json:"tools"`
}

type plan struct {
	Packages []*unit `json:"packages"`
	// The command lacks the user's flags, the output and the main package, which is the last import.
	Link *unit `json:"link"`
}

// These packages declare functions that the runtime defines.
var incomplete = strings.Fields("bytes internal/poll net os runtime/metrics runtime/pprof runtime/trace sync syscall time")

func newUnit(name string) *unit {
	return &unit{Name: name, Imports: []int{}, Texts: map[string]string{}}
}

func (u *unit) run(parts ...[]string) {
	command := slices.Concat(parts...)
	u.Commands = append(u.Commands, command)
	if !slices.Contains(u.Tools, command[0]) {
		u.Tools = append(u.Tools, command[0])
	}
}

func (u *unit) use(p *pkg) {
	u.Texts["importcfg"] += fmt.Sprintf("packagefile %s=/in/p%d/package.a\n", p.path, len(u.Imports))
	u.Imports = append(u.Imports, p.index)
}

func words(all ...string) []string { return all }

func when(condition bool, all ...string) []string {
	if condition {
		return all
	}
	return nil
}

func isPIE() bool { return platform.DefaultPIE(buildcfg.GOOS, buildcfg.GOARCH, false) }

func planProgram(r request) plan {
	check(buildcfg.Error)
	if !platform.BuildModeSupported("gc", "exe", buildcfg.GOOS, buildcfg.GOARCH) {
		fail("unknown target %s/%s", buildcfg.GOOS, buildcfg.GOARCH)
	}
	if platform.MustLinkExternal(buildcfg.GOOS, buildcfg.GOARCH, false) {
		fail("the target %s/%s needs a C linker", buildcfg.GOOS, buildcfg.GOARCH)
	}
	l := newLoader(r)
	name := r.Package
	if build.IsLocalImport(name) {
		name = path.Join(l.main.Path, name)
	}
	// The linker adds these packages.
	for _, name := range append(when(buildcfg.GOARCH == "arm", "math"), "runtime") {
		l.load(name, l.std, nil)
	}
	main := l.load(name, l.main, nil)
	if main.Name != "main" {
		fail("%s is package %s, not a program; set `package`", name, main.Name)
	}
	result := plan{Link: l.link(main)}
	for _, p := range l.order {
		result.Packages = append(result.Packages, l.compile(p))
	}
	return result
}

// compile returns the commands of `go build -trimpath`. They depend on nothing but the package and the target.
func (l *loader) compile(p *pkg) *unit {
	u := newUnit(derivationName(p.path))
	u.Input, u.Texts["importcfg"] = p.module.input, ""
	for _, name := range slices.Sorted(maps.Keys(p.imports)) {
		if actual := p.imports[name].path; actual != name {
			u.Texts["importcfg"] += fmt.Sprintf("importmap %s=%s\n", name, actual)
		}
		u.use(p.imports[name])
	}
	dir := path.Join("/in/src", p.dir)
	inDir := func(names []string) (files []string) {
		for _, name := range names {
			files = append(files, dir+"/"+name)
		}
		return files
	}
	embedded := u.embed(p, dir)
	if u.Input == "src" {
		u.Globs = globs(p, slices.Concat(p.GoFiles, p.SFiles, p.SysoFiles, embedded))
	}

	shown, symbol := p.path, p.path
	if m := p.module; m.Version.Version != "" && !l.isStandard(m) {
		shown = m.Version.String() + p.path[len(m.Path):]
	}
	if p.Name == "main" {
		symbol = "main"
	}
	rewrites := dir + "=>" + shown + ";/build=>"
	if p.path == "time/tzdata" {
		rewrites += shown
	}
	common := slices.Concat(
		words("-p", symbol, "-trimpath", rewrites),
		when(isPIE() && buildcfg.GOOS != "windows", "-shared"),
	)
	asm := slices.Concat(words("asm"), common, words("-I", "/build", "-I", "/in/include"), asmDefines())
	hasAsm := len(p.SFiles) > 0
	if hasAsm {
		u.Texts["go_asm.h"] = ""
		u.run(asm, words("-gensymabis", "-o", "/build/symabis"), inDir(p.SFiles))
	}
	sources := inDir(p.GoFiles)
	if p.path == "time/tzdata" {
		u.run(words("plan", "tzdata", "/in/src/lib/time/zoneinfo.zip", "/build/zzipdata.go"))
		sources = append(sources, "/build/zzipdata.go")
	}
	language := p.module.language()
	if l.isStandard(p.module) {
		language = l.std.language()
	}
	u.run(
		// Importers get only the declarations, so that most changes to a function do not rebuild them.
		words("compile", "-o", "/out-api/package.a", "-linkobj", "/out/package.a", "-pack"),
		common,
		words("-lang="+language, "-nolocalimports", "-importcfg", "/build/importcfg"),
		when(l.isStandard(p.module), "-std"),
		when(!hasAsm && len(p.SysoFiles) == 0 && !(p.module == l.std && slices.Contains(incomplete, p.path)), "-complete"),
		when(buildcfg.GOARCH == "wasm" || buildcfg.GOOS == "plan9", "-dwarf=false"),
		when(hasAsm, "-symabis", "/build/symabis", "-asmhdr", "/build/go_asm.h"),
		when(len(embedded) > 0, "-embedcfg", "/build/embedcfg"),
		sources,
	)
	var objects []string
	for _, file := range p.SFiles {
		object := "/build/" + strings.TrimSuffix(file, ".s") + ".o"
		u.run(asm, words("-o", object, dir+"/"+file))
		objects = append(objects, object)
	}
	if objects = append(objects, inDir(p.SysoFiles)...); len(objects) > 0 {
		u.run(words("pack", "r", "/out/package.a"), objects)
	}
	return u
}

// embed adds the compiler's description of the embedded files, and returns their names.
func (u *unit) embed(p *pkg, dir string) []string {
	patterns, files := map[string][]string{}, map[string]string{}
	for _, pattern := range p.EmbedPatterns {
		patterns[pattern] = p.embedded(pattern)
		for _, file := range patterns[pattern] {
			files[file] = dir + "/" + file
		}
	}
	if len(files) > 0 {
		u.Texts["embedcfg"] = string(must(json.Marshal(map[string]any{"Patterns": patterns, "Files": files})))
	}
	return slices.Sorted(maps.Keys(files))
}

func globs(p *pkg, files []string) []string {
	// Assembly can include headers from other directories.
	all := when(len(p.SFiles) > 0, "**/*.h")
	// Globs have no escapes.
	literal := strings.NewReplacer(",", "?", "!", "?", "*", "?")
	for _, file := range files {
		all = append(all, literal.Replace(path.Join(p.dir, file)))
	}
	return all
}

func derivationName(importPath string) string {
	name := strings.NewReplacer("/", "-", "~", "-").Replace(importPath)
	return "go-" + name[max(0, len(name)-120):]
}

// archLevel returns the variable that selects the instruction set, such as GOAMD64, and its value.
func archLevel() (key, value string) {
	if buildcfg.GOARCH == "riscv64" {
		return "GORISCV64", fmt.Sprintf("rva%du64", buildcfg.GORISCV64)
	}
	return buildcfg.GOGOARCH()
}

func asmDefines() (flags []string) {
	names := words("GOOS_"+buildcfg.GOOS, "GOARCH_"+buildcfg.GOARCH)
	switch key, value := archLevel(); key {
	case "", "GOWASM":
	case "GOARM":
		for level := 5; level <= buildcfg.GOARM.Version; level++ {
			names = append(names, fmt.Sprint("GOARM_", level))
		}
	case "GOARM64":
		names = append(names, when(buildcfg.GOARM64.LSE, "GOARM64_LSE")...)
	case "GOPPC64":
		for level := 8; level <= buildcfg.GOPPC64; level++ {
			names = append(names, fmt.Sprint("GOPPC64_power", level))
		}
	default:
		names = append(names, key+"_"+value)
	}
	for _, name := range names {
		flags = append(flags, "-D", name)
	}
	return flags
}

func (l *loader) link(main *pkg) *unit {
	u := newUnit(derivationName(main.path))
	for _, p := range l.order {
		u.use(p)
	}
	godebug := l.defaultGODEBUG(main)
	// The package runtime/debug finds the text by these marks.
	const start = "\x30\x77\xaf\x0c\x92\x74\x08\x02\x41\xe1\xc1\x07\xe6\xd6\x18\xe6"
	const end = "\xf9\x32\x43\x31\x86\x18\x20\x72\x00\x82\x42\x10\x41\x16\xd8\xf2"
	u.Texts["importcfg"] += fmt.Sprintf("modinfo %+q\n", start+l.buildInfo(main, godebug).String()+end)
	u.run(
		words("link", "-importcfg", "/build/importcfg"),
		when(isPIE(), "-buildmode=pie"),
		when(l.isStandard(main.module), "-X=cmd/internal/objabi.buildID="),
		when(godebug != "", "-X=runtime.godebugDefault="+godebug),
	)
	return u
}

// defaultGODEBUG returns the settings that keep the behaviour of the Go version in go.mod.
func (l *loader) defaultGODEBUG(main *pkg) string {
	settings := map[string]string{}
	for _, setting := range l.file.Godebug {
		settings[setting.Key] = setting.Value
	}
	for _, directive := range main.Directives {
		if fields := strings.Fields(directive.Text); fields[0] == "//go:debug" {
			key, value, isPair := strings.Cut(fields[len(fields)-1], "=")
			if !isPair || len(fields) != 2 {
				fail("%s: invalid directive %q", directive.Pos, directive.Text)
			}
			settings[key] = value
		}
	}
	release := version.Lang(cmp.Or(settings["default"], "go"+l.main.goVersion))
	delete(settings, "default")
	for _, known := range godebugs.All {
		if _, isSet := settings[known.Name]; !isSet && version.Compare(release, fmt.Sprint("go1.", known.Changed)) < 0 {
			settings[known.Name] = known.Old
		}
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if godebugs.Lookup(key) == nil {
			fail("unknown GODEBUG setting %q", key)
		}
		pairs = append(pairs, key+"="+settings[key])
	}
	return strings.Join(pairs, ",")
}

func (l *loader) buildInfo(main *pkg, godebug string) *debug.BuildInfo {
	info := &debug.BuildInfo{Path: main.path}
	if !l.isStandard(main.module) {
		info.Main = *main.module.info()
		for _, m := range l.deps {
			if m != main.module && slices.ContainsFunc(l.order, func(p *pkg) bool { return p.module == m }) {
				info.Deps = append(info.Deps, m.info())
			}
		}
	}
	levelKey, level := archLevel()
	for _, setting := range [][2]string{
		{"-buildmode", "exe"},
		{"-compiler", "gc"},
		{"-tags", strings.Join(l.context.BuildTags, ",")},
		{"-trimpath", "true"},
		{"DefaultGODEBUG", godebug},
		{"CGO_ENABLED", "0"},
		{"GOARCH", buildcfg.GOARCH},
		{"GOEXPERIMENT", os.Getenv("GOEXPERIMENT")},
		{"GOOS", buildcfg.GOOS},
		{levelKey, level},
	} {
		if setting[1] != "" {
			info.Settings = append(info.Settings, debug.BuildSetting{Key: setting[0], Value: setting[1]})
		}
	}
	return info
}
