package httpapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/account/plancsv"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/request/key"
)

// For a hashed key, a value of 32 hex digits is ambiguous: it may be a secret or the hash of one.
// If neither reading matches a known customer, as at a signup, the value is read as a secret. The
// caller may have meant a hash, so responses say how the value was read.

// readAs returns the response field read_as.
func readAs(assumedSecret bool) string {
	if assumedSecret {
		return "secret"
	}
	return ""
}

// assumesSecret calls account.AssumesSecret before a write. It first waits until the node has
// started, because a starting node does not know all customers yet.
func (s *API) assumesSecret(ctx context.Context, name, value string) (bool, error) {
	err := account.AwaitStart(ctx, s.accounts)
	return account.AssumesSecret(s.accounts, name, value), err
}

// confirmSecret resolves the customer of a top-up again if the first attempt found no known
// customer. It waits for the node to finish starting first, as that attempt may have seen
// incomplete data.
func (s *API) confirmSecret(ctx context.Context, req *decision.Request, res *decision.Result) error {
	if !decision.AssumedSecret(res) {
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
	var secrets, hashes []int
	for i := range file.Rows {
		switch row := &file.Rows[i]; {
		case !account.AssumesSecret(s.accounts, row.Key, row.Value):
		case isExport && key.IsHash(row.Value):
			row.Value, hashes = key.HashPrefix+row.Value, append(hashes, row.Line)
		default:
			secrets = append(secrets, row.Line)
		}
	}
	warn := func(lines []int, reading, advice string) {
		if len(lines) > 0 {
			file.Warnings = append(file.Warnings, fmt.Sprintf("line %d: the hex digits match no known customer, and were read as %s (%d of %d rows); %s",
				lines[0], reading, len(lines), len(file.Rows), advice))
		}
	}
	warn(secrets, "the secret key", "if they are a hash, write sha256:HASH")
	warn(hashes, "a hash from a usage export", "if they are the secret key, delete the column topped_up")
	return nil
}
