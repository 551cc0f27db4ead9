//go:build !linux

package ctl

func askForAddresses(string) []byte { return nil }
