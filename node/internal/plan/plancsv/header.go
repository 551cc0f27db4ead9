package plancsv

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

// role is what a column holds.
type role int

const (
	ignoredColumn  role = iota
	customerColumn      // org=acme
	keyColumn           // acme, in a column that is named org
	planColumn
	blockedColumn
	forColumn      // blocked_for
	untilColumn    // blocked_until
	capacityColumn // named after a limit
	rateColumn     // named LIMIT.refill_rate
)

type column struct {
	role role
	name string // the name of the key or the limit
}

func (c column) isCustomer() bool { return c.role == customerColumn || c.role == keyColumn }
func (c column) isChange() bool   { return c.role >= planColumn }

// header is the row that names the columns.
type header struct {
	Schema
	*sheet.Reader
	columns []column
	ignored []string
}

// read reports whether cells are the header: they have a customer column, and a column with
// something to import. See sheet.Header.
func (h *header) read(cells []string) (found bool, err error) {
	h.columns = nil
	for _, cell := range cells {
		h.columns = append(h.columns, h.column(cell))
	}
	customer, change := slices.ContainsFunc(h.columns, column.isCustomer), slices.ContainsFunc(h.columns, column.isChange)
	switch {
	case customer && change:
		return true, h.check(cells)
	case customer:
		return false, fmt.Errorf("the header has no column to import; add a column named plan, blocked, or one of the limits: %s", list(h.Limits))
	case change:
		return false, fmt.Errorf("the header has no customer column; add a column named customer, or one of the keys: %s", list(h.Keys))
	}
	return false, nil
}

// expected describes a valid header.
func (s Schema) expected() string {
	return fmt.Sprintf("a column named customer or after a key (%s), and one named plan, blocked or after a limit (%s)", list(s.Keys), list(s.Limits))
}

// limitField matches column names such as LIMIT.capacity and LIMIT.refill_rate.
var limitField = regexp.MustCompile(`(?i)^(.+?)[._ ]+(capacity|refill[_ ]rate)$`)

// column returns the meaning of a cell of the header.
func (s Schema) column(cell string) column {
	cell = api.UnescapeCell(cell)
	for role, name := range map[role]string{
		customerColumn: "customer", planColumn: "plan", blockedColumn: "blocked",
		forColumn: "blocked_for", untilColumn: "blocked_until",
	} {
		if strings.EqualFold(strings.ReplaceAll(cell, " ", "_"), name) {
			return column{role: role}
		}
	}
	if key := match(cell, s.Keys); key != "" { // keys take precedence, so a limit with the same name needs the column LIMIT.capacity
		return column{keyColumn, key}
	}
	if limit := match(cell, s.Limits); limit != "" {
		return column{capacityColumn, limit}
	}
	m := limitField.FindStringSubmatch(cell)
	switch {
	case m == nil || match(m[1], s.Limits) == "":
		return column{}
	case strings.EqualFold(m[2], "capacity"):
		return column{capacityColumn, match(m[1], s.Limits)}
	}
	return column{rateColumn, match(m[1], s.Limits)}
}

// check rejects a header that is ambiguous or has an unknown column, and notes the columns that are ignored.
func (h *header) check(cells []string) error {
	for i, c := range h.columns {
		name := strings.TrimSpace(cells[i])
		if c.role == ignoredColumn {
			if err := h.ignore(name, cells); err != nil {
				return err
			}
			continue
		}
		same := func(o column) bool { return o == c || o.isCustomer() && c.isCustomer() }
		if first := slices.IndexFunc(h.columns, same); first < i {
			return fmt.Errorf("the columns %.64q and %.64q set the same field; keep one of them", strings.TrimSpace(cells[first]), name)
		}
	}
	return nil
}

// ignore notes a column without a role, or returns an error if the file may be meant to set
// something with it.
func (h *header) ignore(name string, cells []string) error {
	if name == "" {
		return nil
	}
	near := api.Nearest(strings.ToLower(name), slices.Concat([]string{"plan", "blocked", "blocked_for", "blocked_until"}, h.Limits))
	switch {
	case strings.HasPrefix(name, "#") || isExported(name, cells):
	case near != "" && !slices.Contains(h.columns, h.column(near)):
		return fmt.Errorf("unknown column %.64q; did you mean %q? Otherwise %s", name, near, sheet.UnknownColumn)
	case expiryColumn.MatchString(name):
		return fmt.Errorf("the column %.64q sets no expiry; %s. Then %s", name, expiryAdvice, sheet.UnknownColumn)
	case !sheet.IsComment(name):
		return fmt.Errorf("unknown column %.64q; name it plan, blocked, or after one of the limits (%s). Otherwise %s", name, list(h.Limits), sheet.UnknownColumn)
	}
	h.ignored = append(h.ignored, name)
	return nil
}

// isExported reports whether a column without a role is one that an export writes: a figure of the
// usage export, or an override in the list of plans whose limit has been removed.
func isExported(name string, cells []string) bool {
	if name == "then" || slices.Contains(api.UsageColumns(), name) {
		return slices.Contains(cells, "used")
	}
	isPlanList := len(cells) > len(fixedColumns) && slices.Equal(cells[:len(fixedColumns)], fixedColumns)
	return isPlanList && (strings.HasSuffix(name, ".capacity") || strings.HasSuffix(name, ".refill_rate"))
}

// match returns the element of names that equals text, ignoring case unless there is an exact
// match. It returns "" if there is no match, or several.
func match(text string, names []string) (found string) {
	if slices.Contains(names, text) {
		return text
	}
	for _, name := range names {
		if strings.EqualFold(name, text) {
			if found != "" {
				return ""
			}
			found = name
		}
	}
	return found
}

func list(names []string) string { return strings.Join(names[:min(len(names), 20)], ", ") }
