//go:build !(linux || darwin || freebsd || netbsd || dragonfly || windows)

// Terminals on the systems where package syscall can't find them.

package host

// HasTerminal reports false, so every start counts as a scheduled one.
func HasTerminal() bool { return false }
