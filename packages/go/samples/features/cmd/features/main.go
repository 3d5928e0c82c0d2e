//go:debug panicnil=1
package main

import (
	"embed"
	"fmt"
	"io/fs"
	"runtime"
	"runtime/debug"
	"time"
	_ "time/tzdata"

	"example.org/features/sum"
	"example.org/old"
)

//go:embed text
var visible embed.FS

//go:embed all:text
var all embed.FS

var stamp = "unset"

func main() {
	some, _ := fs.Glob(visible, "text/*")
	every, _ := fs.Glob(all, "text/*")
	fmt.Println("embed:", some, every)
	fmt.Println("assembly:", sum.Biased(10, 30))
	fmt.Println("tags:", edition)
	fmt.Println("ldflags:", stamp)
	fmt.Println("old loops:", old.SharesLoopVariable())
	_, file, _, _ := runtime.Caller(0)
	fmt.Println("file:", file)
	tokyo, _ := time.LoadLocation("Asia/Tokyo")
	fmt.Println("zone:", time.Unix(0, 0).In(tokyo))
	info, _ := debug.ReadBuildInfo()
	fmt.Print(info)
	defer func() { fmt.Println("recovered:", recover()) }()
	panic(nil)
}
