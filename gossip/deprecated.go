package gossip

import "github.com/openclaw/edge/gossip/protocol"

// MemberState is the type of Member.State.
//
// Deprecated: Use [protocol.MemberState].
type MemberState = protocol.MemberState

// Phase is the type of View.Phase.
//
// Deprecated: Use [protocol.Phase].
type Phase = protocol.Phase

// ErrLater is wrapped by an error of State.Unpack if the items have to be sent again.
//
// Deprecated: Use [ErrNotYet], which is the same error.
var ErrLater = ErrNotYet
