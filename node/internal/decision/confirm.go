package decision

import (
	"net/http"

	"github.com/openclaw/edge/node/api"
)

// ConfirmArg is the name of the argument that says who must confirm a change to an account.
const ConfirmArg = "confirm"

// ParseConfirm parses the value of ConfirmArg, and reports whether it waives the majority.
func ParseConfirm(value string) (withoutMajority bool, err error) {
	if value != "majority" && value != "none" {
		return false, &api.Refusal{Status: http.StatusBadRequest, Code: api.CodeNotApplied,
			Detail: `confirm must be given once, as "majority", which is the default, or "none"; nothing was changed`}
	}
	return value == "none", nil
}

// parseConfirm parses the ConfirmArg of a reset.
func (req *Request) parseConfirm(value string) (err error) {
	req.WithoutMajority, err = ParseConfirm(value)
	if err == nil && !req.WithoutMajority && req.IdempotencyKey == "" {
		return &api.Refusal{Status: http.StatusBadRequest, Code: api.CodeNotApplied,
			Detail: "only a reset with an idempotency key waits for a majority; nothing was reset"}
	}
	return err
}
