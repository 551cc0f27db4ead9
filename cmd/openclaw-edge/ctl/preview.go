package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// Preview asks a node what a reload of some limits would do. The parameter options holds flags of
// the client commands, such as --addr; the node, its token and TLS are found as for those commands.
func Preview(ctx context.Context, options []string, file api.PreviewRequest) (effect api.Preview, err error) {
	program := Program()
	command, err := program.Parse(append([]string{"limits"}, options...)) // the parser needs some command
	if err != nil {
		return effect, err
	}
	s, err := newSession(ctx, program.Struct.(*flags), io.Discard, os.Stderr)
	if err == nil {
		s.hasDefaultTimeout = command.IsDefault("timeout")
		effect, err = s.preview(file)
	}
	if err != nil {
		return effect, errors.New(strings.ReplaceAll(err.Error(), "--addr", "--against"))
	}
	return effect, nil
}

func (s *session) preview(file api.PreviewRequest) (effect api.Preview, err error) {
	body, err := json.Marshal(file)
	if err != nil {
		return effect, err
	}
	do := s.do
	if s.hasDefaultTimeout {
		do = s.doWhileAlive // the node visits all its buckets
	}
	header := http.Header{"Content-Type": {"application/json"}}
	status, response, err := do(request{method: "POST", path: "/-/preview", header: header, body: bytes.NewReader(body)})
	if refused, ok := errors.AsType[*problem](err); ok && refused.status == http.StatusNotFound {
		return effect, fmt.Errorf("%s runs an earlier release, which cannot preview an edit; upgrade it, or compare with its config file", s.base)
	}
	_, err = s.decode(status, response, err, &effect)
	return effect, err
}
