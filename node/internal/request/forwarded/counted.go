package forwarded

import (
	"context"
	"net/http"
)

type countedPathKey struct{}

// WithCountedPath returns a copy of r for which count_when sees path instead of RoutePath.
func WithCountedPath(r *http.Request, path string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), countedPathKey{}, path))
}

// CountedPath returns the path of WithCountedPath, or "".
func CountedPath(r *http.Request) string {
	path, _ := r.Context().Value(countedPathKey{}).(string)
	return path
}
