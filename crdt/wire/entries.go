package wire

// Entries returns the number of entries in the batch.
func (p *Packer[N, W]) Entries() int { return p.entries }
