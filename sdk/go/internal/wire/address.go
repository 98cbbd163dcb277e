// This file checks the address of a node.

package wire

import (
	"net"
	"strconv"
	"strings"
)

// IsAddress reports whether the endpoint has the form host:port.
func IsAddress(endpoint string) bool {
	host, port, err := net.SplitHostPort(endpoint)
	if err != nil || host == "" || strings.ContainsAny(host, " ,/@") {
		return false
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0
}
