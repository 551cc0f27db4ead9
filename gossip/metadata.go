package gossip

import (
	"strconv"
	"strings"
	"time"
)

// A node's metadata in memberlist is its Version in decimal, and then, if there is any, a space and
// the text of Config.Metadata. It travels when a node joins and when
// it changes, and adds nothing to frames.

// maxMetadata leaves room for the version within memberlist.MetaMaxSize.
const maxMetadata = 256

// Metadata returns what the member's Config.Metadata last returned. It is "" if the member is down.
// It is for use within this module.
func (g *Gossip) Metadata(m Member) string {
	r := g.runner.Load()
	if r == nil {
		return ""
	}
	n, _ := r.liveNode(m.Node, m.Writer)
	return n.metadata
}

// NodeMeta implements memberlist.Delegate.
func (r *runner) NodeMeta(int) []byte {
	meta := strconv.AppendInt(nil, Version, 10)
	if text := r.metadata.Load(); text != nil && *text != "" {
		meta = append(append(meta, ' '), *text...)
	}
	return meta
}

func announcedMetadata(meta []byte) string {
	_, text, _ := strings.Cut(string(meta), " ")
	return text
}

// readMetadata calls Config.Metadata on behalf of NodeMeta, which runs under a lock.
func (r *runner) readMetadata() (text string) {
	if read := r.g.cfg.Metadata; read != nil {
		text = read()
	}
	text = text[:min(len(text), maxMetadata)]
	r.metadata.Store(&text)
	return text
}

// announceMetadata spreads a change. It compares with memberlist's own record, because memberlist
// drops an update that coincides with a refutation.
func (r *runner) announceMetadata() {
	text, ml := r.readMetadata(), r.ml.Load()
	self, isLive := r.liveNode(r.g.cfg.Node, r.g.cfg.Writer)
	if isLive && !ml.hidden && self.metadata != text {
		_ = ml.list.UpdateNode(time.Millisecond) // the broadcast goes on after the timeout
	}
}
