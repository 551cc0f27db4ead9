package config

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/request/netset"
)

const maxNetworkFile = 8 << 20

// networkFile is a file of addresses as it was read.
type networkFile struct {
	path string
	hash [sha256.Size]byte // zero if it could not be read
}

// NetworkFiles returns the paths of the address lists that the config file names, even if it is
// invalid, and a function that reports whether the content of one has changed since it was read.
func (c *Config) NetworkFiles() (paths []string, changed func() bool) {
	files := c.networkFiles
	for _, f := range files {
		paths = append(paths, f.path)
	}
	return paths, func() bool {
		return slices.ContainsFunc(files, func(f networkFile) bool {
			now, _, _ := readNetworkFile(f.path) // Parse reports the error
			return now != f
		})
	}
}

func readNetworkFile(path string) (networkFile, []byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe would block a reload
		return networkFile{path: path}, nil, fmt.Errorf("%s is not a regular file", path)
	}
	text, err := readText(path, maxNetworkFile)
	if err != nil {
		return networkFile{path: path}, nil, err
	}
	return networkFile{path, sha256.Sum256(text)}, text, nil
}

// networkFile returns the networks in the file that a setting names.
func (r *reader) networkFile(name at[string], setting string) netset.Set {
	path := name.value
	if strings.Contains(path, "://") {
		r.fail(name.pos, "%s.file: URLs are not supported; download the list, and name its file", setting)
		return nil
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(r.file), path)
	}
	file, text, err := readNetworkFile(path)
	r.networkFiles = append(r.networkFiles, file)
	if err != nil {
		r.fail(name.pos, "%s.file: %v", setting, err)
		return nil
	}
	networks, warning, err := parseNetworkFile(string(text))
	if err != nil {
		r.fail(name.pos, "%s: %s:%v", setting, path, err)
	} else if warning != "" {
		r.warn(name.pos, "%s: %s:%s", setting, path, warning)
	}
	return networks
}

// privateNetworks are where an operator's own proxies and services are. Published block lists often
// include them.
var privateNetworks = netset.Merge([]netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("::1/128"), netip.MustParsePrefix("fc00::/7"), netip.MustParsePrefix("fe80::/10"),
})

// parseNetworkFile parses one address or network a line. The warning and the error start with the
// number of the first line that they apply to.
func parseNetworkFile(text string) (_ netset.Set, warning string, _ error) {
	var networks []netip.Prefix
	number := 0
	for line := range strings.Lines(text) {
		number++
		if comment := strings.IndexAny(line, "#;"); comment >= 0 && !isSemicolonList(line) {
			line = line[:comment]
		}
		line = strings.Trim(strings.TrimSpace(line), "\", \t") // spreadsheets add quotes and empty cells
		if line == "" {
			continue
		}
		network, err := parseNetworkLine(line)
		if err != nil {
			return nil, "", fmt.Errorf("%d: %w", number, err)
		}
		if warning == "" && privateNetworks.Overlaps(network) {
			warning = fmt.Sprintf("%d: %s has private addresses, which may be your own proxies; if you mean them, move them into the config", number, line)
		}
		networks = append(networks, network)
	}
	if len(networks) == 0 {
		return nil, "", errors.New("1: the list is empty; check its download")
	}
	return netset.Merge(networks), warning, nil
}

// isSemicolonList reports whether a semicolon stands directly between two addresses, so that it is
// not meant to start a comment.
func isSemicolonList(line string) bool {
	first, rest, _ := strings.Cut(strings.TrimSpace(line), ";")
	second, _, _ := strings.Cut(rest, ";")
	_, isFirst := parseNet(first)
	_, isSecond := parseNet(second)
	return isFirst && isSecond
}

func parseNetworkLine(line string) (netip.Prefix, error) {
	const advice = "write one IP address or CIDR range on each line, and # before a comment"
	network, ok := parseNet(line)
	switch {
	case line[0] == '<':
		return network, errors.New("this is HTML or XML, such as an error page; check the download")
	case line[0] == '{' || line == "[" || strings.HasPrefix(line, `["`):
		return network, errors.New("JSON is not supported; " + advice)
	case !ok && !strings.ContainsAny(line, ".:"): // not quoted, as it may be a key or a token in the wrong file
		return network, errors.New("invalid address; " + advice)
	case !ok:
		return network, fmt.Errorf("invalid address %.60q; %s", line, advice)
	case network.Bits() == 0:
		return network, fmt.Errorf("%s covers every address; delete the line", line)
	}
	// A download that is cut off turns a /24 into a /2.
	if written, err := netip.ParsePrefix(line); err == nil && written != written.Masked() {
		return network, fmt.Errorf("%s has bits beyond its prefix, so it covers all of %s; correct the address or the length", line, network)
	}
	return network, nil
}
