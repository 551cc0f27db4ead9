// Package peerapi has the numbers that nodes of different releases must agree on: the methods of
// the calls between members, and the gossip version that introduced each feature. All of them are
// part of the wire format, so none may change or be reused. Supports reports whether a member has a
// feature.
package peerapi
