// Package snapshot saves the state of a node in stores, and restores it.
//
//	        Changes, Pack  ┌─────────┐ all segments            ┌──────┐
//	State ───────────────▶ │ Manager │ ──────────────────────▶ │ Disk │ of this node
//	      ◀─────────────── │         │ segments that it owns   ├──────┴──┐
//	        Join           └─────────┘ ──────────────────────▶ │ Primary │ of the cluster. It may show old
//	                            ╰───────────────────────────▶ ├─────────┴┐ values, for as long as Lag says
//	                              what Primary does not take   │ Fallback │ of the cluster. It compares
//	                                                           └──────────┘ versions
//
// A writer is one run of a node, so a restart creates a new writer. A segment that is too large for
// one value is stored in numbered parts. A key names the segment, node, writer and part. Only that
// writer writes the key, with an increasing sequence number. So any value that a store returns,
// however stale, is a state that its writer once had, and can safely be joined.
//
// Values of writers that are gone, and values in Fallback, are never copied to Primary. That would
// give a key a second writer, and in a store without versions an old value could then replace a
// newer one. Instead, the owner of the segment joins the value into its State, writes the result
// under its own key, and deletes the old key. The values of a [Retired] segment are taken over in the
// same way, but into other segments.
//
// A [DeltaState] can also pack only what has changed. A whole segment is then a base, and a save
// writes one delta for all changed segments of a family, such as the buckets. A delta is an
// ordinary value with a part number from 32768 on, under the name of the first segment. The deltas since
// the bases are a chain, which ends when it gets long or large. A store that has missed a delta gets
// bases. A restore reads each writer's values newest first, and takes an item only from the newest
// value that has it, which gives the state that whole segments would have held.
//
// What was acknowledged is never lost, unless a store loses it:
//
//   - A segment that fits into one value overwrites the same writer's older value, whose data it
//     contains. One with several parts is written under unused part numbers, so that an interrupted
//     write leaves the previous copy whole.
//   - A key is deleted, and a delta overwritten, only after a copy that contains its value is
//     stored, and visible to all nodes. See isObsolete.
//   - A write or a delete that got no answer may still be applied. So its part number is not used
//     for two minutes.
//
// A store may lose data that it has acknowledged, for example if Redis restarts empty or files are
// deleted. Each save checks for that in the stores where it is cheap, and reconciles check the others.
//
// After the start, stores are reread until their lag guarantees that they have returned their
// newest values. Values of a writer that this node can reach are not read (see Config.Heard),
// because gossip delivers that state. During a partition, reading them would even do harm: the
// writer's refill clock would arrive before its takes.
package snapshot
