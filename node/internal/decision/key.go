package decision

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
)

// maxKeyParts is how many parts the config allows a key to have.
const maxKeyParts = 3

// keyFor returns the customer's normalized key for a limit. Unless room is nil, it also returns the key's parts, which it may store in room.
// Blocks, plans and exemptions look at these parts. The bucket's key can differ: it has the caller's rate, or is that of an overflow bucket.
func (req *Request) keyFor(l *limiter.Limit, room []string) (key string, parts []string, err error) {
	switch {
	case req.Source != nil:
		key, parts, err = req.Source.Key(l)
		err = req.keyError(err)
	case req.Key != "":
		key, err = req.singleKey(l)
	default:
		key, parts, err = req.namedKey(l, room)
		return key, parts, req.keyError(err)
	}
	switch {
	case err != nil || room == nil || parts != nil:
		return key, parts, err
	case len(l.Keys) == 1:
		return key, append(room, key), nil
	case req.Source == nil && l.HidesAddress(key):
		return key, l.PartsInPath(req.Key), nil
	}
	return key, api.Values(key, len(l.Keys)), nil
}

func (req *Request) singleKey(l *limiter.Limit) (string, error) {
	if l.IsNormal(req.Key) {
		return req.Key, nil
	}
	if len(l.Keys) > 1 && strings.Count(req.Key, "|") != len(l.Keys)-1 {
		return "", req.needs(l.Keys)
	}
	switch key := l.InPath(req.Key); {
	case key == "":
		return "", api.Refuse("the key is empty; specify one, as in /v1/take/%s/alice", req.Name)
	case len(key) > crdt.MaxKey:
		return "", api.Refuse("the key is too long (%d bytes, maximum %d); hash longer keys", len(key), crdt.MaxKey)
	case limit.IsOverflow(key): // it would drain a bucket that other customers share
		return string(api.AppendHash(nil, key)), nil
	default:
		return key, nil
	}
}

func (req *Request) namedKey(l *limiter.Limit, parts []string) (string, []string, error) {
	if len(l.Keys) == 0 {
		return limit.GlobalKey, nil, nil
	}
	for i, name := range l.Keys {
		value := req.Keys.Value(name)
		if value == "" {
			return "", nil, req.lacks(name, l.Keys)
		}
		value, err := api.Counted(l.Places[i], value)
		if err != nil {
			return "", nil, err
		}
		parts = append(parts, value)
	}
	var room [crdt.MaxKey + 1]byte
	key := api.AppendKey(room[:0], parts...)
	switch {
	case string(key) == parts[0]:
		return parts[0], parts, nil
	case len(key) == 0:
		return "", nil, req.lacks(l.Keys[0], l.Keys)
	}
	return string(key), parts, nil
}

// checkNames rejects keys and amounts that none of the limits has, and a single key where the limits need different ones.
func (req *Request) checkNames(limits []*limiter.Limit) error {
	for _, a := range req.Amounts {
		if !slices.ContainsFunc(limits, func(l *limiter.Limit) bool { return strings.EqualFold(l.Amount, a.Name) }) || a.Name == "" {
			return api.Refuse("%.64s: no limit of %s counts this unit; omit it", a.Name, req.Name)
		}
	}
	if req.HasSize && !req.Clamp && !slices.ContainsFunc(limits, (*limiter.Limit).Sized) {
		return api.Refuse("%s has a fixed capacity and refill rate; omit capacity and refill_rate, or set sized_by: caller in its config", req.Name)
	}
	if req.Source != nil || req.Key != "" && len(limits) == 1 && req.Keys == nil {
		return nil
	}
	var room [8]string
	names := appendKeyNames(room[:0], limits)
	switch {
	case req.Key != "" && req.Keys != nil:
		return api.Refuse("key and keys are mutually exclusive; send only one of them")
	case req.Key != "" && len(names) > 1:
		return req.needs(names)
	case req.Key != "":
		return nil
	}
	if err := req.Keys.Only("key", names); err != nil {
		return err
	}
	if slices.ContainsFunc(limits, req.hasConditions) { // namedKey reports what the limits that apply lack
		return nil
	}
	for _, name := range names {
		if req.Keys.Value(name) == "" {
			return req.lacks(name, names)
		}
	}
	return nil
}

// appendKeyNames appends the names of the limits' keys, each once.
func appendKeyNames(names []string, limits []*limiter.Limit) []string {
	for _, l := range limits {
		names = appendNew(names, l.Keys...)
	}
	return names
}

func (req *Request) needs(keys []string) error {
	return api.Refuse("%s is keyed by %s; write %s", req.Name, strings.Join(keys, ", "), req.example(keys))
}

func (req *Request) lacks(key string, keys []string) error {
	return api.Refuse("the key %s is missing (%s is keyed by %s); write %s", key, req.Name, strings.Join(keys, ", "), req.example(keys))
}

func (req *Request) example(keys []string) string {
	if req.Example == nil {
		return "each key in Keys, or join them with | for a single limit"
	}
	return req.Example(req.Op, req.Name, slices.Clone(keys)) // a copy, so that the caller's list can stay on its stack
}
