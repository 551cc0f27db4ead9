package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/plan/plancsv"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/settings/ratetext"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// maxImport is the size of the largest import, in bytes.
const maxImport = 256 << 20

// maxRepeated is the maximum number of warnings about customers that appear in several rows of an
// import.
const maxRepeated = 10

// importPlans handles POST /-/plans, whose body is CSV. It applies all rows or none.
func (s *API) importPlans(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	replace, err := readReplace(strings.Join(r.URL.Query()["replace"], ","), r.URL.Query().Has("replace"))
	if err != nil {
		return 0, err
	}
	serve := s.bulk(func(t *transfer) (int, error) { return s.importFile(t, replace) })
	return serve(w, withoutParam(r, "replace"), rest)
}

func (s *API) importFile(t *transfer, replace bool) (int, error) {
	set := s.Limiter.InForce()
	schema := plancsv.Schema{Plans: set.Plans, Now: s.Limiter.Now(), Memory: memory.NewEstimate(s.Room)}
	for _, l := range set.All {
		schema.Limits, schema.Keys = append(schema.Limits, l.Name), append(schema.Keys, l.Keys...)
		for i, part := range key.Parts(l.KeySpec) {
			if part.Hash {
				schema.Secrets = append(schema.Secrets, l.Keys[i])
			}
		}
	}
	slices.Sort(schema.Keys)
	schema.Keys = slices.Compact(schema.Keys)
	file, err := s.readImport(t, schema)
	if err != nil {
		return 0, err
	}
	if err := s.resolveHashes(t.r.Context(), file); err != nil {
		return 0, err
	}
	changes := make([]account.Change, len(file.Rows))
	lines := make([]int, len(file.Rows))
	for i := range file.Rows {
		lines[i] = file.Rows[i].Line
		if changes[i], err = changeOf(&file.Rows[i]); err != nil {
			return 0, rejectImport(fmt.Errorf("line %d: %w", file.Rows[i].Line, err))
		}
		changes[i].Replace = replace
	}
	file.Rows = nil // frees them before the table grows
	if err := schema.Memory.Check(s.accounts.ImportNeed(changes)); err != nil {
		return 0, rejectImport(err)
	}
	out, err := s.accounts.Apply(t.r.Context(), changes)
	s.recordImport(t.r, len(changes), out.Receipt, err)
	if bad, ok := errors.AsType[*account.ChangeError](err); ok {
		return 0, rejectImport(fmt.Errorf("line %d: %w", lines[bad.Index], bad.Err))
	}
	if err != nil {
		return 0, err
	}
	for _, pair := range account.Repeated(s.accounts, changes, maxRepeated) {
		file.Warnings = append(file.Warnings, fmt.Sprintf("line %d: this is the customer of line %d in another spelling; where the rows differ, the later one applies",
			lines[pair[1]], lines[pair[0]]))
	}
	if kept := out.KeptBlocks; len(kept) > 0 {
		file.Warnings = append(file.Warnings, fmt.Sprintf(
			"line %d: the customer's block lasts longer, so it stays (rows with such a block: %d); to shorten them, add replace=true, or --replace to the command",
			lines[kept[0]], len(kept)))
	}
	return reply(t.w, api.Imported{Customers: len(changes), IgnoredColumns: file.Ignored, Warnings: file.Warnings, Nodes: out.Nodes})
}

// readImport parses the body while it arrives.
func (s *API) readImport(t *transfer, schema plancsv.Schema) (file *plancsv.File, err error) {
	schema.Check = func(row *plancsv.Row) error {
		c, err := changeOf(row)
		if err != nil {
			return err
		}
		return s.accounts.Precheck(&c)
	}
	err = t.receive(maxImport, func(body io.Reader) (err error) {
		if file, err = plancsv.Read(body, schema); err != nil {
			return rejectImport(err)
		}
		return nil
	})
	return file, err
}

func rejectImport(why error) error {
	status := http.StatusBadRequest
	if refusal, ok := errors.AsType[*api.Refusal](why); ok {
		status = refusal.Status
	}
	if errors.As(why, new(*memory.NoRoomError)) {
		status = http.StatusInsufficientStorage
		why = fmt.Errorf("%w, or split the file if its data fits", why)
	}
	return &api.Refusal{Status: status, Code: api.CodeNotApplied, Detail: "nothing was applied: " + why.Error()}
}

func changeOf(row *plancsv.Row) (c account.Change, err error) {
	c = account.Change{Key: row.Key, Value: row.Value, Plan: row.Plan, Blocked: row.Blocked, Expiry: account.Expiry{For: row.For, Until: row.Until}}
	if len(row.Overrides) > 0 {
		c.Overrides = make(map[string]*account.Override, len(row.Overrides))
	}
	for _, o := range row.Overrides {
		var numbers *account.Override
		if o.Capacity != "" || o.Rate != "" {
			numbers = &account.Override{Expiry: account.Expiry{For: optionalText(o.For), Until: optionalText(o.Until)}}
		}
		if o.Capacity != "" {
			err = numbers.SetCapacity(o.Capacity)
		}
		if err == nil && o.Rate != "" {
			if numbers.Rate, err = ratetext.Parse(o.Rate); err != nil {
				err = errors.New(api.Redact(err.Error()))
			}
		}
		if err != nil {
			return c, fmt.Errorf("%s: %w", o.Limit, err)
		}
		c.Overrides[o.Limit] = numbers
	}
	return c, nil
}

func optionalText(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}
