package ratings

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const (
	fourVotes    = "limits: [{name: per-user, key: {header: X-User, lowercase: true}, capacity: 4, window: day, strict: %t}]\n"
	importVotes  = "POST /-/ratings subject,rater,vote\n"
	importTotals = "POST /-/ratings subject,up,down\n"
)

func ballot(subject, rater string, vote int) string {
	return fmt.Sprintf(`POST /v1/ratings/%s {"vote":%d,"rater":%q}`, subject, vote, rater)
}

func wantTotals(t *testing.T, o *harness.Operator, want string) {
	t.Helper()
	if got := strings.Join(strings.Fields(o.Do("GET /-/ratings", ""))[1:], " "); got != want {
		t.Errorf("%s has %q, want %q", o.Config.Node, got, want)
	}
}

func TestOnlyTheWithdrawalOfAnExistingVoteIsNeverDenied(t *testing.T) {
	for _, strict := range []bool{false, true} {
		harness.Story(t, 1, fmt.Sprintf(fourVotes, strict), func(_ *memnet.Network, nodes []*harness.Operator) {
			o := nodes[0]
			o.OK(ballot("a", "ann", 1), ballot("a", "ann", 0), ballot("b", "ann", 1), ballot("c", "ann", 1))
			o.Want(ballot("b", "ANN", 0), `^200 .*"changed":true`)
			o.Want(ballot("b", "ann", 0), `^200 .*"changed":false`)
			o.Want(ballot("b", "ann", 1), "^429 ")
			o.Want(ballot("new", "ann", 0), "^429 ")
			o.OK(`PUT /-/plans/X-User=ann {"blocked":"fraud"}`)
			o.Want(ballot("c", "ann", -1), "^403 ")
			o.Want(ballot("new", "ann", 0), "^403 ")
			o.OK(ballot("c", "ann", 0))
			wantTotals(t, o, "")
		})
	}
}

func TestAnOperatorListsAndWithdrawsARatersVotes(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(fourVotes, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		var file strings.Builder
		for i := range 10_000 {
			fmt.Fprintf(&file, "s%04d,Troll,-1\n", i)
		}
		o.OK(importVotes+file.String(), ballot("z", "troll", 1), ballot("z", "ann", -1))
		page := o.Do("GET /-/votes/TROLL", "")
		if n := strings.Count(page, `"vote":-1`); n != 10_000 || !strings.Contains(page, `"next":"s9999"`) {
			t.Errorf("the first page has %d votes, and ends with %s", n, page[max(0, len(page)-100):])
		}
		o.Want("GET /-/votes/troll?after=s9999", `{"votes":\[{"subject":"z","vote":1}\],"covers"`)
		o.Want("DELETE /-/votes/troll?prefix=s", "^400 ")
		o.Want("DELETE /-/votes/a/b", "^400 ")
		o.Want("DELETE /-/votes/", "^400 ")
		o.Want("DELETE /-/votes/Troll", `"withdrawn":10001,`)
		harness.Kill(o.Machine)
		o.Start()
		o = harness.NewOperator(o.Machine)
		o.Want("DELETE /-/votes/Troll", `"withdrawn":0,`)
		o.Want(importVotes+file.String(), `"changed":0,"unchanged":0,"superseded":10000`)
		wantTotals(t, o, "z,0,1")
	})
}

func TestImportsCountOnceAndApplyWhollyOrNotAtAll(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(fourVotes, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.OK(ballot("gone", "ann", 1), "DELETE /v1/ratings/gone")
		for _, step := range [][3]string{
			{"POST /-/ratings?dry_run=true subject,up,down\na,5,2", `"changed":1,.*"dry_run":true`, ""},
			{"POST /-/ratings?dryrun=true subject,up,down\na,5,2", "^400 ", ""},
			{importTotals + "a,5,2\ngone,1,1", "^410 .*line 3", ""},
			{importVotes + "b,ann,1\nc,ann,1\nc,ANN,-1", "^400 .*line 4.*line 3", ""},
			{importTotals + "a,5,2", `"stored":true`, "a,5,2"},
			{importTotals + "a,6,2", `"changed":1`, "a,6,2"},
			{importTotals + "b,1,1\na,7,1", "^409 .*line 3.*cannot be lowered", "a,6,2"},
			{ballot("a", "ann", 1), "^200 ", "a,7,2"},
			{importTotals + "a,6,2", `"unchanged":1`, "a,7,2"},
			{importTotals + "a,7,2", "^409 .*--add", "a,7,2"},
			{"POST /-/ratings?add=true subject,up,down\na,7,2", `"changed":1`, "a,8,2"},
			{"POST /-/ratings?add=true subject,up,down\na,7,2", `"changed":0`, "a,8,2"},
			{importVotes + "a,Ann,-1\na,bob,-1\nA,bob,1\nA,BOB,1", `"changed":2,"unchanged":1,"superseded":1.*imported totals`, "A,1,0 a,8,3"},
		} {
			o.Want(step[0], step[1])
			wantTotals(t, o, step[2])
		}
		harness.Kill(o.Machine)
		o.Start()
		wantTotals(t, harness.NewOperator(o.Machine), "A,1,0 a,8,3")
	})
}

func TestDamagedRatersAndChangedVotesNeedAParameter(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(fourVotes, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		const damaged = " subject,rater,vote\nc,ann,1\nc,17.0,1"
		const changed = " subject,rater,vote\na,ann,1\nb,bob,1\nb,BOB,-1\na,ann,-1\na,ann,1\na,ann,1"
		for _, step := range [][3]string{
			{damaged, "^400 .*line 3.*--accept-raters", ""},
			{"?last_wins=true" + damaged, "^400 .*--accept-raters", ""},
			{changed, `^400 .*line 4: .* line 3 \(changed votes in the file: 3\).*--last-wins`, ""},
			{"?last_wins=true" + changed, `"changed":2,.*in the file: 3`, "a,1,0 b,0,1"},
			{"?last_wins=true" + changed, `"changed":0,`, "a,1,0 b,0,1"},
			{"?accept_raters=true" + damaged, `"changed":2,.*reformatted`, "a,1,0 b,0,1 c,2,0"},
		} {
			nodes[0].Want("POST /-/ratings"+step[0], step[1])
			wantTotals(t, nodes[0], step[2])
		}
	})
}

func TestAnEarlierVoteBeyondAPartitionWinsOverAnImport(t *testing.T) {
	harness.Story(t, 2, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		nodes[1].OK(importVotes + "c,ann,-1")
		time.Sleep(time.Second)
		harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine)
		nodes[0].OK(ballot("a", "ann", -1), ballot("b", "ann", 0), importVotes+"c,ann,1", importTotals+"d,3,1")
		time.Sleep(time.Second)
		nodes[1].OK(importVotes+"a,ann,1\nb,ann,1\nc,ann,-1", importTotals+"d,3,1")
		harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(30 * time.Second)
		for _, o := range nodes {
			wantTotals(t, o, "a,0,1 c,0,1 d,3,1")
		}
	})
}

func TestModerationNeedsTheOperatorTokenAndIsAudited(t *testing.T) {
	const backend = "the-token-of-the-backend"
	t.Setenv("BACKEND", backend)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	c := fixture.Config(t)
	c.APITokenEnv = "BACKEND"
	c.Logger = fixture.TextLogger(log)
	n := harness.StartNode(t, c)
	for _, call := range [][4]string{
		{"POST", "/-/ratings", "subject,rater,vote\na,mallory,1", "action=import_ratings amount=1"},
		{"GET", "/-/ratings", "", "action=export data=ratings"},
		{"GET", "/-/votes/mallory", "", "action=export data=votes rater=sha256:"},
		{"DELETE", "/-/votes/mallory", "", "action=withdraw_votes amount=1 rater=sha256:"},
	} {
		if got := fixture.Call(t, call[0], "http://"+n.HTTPAddr+call[1], call[2], "Authorization", "Bearer "+backend); got.StatusCode != 401 {
			t.Errorf("%q with the API token: %s", call, got.Status)
		}
		n.Call(t, call[0], call[1], call[2])
		text, _ := os.ReadFile(log.Name())
		if got := string(text); !strings.Contains(got, call[3]) || strings.Contains(got, "mallory") {
			t.Errorf("%q logs %s", call, got)
		}
	}
}

func TestALargeExportStatesItsLength(t *testing.T) {
	n := harness.StartNode(t, fixture.Config(t))
	file := "subject,up,down\n"
	for i := range 1000 {
		file += fmt.Sprintf("s%03d,%d,1\n", i, i)
	}
	n.Call(t, "POST", "/-/ratings", file)
	if got := n.Call(t, "GET", "/-/ratings", ""); got.Text != file || got.ContentLength != int64(len(file)) {
		t.Errorf("got %d bytes with the length %d, want the %d of the import", len(got.Text), got.ContentLength, len(file))
	}
}

func TestARemovalIsStoredBeforeItIsConfirmed(t *testing.T) {
	for _, removal := range []string{"DELETE /v1/ratings/spam", "DELETE /v1/ratings?prefix=sp"} {
		harness.Story(t, 1, fmt.Sprintf(fourVotes, false), func(_ *memnet.Network, nodes []*harness.Operator) {
			o := nodes[0]
			o.OK(ballot("spam", "ann", 1), ballot("tea", "ann", 1), "POST /-/snapshot")
			o.Want(removal, `^200 .*"removed":1`)
			harness.Kill(o.Machine)
			o.Start()
			wantTotals(t, o, "tea,1,0")

			o.Server().Snapshot = func(context.Context) error { return errors.New("the disk is full") }
			o.Want("DELETE /v1/ratings/tea", "^503 .*the disk is full")
			o.Want("DELETE /v1/ratings/tea", "^503 ")
		})
	}
}
