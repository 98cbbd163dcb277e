// This file has the hash slots of a federation, and reads a redirect to another cell.

package wire

import (
	"hash/crc32"
	"strings"
)

const slots = 1024

// A Redirect names the cell that owns some slots of a namespace.
type Redirect struct {
	Name        string // a restored cell has its old name and a new cluster id
	Cluster     string
	First, Last int      // both included
	Addresses   []string // at least one
}

// Namespace returns the name before its first "/".
func Namespace(resource string) string {
	namespace, _, _ := strings.Cut(resource, "/")
	return namespace
}

// Slot returns the hash of the name before its second "/".
func Slot(resource string) int {
	if namespace, rest, ok := strings.Cut(resource, "/"); ok {
		resource = resource[:len(namespace)+1+len(Namespace(rest))]
	}
	return int(crc32.ChecksumIEEE([]byte(resource)) % slots)
}

// redirect returns nil if the line names no cell that a client can connect to.
func (p *parser) redirect() *Redirect {
	cluster, addresses := p.text("cluster"), p.addresses()
	if cluster == "" || len(addresses) == 0 {
		return nil
	}
	from, to, isRange := strings.Cut(p.text("slots"), "-")
	if !isRange {
		to = from
	}
	first, last := p.whole("slots", from), p.whole("slots", to)
	p.check(first <= last && last < slots, "slots")
	return &Redirect{p.text("cell"), cluster, int(first), int(last), addresses}
}
