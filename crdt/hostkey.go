package crdt

import "slices"

// hasHostKey reports whether a part of the key is the request's host. A node that does not know
// this source would give each spelling of a host its own bucket.
func (d *Definition) hasHostKey() bool {
	_, places := d.KeyNames()
	return slices.Contains(places, "host")
}
