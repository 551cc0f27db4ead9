package protocol

// Version is what this node understands, as a number that it announces to the others. Nodes of the first release announce none,
// which counts as 0. During an upgrade, nodes of several versions work together:
//
//   - New kinds of items go only to nodes that announce their number: see State. Others would refuse all that follows them.
//   - So do new sections, and additions at the end of a header. From version 1 on, nodes skip those that they do not know.
//
// Raise it with every change that an older node would refuse.
const Version = 9
