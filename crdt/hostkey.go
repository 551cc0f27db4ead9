package crdt

import "slices"

// hasHostKey reports whether a part of the key is the request's host.
func (d *Definition) hasHostKey() bool {
	_, places := d.KeyNames()
	return slices.Contains(places, "host")
}
