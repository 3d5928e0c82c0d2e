// The requests of Assize's system layer. system.libsonnet makes the standard library use them.

package syscall

import (
	"runtime"
	"unsafe"
)

const (
	askHello        = 0
	askDetails      = 1
	askCreationMode = 2
	askUmask        = 3
	askChmod        = 4
	askIdentity     = 7
	askLockFile     = 9
	askDisposition  = 13
	askNextSignal   = 17
)

const (
	LOCK_SH = 1
	LOCK_EX = 2
	LOCK_NB = 4
	LOCK_UN = 8
)

//go:wasmimport wasi_snapshot_preview1 fd_advise
func fd_advise(fd int32, request, address int64, advice int32) Errno

// Stacks can move, so all that Assize reads is global.
var (
	words      [8]int64
	pathBuffer [4096]byte
	hasSystem  = send(askHello, address(&pathBuffer), int64(len(pathBuffer))) == 0 && words[2] != 0
)

func address[T any](global *T) int64 { return int64(uintptr(unsafe.Pointer(global))) }

func send(request int64, values ...int64) Errno {
	clear(words[copy(words[:], values):])
	return fd_advise(1<<31-1, request, address(&words), 0)
}

func ask(request int64, values ...int64) error {
	if !hasSystem {
		return ENOTSUP
	}
	return errnoErr(send(request, values...))
}

func result(index, otherwise int, request int64, values ...int64) int {
	if ask(request, values...) != nil {
		return otherwise
	}
	return int(words[index])
}

func addDetails(st *Stat_t) bool {
	if ask(askDetails) != nil {
		return false
	}
	st.Mode, st.Uid, st.Gid = int(words[0]), uint32(words[1]), uint32(words[2])
	return true
}

func chmod(path string, mode uint32) error {
	fd, name, size := preparePath(path)
	if int(size) > len(pathBuffer) {
		return ENAMETOOLONG
	}
	copy(pathBuffer[:], unsafe.Slice(name, size))
	return ask(askChmod, int64(fd), address(&pathBuffer), int64(size), 1, int64(mode))
}

func Flock(fd int, how int) error {
	for {
		if err := ask(askLockFile, int64(fd), int64(how)); err != EINTR {
			return err
		}
		runtime.Gosched()
	}
}

// SetDisposition and NextSignal are for os/signal.
func SetDisposition(signal, disposition int) { ask(askDisposition, int64(signal), int64(disposition)) }
func NextSignal() Signal                     { return Signal(result(0, 0, askNextSignal)) }
