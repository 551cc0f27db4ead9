package crdt

// MaxChain is the most quotas in a spending chain: see Definition.Then.
const MaxChain = 4
