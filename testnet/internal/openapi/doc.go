// Package openapi has only tests. They validate a running node's responses against the OpenAPI
// document that it serves.
package openapi
