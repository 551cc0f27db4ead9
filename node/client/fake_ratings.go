package client

import (
	"encoding/json"
	"net/http"
	"strconv"
)

// fakeRatingCall reads a request to the Rating API. It returns false for other endpoints.
func fakeRatingCall(r *http.Request, endpoint, subject string) (FakeCall, bool) {
	operation, ok := map[string]string{"ratings": "vote", "rating-lookup": "ratings", "ranking": "ranking"}[endpoint]
	if !ok {
		return FakeCall{}, false
	}
	var body struct {
		Vote     *int
		Rater    string
		Subjects []string
		Keys     map[string]string
	}
	if r.Body != nil {
		_ = json.NewDecoder(r.Body).Decode(&body) // the client has encoded it
	}
	params := r.URL.Query()
	for name, value := range body.Keys {
		params.Set(name, value)
	}
	if body.Vote != nil {
		params.Set("vote", strconv.Itoa(*body.Vote))
	}
	if body.Subjects != nil {
		params["subjects"] = body.Subjects
	}
	for name, value := range map[string]string{
		"rater":          body.Rater,
		keyParam:         r.Header.Get("Idempotency-Key"),
		"client_address": r.Header.Get("X-Forwarded-For"),
	} {
		if value != "" {
			params.Set(name, value)
		}
	}
	return FakeCall{Operation: operation, Key: subject, Params: params}, true
}

// respondToRating responds as a node without any earlier votes would. The caller must hold mu.
func (f *Fake) respondToRating(w http.ResponseWriter, call FakeCall) {
	switch {
	case call.Operation != "vote":
		page := Ranking{Ratings: []Rating{}}
		for _, subject := range call.Params["subjects"] {
			page.Ratings = append(page.Ratings, Rating{Subject: subject})
		}
		_ = json.NewEncoder(w).Encode(page) // writing to a fakeResponse cannot fail
	case f.denial != "":
		f.respond(w, FakeCall{Operation: "take", Limit: "votes"})
	default:
		vote, _ := strconv.Atoi(call.Params.Get("vote"))
		up, down := max(vote, 0), max(-vote, 0)
		_ = json.NewEncoder(w).Encode(map[string]any{
			"subject": call.Key, "up": up, "down": down, "votes": up + down,
			"score": vote, "vote": vote, "changed": vote != 0,
		})
	}
}
