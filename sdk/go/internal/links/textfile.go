// Reads the files with certificates, keys and access tokens. No error shows their content.

package links

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// fileBytesMax has room for a bundle of all public authorities.
const fileBytesMax = 4 << 20

// readTextFile returns the content without byte order marks.
func readTextFile(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	switch {
	case err != nil:
		return nil, err
	case len(content) > fileBytesMax:
		return nil, fmt.Errorf("%s is larger than the limit of 4 MiB", name)
	case len(content) >= 4 && (content[2] == 0) != (content[3] == 0):
		// With or without a byte order mark, the second unit is a character of ASCII.
		return nil, fmt.Errorf("%s is UTF-16: save the file as UTF-8", name)
	}
	return bytes.ReplaceAll(content, []byte("\ufeff"), nil), nil
}
