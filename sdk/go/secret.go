// Text that must stay out of logs.

package kunci

import (
	"fmt"
	"io"
)

const redacted = "[secret]"

// A Secret is an access token or a lease id. Packages fmt, log/slog and encoding/json show it as
// "[secret]", except that fmt ignores the methods of unexported fields. string(secret) is its text.
type Secret string

// Format writes "[secret]" for every verb.
func (Secret) Format(f fmt.State, _ rune) { io.WriteString(f, redacted) }

// MarshalText returns "[secret]".
func (Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }
