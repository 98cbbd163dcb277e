// Where the zone's name comes from, and what counts as a terminal.

package host

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestTheZoneIsThatOfTheFirstSourceThatNamesOne(t *testing.T) {
	const unset, copied, berlin = "unset", "copied", "../usr/share/zoneinfo/Europe/Berlin"
	for _, c := range []struct{ variable, localtime, timezone, want string }{
		{"/usr/share/zoneinfo/Asia/Tokyo", berlin, "", "Asia/Tokyo"},
		{"", berlin, "", "UTC"},
		{":/etc/localtime", berlin, "", "Europe/Berlin"},
		{unset, berlin, "Etc/UTC\n", "Europe/Berlin"},
		{unset, copied, "Asia/Tokyo\n", "Asia/Tokyo"},
		{unset, "", "", "UTC"},
		{unset, copied, "", ""},
	} {
		if t.Setenv("TZ", c.variable); c.variable == unset {
			os.Unsetenv("TZ")
		}
		etc := t.TempDir()
		if localtime := filepath.Join(etc, "localtime"); c.localtime == copied {
			os.WriteFile(localtime, []byte("TZif"), 0o600)
		} else if c.localtime != "" {
			os.Symlink(c.localtime, localtime)
		}
		if c.timezone != "" {
			os.WriteFile(filepath.Join(etc, "timezone"), []byte(c.timezone), 0o600)
		}
		if got := zone(etc); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestNotEveryCharacterDeviceIsATerminal(t *testing.T) {
	for path, want := range map[string]bool{"/dev/ptmx": true, os.DevNull: false} {
		device, err := os.OpenFile(path, os.O_RDWR|syscall.O_NOCTTY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer device.Close()
		if got := isTerminal(device.Fd()); got != want {
			t.Errorf("%s: got %v", path, got)
		}
	}
}
