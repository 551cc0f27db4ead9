package sliding

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/memnet"
)

// suspend holds back the packets from and to the first node, as SIGSTOP does. It calls meanwhile a
// second before the end.
func (s *story) suspend(d time.Duration, meanwhile func()) {
	link := func(delay time.Duration) {
		for _, peer := range s.nodes[1:] {
			s.net.Link(s.nodes[0].Addr, peer.Addr, memnet.Link{Delay: delay})
			s.net.Link(peer.Addr, s.nodes[0].Addr, memnet.Link{Delay: delay})
		}
	}
	for ; d > 0; d -= time.Second / 10 {
		link(d)
		if d == time.Second {
			meanwhile()
		}
		time.Sleep(time.Second / 10)
	}
	link(0)
	time.Sleep(2 * time.Second)
}

// wantRoom checks that the window allows exactly so many tokens.
func (s *story) wantRoom(tokens int) {
	s.Helper()
	s.want(fmt.Sprint("POST /v1/take/api/k?cost=", tokens), "^200 ")
	s.want("POST /v1/take/api/k", "^429 ")
}

// The owner of a reservation and the node that stands in for it both refund the settlement.
func TestASettlementRefundsOnceAlthoughItsOwnerIsSuspended(t *testing.T) {
	for _, others := range []int{0, 2, 4} {
		playOn(t, 3, false, func(s *story) {
			s.turn = len(s.nodes) - 1 // the first node is next
			settle := "POST /v1/settle/" + s.reserve(6, "10m") + "?used=1"
			if others > 0 {
				s.take(others)
			}
			time.Sleep(margin)
			s.suspend(6*time.Second, func() {
				s.nodes[1].OK(settle)
				s.nodes[0].OK(settle) // this request has timed out, but waits in its socket
			})
			s.wantRoom(10 - 1 - others)
		})
	}
}

func TestACreditWithAKeyCountsOnceAlthoughTwoNodesMakeIt(t *testing.T) {
	for _, tokens := range []int{2, 4, 7} { // within the newest cell, beyond it, and more than half of all usage
		playOn(t, 3, false, func(s *story) {
			s.take(6)
			s.at(4 * time.Second)
			s.take(3)
			time.Sleep(margin)
			s.suspend(4*time.Second, func() {
				for _, n := range s.nodes[:2] {
					n.Want(fmt.Sprint("POST /v1/credit/api/k?idempotency_key=c&tokens=", tokens), "^200 ")
				}
			})
			s.wantRoom(10 - 9 + tokens)
		})
	}
}

// Both nodes that have made the credit also undo the duplicate, so one of them has to credit it
// once more.
func TestACreditWithAKeyCountsOnceAlthoughTwoNodesCorrectIt(t *testing.T) {
	for range 4 { // it depends on the order of packets
		playOn(t, 3, false, func(s *story) {
			s.take(9)
			time.Sleep(margin)
			s.suspend(3*time.Second, func() {
				for _, i := range []int{1, 0} {
					s.nodes[i].Want("POST /v1/credit/api/k?idempotency_key=c&tokens=3", "^200 ")
					time.Sleep(20 * time.Millisecond)
				}
			})
			s.wantRoom(4)
		})
	}
}

func TestALateSettlementCountsOnceAlthoughItsOwnerIsSuspended(t *testing.T) {
	for _, used := range []int{1, 3, 4} { // below, at and above the estimate
		playOn(t, 3, false, func(s *story) {
			s.turn = len(s.nodes) - 1 // the first node is next
			settle := fmt.Sprint("POST /v1/settle/", s.reserve(3, "1s"), "?used=", used)
			time.Sleep(3 * time.Second)
			s.suspend(6*time.Second, func() {
				s.nodes[1].OK(settle)
				s.nodes[0].OK(settle)
			})
			s.wantRoom(10 - used)
		})
	}
}
