package client_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/client"
)

func TestTransportErrorsDoNotRepeatTheKey(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer node.Close()
	c, err := client.New(client.Config{Addr: node.URL, OnFailure: client.FailClosed})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Charge(t.Context(), "quota", "hunter", 1); err == nil || strings.Contains(err.Error(), "hunter") {
		t.Errorf("got %v", err)
	}
}
