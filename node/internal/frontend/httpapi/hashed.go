package httpapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/plan/plancsv"
	"github.com/openclaw/edge/node/internal/request/key"
)

// For a hashed key, a value of 32 or 64 hex digits is ambiguous: it may be a secret or the hash of one.
// If neither reading matches a known customer, as at a signup, the value is read as a secret. The
// caller may have meant a hash, so responses say how the value was read.

// readAs returns the response field read_as.
func readAs(assumedSecret bool) string {
	if assumedSecret {
		return "secret"
	}
	return ""
}

// resolveCustomer prepares the value of a customer for a write, and reports whether it is only
// assumed to be a secret. It first waits until the node has started, because a starting node does
// not know all customers yet.
func (s *API) resolveCustomer(ctx context.Context, name string, value *string) (assumed bool, err error) {
	if err := account.AwaitStart(ctx, s.accounts); err != nil || !s.accounts.AssumesSecret(name, *value) {
		return false, err
	}
	return len(s.resolveHidden(name, []*string{value})) > 0, nil
}

// resolveHidden takes values for which account.AssumesSecret is true, and looks for their customers
// in the buckets that only a scan finds. It makes the hashes of such customers explicit, and returns
// the values that still match nobody.
func (s *API) resolveHidden(name string, values []*string) (unknown []*string) {
	found := map[string]bool{}
	secret := func(value string) string { return string(key.AppendHash(nil, value)) }
	for _, value := range values {
		found[key.Digest(*value)], found[secret(*value)] = false, false
	}
	s.Limiter.EachHiddenCustomer(name, func(value string) {
		if _, wanted := found[value]; wanted {
			found[value] = true
		}
	})
	for _, value := range values {
		switch digest := key.Digest(*value); {
		case found[secret(*value)]:
		case digest != "" && found[digest]:
			*value = key.HashPrefix + digest
		default:
			unknown = append(unknown, value)
		}
	}
	return unknown
}

// confirmSecret resolves the customer of a top-up again if the first attempt found no known
// customer. It waits for the node to finish starting first, as that attempt may have seen
// incomplete data.
func (s *API) confirmSecret(ctx context.Context, req *decision.Request, res *decision.Result) error {
	if !res.AssumedSecret() {
		return nil
	}
	if err := account.AwaitStart(ctx, s.accounts); err != nil {
		return err
	}
	return s.decisions.Do(req, res)
}

// resolveHashes interprets the values in an import that look like a hash but match no known
// customer. They are read as secrets, except in a usage export, whose format writes hashes
// without a prefix. It adds one warning for each of the two interpretations that it uses.
func (s *API) resolveHashes(ctx context.Context, file *plancsv.File) error {
	if err := account.AwaitStart(ctx, s.accounts); err != nil {
		return err
	}
	isExport := slices.Contains(file.Ignored, "used") && slices.Contains(file.Ignored, "topped_up")
	byKey, lines := map[string][]*string{}, map[*string]int{}
	for i := range file.Rows {
		if row := &file.Rows[i]; s.accounts.AssumesSecret(row.Key, row.Value) {
			byKey[row.Key] = append(byKey[row.Key], &row.Value)
			lines[&row.Value] = row.Line
		}
	}
	var secrets, hashes []int
	for name, values := range byKey {
		for _, value := range s.resolveHidden(name, values) {
			if isExport && key.IsHash(*value) {
				*value, hashes = key.HashPrefix+*value, append(hashes, lines[value])
			} else {
				secrets = append(secrets, lines[value])
			}
		}
	}
	warn := func(lines []int, reading, advice string) {
		if len(lines) > 0 {
			file.Warnings = append(file.Warnings, fmt.Sprintf("line %d: the hex digits match no known customer, and were read as %s (%d of %d rows); %s",
				slices.Min(lines), reading, len(lines), len(file.Rows), advice))
		}
	}
	warn(secrets, "the secret key", "if they are a hash, write sha256:HASH")
	warn(hashes, "a hash from a usage export", "if they are the secret key, delete the column topped_up")
	return nil
}
