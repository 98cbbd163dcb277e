package links

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestATokenThatWasSavedOnWindowsIsReadOrItsEncodingIsNamed(t *testing.T) {
	read := func(content string) (string, error) {
		name := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return readToken(name)
	}
	if token, err := read("\ufeffsecret\r\n"); token != "secret" {
		t.Errorf("found %q, %v", token, err)
	}
	if _, err := read("\xff\xfes\x00"); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("found %v", err)
	}
}
