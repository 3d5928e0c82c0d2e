// Uses the system layer. A native build must print the same.
package main

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	os.Mkdir("d", 0o750)
	os.WriteFile("a", nil, 0o600)
	os.WriteFile("b", nil, 0o600)
	os.Chmod("b", 0o751)
	temporary, _ := os.CreateTemp("", "")
	defer os.Remove(temporary.Name())
	for _, name := range []string{"d", "a", "b", temporary.Name()} {
		info, _ := os.Stat(name)
		fmt.Println(info.Mode())
	}
	first, _ := os.Open("a")
	second, _ := os.Open("a")
	for _, file := range []*os.File{first, second} {
		fmt.Println(syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil)
	}
	fmt.Println(time.Unix(1690000000, 0))
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	os.WriteFile("ready", nil, 0o600)
	fmt.Println(<-signals == os.Interrupt)
	signal.Stop(signals)
}
