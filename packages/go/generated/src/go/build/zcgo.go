// Go's `make.bash` writes this file.

package build

const defaultCGO_ENABLED = ""
