package ctl

import (
	"bufio"
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/openclaw/edge/node/api"
)

// fetchUsage calls visit for every row of an export, in no order, with the names of the parts of its
// key. The row is valid until visit returns. The result has the export's fields other than the rows.
func fetchUsage(s *session, query url.Values, visit func(keys []string, u *api.Used)) (all api.UsagePage, err error) {
	var rows atomic.Int64
	stop := s.progress(func() string { return "received " + Plural(int(rows.Load()), "row") })
	defer stop()
	s.allowCatchUp()
	var page api.UsagePage
	for more := true; more; more = page.Next != "" {
		clear(page.Usage) // a decoder leaves the fields that a row omits unchanged
		page = api.UsagePage{Keys: []string{}, Usage: page.Usage[:0]}
		if err := s.fetchPage(query.Has("from"), func() error { return fetchUsagePage(s, query, &page) }); err != nil {
			stop()
			_, err = s.decode(0, nil, err, nil)
			return all, err
		}
		all.Keys, all.StrictUnavailable = page.Keys, cmp.Or(all.StrictUnavailable, page.StrictUnavailable)
		for i := range page.Usage {
			visit(page.Keys, &page.Usage[i])
		}
		rows.Add(int64(len(page.Usage)))
		query.Set("from", page.Next)
	}
	return all, nil
}

// gobType is the media type of a page in gob, which takes a quarter of the CPU of JSON. A node
// sends JSON if a proxy removes the Accept header, and errors are always JSON.
const gobType = "application/x-gob"

func fetchUsagePage(s *session, query url.Values, page *api.UsagePage) error {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	req := request{method: "GET", path: "/-/usage?" + query.Encode(), header: http.Header{"Accept": {gobType + ", application/json"}}}
	resp, err := s.send(ctx, req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")) // a proxy may add a charset
	if resp.StatusCode != http.StatusOK || kind != gobType {
		_, body, err := s.receive(req, resp)
		if err != nil {
			return err
		}
		return s.unmarshal(body, page)
	}
	s.who.asked.Store(false) // as in receive
	if err := decodeUsagePage(gob.NewDecoder(resp.Body), page); err != nil {
		return s.unreachable(err)
	}
	_, _ = io.Copy(io.Discard, resp.Body) // so that the connection is reused
	return nil
}

// decodeUsagePage reads batches of rows up to an empty one, and then the other fields of the page.
func decodeUsagePage(stream *gob.Decoder, page *api.UsagePage) error {
	var batch []api.Used
	for {
		clear(batch) // see fetchUsage
		if err := stream.Decode(&batch); err != nil {
			return err
		}
		if len(batch) == 0 {
			return stream.Decode(page)
		}
		page.Usage = append(page.Usage, batch...)
	}
}

// usageFormat is an output format of an export.
type usageFormat interface {
	// row returns the text of a row, valid until the next call. All rows pass it before write is
	// called.
	row(keys []string, u *api.Used) []byte
	// write writes the whole export. The caller checks out for an error.
	write(out *bufio.Writer, all *api.UsagePage, rows *sortedRows) error
}

// exportUsage fetches all pages before it writes, so that a failure leaves no partial list that
// somebody could bill from.
func exportUsage(s *session, query url.Values) error {
	var format usageFormat = &usageColumns{previous: query.Has("window")}
	if s.csv {
		format = new(usageCSV)
	} else if s.json {
		format = usageJSON{}
	}
	var rows sortedRows
	all, err := fetchUsage(s, query, func(keys []string, u *api.Used) { rows.add(u.Key, format.row(keys, u)) })
	if err != nil {
		return err
	}
	if all.StrictUnavailable != "" && !query.Has("partial") {
		return fmt.Errorf("this export may lack usage: %s\nUse another node, or accept that with --partial", all.StrictUnavailable)
	}
	if all.StrictUnavailable != "" {
		s.warn("this export may lack usage, so do not bill from it: %s", all.StrictUnavailable)
	}
	if rows.count == 0 && !s.csv && !s.json {
		s.say("no usage of %s in this window", name(query.Get("limit")))
		return nil
	}
	out := bufio.NewWriterSize(s.out, 64<<10)
	return cmp.Or(format.write(out, &all, &rows), out.Flush())
}

// usageJSON writes one api.UsagePage with all rows.
type usageJSON struct{}

func (usageJSON) row(_ []string, u *api.Used) []byte {
	text, _ := json.Marshal(u) // it has just been decoded
	return text
}

func (usageJSON) write(out *bufio.Writer, all *api.UsagePage, rows *sortedRows) error {
	const list = `"usage":[`
	all.Usage = []api.Used{}
	empty, err := json.Marshal(all)
	if err != nil {
		return err
	}
	before, after, _ := strings.Cut(string(empty), list)
	_, _ = out.WriteString(before + list)
	separator := ""
	for text := range rows.texts {
		_, _ = out.WriteString(separator)
		_, _ = out.Write(text)
		separator = ","
	}
	_, _ = out.WriteString(after + "\n")
	return nil
}

// usageColumns writes the same as usageTable.
type usageColumns struct {
	previous bool
	table    longTable
}

func (c *usageColumns) row(_ []string, u *api.Used) []byte {
	return c.table.row(usageCells(u, c.previous)...)
}

func (c *usageColumns) write(out *bufio.Writer, _ *api.UsagePage, rows *sortedRows) error {
	return c.table.write(out, usageHeader, rows)
}
