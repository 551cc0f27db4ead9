package cloudflare

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/cloudflare/cloudflare-go/v7/kv"
	"github.com/cloudflare/cloudflare-go/v7/option"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/batch"
)

// Limits for one request. Cloudflare accepts twice maxPutBytes, but many proxies do not.
const (
	maxPairs    = 10_000
	maxPutBytes = 50_000_000
	maxKeyBytes = 512
	maxGetKeys  = 100
	maxGetBytes = 20_000_000 // limit on the expected response size; Cloudflare's limit is 25 MB
	unknownSize = 256 << 10  // assumed size of a value whose size the listing did not report
	pairBytes   = 160        // what JSON and metadata add to a value
	maxPages    = 10_000     // most pages in a listing, which is ten million keys

	// Limits on how often a rejected request is halved to find the key that caused the rejection.
	putSplits = 16
	getSplits = maxGetKeys
)

// pair is an element of a bulk put.
type pair struct {
	Key      string   `json:"key"`
	Value    []byte   `json:"value"` // encoded as base64 in JSON
	Metadata metadata `json:"metadata"`
}

type metadata struct {
	Version json.Number `json:"v"` // written as a string, as some servers lack 64-bit numbers; a number is also accepted
	Size    int         `json:"n"` // bytes of the value
}

func (m metadata) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, `{"v":"%s","n":%d}`, m.Version, m.Size), nil
}

// jsonSize returns how large a value becomes in a request or an answer.
func jsonSize(e persist.Entry) int {
	return base64.StdEncoding.EncodedLen(e.Size) + 6*len(e.Key) + pairBytes
}

// Put stores values in as few requests as their size allows. If it gets no answer, the values may
// be stored later, even over newer ones that were acknowledged meanwhile.
func (s *Store) Put(ctx context.Context, values []persist.Value) error {
	byKey, failed := make(map[string]persist.Value, len(values)), map[string]*persist.Error{}
	var keys []persist.Entry
	for _, v := range values {
		switch {
		case v.Key == "" || v.Key == "." || v.Key == ".." || len(v.Key) > maxKeyBytes:
			failed[v.Key] = s.fail("put", persist.Rejected, fmt.Errorf("key is %d bytes (must be 1 to %d)", len(v.Key), maxKeyBytes))
		case len(v.Data) > persist.MaxValue:
			failed[v.Key] = s.fail("put", persist.Rejected, fmt.Errorf("value is %d bytes (maximum %d)", len(v.Data), persist.MaxValue))
		default:
			byKey[v.Key] = v
			keys = append(keys, persist.Entry{Key: v.Key, Size: len(v.Data)})
		}
	}
	return batch.Call(batch.Split(keys, jsonSize, maxPairs, maxPutBytes), failed, putSplits, func(keys []persist.Entry) (map[string]*persist.Error, error) {
		pairs := make([]pair, len(keys))
		for i, e := range keys {
			v := byKey[e.Key]
			pairs[i] = pair{v.Key, v.Data, metadata{json.Number(strconv.FormatUint(v.Version, 10)), len(v.Data)}}
		}
		body, _ := json.Marshal(pairs) // cannot fail for these types
		var params kv.NamespaceBulkUpdateParams
		params.AccountID.Value, params.AccountID.Present = s.account, true
		return s.write(ctx, request{op: "put", body: body, do: func(ctx context.Context, options ...option.RequestOption) error {
			_, err := s.api.BulkUpdate(ctx, s.namespace, params, options...)
			return err
		}}, keys)
	})
}

// Delete removes keys regardless of their version, up to 10,000 per request.
func (s *Store) Delete(ctx context.Context, keys []persist.Entry) error {
	size := func(e persist.Entry) int { return 6 * len(e.Key) }
	return batch.Call(batch.Split(keys, size, maxPairs, maxPutBytes), nil, putSplits, func(keys []persist.Entry) (map[string]*persist.Error, error) {
		params := kv.NamespaceBulkDeleteParams{Body: names(keys)}
		params.AccountID.Value, params.AccountID.Present = s.account, true
		return s.write(ctx, request{op: "delete", do: func(ctx context.Context, options ...option.RequestOption) error {
			_, err := s.api.BulkDelete(ctx, s.namespace, params, options...)
			return err
		}}, keys)
	})
}

func names(keys []persist.Entry) []string {
	names := make([]string, len(keys))
	for i, e := range keys {
		names[i] = e.Key
	}
	return names
}

// write performs a bulk put or delete, and returns the keys for which it failed. If the response
// does not say how many keys succeeded, all of them count as successful.
func (s *Store) write(ctx context.Context, r request, keys []persist.Entry) (map[string]*persist.Error, error) {
	var result struct {
		Count        *int     `json:"successful_key_count"`
		Unsuccessful []string `json:"unsuccessful_keys"`
	}
	r.result = &result
	if _, err := s.call(ctx, r); err != nil {
		return nil, err
	}
	if result.Count != nil && *result.Count < len(keys) && len(result.Unsuccessful) == 0 {
		return nil, s.fail(r.op, persist.Unknown, fmt.Errorf("only %d of %d keys succeeded, and the response does not say which", *result.Count, len(keys)))
	}
	sent, unsuccessful := map[string]bool{}, map[string]*persist.Error{}
	for _, e := range keys {
		sent[e.Key] = true
	}
	for _, key := range result.Unsuccessful {
		if !sent[key] {
			return nil, s.fail(r.op, persist.Unknown, errors.New("the response reports a failure for a key that was not sent"))
		}
		unsuccessful[key] = s.fail(r.op, persist.Failed, errors.New("the operation failed for this key"))
	}
	return unsuccessful, nil
}

// found is a value in the response to a bulk get. A missing key is null, is omitted, or has a null
// value.
type found struct {
	Value    []byte          `json:"value"` // JSON decodes its base64
	Metadata json.RawMessage `json:"metadata"`
}

// UnmarshalJSON also accepts a bare value without metadata, as other servers send it. A value that
// is not valid base64 is kept as it is, because the caller verifies a checksum of its own.
func (f *found) UnmarshalJSON(b []byte) error {
	type usual found
	if json.Unmarshal(b, (*usual)(f)) == nil {
		return nil
	}
	var raw struct {
		Value    json.RawMessage `json:"value"`
		Metadata json.RawMessage `json:"metadata"`
	}
	if json.Unmarshal(b, &raw) != nil {
		raw.Value = b
	}
	var text string
	if json.Unmarshal(raw.Value, &text) != nil {
		text = string(raw.Value)
	}
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		data = []byte(text)
	}
	*f = found{data, raw.Metadata}
	return nil
}

// readMetadata returns a value's version and size; zeros if the metadata is not ours.
func readMetadata(raw json.RawMessage) (version uint64, size int) {
	var m metadata
	if json.Unmarshal(raw, &m) != nil {
		return 0, 0
	}
	version, err := strconv.ParseUint(m.Version.String(), 10, 64)
	if err != nil {
		return 0, 0
	}
	return version, max(0, m.Size)
}

// Get reads up to 100 keys per request, or fewer if the response would be too large.
func (s *Store) Get(ctx context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	size := func(e persist.Entry) int {
		e.Size = cmp.Or(e.Size, unknownSize)
		return jsonSize(e)
	}
	return batch.Call(batch.Split(keys, size, maxGetKeys, s.getBytes), nil, getSplits, func(keys []persist.Entry) (map[string]*persist.Error, error) {
		var result struct {
			Values map[string]*found `json:"values"`
		}
		var params kv.NamespaceBulkGetParams
		params.AccountID.Value, params.AccountID.Present = s.account, true
		params.Keys.Value, params.Keys.Present = names(keys), true
		params.Type.Value, params.Type.Present = kv.NamespaceBulkGetParamsTypeText, true
		params.WithMetadata.Value, params.WithMetadata.Present = true, true
		r := request{op: "get", result: &result, do: func(ctx context.Context, options ...option.RequestOption) error {
			_, err := s.api.BulkGet(ctx, s.namespace, params, options...)
			return err
		}}
		for _, e := range keys {
			r.expected += size(e)
		}
		if _, err := s.call(ctx, r); err != nil {
			return nil, err
		}
		for _, e := range keys {
			f := result.Values[e.Key]
			if f == nil || f.Value == nil {
				continue
			}
			version, _ := readMetadata(f.Metadata)
			if err := each(persist.Value{Key: e.Key, Version: version, Data: f.Value}); err != nil {
				return nil, batch.Stop(err)
			}
		}
		return nil, nil
	})
}

// List returns the keys that start with prefix. It follows the cursor through all pages, since even
// an empty page may have a successor.
func (s *Store) List(ctx context.Context, prefix string) ([]persist.Entry, error) {
	var params kv.NamespaceKeyListParams
	params.AccountID.Value, params.AccountID.Present = s.account, true
	params.Prefix.Value, params.Prefix.Present = prefix, prefix != ""
	var all []persist.Entry
	for range maxPages {
		var page []struct {
			Name     string          `json:"name"`
			Metadata json.RawMessage `json:"metadata"`
		}
		cursor, err := s.call(ctx, request{op: "list", result: &page, do: func(ctx context.Context, options ...option.RequestOption) error {
			_, err := s.api.Keys.List(ctx, s.namespace, params, options...)
			return err
		}})
		if err != nil {
			return nil, err
		}
		for _, k := range page {
			version, size := readMetadata(k.Metadata)
			all = append(all, persist.Entry{Key: k.Name, Version: version, Size: size})
		}
		if cursor == "" {
			return all, nil
		}
		if cursor == params.Cursor.Value {
			break
		}
		params.Cursor.Value, params.Cursor.Present = cursor, true
	}
	return nil, s.fail("list", persist.Failed, errors.New("the key listing does not terminate"))
}
