//go:build !linux

package main

func (*checkReport) warnIfServiceCannotRead(string) error { return nil }
