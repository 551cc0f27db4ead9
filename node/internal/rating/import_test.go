package rating

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/rating/ratingcsv"
)

func (n *node) importText(text string) error {
	file, err := ratingcsv.Read(strings.NewReader(text), ratingcsv.Options{})
	if err == nil {
		_, err = n.Ratings.Import(file, ImportOptions{})
	}
	return err
}

func TestAnImportNeedsRoomForAllItsRows(t *testing.T) {
	const votes = "subject,rater,vote\na,ann,1\na,bob,1\na,bob,1\nb,ann,1\n"
	for file, want := range map[string]string{
		votes:                                  "<nil>",
		votes + "b,bob,1":                      "line 6: no room for this vote",
		"subject,rater,vote\na,x,1\na,y,1":     "line 3: no room for this vote",
		"subject,up,down\nb,1,1\nc,0,0":        "<nil>",
		"subject,up,down\nb,1,1\nc,0,0\nd,0,1": `line 4: no room for "d"`,
	} {
		n := ratingNode(t)
		n.bounds = bounds{subjects: 2, votes: 3, raters: 2}
		n.vote(t, "a", "ann", -1)
		err := n.importText(file)
		if !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", file, err, want)
		}
		if isUnchanged := n.rated() == 1 && n.votes == 1; isUnchanged != (err != nil) {
			t.Errorf("%q: %d subjects and %d votes after the error %v", file, n.rated(), n.votes, err)
		}
	}
}

func TestALaterImportWinsDespiteTheClock(t *testing.T) {
	n := ratingNode(t)
	for _, vote := range []int64{1, -1, 1} {
		n.ahead -= time.Hour
		err := n.importText(fmt.Sprint("subject,rater,vote\na,ann,", vote))
		if got := n.LookRating("a"); err != nil || got.Up-got.Down != vote {
			t.Errorf("after importing %d: %+v, %v", vote, got, err)
		}
	}
}
