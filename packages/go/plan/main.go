// Plan does the work of `go build` itself, but leaves running the tools to Assize.
// It is compiled as `cmd/plan` in Go's tree, where it can import the toolchain's internal packages.
//
//	plan modules          prints the modules to fetch
//	plan packages         prints the steps of each package, and those of the link
//	plan tzdata ZIP FILE  writes the generated source of time/tzdata
//
// The first two commands read a request from stdin, and the target from GOOS and GOARCH.
package main

import (
	"encoding/json"
	"fmt"
	"os"
)

// A request has the arguments of `go.program`.
type request struct {
	// The directory of go.mod, relative to /in/src.
	Directory string
	// The main package: an import path, or a path such as ./cmd/x.
	Package string
	Tags    []string
}

func main() {
	args := os.Args[1:]
	switch {
	case len(args) == 1 && args[0] == "modules":
		writeJSON(loadProject(readRequest().Directory).downloads())
	case len(args) == 1 && args[0] == "packages":
		writeJSON(planProgram(readRequest()))
	case len(args) == 3 && args[0] == "tzdata":
		text := fmt.Appendf(nil, "package tzdata\n\nconst zipdata = %+q\n", must(os.ReadFile(args[1])))
		check(os.WriteFile(args[2], text, 0o644))
	default:
		fail("invalid arguments %q", args)
	}
}

func readRequest() (r request) {
	check(json.NewDecoder(os.Stdin).Decode(&r))
	return r
}

func writeJSON(value any) {
	check(json.NewEncoder(os.Stdout).Encode(value))
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func fail(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "go: "+format+"\n", args...)
	os.Exit(1)
}

func check(err error) {
	if err != nil {
		fail("%v", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
