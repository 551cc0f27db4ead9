package ctl

import (
	"net/url"
	"strconv"
	"strings"
)

// moderate lists or withdraws the votes of one rater.
func (c *ratingsCmd) moderate(s *session) error {
	s.timeout = max(s.timeout, bulkTimeout) // the node scans all subjects
	act := listVotes
	if c.Withdraw {
		act = withdrawVotes
	}
	found, err := act(s, "/-/votes/"+url.PathEscape(*c.Rater))
	if err != nil {
		return err
	}
	s.say("this covers the votes that this node has received; if nodes are unreachable, repeat it when they are back")
	if _, value, ok := strings.Cut(*c.Rater, "="); ok && value != "" && found == 0 {
		s.warn("--rater takes the name that votes were cast with, not KEY=VALUE; did you mean %s?", name(value))
	}
	return nil
}

func withdrawVotes(s *session, path string) (found int, err error) {
	var got struct {
		Withdrawn int
		Warnings  []string
	}
	if _, err := s.ask("DELETE", path, &got); err != nil {
		return 0, err
	}
	s.say("withdrew %s", Plural(got.Withdrawn, "vote"))
	for _, warning := range got.Warnings {
		s.warn("%s", warning)
	}
	return got.Withdrawn, nil
}

func listVotes(s *session, path string) (found int, err error) {
	var rows sortedRows
	var votes longTable
	for after, more := "", true; more; more = after != "" {
		var page struct {
			Votes []struct {
				Subject string
				Vote    int
			}
			Next string
		}
		if _, err := s.ask("GET", path+"?after="+url.QueryEscape(after), &page); err != nil {
			return 0, err
		}
		for _, v := range page.Votes {
			rows.add(rows.nextKey(), votes.row(name(v.Subject), strconv.Itoa(v.Vote)))
		}
		after = page.Next
	}
	switch {
	case s.json:
	case rows.count == 0:
		s.say("no votes found")
	default:
		err = votes.write(s.out, "SUBJECT|VOTE", &rows)
	}
	return rows.count, err
}
