// Package routes remembers which cell owns which slots of a namespace.
package routes

import (
	"slices"
	"strings"

	"kunci.example/kunci-client/internal/wire"
)

const namespacesMax = 4096

// A Table has the routes of each namespace, which never overlap. It isn't safe for concurrent use.
type Table[Cell comparable] map[string][]route[Cell]

type route[Cell comparable] struct {
	first, last int
	cell        Cell
}

// Find returns the cell of a resource, or the zero value.
func (t Table[Cell]) Find(resource string) (none Cell) {
	slot := wire.Slot(resource)
	for _, r := range t[wire.Namespace(resource)] {
		if r.first <= slot && slot <= r.last {
			return r.cell
		}
	}
	return none
}

// Learn replaces what is known about these slots of the resource's namespace. A full table forgets everything first.
func (t Table[Cell]) Learn(resource string, first, last int, cell Cell) {
	namespace := strings.Clone(wire.Namespace(resource))
	older, known := t[namespace]
	if !known && len(t) >= namespacesMax {
		clear(t)
	}
	routes := []route[Cell]{{first, last, cell}}
	for _, r := range older {
		if r.first < first {
			routes = append(routes, route[Cell]{r.first, min(r.last, first-1), r.cell})
		}
		if r.last > last {
			routes = append(routes, route[Cell]{max(r.first, last+1), r.last, r.cell})
		}
	}
	t[namespace] = routes
}

// Forget drops the routes of the resource's namespace to a cell.
func (t Table[Cell]) Forget(resource string, cell Cell) {
	if namespace := wire.Namespace(resource); t[namespace] != nil {
		t[namespace] = slices.DeleteFunc(t[namespace], func(r route[Cell]) bool { return r.cell == cell })
	}
}
