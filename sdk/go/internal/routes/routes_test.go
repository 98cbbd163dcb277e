// The hash slots, and the table of routes.

package routes

import (
	"fmt"
	"testing"

	"kunci.example/kunci-client/internal/wire"
)

func TestSlotsAreThoseOfTheServer(t *testing.T) {
	for name, want := range map[string]int{
		"orders": 494, "orders/": 598, "orders/42": 350, "orders/42/items": 350, "orders/43": 456, "kunci/é": 298, "/a/b": 860,
	} {
		if got := wire.Slot(name); got != want {
			t.Errorf("%s: got slot %d, want %d", name, got, want)
		}
	}
}

func TestTheNewestRouteReplacesOnlyItsOwnSlots(t *testing.T) {
	table := Table[int]{}
	expect := func(want [3]int) {
		t.Helper()
		if got := [3]int{table.Find("orders/42"), table.Find("orders/43"), table.Find("orders")}; got != want {
			t.Errorf("got cells %v, want %v", got, want)
		}
	}
	table.Learn("orders", 0, 1023, 1)
	table.Learn("orders/43", 351, 493, 2)
	expect([3]int{1, 2, 1})
	table.Forget("orders/43", 2)
	expect([3]int{1, 0, 1})
}

func TestAFullTableForgetsAllRoutes(t *testing.T) {
	table := Table[int]{}
	for i := range namespacesMax + 1 {
		table.Learn(fmt.Sprint(i), 0, 1023, 1)
	}
	if len(table) != 1 {
		t.Errorf("got %d namespaces, want only the last", len(table))
	}
}
