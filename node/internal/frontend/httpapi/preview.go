package httpapi

import (
	"io"
	"net/http"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit/agreement"
)

// maxPreviewBody has room for the largest set of limits in base64, and for its list discard.
const maxPreviewBody = 2 << 20

// preview is POST /-/preview.
func (s *API) preview(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	const help = "use openclaw-edge check FILE --against URL"
	if r.URL.RawQuery != "" {
		return 0, api.Refuse("%s does not accept parameters", r.URL.Path)
	}
	if err := s.requireCaughtUp(); err != nil {
		return 0, err
	}
	var request api.PreviewRequest
	err := newTransfer(w, r).receive(maxPreviewBody, func(in io.Reader) error {
		body, err := io.ReadAll(in)
		if err != nil {
			return err
		}
		return readJSON(body, &request, help)
	})
	if err != nil {
		return 0, err
	}
	set, err := crdt.DecodeSet(request.Limits)
	if err != nil {
		return 0, api.Refuse("cannot read the limits (%v); %s, of this node's release", err, help)
	}
	file := agreement.File{Name: request.File, Limits: set.Limits, Version: set.Edition.Version(), Discard: request.Discard}
	effect, err := s.Limiter.Agreement().Preview(file)
	if err != nil {
		return 0, err
	}
	effect.Node = s.Node
	return reply(w, effect)
}
