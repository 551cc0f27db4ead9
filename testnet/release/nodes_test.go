package release_test

import (
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// The released commits, after which the fixtures are named.
const (
	firstRelease    = "667cf90"
	secondRelease   = "c8671d2"
	thirdRelease    = "4ab249f"
	fourthRelease   = "58d0024"
	fifthRelease    = "d343fc4"
	sixthRelease    = "5391c9f"
	seventhRelease  = "db8ef44"
	eighthRelease   = "3b61665"
	ninthRelease    = "5c23f0f"
	tenthRelease    = "57bd7ac"
	eleventhRelease = "5f0db28"
	twelfthRelease  = "270fc67"
)

const patience = time.Minute // the timeout for anything that takes seconds on an idle machine

var regions = []string{"eu", "us", "ap"} // the region of each node in a cluster

func TestMain(m *testing.M) {
	if offset := os.Getenv(clockVariable); offset != "" {
		if err := runNodeWithClock(offset); err != nil {
			log.Fatal(err)
		}
		return
	}
	status := m.Run()
	process.Cleanup()
	os.Exit(status)
}

// run runs a command in a directory.
func run(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
}

var client = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 8}}

// ask makes a request as the node's operator: "METHOD PATH", or "METHOD PATH BODY".
func ask(n *process.Node, request string) (answer *http.Response, body []byte, err error) {
	return askWith(n, request, http.Header{})
}

// askWith is like ask, and also sends these headers.
func askWith(n *process.Node, request string, header http.Header) (answer *http.Response, body []byte, err error) {
	method, rest, _ := strings.Cut(request, " ")
	path, sent, _ := strings.Cut(rest, " ")
	r, err := http.NewRequest(method, "http://"+n.HTTP+path, strings.NewReader(sent))
	if err != nil {
		return nil, nil, err
	}
	r.Header = header.Clone()
	r.Header.Set("Authorization", "Bearer "+n.Token())
	if answer, err = client.Do(r); err != nil {
		return nil, nil, err
	}
	defer answer.Body.Close()
	body, err = io.ReadAll(answer.Body)
	return answer, body, err
}
