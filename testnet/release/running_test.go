package release_test

import (
	"io"
	"io/fs"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// A running node still has everything that callers and operators could see in the last release.
// The exact bytes of a take's response are tested by
// node/internal/frontend/httpapi/http_test.go:TestATakeAnswersExactlyAsTheContractSays, and exit statuses other than
// 1 by the scripts of cmd/openclaw-edge/ctl.
func TestARunningNodeKeepsItsSurface(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	o := process.Options{Binary: binaryUnderTest(t), Config: readFile(t, surfaceFile("config.yaml"))}
	first := process.Start(t, o)
	redisAddr := process.FreeAddr(t)
	o.Node = "edge-2"
	o.Join = []string{first.Gossip}
	o.Env = []string{"OPENCLAW_REDIS=" + redisAddr}
	n := process.Start(t, o)
	t.Run("routes", func(t *testing.T) { keeps(t, "routes", answers(t, n, readList(t, "routes"))) })
	t.Run("redis", func(t *testing.T) { keeps(t, "redis", redisReplies(t, redisAddr, n.Token(), readList(t, "redis"))) })
	t.Run("metrics", func(t *testing.T) { keeps(t, "metrics", metrics(t, n)) })
	t.Run("exits", func(t *testing.T) { keeps(t, "exits", exits(n, readList(t, "exits"))) })
	t.Run("files", func(t *testing.T) { keeps(t, "files", files(t, first, n)) }) // this stops the nodes
}

var (
	labels = regexp.MustCompile(`(\w+)="((?:[^"\\]|\\.)*)"`)

	// Labels whose values are numbers, or names that users choose.
	anyValue = []string{"bucket", "cluster", "le", "node", "peer", "region", "status", "version"}
)

// metrics lists the type, the labels and the label values of each metric that a node exports.
func metrics(t *testing.T, n *process.Node) (all []section) {
	answer, err := http.Get("http://" + n.Metrics + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	for _, metric := range strings.Split(string(text), "# TYPE ")[1:] {
		head, series, _ := strings.Cut(metric, "\n")
		if !strings.HasPrefix(head, "openclaw_") {
			continue // a metric of the Go runtime or the process
		}
		var lines []string
		for _, label := range labels.FindAllStringSubmatch(series, -1) {
			if slices.Contains(anyValue, label[1]) {
				label[2] = "*"
			}
			lines = append(lines, label[1]+"="+label[2])
		}
		slices.Sort(lines)
		all = append(all, section{head, slices.Compact(lines)})
	}
	return all
}

var segmentFile = regexp.MustCompile(`%3A([a-z]?)\d+%3Aedge-\d%3A[0-9a-f]{16}`) // matches the number and the writer in a segment's file name

// files lists the files in the nodes' data directories, both while they run and after it has
// stopped them. TestWhatWasStoredOpensWhole tests the content of these files.
func files(t *testing.T, nodes ...*process.Node) []section {
	var names []string
	look := func(dir string) {
		err := fs.WalkDir(os.DirFS(dir), ".", func(path string, file fs.DirEntry, err error) error {
			if err == nil && (path == "journal" || path == "log") { // their files come and go with the snapshots
				names = append(names, path+"/")
				return fs.SkipDir
			}
			if err == nil && !file.IsDir() && path != "config.yaml" { // package process writes config.yaml, not the node
				names = append(names, segmentFile.ReplaceAllString(path, "%3A${1}N%3ANODE%3AWRITER"))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		look(n.Dir)
		n.Stop()
		look(n.Dir)
	}
	slices.Sort(names)
	return []section{{"data directory", slices.Compact(names)}}
}
