//go:build !linux

package main

func warnIfServiceCannotRead(string) error { return nil }
