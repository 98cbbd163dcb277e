// The rules for names. The node checks NFC, for which the standard library has no tables.

package wire

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	resourceBytesMax = 256
	idBytesMax       = 128
	metadataBytesMax = 1024
)

// CheckResource says why a text can't be the name of a resource.
func CheckResource(name string) error { return checkName("resource name", name, resourceBytesMax) }

// CheckID says why a text can't be an owner, a caller or a request id. The error calls it what.
func CheckID(what, id string) error { return checkName(what, id, idBytesMax) }

// CheckMetadata says why a text can't be the metadata of a lease.
func CheckMetadata(text string) error {
	switch {
	case len(text) > metadataBytesMax:
		return fmt.Errorf("the metadata has %d bytes: expected at most %d", len(text), metadataBytesMax)
	case !utf8.ValidString(text):
		return errors.New("the metadata isn't UTF-8: write other bytes as hexadecimal digits")
	default:
		return nil
	}
}

func checkName(what, text string, bytesMax int) error {
	switch control := strings.IndexFunc(text, unicode.IsControl); {
	case text == "" || len(text) > bytesMax:
		return fmt.Errorf("the %s has %d bytes: expected 1 to %d", what, len(text), bytesMax)
	case !utf8.ValidString(text):
		return fmt.Errorf("the %s isn't UTF-8: write other bytes as hexadecimal digits", what)
	case control >= 0:
		return fmt.Errorf("the %s has a control character at byte %d: remove it", what, control)
	case strings.TrimSpace(text) != text:
		return fmt.Errorf("the %s begins or ends with white space: trim it", what)
	default:
		return nil
	}
}
