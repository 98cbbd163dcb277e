// The access token that a client sends. No error repeats it.

package links

import (
	"errors"
	"fmt"
	"strings"
	"sync"
)

// tokenBytesMax keeps a file that was named by mistake from being sent to a node.
const tokenBytesMax = 1024

// An AccessToken is what a client proves itself with. The zero value is none.
type AccessToken struct {
	file string // where a newer one would be

	mu   sync.Mutex
	text string
}

// FixedToken returns an access token that is never replaced.
func FixedToken(text string) (*AccessToken, error) {
	text, err := checkToken(text)
	if err != nil {
		return nil, fmt.Errorf("the access token %w", err)
	}
	return &AccessToken{text: text}, nil
}

// TokenInFile returns an access token that is read again whenever a node refuses it.
func TokenInFile(file string) (*AccessToken, error) {
	text, err := readToken(file)
	if err != nil {
		return nil, err
	}
	return &AccessToken{file: file, text: text}, nil
}

func (t *AccessToken) current() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text
}

// replaced reports whether there is another token than the refused one.
func (t *AccessToken) replaced(refused string) bool {
	if t.file == "" {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// While the file can't be read, the node's refusal stands, and the caller gets that error.
	if text, err := readToken(t.file); err == nil {
		t.text = text
	}
	return t.text != refused
}

func readToken(name string) (string, error) {
	content, err := readTextFile(name)
	if err != nil {
		return "", fmt.Errorf("read the access token: %w", err)
	}
	text, err := checkToken(string(content))
	if err != nil {
		return "", fmt.Errorf("the access token in %s %w", name, err)
	}
	return text, nil
}

func checkToken(text string) (string, error) {
	text = strings.TrimSpace(text)
	invisible := func(r rune) bool { return r <= ' ' || r > '~' }
	if text == "" || len(text) > tokenBytesMax || strings.ContainsFunc(text, invisible) {
		return "", errors.New("is malformed: expected a single word, as `kunci access token new` prints it")
	}
	return text, nil
}
