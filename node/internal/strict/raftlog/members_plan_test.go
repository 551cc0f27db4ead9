package raftlog

import (
	"slices"
	"strings"
	"testing"
)

func TestNextChange(t *testing.T) {
	for _, test := range []struct {
		replicas string // the first replica is the leader
		want     action
		id       uint64 // of the affected replica, counting from 1
	}{
		{"a, b, c dead", noAction, 0},
		{"a, b new", addLearner, 2},
		{"a, b new unwanted", noAction, 0},
		{"a, b learner behind", awaitLearner, 0},
		{"a, b learner impaired", noAction, 0},
		{"a, b learner dead", noAction, 0},
		{"a, b learner", promote, 2},
		{"a, b learner leaving", remove, 2},
		{"a, b, c new, c dead unwanted", remove, 4},
		{"a, b unwanted, c dead unwanted", remove, 3},
		{"a, b unwanted, c dead", noAction, 0},
		{"a, b leaving, c leaving", remove, 2},
		{"a, b leaving, c leaving, d dead", noAction, 0},
		{"a, b leaving, c dead, d learner", promote, 4},
		{"a leaving, b behind, c", handOver, 3},
		{"a leaving, b impaired, c behind", handOver, 3},
		{"a leaving, b, c dead", noAction, 0},
		{"a leaving, b leaving", noAction, 0},
		{"a leaving, b learner behind", awaitLearner, 0},
	} {
		var replicas []replicaState
		for i, text := range strings.Split(test.replicas, ",") {
			words := strings.Fields(text)
			is := func(word string) bool { return slices.Contains(words, word) }
			replicas = append(replicas, replicaState{
				Member: Member{ID: uint64(i + 1), Node: words[0], Learner: is("learner")},
				leader: i == 0, joined: !is("new"), wanted: !is("unwanted") && !is("leaving"), leaving: is("leaving"),
				live: !is("dead"), impaired: is("impaired"), caughtUp: !is("behind"), match: 9 - bit(is("behind")),
			})
		}
		if got, member := nextChange(replicas); got != test.want || member.ID != test.id {
			t.Errorf("%s: action %d on %d, want %d on %d", test.replicas, got, member.ID, test.want, test.id)
		}
	}
}
