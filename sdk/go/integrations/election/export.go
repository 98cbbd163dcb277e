// This file lets the holder run the README's example.

package election

// NewManager is the example of kubernetes/README.md.
var NewManager = newManager
