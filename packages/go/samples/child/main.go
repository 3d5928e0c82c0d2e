// The program that shell/check/child.sh describes.
package main

import (
	"io"
	"os"
	"strconv"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	must(io.Copy(os.Stdout, io.MultiReader(os.Stdin, must(os.Open(os.Args[1])))))
	must(io.WriteString(io.MultiWriter(os.Stdout, os.Stderr, must(os.Create(os.Args[2]))), os.Getenv("WORD")))
	os.Exit(must(strconv.Atoi(os.Getenv("STATUS"))))
}
