package agreement

import (
	"cmp"
	"errors"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/settings/datachange"
)

// Preview returns what a reload of a file would do now, and changes neither limits nor data.
func (a *Agreement) Preview(f File) (api.Preview, error) {
	if a.data == nil {
		return api.Preview{}, errors.New("this limiter belongs to no node")
	}
	file, err := crdt.NewSet(0, f.Version, f.Limits)
	if err != nil {
		return api.Preview{}, api.Refuse("%v", err)
	}
	e := a.editOf(f, file)
	edits := datachange.Edits(e.working.Limits, file.Limits)
	figures, err := a.data.Count(e.working, file, edits)
	if err != nil {
		return api.Preview{}, api.Refuse("this node cannot apply the limits: %v", err)
	}
	p := api.Preview{Version: e.working.Edition.Version(), Active: e.working.Bytes(), Incomplete: a.missing(e)}
	switch {
	case !a.isOutdated(f, false):
		err = cmp.Or(a.checkPlans(e), a.checkData(e, edits, figures))
	case !file.Same(e.working):
		err = errOutdated(p.Version, f.Version)
	}
	if err != nil {
		p.Rejection = err.Error()
	}
	p.Limits = withChanges(figures, datachange.Differences(e.working, file))
	return p, nil
}

// withChanges adds the changes to the figures of each limit, and a row for each new limit.
func withChanges(limits []api.LimitPreview, changes map[string][]string) []api.LimitPreview {
	for i := range limits {
		limits[i].Changes = append(changes[limits[i].Name], limits[i].Changes...)
		delete(changes, limits[i].Name)
	}
	for name, added := range changes {
		limits = append(limits, api.LimitPreview{Name: name, Changes: added})
	}
	slices.SortFunc(limits, func(a, b api.LimitPreview) int { return cmp.Compare(a.Name, b.Name) })
	return limits
}
