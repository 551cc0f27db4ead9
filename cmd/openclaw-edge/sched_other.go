//go:build !linux

package main

func stopPreempting() error { return nil }
