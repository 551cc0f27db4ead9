// Package model tests real nodes against the reference model in node/internal/model. Start with model_test.go.
package model
