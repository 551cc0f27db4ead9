package ctl

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

type ratingsCmd struct {
	Subject  string `arg:"" optional:"" help:"Subject to show or remove."`
	Top      int    `placeholder:"N" help:"List the N highest-ranked subjects."`
	Worst    bool   `help:"With --top, list the lowest-ranked subjects instead."`
	Disliked bool   `help:"With --top, rank by the Wilson lower bound of the down votes."`
	Prefix   string `placeholder:"TEXT" help:"With --top or --remove, select only subjects that start with this prefix."`
	Remove   bool   `help:"Permanently remove the subject, or all subjects that match --prefix. Removed subjects accept no more votes. Requires the operator token."`

	Rater    *string `placeholder:"NAME" help:"List the votes of one rater. Requires the operator token."`
	Withdraw bool    `help:"With --rater, withdraw all of these votes."`

	Import       *string `placeholder:"FILE" help:"Import votes or totals from a CSV file, or - for standard input. Requires the operator token."`
	DryRun       bool    `help:"With --import, check the file and change nothing."`
	Add          bool    `help:"With --import, add totals to subjects that have other votes. This cannot be undone."`
	AcceptRaters bool    `help:"With --import, accept raters that look damaged, such as 17.0 or NULL."`
	LastWins     bool    `help:"With --import, accept changed votes: a rater's last row on a subject wins."`
	Export       *string `placeholder:"FILE" help:"Write the totals of all subjects to a CSV file, or - for standard output. Requires the operator token."`

	Partial bool `help:"With --export, export even if the node may lack data, such as that of an unreachable member."`
}

func (*ratingsCmd) Help() string {
	return `Shows the votes, score and Wilson lower bound of one subject. With --top, ranks subjects by that bound.

A file to import has the columns subject,rater,vote, where a vote is 1, -1, up or down, or the columns subject,up,down. It can have
5 million rows and 256 MiB. If any row is invalid, the error names its line and nothing is imported. An import is safe to repeat.

The file may be UTF-8 or UTF-16, with commas, semicolons or tabs, title rows, blank rows, and headers in any letter case. Names that a
spreadsheet has damaged, such as 1.23457E+17, are rejected; "openclaw-edge plan import --help" says how to quote a real one.`
}

func (*ratingsCmd) Examples() string {
	return `openclaw-edge ratings product-17
openclaw-edge ratings --top 10 --prefix product-
openclaw-edge ratings --remove --prefix spam-
openclaw-edge ratings --rater mallory --withdraw
openclaw-edge ratings --import votes.csv --dry-run`
}

// checkFlags rejects flags that would be ignored, as the user may expect them to narrow the effect.
func (c *ratingsCmd) checkFlags() error {
	switch {
	case c.Worst && c.Top == 0:
		return errors.New("--worst requires --top N")
	case c.Disliked && (c.Top == 0 || c.Worst):
		return errors.New("--disliked requires --top N, and cannot be combined with --worst")
	case c.Partial && c.Export == nil:
		return errors.New("--partial requires --export FILE")
	case c.Withdraw && c.Rater == nil:
		return errors.New("--withdraw requires --rater NAME")
	case (c.DryRun || c.Add) && c.Import == nil:
		return errors.New("--dry-run and --add require --import FILE")
	case (c.AcceptRaters || c.LastWins) && c.Import == nil:
		return errors.New("--accept-raters and --last-wins require --import FILE")
	}
	hasAction := c.Subject != "" || c.Top != 0 || c.Prefix != "" || c.Remove
	for _, value := range []*string{c.Rater, c.Import, c.Export} {
		switch {
		case value == nil:
		case *value == "":
			return errors.New("the value of --rater, --import or --export is empty")
		case hasAction:
			return errors.New("--rater, --import and --export cannot be combined with each other, a subject, --top, --prefix or --remove")
		default:
			hasAction = true
		}
	}
	return nil
}

func (c *ratingsCmd) Run(s *session) error {
	if err := c.checkFlags(); err != nil {
		return usageError{err}
	}
	path := "/v1/ratings/" + url.PathEscape(c.Subject)
	switch {
	case c.Rater != nil:
		return c.moderate(s)
	case c.Import != nil:
		return c.importFile(s)
	case c.Export != nil:
		return c.exportFile(s)
	case c.Remove:
		return c.remove(s)
	case (c.Subject == "") == (c.Top == 0):
		return usageError{errors.New("specify either a subject or --top N, for example: openclaw-edge ratings --top 10")}
	case c.Top < 0:
		return usageError{errors.New("--top must be positive")}
	case c.Prefix != "" && c.Top == 0:
		return usageError{errors.New("--prefix requires --top N or --remove")}
	case c.Disliked:
		path = fmt.Sprintf("/v1/ranking?order=disliked&top=%d&prefix=%s", c.Top, url.QueryEscape(c.Prefix))
	case c.Worst:
		path = fmt.Sprintf("/v1/ranking?order=worst&top=%d&prefix=%s", c.Top, url.QueryEscape(c.Prefix))
	case c.Top > 0:
		path = fmt.Sprintf("/v1/ratings?top=%d&prefix=%s", c.Top, url.QueryEscape(c.Prefix))
	}
	var body json.RawMessage
	if _, err := s.ask("GET", path, &body); err != nil || s.json {
		return err
	}
	var ranking struct {
		Ratings []json.RawMessage `json:"ratings"`
	}
	if json.Unmarshal(body, &ranking); ranking.Ratings != nil {
		return rankingTable(s, ranking.Ratings)
	}
	fields, values, err := ordered(body)
	if err != nil {
		return err
	}
	var rows [][]string
	for i, f := range fields[min(1, len(fields)):] {
		rows = append(rows, []string{f, values[i+1]})
	}
	if len(fields) > 0 {
		table(s.out, fields[0]+"|"+values[0], rows)
	}
	return nil
}

func (c *ratingsCmd) remove(s *session) error {
	path := "/v1/ratings/" + url.PathEscape(c.Subject)
	switch {
	case (c.Subject == "") == (c.Prefix == "") || c.Top != 0:
		return usageError{errors.New("--remove requires either a subject or --prefix, and cannot be combined with --top")}
	case c.Prefix != "":
		path = "/v1/ratings?prefix=" + url.QueryEscape(c.Prefix)
	}
	s.timeout = max(s.timeout, bulkTimeout) // the node stores the removal first
	var body struct {
		Removed int `json:"removed"`
	}
	if _, err := s.ask("DELETE", path, &body); err != nil || s.json {
		return err
	}
	s.say("removed: %s", Plural(body.Removed, "subject"))
	return nil
}

// rankingTable has a column for each field of the first row: a newer node may say more of a
// subject than this program knows of.
func rankingTable(s *session, ratings []json.RawMessage) error {
	if len(ratings) == 0 {
		s.say("no ratings found")
		return nil
	}
	var header []string
	var rows [][]string
	for _, r := range ratings {
		fields, values, err := ordered(r)
		if err != nil {
			return err
		}
		if header == nil {
			header = fields
		}
		rows = append(rows, values)
	}
	for i, h := range header {
		header[i] = strings.ToUpper(strings.ReplaceAll(h, "_", " "))
	}
	table(s.out, strings.Join(header, "|"), rows)
	return nil
}

// ordered reads an object's fields in the order they stand in.
func ordered(object []byte) (fields, values []string, err error) {
	d := json.NewDecoder(bytes.NewReader(object))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return nil, nil, errors.New("the response is not a JSON object; use -o json to see it")
	}
	for d.More() {
		field, err := d.Token()
		if err != nil {
			return nil, nil, err
		}
		var raw json.RawMessage
		if err := d.Decode(&raw); err != nil {
			return nil, nil, err
		}
		text := string(raw)
		var word string
		if json.Unmarshal(raw, &word) == nil && raw[0] == '"' {
			text = name(word)
		}
		fields, values = append(fields, name(field.(string))), append(values, text)
	}
	return fields, values, nil
}
