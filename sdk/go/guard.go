// This file finds out whether the process runs under `kunci guard`.

package kunci

import (
	"os"
	"strings"

	"kunci.example/kunci-client/internal/wire"
)

// ancestorsMax ends the walk if process ids are reused during it and form a circle.
const ancestorsMax = 4096

// findGuard returns the guard with which the guardian ends this process's sessions, or "" without a guardian.
//
// Environments get copied. A guardian that isn't an ancestor doesn't wait for this process, and would end its sessions
// while it still works.
func findGuard() string {
	parts := strings.Split(os.Getenv("KUNCI_GUARD"), ".")
	if len(parts) != 3 || !isSecret(parts[2]) {
		return ""
	}
	guardian, guardianStart, guard := parts[0], parts[1], parts[2]
	ancestor, _ := readProcess("self")
	for i := 0; i < ancestorsMax && ancestor != ""; i++ {
		parent, start := readProcess(ancestor)
		if ancestor == guardian && start != "" && start == guardianStart {
			return guard
		}
		ancestor = parent
	}
	return ""
}

func isSecret(text string) bool {
	bits, err := secretEncoding.DecodeString(text)
	return err == nil && len(bits) == wire.SecretBytes && secretEncoding.EncodeToString(bits) == text
}

// readProcess returns the parent's process id and the start time. Both are empty if they can't be read.
func readProcess(pid string) (parent, start string) {
	// Field 2 is the program's name in parentheses. It may have spaces and parentheses of its own.
	const firstField, parentField, startField = 3, 4, 22
	stat, err := os.ReadFile("/proc/" + pid + "/stat")
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if err != nil || len(fields) <= startField-firstField {
		return "", ""
	}
	return fields[parentField-firstField], fields[startField-firstField]
}
