package model

// Open faults of the product. Delete each with its fix, and this file with the last.
const (
	SharedStart Limitation = "SharedStart" // a revert loses what a shorter window with the same start has counted
)

var faults = []Limitation{SharedStart}
