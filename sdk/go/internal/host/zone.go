// Package host finds what the start of a job says about its process: its time zone, and whether it has a terminal.
package host

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Zone returns the name of this process's time zone, or "" if the machine doesn't say that name.
func Zone() string { return zone("/etc") }

func zone(etc string) string {
	if text, isSet := os.LookupEnv("TZ"); isSet {
		if text = strings.TrimPrefix(text, ":"); text != "/etc/localtime" {
			return cmp.Or(nameIn(text), text, "UTC")
		}
	}
	// Windows has a zone without these files, under a name that no node knows.
	if runtime.GOOS == "windows" {
		return ""
	}
	localtime := filepath.Join(etc, "localtime")
	target, _ := os.Readlink(localtime)
	written, _ := os.ReadFile(filepath.Join(etc, "timezone"))
	name := cmp.Or(nameIn(target), strings.TrimSpace(string(written)))
	if _, err := os.Stat(localtime); name == "" && errors.Is(err, fs.ErrNotExist) {
		return "UTC"
	}
	return name
}

// nameIn returns the name of the zone whose file has this path, or "" if the path isn't in a database of zones.
func nameIn(path string) string {
	_, name, _ := strings.Cut(path, "zoneinfo/")
	return name
}
