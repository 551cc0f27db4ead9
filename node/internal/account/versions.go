package account

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// errVersionUnknown aborts the first attempt of a write whose format depends on a member whose
// version is not known yet. Nothing has been changed.
var errVersionUnknown = errors.New("account: the version of a member is not known")

// versions is a snapshot of the members that do not support plan.Records, or might not.
type versions struct {
	noNode  bool     // the service runs outside a node
	older   []string // members that do not support plan.Records
	unknown []string // members whose version is not known yet

	noExpiry []string // members that support plan.Records, but not overrides with an expiry
}

// withExpiringOverrides returns a copy of v in which members that do not support overrides with an
// expiry also count as older.
func (v versions) withExpiringOverrides() versions {
	v.older = slices.Concat(v.older, v.noExpiry)
	return v
}

func (s *Service) versions() (v versions) {
	if s.Members == nil {
		return versions{noNode: true}
	}
	for _, m := range s.Members() {
		switch {
		case peerapi.Supports(m, peerapi.ExpiringOverridesSince, peerapi.AssumeOlder):
		case peerapi.Supports(m, peerapi.RecordsSince, peerapi.AssumeOlder):
			v.noExpiry = append(v.noExpiry, m.Node)
		case s.VersionKnown(m):
			v.older = append(v.older, m.Node)
		default:
			v.unknown = append(v.unknown, m.Node)
		}
	}
	return v
}

// upgraded reports whether a write can use plan.Records instead of the format of older nodes. It
// returns errVersionUnknown if the answer depends on a member whose version is unknown.
func (v versions) upgraded() (bool, error) {
	switch {
	case v.noNode || v.older != nil:
		return false, nil
	case v.unknown != nil:
		return false, errVersionUnknown
	}
	return true, nil
}

// require returns an error that names the feature unless all members support it. Older members
// would ignore the write.
func (v versions) require(feature string) error {
	switch upgraded, err := v.upgraded(); {
	case upgraded || err != nil:
		return err
	case v.noNode:
		return &api.Refusal{Status: http.StatusNotImplemented, Detail: feature + " are available only on a full node"}
	}
	return &api.Refusal{Status: http.StatusConflict, Code: api.CodeNotApplied,
		Detail: fmt.Sprintf("%s require all nodes to be upgraded; nothing was changed; "+
			"upgrade or forget these nodes: %s", feature, strings.Join(v.older, ", "))}
}

// withVersions passes the members' versions to the function try. If that returns errVersionUnknown,
// withVersions waits up to two seconds for the missing versions and calls it again. If they are
// still unknown, it returns a 503 error.
func (s *Service) withVersions(ctx context.Context, try func(versions) error) error {
	v := s.versions()
	if err := try(v); !errors.Is(err, errVersionUnknown) {
		return err
	}
	if waitUntil(ctx, func() bool { v = s.versions(); _, err := v.upgraded(); return err == nil }) {
		return try(v)
	}
	return &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true, Detail: fmt.Sprintf(
		"the version of these members is not known yet: %s; nothing was changed; retry, and if they are down, start or forget them", strings.Join(v.unknown, ", "))}
}

// IgnoresPlans reports whether a member is known to run a release without plans and blocks.
func (s *Service) IgnoresPlans(node string) bool {
	if s.Members == nil {
		return false
	}
	for _, m := range s.Members() {
		if m.Node == node {
			return !peerapi.Supports(m, peerapi.PlansSince, peerapi.AssumeNewer(s.VersionKnown))
		}
	}
	return false
}
