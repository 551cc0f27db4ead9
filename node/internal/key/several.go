package key

import "slices"

// SeveralError means that a request has several keys for a limit, because it repeats a cookie with different values.
type SeveralError struct {
	Values  [][]string // for each key, one value of each part
	Refusal error      // for callers that can use only one key
}

func (e *SeveralError) Error() string { return e.Refusal.Error() }
func (e *SeveralError) Unwrap() error { return e.Refusal }

// FromSeveral is FromValues for SeveralError.Values. It returns the first key, which has the rest as its Others.
func FromSeveral(s Spec, values [][]string) (first Key, _ error) {
	for i := range values {
		switch k, err := FromValues(s, values[i], nil); {
		case err != nil:
			return Key{}, err
		case i == 0:
			first = k
		case k.Bucket != first.Bucket && !slices.ContainsFunc(first.others, func(o Key) bool { return o.Bucket == k.Bucket }):
			first.others = append(first.others, k)
		}
	}
	return first, nil
}

// Others returns the further keys under which the same request counts. As a method, it would be part of the public API.
func Others(k *Key) []Key { return k.others }
