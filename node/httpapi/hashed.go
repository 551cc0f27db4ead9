package httpapi

import (
	"context"
	"fmt"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/plancsv"
)

// For a hashed key, 32 hex digits are the secret if neither they nor their hash name a known customer, as at a signup. The caller may have meant
// a hash, so responses say how the value was read.

// readAs returns the response field read_as.
func readAs(assumedSecret bool) string {
	if assumedSecret {
		return "secret"
	}
	return ""
}

// assumesSecret is account.AssumesSecret before a write. It waits for a starting node, which does not know all customers yet.
func (s *API) assumesSecret(ctx context.Context, key, value string) (bool, error) {
	err := account.AwaitStart(ctx, s.accounts)
	return account.AssumesSecret(s.accounts, key, value), err
}

// confirmSecret resolves the customer of a top-up again if that was unknown, as the node may have been starting.
func (s *API) confirmSecret(ctx context.Context, req *decision.Request, res *decision.Result) error {
	if !decision.AssumedSecret(res) {
		return nil
	}
	if err := account.AwaitStart(ctx, s.accounts); err != nil {
		return err
	}
	return s.decisions.Do(req, res)
}

// warnOfSecrets adds one warning to an import for all rows whose customer is assumed to be a secret.
func (s *API) warnOfSecrets(ctx context.Context, file *plancsv.File) error {
	if err := account.AwaitStart(ctx, s.accounts); err != nil {
		return err
	}
	count, first := 0, 0
	for i := range file.Rows {
		if row := &file.Rows[i]; account.AssumesSecret(s.accounts, row.Key, row.Value) {
			if count++; count == 1 {
				first = row.Line
			}
		}
	}
	if count > 0 {
		file.Warnings = append(file.Warnings, fmt.Sprintf("line %d: the 32 hex digits match no known customer, and were read as the secret key (%d of %d rows); "+
			"if they are a hash, write sha256:HASH", first, count, len(file.Rows)))
	}
	return nil
}
