//go:build linux || darwin || freebsd || netbsd || dragonfly

// Terminals on Linux, macOS and the BSDs.

package host

import (
	"syscall"
	"unsafe"
)

// HasTerminal reports whether one of the standard streams is a terminal.
func HasTerminal() bool { return isTerminal(0) || isTerminal(1) || isTerminal(2) }

// isTerminal asks for the size of the window. The file's mode wouldn't do, because /dev/null is a character device too.
func isTerminal(fd uintptr) bool {
	var size [4]uint16
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, fd, syscall.TIOCGWINSZ, uintptr(unsafe.Pointer(&size)))
	return errno == 0
}
