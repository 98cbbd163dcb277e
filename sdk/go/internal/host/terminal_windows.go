// Terminals on Windows.

package host

import "syscall"

// HasTerminal reports whether one of the standard streams is a console.
func HasTerminal() bool {
	return isConsole(syscall.Stdin) || isConsole(syscall.Stdout) || isConsole(syscall.Stderr)
}

func isConsole(stream syscall.Handle) bool {
	var mode uint32
	return syscall.GetConsoleMode(stream, &mode) == nil
}
