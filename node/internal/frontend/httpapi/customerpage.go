package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/view"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// customerPage is the data of the customer page. It has the URL of each write, so that the page needs
// no rules of its own for how a customer is named, or for what a limit accepts.
type customerPage struct {
	api.Usage
	Accounts []pageAccount `json:"accounts"`
	Previous []api.Used    `json:"previous,omitempty"`
	Shadows  []api.Used    `json:"shadows,omitempty"`

	// Writes has, by limit, the URLs of the operations that it accepts for the bucket that is shown.
	Writes map[string]map[string]string `json:"writes"`
}

// pageAccount is the customer that one key names.
type pageAccount struct {
	api.Customer
	Key       string `json:"key"`
	Value     string `json:"value"`                // names this customer in any later lookup, and is never a secret
	Path      string `json:"path,omitempty"`       // ends the URLs of /-/plans/ and /-/erase/; "" if they would name another customer
	IsNetwork bool   `json:"is_network,omitempty"` // of several clients, so it has no usage
}

// customerData handles GET /page/customer?key=org=acme&key=user=ann. With typed=true, the keys are what
// a person has entered. Otherwise they come from a link, or from an earlier response. With
// all_top_ups=true, it lists more than the latest top-ups.
func (s *API) customerData(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	query := r.URL.Query()
	isTyped := query.Get("typed") == "true"
	keys, err := s.pageKeys(query["key"], isTyped)
	if err != nil {
		return 0, err
	}
	var assumed []string
	for i := range keys {
		isAssumed, err := s.pin(r.Context(), &keys[i], isTyped)
		if err != nil {
			return 0, err
		}
		if isAssumed {
			assumed = append(assumed, keys[i].Name)
		}
	}
	body, err := account.InOneSet(s.Limiter, func() (customerPage, error) { return s.customerPageOf(keys, query.Get("all_top_ups") == "true") })
	if err != nil {
		return 0, err
	}
	for i := range body.Accounts {
		body.Accounts[i].ReadAs = readAs(slices.Contains(assumed, body.Accounts[i].Key))
	}
	return reply(w, body)
}

// pageKeys parses KEY=VALUE pairs, and sorts them by name.
func (s *API) pageKeys(pairs []string, isTyped bool) (keys decision.Args, _ error) {
	if len(pairs) == 0 || len(pairs) > len(s.Limiter.KeyNames()) {
		return nil, api.Refuse("give one value for some of these keys: %s", strings.Join(s.Limiter.KeyNames(), ", "))
	}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		if isTyped && !s.knows(name, value) {
			keys = append(keys, splitPasted(s.keyFor(name, strings.TrimSpace(value)), strings.TrimSpace(value), s.Limiter.KeyNames())...)
		} else {
			keys = append(keys, decision.Arg{Name: name, Value: value})
		}
	}
	for i := range keys {
		keys[i].Name = strings.ToLower(keys[i].Name)
	}
	slices.SortStableFunc(keys, func(a, b decision.Arg) int { return strings.Compare(a.Name, b.Name) })
	keys = slices.Compact(keys)
	for i, k := range keys {
		if k.Value == "" || i > 0 && k.Name == keys[i-1].Name {
			return nil, api.Refuse("%.64s needs exactly one value", api.Redact(k.Name))
		}
	}
	return keys, nil
}

// keyFor returns the key that the text of a field belongs to. A network can be entered in any field.
func (s *API) keyFor(field, text string) string {
	for _, name := range append([]string{field}, s.Limiter.KeyNames()...) {
		if account.IsNetwork(s.accounts, name, text) {
			return name
		}
	}
	return field
}

var pastedName = regexp.MustCompile(`(?:^|,?\s+)([^\s=,]+)=`)

// splitPasted returns the keys in the text of one field. That is the field's own value, unless it names
// customers as commands and logs do: "org=acme", or "org=acme, user=ann".
func splitPasted(field, text string, names []string) (keys decision.Args) {
	found := slices.DeleteFunc(pastedName.FindAllStringSubmatchIndex(text, -1), func(at []int) bool { return !decision.HasName(names, text[at[2]:at[3]]) })
	if len(found) == 0 || found[0][0] > 0 {
		return decision.Args{{Name: field, Value: text}}
	}
	for _, at := range slices.Backward(found) {
		keys = append(keys, decision.Arg{Name: text[at[2]:at[3]], Value: text[at[1]:]})
		text = text[:at[0]]
	}
	return keys
}

// pin replaces the value of a hashed key by its explicit hash, because the meaning of bare hex digits
// changes as customers become known or are forgotten. It reports whether typed digits were only assumed
// to be a secret. In a link they are a hash, as in the list that has the link.
func (s *API) pin(ctx context.Context, k *decision.Arg, isTyped bool) (assumed bool, err error) {
	if !account.OnlyHashed(s.accounts, k.Name) {
		return false, nil
	}
	if key.ResemblesHash(k.Value) {
		if assumed, err = s.resolveCustomer(ctx, k.Name, &k.Value); err != nil {
			return false, err
		}
	}
	if !isTyped && key.IsHash(k.Value) && (assumed || s.Limiter.KnowsCustomer(k.Name, k.Value)) {
		k.Value = key.HashPrefix + k.Value
		return false, nil
	}
	values, _, err := s.accounts.Values(k.Name, k.Value)
	if err == nil && len(values) == 1 && key.IsHash(values[0]) {
		k.Value = key.HashPrefix + values[0]
	}
	return assumed, err
}

func (s *API) customerPageOf(keys decision.Args, hasAllTopUps bool) (body customerPage, err error) {
	var clients decision.Args
	for _, k := range keys {
		a := pageAccount{Key: k.Name, Value: k.Value, IsNetwork: account.IsNetwork(s.accounts, k.Name, k.Value)}
		if a.Customer, err = s.accountOf(k.Name, k.Value); err != nil {
			return body, err
		}
		if strings.TrimSpace(k.Value) == k.Value || s.knows(k.Name, k.Value) { // see customerPath
			a.Path = url.PathEscape(k.Name + "=" + k.Value)
		}
		body.Accounts = append(body.Accounts, a)
		if !a.IsNetwork {
			clients = append(clients, k)
		}
	}
	body.Limits, body.Writes = []api.Used{}, map[string]map[string]string{}
	if len(clients) == 0 {
		return body, nil
	}
	if body.Usage, err = s.usageOf(clients); err != nil {
		return body, err
	}
	for _, l := range s.Limiter.InForce().All {
		if l.Sized() || slices.ContainsFunc(l.Keys, func(name string) bool { return clients.Value(name) == "" }) {
			continue
		}
		if err := s.addLimit(&body, l, clients, hasAllTopUps); err != nil {
			return body, err
		}
	}
	return body, nil
}

// addLimit adds to the page what GET /v1/usage does not say about a limit.
func (s *API) addLimit(body *customerPage, l *limiter.Limit, keys decision.Args, hasAllTopUps bool) (err error) {
	bucket := limit.GlobalKey
	if len(l.Keys) > 0 {
		if bucket, err = s.decisions.UsageKey(l, keys); err != nil {
			return err
		}
	}
	if l.Previous() != nil {
		previous := view.Previous(&s.decisions, l, bucket)
		body.Previous = append(body.Previous, previous.Used())
	}
	if len(l.Keys) == 0 {
		return nil
	}
	state := view.Current(&s.decisions, l, bucket)
	if l.Shadow {
		body.Shadows = append(body.Shadows, state.Used())
	}
	if hasAllTopUps {
		body.TopUps[l.Name] = account.AllTopUps(s.accounts, l, bucket)
	}
	if !l.InFlight {
		body.Writes[l.Name] = s.writesOf(&state, keys)
	}
	return nil
}

func (s *API) writesOf(state *view.Key, keys decision.Args) map[string]string {
	l, bucket := state.Numbers, state.Next.Key
	writes := map[string]string{}
	add := func(name string, op decision.Op, isAccepted bool) {
		if target := s.bucketURL(op, l, bucket, keys); isAccepted && target != "" {
			writes[name] = target
		}
	}
	add("topup", decision.TopUp, !l.Unlimited && s.Limiter.CheckTopUp(l, 1) == nil && s.Limiter.CheckNoAllowance(l, bucket) == nil)
	add("revoke", decision.TopUp, true)
	add("reset", decision.Reset, !limiter.IsPrepaid(&state.Bucket))
	add("unlock", decision.Reset, state.Bucket.LockedFor > 0)
	add("credit", decision.Credit, state.Bucket.Used > 0)
	add("charge", decision.Charge, true)
	return writes
}

// bucketURL returns a URL by which an operation reaches a bucket, or "" if there is none. Operations
// differ in the forms of a key that they accept, so it tries both, as the operation would read them.
func (s *API) bucketURL(op decision.Op, l *limiter.Limit, bucket string, keys decision.Args) string {
	base := "/v1/" + op.String() + "/" + url.PathEscape(l.Name)
	named := decision.Request{Op: op, Name: l.Name, Example: pathExample, Set: s.Limiter.InForce()}
	inPath := named
	inPath.Key = key.Printable(l.KeySpec, bucket)
	query := url.Values{}
	for _, name := range l.Keys {
		named.Keys = append(named.Keys, decision.Arg{Name: name, Value: keys.Value(name)})
		query.Set(name, keys.Value(name))
	}
	isDotSegment := inPath.Key == "." || inPath.Key == ".." // which a browser would remove
	switch {
	case !decision.HasName(l.Keys, "id") && decision.NamesBucket(&s.decisions, &named, l, bucket): // a revocation has an id of its own
		return base + "?" + query.Encode()
	case !isDotSegment && decision.NamesBucket(&s.decisions, &inPath, l, bucket):
		return base + "/" + url.PathEscape(inPath.Key)
	}
	return ""
}
