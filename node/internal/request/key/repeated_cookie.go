package key

import "slices"

// SeveralError means that a request has several keys for a limit, because it repeats a cookie with
// different values.
type SeveralError struct {
	Values  [][]string // for each key, one value of each part
	Refusal error      // the error to return if the caller can use only one key
}

func (e *SeveralError) Error() string { return e.Refusal.Error() }
func (e *SeveralError) Unwrap() error { return e.Refusal }

// FromSeveral calls FromValues for each element of SeveralError.Values. It returns the first key.
// Others returns the remaining distinct keys.
func FromSeveral(s Spec, values [][]string) (first Key, _ error) {
	for i := range values {
		switch k, err := FromValues(s, values[i], nil); {
		case err != nil:
			return Key{}, err
		case i == 0:
			first = k
			if first.rare == nil {
				first.rare = new(rare)
			}
		case k.Bucket != first.Bucket && !slices.ContainsFunc(first.rare.others, func(o Key) bool { return o.Bucket == k.Bucket }):
			first.rare.others = append(first.rare.others, k)
		}
	}
	return first, nil
}

// Others returns the additional keys under which the same request is counted.
func Others(k *Key) []Key {
	if k.rare == nil {
		return nil
	}
	return k.rare.others
}
