package links

import (
	"bufio"
	"fmt"
	"slices"
	"testing"
	"time"

	"kunci.example/kunci-client/internal/wire"
)

func TestABatchHandsOutEachRoundAtItsOwnNews(t *testing.T) {
	p, node := piped(t)
	lines, batch := bufio.NewScanner(node), p.NewBatch()
	var rounds []*Round
	for index := range 3 {
		rounds = append(rounds, p.Start(p.ctx, &wire.Request{Op: wire.Query, Key: "r"}, time.Hour))
		expect(t, lines, fmt.Sprint("Q r #", index+1))
	}
	// The last round has its answer before it joins the batch.
	fmt.Fprint(node, "Q Q r held=false queue=3 #3\n")
	<-rounds[2].news
	for _, round := range rounds {
		batch.Add(round)
	}
	var taken []string
	batch.Collect(time.Hour, func(index int, isDecided bool) {
		if isDecided {
			taken = append(taken, fmt.Sprint(index, " has ", rounds[index].Decision().Queue))
		} else {
			taken = append(taken, fmt.Sprint(index, " goes on"))
		}
		switch index {
		case 2:
			fmt.Fprint(node, "Q Q r held=false queue=2 #2\n")
		case 1:
			node.Close()
		}
	})
	if want := []string{"2 has 3", "1 has 2", "0 goes on"}; !slices.Equal(taken, want) {
		t.Errorf("got %q, want %q", taken, want)
	}
}

func TestATryGoesOnAfterTheLimitOfItsBatch(t *testing.T) {
	p, node := piped(t)
	batch, round := p.NewBatch(), p.Start(p.ctx, &wire.Request{Op: wire.Query, Key: "r"}, time.Hour)
	batch.Add(round)
	expect(t, bufio.NewScanner(node), "Q r #1")
	var taken []bool
	batch.Collect(0, func(_ int, isDecided bool) { taken = append(taken, isDecided) })
	if !slices.Equal(taken, []bool{false}) {
		t.Fatalf("got %v, want one round without a decision", taken)
	}
	go fmt.Fprint(node, "Q Q r held=false queue=1 #1\n")
	if reply, err := round.Try(); err != nil || reply.Queue != 1 {
		t.Errorf("got %v and %v, want the answer", reply.Answer, err)
	}
}
